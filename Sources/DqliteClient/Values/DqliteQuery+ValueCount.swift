import DqliteSQL

extension DqliteQuery {
    /// Throws if a placeholder lacks a value, if the node would ignore one, or if text stands for SQL, before any
    /// statement runs (rule 81). One pass over the SQL finds all of this.
    func checkValueCount() throws(DqliteError) {
        // A build has counted the values of a generated function. For a single statement, the node counts them again.
        if self.sendsSQLUnchanged, !SQLText.withBytes(of: self.sql, { $0.contains(UInt8(ascii: ";")) }) { return }
        let lone: LoneParameters? = self.mayHaveTextAsSQL ? LoneParameters(in: self.sql) : nil
        let (needed, given): (Int, Int) = (lone?.valueCount ?? SQLText.valueCount(of: self.sql), self.bindings.count)
        if needed == given, let error = lone?.error(for: self.bindings) { throw error }
        // If a value could not be encoded, the count is wrong too, but that problem has a more exact error.
        guard needed != given, self.bindings.problem == nil else { return }
        if !SQLText.hasSeveralStatements(self.sql) {
            // Leave too many values for a single statement to the node, which rejects them. EXPLAIN needs no values,
            // because it does not run its statement.
            if given > needed || SQLText.withBytes(of: self.sql, { SQLText.begins($0, with: "EXPLAIN") }) { return }
        }
        throw DqliteError(
            .invalidQuery,
            reason: "the SQL has placeholders for \(needed) \(needed == 1 ? "value" : "values"), but the query has "
                + #"\#(given); interpolate each value, as in "WHERE id = \(id)""#, sql: self.sql)
    }
}

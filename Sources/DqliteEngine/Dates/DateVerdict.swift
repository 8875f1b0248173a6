internal import CDqliteSQLite
internal import DqliteProtocol

/// The parameters of a compiled statement that must not be dates (rule 94).
///
/// A date is text, and SQLite sorts all text after every number. In an INTEGER column, it would never be less than
/// `unixepoch()`, and as a bound, it would be greater than each row.
struct DateVerdict {
    /// See ``ParameterFlow/numberColumns``.
    private var numberColumns: [Int: String] = [:]
    /// A query that reads nothing, and that SQLite compiles again if the schema has changed since this verdict. The
    /// statement itself would show that only when it has run. This is `nil` if the statement uses no table.
    private var probe: Statement?
    /// The number of times that SQLite had recompiled the statement when the verdict was last found to be current.
    var compilations: Int32 = -1

    /// Judges a statement with the schema that the connection has read last, so call ``isCurrent(on:)`` next.
    init(of statement: Statement, on connection: Connection) throws(EngineError) {
        // Explaining a write resets the result of `changes()`.
        let counts = connection.counts
        defer { connection.counts = counts }
        let program = try ExplainedProgram(of: statement.sql, in: connection)
        guard let schema = program.schema else { return }
        guard let probe = Statement.ofEngine("SELECT 1 FROM \(schema).sqlite_master LIMIT 0", on: connection) else {
            throw connection.error(ResultCode(sqlite3_extended_errcode(connection.handle)))
        }
        self.probe = probe
        self.numberColumns = try program.numberColumns(in: connection)
    }

    /// Returns `false` if the schema has changed. The connection has then read the new one.
    func isCurrent(on connection: Connection) throws(EngineError) -> Bool {
        guard let probe else { return true }
        connection.authorizer.isOff = true
        defer { connection.authorizer.isOff = false }
        let result = connection.charged { probe.step() }
        defer { probe.reset() }
        guard result == SQLITE_DONE else { throw connection.error(ResultCode(result)) }
        return probe.recompilations == 0
    }

    /// Returns the error for dates at these positions, or `nil` if the statement may run with them.
    func refusal(ofDatesAt positions: [Int]) -> EngineError? {
        for position in positions {
            guard let column = self.numberColumns[position] else { continue }
            return EngineError(
                code: FailureCode.mismatch,
                message: "a date is text, but it would be stored in or compared with "
                    + (column.isEmpty ? "a column" : column) + ", which is declared as INTEGER or REAL; "
                    + "pass a number, as with DqliteStored<DqliteForm.UnixSeconds>, UnixMilliseconds, UnixReal, or "
                    + "JulianDay, but first convert any text in the column; to keep such text instead, pass "
                    + "DqliteStored<DqliteForm.DateAsText>")
        }
        return nil
    }
}

extension Statement {
    /// Whether it is known that the dates that are bound are right, provided that SQLite need not recompile the
    /// statement.
    var hasOnlyAllowedDates: Bool {
        guard !self.boundDates.isEmpty else { return true }
        guard let verdict = self.dateVerdict, verdict.compilations == self.recompilations else { return false }
        return verdict.refusal(ofDatesAt: self.boundDates) == nil
    }
}

import DqliteSQL

/// Refuses a `String` that stands for SQL, as in `WHERE \(filter)` (rule 81).
extension DqliteQuery {
    /// Whether a value is text, and no build has checked the statement.
    var mayHaveTextAsSQL: Bool {
        !self.sendsSQLUnchanged && self.bindings.values.contains { if case .text = $0 { true } else { false } }
    }

    /// Whether a SELECT passes the check. For the usual ones, this takes less time than reading their tokens.
    var selectHasNoTextAsSQL: Bool {
        !self.mayHaveTextAsSQL || LoneParameters.allAreCompared(in: self.sql)
            || LoneParameters(in: self.sql).error(for: self.bindings) == nil
    }
}

extension LoneParameters {
    /// Returns the error if the value of one of these parameters is text.
    func error(for bindings: DqliteBindings) -> DqliteError? {
        // If a value could not be encoded, the later ones can be in wrong places.
        for (index, role) in self.found where bindings.values.indices.contains(index) && bindings.problem == nil {
            guard case .text = bindings.values[index] else { continue }
            // A decimal is text only for SQLite, and means what any other number does.
            if case .decimal? = bindings.types.first(where: { $0.index == index })?.type { continue }
            let place: String = role == .condition ? "a condition" : "a term by which to sort or group"
            return DqliteError(
                .invalidQuery,
                reason: "parameter \(index + 1) is text in the place of \(place), but a value never becomes SQL; "
                    + #"declare SQL as a DqliteQuery, and write \(identifier:) for the name of a column"#)
        }
        return nil
    }
}

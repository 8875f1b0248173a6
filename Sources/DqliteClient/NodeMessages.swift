// Shows and rewords the messages of nodes. The kind of an error comes from the fields of its response.

extension DqliteError {
    /// The constraint that the statement violates. For a UNIQUE, PRIMARY KEY, or NOT NULL constraint, these are its
    /// columns, such as `sale.number` or `sale.year, sale.number`. For a CHECK constraint, it is the name or the
    /// expression. SQLite does not report which foreign key is violated, so the value is `nil` then. For a unique index
    /// on an expression, it is `index 'NAME'`.
    public var violatedConstraint: String? {
        guard self.isConstraintViolation, let server = self.server else { return nil }
        let message: Substring = server.message.dropLast(server.reportsRollback ? ServerInfo.rollback.count : 0)
        return message.firstRange(of: " constraint failed: ").map { String(message[$0.upperBound...]) }
    }

    /// The node's message without values, or `nil` if there is none. This is for the messages that SQLite has worded,
    /// and for the dqlite encoding, which cannot say that a message is safe.
    var messageWithoutValues: String? {
        guard let server = self.server else { return nil }
        // The message of SQLITE_CONSTRAINT_TRIGGER is the trigger's own.
        let namesConstraint: Bool = self.violatedConstraint != nil && server.extendedResultCode != 1811
        if namesConstraint || self.isRefusedAccess { return server.message }
        let end: String = server.reportsRollback ? ServerInfo.rollback : ""
        let message = String(server.message.dropLast(end.count))
        let advice = "String(reflecting:) shows the message"
        guard let part = MessageForms.safePart(of: message, code: server.extendedResultCode, sql: self.sql) else {
            return advice
        }
        return part == message ? server.message : "\(part)\(end); \(advice)"
    }
}

extension DqliteError.ServerInfo {
    fileprivate static let rollback = "; the transaction was rolled back"

    /// Returns `true` if SQLite has missed one of these definitions. A node that lacks one cannot know of it.
    func misses(_ definitions: any OwnDefinitions) -> Bool { definitions.has(missingIn: self.message) }

    /// Whether the node says that the error has ended the transaction. The dqlite encoding has no field for that.
    var reportsRollback: Bool { self.message.hasSuffix(Self.rollback) }
}

extension DqliteError.Outcome {
    /// Returns a node's message with this outcome instead of the one that the node knew of.
    func stated(in message: String) -> String {
        let (doubt, denial): (String, String) = ("the write may or may not be committed", "nothing was committed")
        switch self {
        case .notCommitted: return message.replacing(doubt, with: denial)
        case .unknown: return message.replacing(denial, with: doubt)
        case .committed: return message
        }
    }
}

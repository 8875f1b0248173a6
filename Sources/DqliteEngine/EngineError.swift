package import DqliteProtocol

/// Why a request failed.
package struct EngineError: Error, Hashable, Sendable, CustomStringConvertible {
    /// An extended SQLite result code, or one of dqlite's own codes. See `FailureCode`.
    package var code: UInt64
    /// An explanation of the failure, and what to do about it.
    package var message: String
    /// The outcome of the write, if the request was a write.
    package var outcome: WriteOutcome
    /// The reason, where the code has several meanings.
    package var reason: FailureReason
    /// Whether the request was stopped while it waited for the write lock.
    package var awaitedWriteLock = false
    /// The position of the statement of a batch that has failed, from 1 on, or zero.
    package var failedStatement = 0
    /// The database that could not be opened because this node does not have it. Its data may be old (rule 6).
    package var missingDatabase: String?
    /// Whether the message includes one of SQLite or of an application, which can quote values and SQL.
    package var mayQuote = false
    /// Whether the database needs a definition that this node cannot use yet (rule 67).
    package var awaitsDefinition = false
    /// Whether the write was refused because of an overload.
    package var isOverload = false
    /// Whether a file operation has found the disk full. The code `full` also stands for other limits.
    package var lacksSpace = false
    /// Whether only the message can tell the client that the request may have left changes.
    package var mentionsChanges = false
    /// The effects of the request, if it has asked for them.
    package var end: StatementEnd?

    package init(code: UInt64, reason: FailureReason = .other, message: String, outcome: WriteOutcome = .notCommitted) {
        self.code = code
        self.reason = reason
        self.message = message
        self.outcome = outcome
    }

    /// Creates an error whose message may quote values and SQL.
    package init(code: UInt64, quoting message: String, outcome: WriteOutcome = .notCommitted) {
        self.init(code: code, message: message, outcome: outcome)
        self.mayQuote = true
    }

    package var description: String { "\(self.message) (\(self.code))" }
}

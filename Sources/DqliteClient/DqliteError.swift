import DqliteProtocol
import DqliteTransport

/// An error of a connection or a statement.
///
/// ``description`` is safe to log. ``debugDescription`` contains all details, including the SQL and the node's message,
/// which may contain data.
///
/// Catch it after `do throws`, because Swift 6.3 can crash on the same clause after a plain `do`:
/// ```swift
/// do throws {
///     try await database.execute("INSERT INTO author (name) VALUES (\(name))")
/// } catch let error as DqliteError where error.isUniqueViolation {
///     throw NameIsTaken()
/// }
/// ```
public struct DqliteError: Error, Sendable, CustomStringConvertible, CustomDebugStringConvertible {
    /// The kind of an error.
    public struct Code: Hashable, Sendable, CustomStringConvertible {
        enum Base: String, Hashable, Sendable {
            case cancelled, deadlineExceeded, connectFailed, connectionClosed, notLeader, leadershipLost, sqlite
            case protocolViolation, decoding, invalidQuery, invalidConfiguration, tooManyRequests, rowTooLarge
            case transactionEnded, transactionInProgress, resultNotRead, rowsAlreadyRead
            case noLeader, clientIsShutDown, noRow, severalRows, invalidMigration, schemaMismatch, unexpectedChanges
        }

        let base: Base

        public var description: String { self.base.rawValue }

        /// The waiting task was canceled. If the request was already sent, the client asked the node to stop it.
        public static var cancelled: Code { Code(base: .cancelled) }
        /// The response did not arrive in time. If the request was already sent, the client asked the node to stop it.
        public static var deadlineExceeded: Code { Code(base: .deadlineExceeded) }
        /// The client could not connect to the node.
        public static var connectFailed: Code { Code(base: .connectFailed) }
        /// The connection, the session, or the prepared statement is closed.
        public static var connectionClosed: Code { Code(base: .connectionClosed) }
        /// The node is not the leader. Send the request to another node.
        public static var notLeader: Code { Code(base: .notLeader) }
        /// The node lost leadership while it ran the statement.
        public static var leadershipLost: Code { Code(base: .leadershipLost) }
        /// The node rejected the request, usually with a SQLite error. See ``DqliteError/server``.
        public static var sqlite: Code { Code(base: .sqlite) }
        /// The node sent an invalid response.
        public static var protocolViolation: Code { Code(base: .protocolViolation) }
        /// A row could not be decoded. The underlying error is a ``DqliteDecodingError``.
        public static var decoding: Code { Code(base: .decoding) }
        /// The statement cannot be sent, for example because SQLite or the encoding cannot represent a value, or
        /// because a `String` stands for SQL.
        public static var invalidQuery: Code { Code(base: .invalidQuery) }
        /// The configuration is invalid.
        public static var invalidConfiguration: Code { Code(base: .invalidConfiguration) }
        /// Too many requests are waiting on this connection. See
        /// ``DqliteConnectionConfiguration/maximumQueuedRequests``.
        public static var tooManyRequests: Code { Code(base: .tooManyRequests) }
        /// The transaction had already ended, because its closure returned or because SQLite rolled it back after an
        /// error.
        public static var transactionEnded: Code { Code(base: .transactionEnded) }
        /// The connection already has an open transaction, or the closure of a transaction uses the client itself
        /// instead of the transaction.
        public static var transactionInProgress: Code { Code(base: .transactionInProgress) }
        /// The calling task has not finished reading the result of an earlier query on this connection, so the new
        /// request would wait forever.
        public static var resultNotRead: Code { Code(base: .resultNotRead) }
        /// The program iterates over a result for the second time.
        public static var rowsAlreadyRead: Code { Code(base: .rowsAlreadyRead) }
        /// The client found no leader in time.
        public static var noLeader: Code { Code(base: .noLeader) }
        /// The client has stopped.
        public static var clientIsShutDown: Code { Code(base: .clientIsShutDown) }
        /// A row is larger than ``DqliteConnectionConfiguration/maximumRowSize``.
        public static var rowTooLarge: Code { Code(base: .rowTooLarge) }
        /// The statement returned no row, but the call expects one.
        public static var noRow: Code { Code(base: .noRow) }
        /// The statement returned several rows, but the call expects at most one.
        public static var severalRows: Code { Code(base: .severalRows) }
        /// The applied migrations differ from those of the program, or a migration violates a foreign key or exceeds
        /// a time limit of the node.
        public static var invalidMigration: Code { Code(base: .invalidMigration) }
        /// The database's schema differs from the one that the program expects. See
        /// ``DqliteQueryable/verifySchema(_:options:file:line:)``.
        public static var schemaMismatch: Code { Code(base: .schemaMismatch) }
        /// A statement of a ``DqliteBatch`` has changed another number of rows than it requires.
        public static var unexpectedChanges: Code { Code(base: .unexpectedChanges) }
    }

    /// Whether a failed write was committed.
    public enum Outcome: Hashable, Sendable {
        /// The write was not committed and never will be.
        case notCommitted
        /// At least a part of the call was committed, so do not repeat it. The causes are:
        ///
        /// - The write succeeded, but its rows do not fit the call. The code is `noRow`, `severalRows`, or `decoding`.
        /// - The write succeeded, but its rows were lost. Either no receipt has them, or the connection broke after the
        ///   first rows.
        /// - A statement with `OR FAIL` failed after it had changed some rows.
        /// - An `execute` has several statements, and one failed or timed out after an earlier one had committed.
        /// - An `execute` has several statements, and its response was lost. An earlier statement has committed, but
        ///   the last one either changed nothing or never ran.
        ///
        /// With the dqlite encoding, these errors have the outcome ``unknown`` instead.
        case committed
        /// The write may or may not be committed, so repeat it only if it is idempotent. The causes are:
        ///
        /// - The call timed out or was canceled after it had sent the write.
        /// - The response was lost, and the leader no longer has the write's receipt. A node keeps a limited number of
        ///   receipts, and can forget them at a restart or a Raft snapshot.
        /// - The response was lost, and the client cannot ask for it. This applies on a ``DqliteConnection``, with the
        ///   dqlite encoding, to a closure that runs its own COMMIT, and if the cluster was recovered during the call.
        /// - A statement failed, but left changes in the open transaction. Do not repeat the statement. Let the closure
        ///   throw the error, so that the transaction rolls back and is ``notCommitted``.
        /// - The response to `deleteDatabase` was lost. Call it again if `databaseNames` still lists the database.
        case unknown
    }

    /// The error that the node returned.
    public struct ServerInfo: Hashable, Sendable {
        /// An extended result code of SQLite, or a code that dqlite defines.
        public var extendedResultCode: UInt64
        /// The node's message.
        public var message: String
        /// Whether the database needs a definition that the node cannot use yet.
        var awaitsDefinition = false
        var reason = FailureReason.other

        public init(extendedResultCode: UInt64, message: String) {
            self.extendedResultCode = extendedResultCode
            self.message = message
        }

        /// SQLite's primary result code, for example 19 for all constraint violations. It is the low byte of
        /// ``extendedResultCode``, and has no meaning for dqlite's own codes, such as 1005.
        public var resultCode: UInt8 { UInt8(truncatingIfNeeded: self.extendedResultCode) }
    }

    /// Why the client has not sent a request, or why it should not send it again soon.
    enum Cause { case overload, requestTooLarge }

    private struct Content {
        var outcome: Outcome
        var message: String?
        /// The part of the message that the library has worded, without values or SQL.
        var reason: String?
        var server: ServerInfo?
        var leaderHint: DqliteAddress?
        var underlyingError: (any Error)?
        var sql: String?
        var file: String
        var line: Int
        /// The ID of the transaction whose statement failed, or `nil` if the statement was not part of a transaction.
        var transactionID: UInt64?
        var cause: Cause?
        var failedStatement: Int?
        var end: StatementEnd?
        /// The database whose migrations have failed.
        var database: String?
        /// The meaning of the error for the whole call, with its remedy.
        var advice: String?
    }

    // A class keeps the error small.
    private final class Backing: Sendable {
        let content: Content

        init(_ content: Content) { self.content = content }
    }

    private var backing: Backing
    // This byte must be the last stored property. If an error ends with a pointer, LLVM can merge the store of that
    // pointer with one to the error register, and Swift 6.3 then crashes while it optimizes the program's function.
    private let base: Code.Base

    private var content: Content { self.backing.content }

    public init(
        _ code: Code, outcome: Outcome = .notCommitted, message: String? = nil, server: ServerInfo? = nil,
        leaderHint: DqliteAddress? = nil, underlyingError: (any Error)? = nil, sql: String? = nil,
        file: String = #fileID, line: Int = #line
    ) {
        self.base = code.base
        self.backing = Backing(
            Content(
                outcome: outcome, message: message, server: server, leaderHint: leaderHint,
                underlyingError: underlyingError, sql: sql, file: file, line: line))
    }

    /// Creates an error whose ``description`` has `reason`, which therefore must not contain values or SQL.
    ///
    /// - Parameter message: The whole message, if it says more than `reason`.
    package init(
        _ code: Code, outcome: Outcome = .notCommitted, reason: String?, message: String? = nil,
        server: ServerInfo? = nil, leaderHint: DqliteAddress? = nil, underlyingError: (any Error)? = nil,
        sql: String? = nil, file: String = #fileID, line: Int = #line
    ) {
        self.base = code.base
        self.backing = Backing(
            Content(
                outcome: outcome, message: message ?? reason, reason: reason, server: server,
                leaderHint: leaderHint, underlyingError: underlyingError, sql: sql, file: file, line: line))
    }

    /// The kind of the error.
    public var code: Code { Code(base: self.base) }
    /// Whether the write was committed. A failed query that might be a write can also have the outcome `unknown`.
    public var outcome: Outcome { self.content.outcome }
    /// A human-readable description of the error, which may contain data.
    public var message: String? { self.content.message }
    /// The node's error, if the node rejected the request.
    public var server: ServerInfo? { self.content.server }
    /// The leader's address, if the node reported it.
    public var leaderHint: DqliteAddress? { self.content.leaderHint }
    /// The error that caused this one.
    public var underlyingError: (any Error)? { self.content.underlyingError }
    /// The SQL of the failed statement, without the values of its parameters.
    public var sql: String? { self.content.sql }
    /// The file that contains the failed call.
    public var file: String { self.content.file }
    /// The line of the failed call.
    public var line: Int { self.content.line }
    /// The ``DqliteBatchStatement/index`` of the statement of a batch that has failed, or `nil` if no single one has.
    public var failedStatement: Int? { self.content.failedStatement }

    /// The ID of the transaction whose statement failed, or `nil` if the statement was not part of a transaction.
    var transactionID: UInt64? { self.content.transactionID }

    /// The node's report on the request, or `nil` if it has sent none.
    var end: StatementEnd? { self.content.end }

    var cause: Cause? { self.content.cause }
    /// Whether missing permissions have caused this error or an underlying one.
    var isDenied: Bool { self.has(.notPermitted) }
    /// Whether the node's limit for the duration of statements or transactions has caused this error.
    var isTooLong: Bool { self.has(.tooLong) }
    /// Whether the statement names a table or a view that does not exist.
    package var isTableMissing: Bool { self.has(.missingTable) }
    /// Whether the node itself has refused the client, because of its permissions or its lack of TLS.
    var isRefusedAccess: Bool { self.server?.reason == .notPermitted || self.server?.reason == .notEncrypted }

    private func has(_ wanted: FailureReason) -> Bool {
        wanted == self.server?.reason || (self.underlyingError as? DqliteError)?.has(wanted) == true
    }

    /// The problem with TLS or with permissions that has caused this error or an underlying one, in words.
    package var securityProblem: String? {
        if self.isRefusedAccess { return self.server?.message }
        return (self.underlyingError as? TLSFailure)?.description
            ?? (self.underlyingError as? DqliteError)?.securityProblem
    }

    /// The reasons of this error and of those that have caused it.
    private var explanation: String? {
        let inner =
            (self.underlyingError as? DqliteError)?.explanation ?? (self.underlyingError as? TLSFailure)?.description
            ?? (self.underlyingError as? DqliteDecodingError)?.problem
        guard let own = self.content.reason ?? self.messageWithoutValues else { return inner }
        return inner.map { $0 == own ? own : "\(own): \($0)" } ?? own
    }

    /// The code, the result code, the outcome, the source location, and every message that the client or the node has
    /// worded. It can quote the schema, and a name or a keyword of the statement, but contains no values.
    ///
    /// It also has SQLite's message for an ordinary mistake, with `…` in place of a value. Other messages of SQLite,
    /// and those of triggers and of your own code, can quote values, so only ``debugDescription`` has them.
    public var description: String {
        var text = "DqliteError(\(self.code)"
        if let server = self.server { text += " \(server.resultCodeName ?? "\(server.extendedResultCode)")" }
        if let database = self.content.database { text += " in the database \(database.debugDescription)" }
        if let explanation = self.explanation { text += ": \(explanation)" }
        if let advice = self.content.advice { text += "; \(advice)" }
        if self.outcome != .notCommitted { text += ", outcome: \(self.outcome)" }
        return text + " at \(self.file):\(self.line))"
    }

    /// All properties, including SQL and data.
    public var debugDescription: String {
        var text = "DqliteError(code: \(self.code), outcome: \(self.outcome)"
        if let database = self.content.database { text += ", database: \(database.debugDescription)" }
        if let message = self.message { text += ", message: \(message)" }
        if let advice = self.content.advice { text += ", advice: \(advice)" }
        if let server = self.server {
            text += ", server: \(server.extendedResultCode) \(String(reflecting: server.message))"
        }
        if let leader = self.leaderHint { text += ", leader: \(leader)" }
        if let sql = self.sql { text += ", sql: \(String(reflecting: sql))" }
        if let error = self.underlyingError { text += ", underlying: \(String(reflecting: error))" }
        return text + ", at: \(self.file):\(self.line))"
    }

    /// Returns the same error with another source location, and with the given SQL if it is not `nil`.
    func at(file: String, line: Int, sql: String? = nil) -> DqliteError {
        self.changed { content in
            content.sql = sql ?? content.sql
            content.file = file
            content.line = line
        }
    }

    /// Returns the same error with another outcome.
    package func with(outcome: Outcome) -> DqliteError {
        guard outcome != self.outcome else { return self }
        return self.changed { content in
            content.outcome = outcome
            guard let server = content.server else { return }
            content.server?.message = outcome.stated(in: server.message)
            content.message = content.message.map(outcome.stated)
            content.reason = content.reason.map(outcome.stated)
        }
    }

    func with(failedStatement: Int) -> DqliteError { self.changed { $0.failedStatement = failedStatement } }
    func with(end: StatementEnd) -> DqliteError { self.changed { $0.end = end } }
    func with(database: String) -> DqliteError { self.changed { $0.database = database } }
    func with(advice: String) -> DqliteError { self.changed { $0.advice = advice } }
    func with(cause: Cause) -> DqliteError { self.changed { $0.cause = cause } }

    /// Returns the same error, marked as the error of a statement in `transaction`. Does not mark it if `transaction`
    /// is `nil`.
    func within(_ transaction: TransactionState?) -> DqliteError {
        guard let transaction else { return self }
        return self.changed { $0.transactionID = transaction.id }
    }

    private func changed(_ change: (inout Content) -> Void) -> DqliteError {
        var (error, content) = (self, self.content)
        change(&content)
        error.backing = Backing(content)
        return error
    }
}

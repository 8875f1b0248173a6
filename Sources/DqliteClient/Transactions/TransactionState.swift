import DqliteProtocol
import DqliteSQL
import Synchronization

/// Tracks whether a transaction is still open on the node. After it ends, further statements must not be sent, because
/// they would be committed separately. All copies of a ``DqliteTransaction`` share this object.
final class TransactionState: Sendable {
    private struct State {
        /// The error that ended the transaction on the node, or may have ended it.
        var failure: DqliteError?
        /// Whether the transaction's closure has returned.
        var hasFinished = false
        /// The statements in flight.
        var running: [DqliteQuery] = []
        /// Whether part of the transaction may be committed although the node has not confirmed the client's COMMIT.
        var isInDoubt = false
        /// Whether the latest statement began while another one was in flight. Their tasks can resume in any order.
        var hasOverlapped = false
        /// The number of savepoints that nested transactions have created.
        var savepoints = 0
        /// The results that may not have arrived completely.
        var results: [ResponseStream] = []
    }

    private static let lastID = Atomic<UInt64>(0)

    /// A number that identifies the transaction in this process.
    let id = TransactionState.lastID.wrappingAdd(1, ordering: .relaxed).newValue
    private let encoding: WireEncoding
    /// Whether the statements accept early responses (rule 6).
    let sharesCommits: Bool
    /// Whether BEGIN has failed while the closure was already running.
    let hasFailedToBegin = Atomic(false)
    private let state = Mutex(State())

    init(encoding: WireEncoding, sharesCommits: Bool = false) {
        (self.encoding, self.sharesCommits) = (encoding, sharesCommits)
    }

    /// Whether part of the transaction may be committed although the node has not confirmed the client's COMMIT.
    var isInDoubt: Bool { self.state.withLock { $0.isInDoubt || $0.running.contains(where: \.mayCommit) } }

    /// The number of statements in flight.
    var runningCount: Int { self.state.withLock { $0.running.count } }

    /// Whether the transaction's closure has returned.
    var hasFinished: Bool { self.state.withLock { $0.hasFinished } }

    /// Returns the name of a new savepoint.
    func makeSavepoint() -> String {
        self.state.withLock { state in
            state.savepoints += 1
            return "dqlite_\(state.savepoints)"
        }
    }

    /// Throws if the transaction has ended.
    func check() throws(DqliteError) {
        if let rejection = self.state.withLock({ self.rejection($0) }) { throw rejection.within(self) }
    }

    /// Throws if the transaction has ended. Otherwise, records that the statement is in flight.
    func begin(_ query: DqliteQuery) throws(DqliteError) {
        let rejection = self.state.withLock { state -> DqliteError? in
            if let rejection = self.rejection(state) { return rejection }
            state.hasOverlapped = !state.running.isEmpty
            state.running.append(DqliteQuery(unsafeSQL: query.sql, isReadOnly: query.isReadOnly))
            return nil
        }
        if let rejection { throw rejection.within(self) }
        self.bufferResults()
    }

    /// Records the result of a query that is about to be sent.
    func opened(_ result: ResponseStream) {
        self.bufferResults()
        self.state.withLock { $0.results.append(result) }
    }

    /// Receives the rest of all open results, because the next statement cannot run before they end.
    func bufferResults() { for result in self.openResults() { result.buffer() } }

    /// Stops all open results, so that ROLLBACK need not wait for them.
    func cancelResults() { for result in self.openResults() { result.cancel() } }

    private func openResults() -> [ResponseStream] {
        self.state.withLock { state in
            state.results.removeAll { !$0.isRunning }
            return state.results
        }
    }

    /// Records the end of a statement. If the statement failed, checks whether this ended the transaction.
    ///
    /// - Parameter end: The node's report on the statement. Without it, only the SQL can tell.
    func ended(_ query: DqliteQuery, _ end: StatementEnd?, _ error: DqliteError? = nil) {
        let hasCommitted = end?.hasCommitted ?? query.mayCommit
        self.state.withLock { state in
            if let index = state.running.firstIndex(where: { $0.sql == query.sql }) { state.running.remove(at: index) }
            if hasCommitted { state.isInDoubt = true }
        }
        if let error { self.failed(error, sql: query.sql) }
    }

    /// Handles the failure of a statement, or of reading its rows.
    func failed(_ error: DqliteError, sql: String) {
        guard self.ends(error, sql: sql) else { return }
        self.end(error)
    }

    /// Handles a result that the program did not read completely. The client has asked the node to interrupt the
    /// statement.
    func abandoned(_ sql: String) {
        // SQLite rolls back the transaction if it interrupts a write. Only writes with RETURNING return rows.
        guard self.encoding == .dqlite, SQLText.contains("RETURNING", in: sql) else { return }
        self.end(
            DqliteError(
                .cancelled, outcome: .unknown, reason: "the rows of a RETURNING statement were not read completely"))
    }

    /// Ends the transaction because of an error, so that it is not committed.
    func end(_ error: DqliteError) {
        self.state.withLock { state in
            if state.failure == nil { state.failure = error }
            // The dqlite encoding cannot mark a request as part of a transaction. If the transaction has ended, the
            // node commits statements in flight separately.
            if self.encoding == .dqlite, !state.running.isEmpty || state.hasOverlapped { state.isInDoubt = true }
        }
    }

    /// Marks the transaction's closure as finished, so that no further statements are sent. Returns the error that
    /// already ended the transaction, if any.
    func finish() -> DqliteError? {
        self.state.withLock { state in
            state.hasFinished = true
            return state.failure
        }
    }

    private func rejection(_ state: borrowing State) -> DqliteError? {
        if let failure = state.failure {
            return DqliteError(
                .transactionEnded, reason: "the transaction ended when one of its statements failed; run it again",
                underlyingError: failure)
        }
        return state.hasFinished ? DqliteError(.transactionEnded, reason: "the transaction has ended") : nil
    }

    /// Returns `true` if the error ended the transaction, or may have ended it.
    private func ends(_ error: DqliteError, sql: String) -> Bool {
        if error.server?.extendedResultCode == FailureCode.abortRollback || error.end?.inTransaction == false {
            return true
        }
        // With the protobuf encoding, the node rejects later statements of an ended transaction, so the client does not
        // have to infer the end from other errors.
        guard self.encoding == .dqlite else { return false }
        guard let server = error.server else {
            // The client interrupts the statement, and SQLite rolls back the transaction if that interrupts a write.
            return error.outcome != .notCommitted
        }
        // https://www.sqlite.org/lang_transaction.html#response_to_errors_within_a_transaction
        switch UInt64(server.resultCode) {
        case FailureCode.full, FailureCode.inputOutput, FailureCode.outOfMemory, FailureCode.corrupt,
            FailureCode.interrupted, FailureCode.abort:
            return true
        case FailureCode.constraint: return SQLText.contains("ROLLBACK", in: sql)
        default: return false
        }
    }
}

extension DqliteQuery {
    fileprivate var mayCommit: Bool { self.isReadOnly == nil && SQLText.mayCommit(self.sql) }
}

/// Holds the open transaction of a connection, which has at most one.
final class TransactionSlot: Sendable {
    private struct State {
        var isReserved = false
        var current: TransactionState?
    }

    private let state = Mutex(State())

    /// The open transaction, or `nil` if there is none. All statements on the connection belong to it.
    var current: TransactionState? {
        get { self.state.withLock { $0.current } }
        set { self.state.withLock { $0.current = newValue } }
    }

    /// Reserves the connection for a new transaction. Returns `false` if it already has one.
    func reserve() -> Bool {
        self.state.withLock { state in
            defer { state.isReserved = true }
            return !state.isReserved
        }
    }

    func free() { self.state.withLock { $0 = State() } }
}

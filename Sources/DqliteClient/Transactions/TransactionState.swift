import DqliteProtocol
import DqliteSQL
import NIOCore
import Synchronization

/// Tracks whether a transaction is still open on the node. After it ends, further statements must not be sent, because
/// they would be committed separately. All copies of a ``DqliteTransaction`` share this object.
///
/// ```
///            an error ends the transaction
///   open ───────────────────────────────────▶ failed
///     │ the closure returns or throws           │
///     ▼                                         ▼
///   finished ───────────────────────────────▶ finished with a failure
///     │      an unread result fails             │
///     ▼                                         ▼
///   COMMIT, unless the closure has thrown     ROLLBACK
/// ```
///
/// Three more facts decide what the caller gets after a failure. ``isInDoubt`` makes its outcome unknown. ``loss`` and
/// ``hasFailedToBegin`` say that the closure is not to blame, so that the call may try again.
final class TransactionState: Sendable {
    private enum Phase {
        /// Only in this phase are statements sent.
        case open
        /// This error has ended the transaction on the node, or may have ended it.
        case failed(DqliteError)
        case finished(failure: DqliteError?)

        var failure: DqliteError? {
            switch self {
            case .open: nil
            case .failed(let error): error
            case .finished(let error): error
            }
        }

        var isFinished: Bool { if case .finished = self { true } else { false } }

        /// Keeps the first error, because later ones only follow from it.
        mutating func fail(_ error: DqliteError) {
            switch self {
            case .open: self = .failed(error)
            case .finished(failure: nil): self = .finished(failure: error)
            case .failed, .finished: break
            }
        }

        mutating func finish() {
            assert(!self.isFinished, "a transaction has only one closure")
            self = .finished(failure: self.failure)
        }
    }

    private struct State {
        var phase = Phase.open
        var loss: DqliteError?
        /// The error of a write that has timed out or was canceled, until the node says that the transaction is open.
        var stoppedWrite: DqliteError?
        /// The statements in flight.
        var running: [DqliteQuery] = []
        var isInDoubt = false
        var needsSession = false
        /// The number of names that the savepoints of nested transactions have got, and those that are free again.
        var savepoints = 0
        var releasedSavepoints: [String] = []
        /// The time that COMMIT gets in addition to its timeout.
        var commitDelay: Duration = .zero
        var undoneScopes: Set<TransactionQueue.ScopeID> = []
    }

    private static let lastID = Atomic<UInt64>(0)

    /// Returns a number that identifies a transaction or a scope in this process.
    static func makeID() -> UInt64 { Self.lastID.wrappingAdd(1, ordering: .relaxed).newValue }

    let id: UInt64 = TransactionState.makeID()
    let scheduler: TransactionScheduler
    private let encoding: WireEncoding
    /// Whether the statements accept early responses (rule 6).
    let sharesCommits: Bool
    /// The timeout of the call, which each statement has at least.
    let timeout: Duration?
    /// The snapshot that the session holds instead of a transaction of SQLite, if any.
    let snapshot: ClosureSnapshot?
    /// Whether BEGIN has failed while a repeatable closure was already running, or a `read` before its closure.
    let hasFailedToBegin = Atomic(false)
    /// The number of closures that need `query_only`. Those of different tasks can end in any order.
    let readOnlyClosures: Atomic<Int> = Atomic(0)
    private let state = Mutex(State())

    init(on link: ConnectionLink, options: DqliteCallOptions = .defaults, snapshot: ClosureSnapshot? = nil) {
        self.scheduler = TransactionScheduler(on: link)
        self.encoding = link.encoding
        self.snapshot = snapshot
        self.sharesCommits = options.sharesCommits
        self.timeout = options.timeout
    }

    /// Whether part of the transaction may be committed although the node has not confirmed the client's COMMIT.
    var isInDoubt: Bool { self.state.withLock { $0.isInDoubt || $0.running.contains(where: \.mayCommit) } }

    /// Whether the transaction's closure has returned.
    var hasFinished: Bool { self.state.withLock { $0.phase.isFinished } }

    /// The error with which the node has lost the transaction through no fault of its closure, which may have caught or
    /// wrapped that error.
    var loss: DqliteError? { self.state.withLock { $0.loss } }

    /// Whether the snapshot has refused a statement that a read-only transaction on the leader may accept.
    var needsSession: Bool { self.state.withLock { $0.needsSession } }

    func delayCommit(by time: Duration) {
        self.state.withLock { $0.commitDelay += Duration(TimeAmount(clamping: time)) }
    }

    /// Returns the options for COMMIT, or for the question about its outcome.
    func commit(_ options: DqliteCallOptions, _ defaultTimeout: Duration?) -> DqliteCallOptions {
        let delay: Duration = self.state.withLock { $0.commitDelay }
        guard delay > .zero else { return options }
        var options: DqliteCallOptions = options
        options.timeout = (options.timeout ?? defaultTimeout).map { $0.representable + delay }
        return options
    }

    /// Returns a name that no open savepoint has. It prefers a used one, whose statements the node has compiled.
    func makeSavepoint() -> String {
        self.state.withLock { state in
            if let name = state.releasedSavepoints.popLast() { return name }
            state.savepoints += 1
            return "dqlite_\(state.savepoints)"
        }
    }

    /// Records that the node has released a savepoint.
    func noteRelease(of savepoint: String) { self.state.withLock { $0.releasedSavepoints.append(savepoint) } }

    /// Records that the closure of a savepoint has failed.
    func undo(_ scope: TransactionQueue.ScopeID) {
        self.state.withLock { _ = $0.undoneScopes.insert(scope) }
        self.scheduler.change { $0.disown(scope) }
    }

    /// Throws if the transaction has ended, or if `scope` is undone.
    func check(_ scope: TransactionQueue.ScopeID? = nil) throws(DqliteError) {
        let phase: Phase? = self.state.withLock { state in
            if case .open = state.phase, scope.map(state.undoneScopes.contains) != true { nil } else { state.phase }
        }
        guard let phase else { return }
        if let failure = phase.failure { throw Self.ending(after: failure).within(self) }
        throw DqliteError(.transactionEnded, reason: "the transaction has ended").within(self)
    }

    /// Records that a statement is in flight.
    func begin(_ query: DqliteQuery) {
        self.state.withLock { $0.running.append(DqliteQuery(unsafeSQL: query.sql, isReadOnly: query.isReadOnly)) }
    }

    /// Records the end of a statement.
    ///
    /// - Parameter end: The node's report on the statement. Without it, only the SQL can tell.
    func ended(_ query: DqliteQuery, _ end: StatementEnd?) {
        let hasCommitted = end?.hasCommitted ?? query.mayCommit
        self.state.withLock { state in
            if let index = state.running.firstIndex(where: { $0.sql == query.sql }) { state.running.remove(at: index) }
            if hasCommitted { state.isInDoubt = true }
            if end?.inTransaction == true { state.stoppedWrite = nil }
        }
    }

    /// Follows a result whose first part has arrived. Its caller takes the statement for a success, and may never read
    /// an error. If such a write fails, the transaction must therefore not be committed (rule 70).
    func opened(_ result: ResponseStream, of query: DqliteQuery) {
        self.snapshot?.noteRead()
        guard !result.hasSucceeded else { return }
        // A slow loop must not lose its snapshot, which ends if the node has to pause a result for too long. But a
        // default `read` must not need a temporary file for a result that it only streams.
        if self.snapshot?.isLinearizable == false { result.buffer() }
        self.scheduler.follow(result) { error in
            let error: DqliteError = self.failed(error, query)
            if !query.onlyReads, self.snapshot == nil { self.end(error) }
        }
    }

    /// Handles the failure of a statement, or of reading its rows. Returns the error for its caller.
    func failed(_ error: DqliteError, _ query: DqliteQuery) -> DqliteError {
        let error: DqliteError = self.scheduler.explainingTimeout(error)
        guard self.snapshot == nil else { return self.failedOnSnapshot(error, query) }
        let explained: DqliteError = self.explained(error)
        if self.ends(error, sql: query.sql) { self.end(explained) }
        let isStopped: Bool = (error.code == .cancelled || error.code == .deadlineExceeded) && !query.onlyReads
        self.state.withLock { state in
            if isStopped, error.server != nil || error.outcome != .notCommitted { state.stoppedWrite = error }
            // Record a temporary error as the loss of the transaction. SQLITE_BUSY is no loss, because a deferred
            // transaction stays open if it finds the database locked.
            if explained.reaction(of: .transaction) != .fail, !error.isBusy { state.loss = state.loss ?? explained }
        }
        return explained
    }

    private func failedOnSnapshot(_ error: DqliteError, _ query: DqliteQuery) -> DqliteError {
        let error: DqliteError = error.with(outcome: .notCommitted).within(self)
        let isRefused: Bool = error.server?.extendedResultCode == FailureCode.readOnly
        self.state.withLock { state in
            if isRefused, !SQLText.changesRows(query.sql) { state.needsSession = true }
            if error.reaction(of: .readOnMember) != .fail { state.loss = state.loss ?? error }
        }
        return error
    }

    /// Marks an error as belonging to this transaction. If the node has rolled the transaction back because one of its
    /// own writes timed out or was canceled, returns an error that says so. That error is not temporary, because the
    /// next run would do the same.
    func explained(_ error: DqliteError) -> DqliteError {
        guard error.server?.extendedResultCode == FailureCode.abortRollback,
            let cause = self.state.withLock({ $0.stoppedWrite })
        else { return error.within(self) }
        return Self.ending(after: cause).with(outcome: error.outcome).within(self)
    }

    /// Ends the transaction because of an error, so that it is not committed.
    func end(_ error: DqliteError) { self.state.withLock { $0.phase.fail(error) } }

    /// Marks the transaction's closure as finished, so that no further statements are sent.
    func finish() {
        self.state.withLock { $0.phase.finish() }
        guard self.scheduler.change({ $0.closeAll() }) else { return }
        self.end(
            DqliteError(
                .transactionEnded,
                reason: "the closure has returned while another task was still in a nested write; wait for that task"))
    }

    /// The error for a transaction that cannot be committed, or `nil` if it can.
    var ending: DqliteError? { self.state.withLock { $0.phase.failure }.map(Self.ending) }

    private static func ending(after failure: DqliteError) -> DqliteError {
        if failure.code == .transactionEnded { return failure.with(outcome: .notCommitted) }
        let reason: String =
            failure.code == .cancelled || failure.code == .deadlineExceeded
            ? "a statement has timed out or was canceled, which has ended the whole transaction"
            : "the transaction ended when one of its statements failed"
        return DqliteError(.transactionEnded, reason: reason, underlyingError: failure)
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
        if server.reportsRollback { return true }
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

internal import DqliteProtocol
internal import DqliteRaft

/// A request, from its arrival to its response.
///
/// This is a class, so that it is not copied.
///
/// @unchecked: only the thread that runs the session's slice uses what changes.
final class Execution: @unchecked Sendable {
    enum Stage {
        /// Check whether the session is ready for the request.
        case begin
        /// Find or compile the next statement.
        case compile
        /// Acquire the write lock, if the statement needs it.
        case writeLock
        case awaitsWriteLock
        /// Bind the parameters and run the statement.
        case ready
        case rows
        /// Send the response after the wait for a commit or for proof of leadership.
        case committing(Response)
        /// Send the held rows, starting with this part.
        case replay(HeldResult, Int)
    }

    /// The response to an operation.
    enum Response {
        case result(ResultResponse)
        case statement(StatementResponse)
        case empty
        /// The sink has received all rows, but the last part has not ended yet.
        case rows
        /// Rows that could not be sent before they were committed.
        case heldRows(HeldResult)
        /// An error that can depend on the content of the database.
        case failure(EngineError)
        /// The state of the session does not allow the request.
        case rejection(EngineError)
        case stopped(StopReason, Moment)
        /// The overlay that the request has used was discarded, or this node is no longer the leader.
        case lost(OverlayLoss)

        var isError: Bool {
            switch self {
            case .result, .statement, .empty, .rows, .heldRows: false
            case .failure, .rejection, .stopped, .lost: true
            }
        }
    }

    /// The point at which an operation was stopped.
    enum Moment {
        case lockedOut
        case running
        /// Its statements had ended, and it was sending their rows.
        case finished
        /// Its response was waiting for a commit, or for proof of leadership.
        case waiting
    }

    /// The state of a single statement. Each statement of a request begins with a new value.
    struct Run {
        /// The view on which the statement runs.
        var view = Connection.View.committed
        var statement: Statement?
        /// Whether the last step of the statement is done. The end of the result may not be sent yet.
        var hasEnded = false
        /// SQLite's total number of changed rows before the statement, if it changes rows and has begun.
        var earlierTotal: Int64?
        /// Whether the statement commits changes of TEMP objects if it ends the transaction.
        var mayCommitTemporary = false
        /// Whether the statement runs in its own savepoint.
        var hasSavepoint = false
        /// Whether the engine has begun a transaction for this statement alone, to check it before the commit.
        var hasOwnTransaction = false
        /// Whether the statement was compiled again after its first run showed that it needs the write lock or the
        /// session's own connection.
        var wasCompiledAgain = false
        /// Whether the statement turned out to need the session's own connection.
        var needsOverlay = false
        var stream = RowStream()
        var parts = ResultParts()
        /// The rows, if they have to wait until the changes that they show are committed.
        var held: HeldResult?
    }

    /// The conditions for sending the response (rule 6).
    struct Gate {
        /// The newest transaction that the response shows, or `nil` if that is known to be applied.
        var transaction: OverlayTransaction?
        /// Whether only proof of leadership shows that the state in the response was current.
        var needsProof = false
        /// Whether this node has been the leader since the request began, or the request accepts an older state.
        var isProven = false
        /// Whether the transaction has moved to another snapshot (rule 97), which no earlier round has confirmed.
        var hasNewSnapshot = false
        /// Whether the lease is enough, because the response shows no rows.
        var acceptsLease = false
        /// Whether the current wait is for the transaction's ``TransactionProof``.
        var awaitsProofOfBegin = false
        /// Whether the request has waited for the commits that a follower can have shown before it began.
        var hasAwaitedEntry = false
        /// The value of ``Database/newestTerm`` when the request began.
        var term = Term.zero
        /// Whether the response also waits for what the session's *early responses* have shown. Those were sent inside
        /// a write transaction without waiting for earlier transactions to commit.
        var confirmsEarlyResponses = false
        #if PlantedDefects
            /// See ``EngineDefects/keepsProofAfterRestart``.
            var isOpen = false
        #endif
    }

    /// The changes that the request has made. They decide its outcome.
    struct Effects {
        /// The transactions that the request has added to the overlay, as the pager has reported them.
        var commits: (first: OverlayTransaction, last: OverlayTransaction)?
        /// A transaction of which a wait has found that it will never be committed.
        var dropped: OverlayTransaction?
        /// Whether the request has left changes in a transaction that it has not ended.
        var hasChangedTransaction = false
        /// Whether the request has changed settings, or committed changes of TEMP objects.
        var hasChangedSession = false
        /// Whether a transaction is open, as far as the client can tell from the statements that have succeeded.
        var expectsTransaction = false
        /// Whether a statement has begun a transaction. Only requests from go-dqlite record this.
        var hasBegunTransaction = false
        /// Whether a statement has ended a transaction by committing it, even if it had no changes.
        var hasEndedWithCommit = false
        /// Whether an earlier request had the same exactly-once numbers.
        var repeatsWrite = false
        /// Whether rows were inserted, updated, or deleted.
        var hasChangedRows = false
        /// Whether this slice has called ``Database/beginWrite(_:)``.
        var isWriting = false
        /// Whether a statement was committed since the last receipt.
        var needsReceipt = false
    }

    let kind: RequestKind
    let revision: UInt8
    /// Keeps the memory to which ``script`` points.
    private let request: any RequestBytes
    /// The size of the request, in bytes.
    let size: Int
    let context: RequestContext
    /// The new content of the whole database, if any. The request is then VACUUM.
    let replacement: Replacement?
    let sink: any ResponseSink

    var stage = Stage.begin
    /// The current statement and later ones.
    var script: Script
    /// The statements after the current one.
    var rest: Script
    /// The statements of an atomic batch, until it has ended. Each one is a script of its own.
    var batch: AtomicBatch?
    /// How often the request has asked for the write lock. Outside of a transaction, each statement does.
    var lockRequests = 0
    /// Whether a transaction was open before the request.
    var wasInTransaction = false
    /// The state of the session before the request, if its client has asked for the state.
    var earlierState: SessionState?
    /// Whether the session had its own settings or TEMP objects before a request of go-dqlite.
    var hadSettings = false
    /// The settings before the first PRAGMA of such a request.
    var earlierSettings: SessionSettings?
    var run = Run()
    var gate = Gate()
    var effects = Effects()

    /// Decodes a request. For the parameters, see
    /// ``EngineSession/run(_:revision:request:timeout:requiresTransaction:isCurrent:sink:)``.
    init(
        _ kind: RequestKind, revision: UInt8, request: any RequestBytes, encoding: WireEncoding,
        context: RequestContext = RequestContext(), replacement: Replacement? = nil, sink: any ResponseSink
    ) throws(EngineError) {
        // The bytes stay at this address as long as the request exists.
        let bytes = request.withUnsafeBytes { $0 }
        self.kind = kind
        self.revision = revision
        self.request = request
        self.size = bytes.count
        self.context = context
        self.replacement = replacement
        self.sink = sink
        let batch = context.isBatch ? try AtomicBatch(bytes, context) : nil
        self.batch = batch
        let statement = batch == nil ? bytes : UnsafeRawBufferPointer(start: nil, count: 0)
        self.script =
            if let first = batch?.script { first } else { try Script(kind, statement, encoding, revision: revision) }
        self.rest = self.script
    }

    /// Whether the current statement is the first one of the request.
    var isAtFirstStatement: Bool { self.script.offset == 0 && !self.context.isBatch }

    /// The kind of work that the first slice on a pool thread does. Exec requests usually write, so their first slice
    /// only compiles a statement.
    var firstSlice: JobKind {
        switch self.kind {
        case .exec, .execSQL, .prepare: .preparation
        default: self.context.isBatch && !self.context.holdsSnapshot ? .preparation : .query
        }
    }
}

/// A transaction on an overlay.
struct OverlayTransaction: Equatable {
    /// The generation of the overlay.
    var generation: UInt64
    var sequence: UInt64
}

internal import DqliteProtocol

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
        case failure(EngineError)
    }

    /// The state of a single statement. Each statement of a request begins with a new value.
    struct Run {
        /// The view on which the statement runs.
        var view = Connection.View.committed
        var statement: Statement?
        /// Whether the last step of the statement is done. The end of the result may not be sent yet.
        var hasEnded = false
        /// The newest transaction before the statement, if the statement writes in autocommit mode.
        var earlierTransaction: OverlayTransaction?
        /// Whether the statement runs in its own savepoint.
        var hasSavepoint = false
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

    /// The data that the request has read and changed. This decides when its response can be sent.
    struct Effects {
        /// Whether the response may show uncommitted changes from the overlay.
        var sawOverlay = false
        /// Whether a statement was committed.
        var hasCommitted = false
        /// The first transaction that was committed.
        var firstCommit: OverlayTransaction?
        /// Whether rows were inserted, updated, or deleted.
        var hasChangedRows = false
        /// The part of `total_changes()` that earlier requests without a session have caused.
        var earlierChanges: Int64 = 0
        /// Whether ``StatementRunner/takeRowGate()`` has already returned the condition for sending the rows. If so,
        /// the end of the result need not wait again.
        var rowsAreCommitted = false
        /// Whether the current wait covers everything that the snapshot of the open transaction shows.
        var awaitsSnapshot = false
        /// Whether the response does not wait for earlier transactions, and whether it waits for those that earlier
        /// responses have shown.
        var isEarly = false
        var confirmsEarlyResponses = false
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
    var run = Run()
    /// Whether a transaction was open before the current statement ran.
    var wasInTransaction = false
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
        let batch = context.isBatch ? try AtomicBatch(bytes) : nil
        self.batch = batch
        let statement = batch == nil ? bytes : UnsafeRawBufferPointer(start: nil, count: 0)
        self.script =
            if let first = batch?.script { first } else { try Script(kind, statement, encoding, revision: revision) }
        self.rest = self.script
    }

    /// The kind of work that the first slice on a pool thread does. Exec requests usually write, so their first slice
    /// only compiles a statement.
    var firstSlice: JobKind {
        switch self.kind {
        case .exec, .execSQL, .prepare: .preparation
        default: self.context.isBatch ? .preparation : .query
        }
    }
}

/// A transaction on an overlay.
struct OverlayTransaction: Equatable {
    /// The generation of the overlay.
    var generation: UInt64
    var sequence: UInt64
}

internal import DqliteProtocol

/// Why an operation ends early.
enum StopReason: Equatable, Sendable {
    case interrupted
    case timedOut(Duration)
    /// The operation has reached the time limit of the engine.
    case statementTooLong(Duration)
    /// The operation has used a thread for this long, and other clients wait for one.
    case threadNeeded(Duration)
    case closing
    /// An administrator has ended the session.
    case ended
    /// The engine was closed for this reason.
    case engineClosing(String)
    /// The caller ran an operation while another one was running.
    case overlapping
    /// Too many operations are waiting for a thread.
    case overloaded
    /// The write lock was not available in time.
    case writeTimeout(waited: Duration, held: Duration)
    /// More writers arrive than can have the write lock in time.
    case tooManyWriters
    case transactionTooLong(Duration)
    case transactionIdle(Duration)
    case resultNotRead(Duration)
    /// The overlay of the transaction was discarded.
    case overlayLost(OverlayLoss)
    /// The snapshot had to be closed because the database's pages in memory exceeded this limit, in bytes.
    case snapshotTooOld(Int)

    /// Whether this reason also ends an operation that only waits for its commit. A finished write cannot be
    /// interrupted, and if the overlay is lost, the commit itself reports the outcome.
    var endsWaitForCommit: Bool {
        switch self {
        case .interrupted, .overlayLost, .snapshotTooOld, .transactionTooLong, .statementTooLong, .threadNeeded, .ended:
            false
        default: true
        }
    }

    /// Whether this reason also rolls back an open transaction.
    var endsTransaction: Bool {
        switch self {
        case .transactionTooLong, .transactionIdle, .closing, .ended, .engineClosing, .overlayLost, .snapshotTooOld:
            true
        case .resultNotRead, .interrupted, .timedOut, .statementTooLong, .threadNeeded, .overlapping, .overloaded,
            .writeTimeout, .tooManyWriters:
            false
        }
    }

    /// Whether the operation or its transaction has exceeded a limit of the node.
    var isLimit: Bool {
        switch self {
        case .statementTooLong, .threadNeeded, .transactionTooLong, .transactionIdle, .resultNotRead, .snapshotTooOld:
            true
        case .interrupted, .timedOut, .closing, .ended, .engineClosing, .overlapping, .overloaded, .writeTimeout,
            .overlayLost, .tooManyWriters:
            false
        }
    }
}

extension EngineError {
    /// Creates the error for an operation that was stopped.
    init(_ reason: StopReason) {
        switch reason {
        case .interrupted:
            self.init(code: FailureCode.interrupted, message: "interrupted")
        case .timedOut(let timeout):
            self.init(
                code: FailureCode.interrupted,
                message: "interrupted: the request took longer than its timeout of \(timeout.text)")
        case .statementTooLong(let limit):
            self.init(
                code: FailureCode.interrupted, reason: .tooLong,
                message: "interrupted: the request ran for longer than \(limit.text), which is the limit of this node "
                    + "(--maximum-statement-duration)")
        case .threadNeeded(let duration):
            self.init(
                code: FailureCode.interrupted,
                message: "interrupted: the request ran for \(duration.text) while other clients waited for a thread; "
                    + "run fewer long requests at the same time")
        case .closing:
            self.init(code: FailureCode.interrupted, message: "interrupted: the session was closed")
        case .ended:
            self.init(code: FailureCode.interrupted, message: "interrupted: an administrator has ended the session")
        case .engineClosing(let reason):
            self.init(code: FailureCode.interrupted, reason: .databasesClosed, message: "interrupted: \(reason)")
        case .overlapping:
            self.init(code: FailureCode.misuse, message: "another request of this session is still running")
        case .overloaded:
            self.init(
                code: FailureCode.busy,
                message: "database is locked: too many requests are waiting for a thread; try again later")
        case .writeTimeout(let waited, let held):
            self.init(
                code: FailureCode.busy,
                message: "database is locked: another session has been writing for \(held.text); "
                    + "this one waited for \(waited.text)")
        case .tooManyWriters:
            self.init(
                code: FailureCode.busy,
                message: "database is locked: it is overloaded, because more writes arrive than it can run")
            self.isOverload = true
        case .transactionTooLong(let limit):
            self.init(
                code: FailureCode.abortRollback, reason: .tooLong,
                message: "the transaction was rolled back because it was open for longer than \(limit.text)")
        case .transactionIdle(let limit):
            self.init(
                code: FailureCode.abortRollback,
                message: "the transaction was rolled back because it was idle for \(limit.text)")
        case .resultNotRead(let limit):
            self.init(
                code: FailureCode.abortRollback,
                message: "the result was abandoned because the client did not read it for \(limit.text)")
        case .overlayLost(let loss):
            self = loss.errorOfBystander
        case .snapshotTooOld(let limit):
            self.init(
                code: FailureCode.abortRollback,
                message:
                    "the snapshot was closed because snapshots kept \(limit >> 20) MiB of pages in memory, which is "
                    + "the limit; use shorter read transactions")
        }
    }
}

extension Duration {
    /// The duration as it appears in messages, such as `20 ms` or `5.0 s`.
    package var text: String {
        let (seconds, attoseconds) = self.components
        if seconds == 0 { return "\(attoseconds / 1_000_000_000_000_000) ms" }
        return "\(seconds).\(attoseconds / 100_000_000_000_000_000) s"
    }
}

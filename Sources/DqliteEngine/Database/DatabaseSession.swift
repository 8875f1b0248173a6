internal import DqliteProtocol
internal import DqliteRaft

/// A session, as its database and the lane see it.
protocol DatabaseSession: AnyObject, Sendable {
    /// The number of the session in the engine, which is never reused.
    var number: UInt64 { get }
    /// See ``SessionStateMachine/cannotWait``.
    var cannotWait: Bool { get }
    /// See ``SessionStateMachine/idleSince``.
    var idleSince: Instant? { get }
    /// See ``SessionStateMachine/snapshotStart``.
    var snapshotStart: Instant? { get }
    /// Whether the session has a ``HeldSnapshot`` that is open.
    var holdsSnapshot: Bool { get }
    /// Returns `true` if a request is running, or has ended within `time`.
    func wasUsed(within time: Duration) -> Bool
    /// Describes the session, except for its part in the write lock.
    func report(now: Instant, statement form: StatementText.Form?) -> SessionReport
    func writeLockGranted(_ ticket: WriterQueue.Ticket)
    func writeLockDenied(_ ticket: WriterQueue.Ticket, because reason: StopReason)
    /// Continues the operation after its wait for a commit or for proof of leadership has ended. The calling thread
    /// sends the response.
    func commitReached(_ ticket: UInt64, _ outcome: CommitOutcome)
    /// See ``SessionStateMachine/transferEnded(_:)``.
    func transferEnded(_ ticket: UInt64)
    /// See ``SessionStateMachine/abortTransaction(because:includingAutocommit:)``.
    func abortTransaction(because reason: StopReason, includingAutocommit: Bool)
    /// Closes the overlay connection unless the session still needs it.
    func releaseOverlay()
    /// Handles an alarm that the session has set with ``Database/setAlarm(for:at:)``.
    func alarm(now: Instant)
    /// Runs the session's scheduled slice in the lane.
    func runOnLane()
}

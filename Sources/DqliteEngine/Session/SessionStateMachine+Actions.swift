extension SessionStateMachine {
    /// The purpose of a slice.
    enum Slice: Sendable {
        /// Begins an operation.
        case begin(Operation)
        /// Continues the operation. If it has waited for a commit or for proof of leadership, this contains the
        /// outcome.
        case proceed(CommitOutcome?)
        /// Rolls back the open transaction of an idle session, for the given reason.
        case rollBack(StopReason)
        /// Closes the overlay connection, unless the session still needs it.
        case release
        /// Closes the session.
        case close
    }

    /// The action that ``EngineSession`` has to perform after an event.
    enum Action: Sendable {
        case none
        /// Run this slice on the current thread.
        case run(Slice)
        /// Request a thread, which then calls ``beginSlice(for:)``.
        case schedule(SlicePlace)
        /// Wake the lane, because the scheduled slice can no longer wait until the lane admits transactions.
        case wakeLane
        /// Interrupt the running operation.
        case stopRunning
        /// Fail an operation that has not begun, then call ``delivered(now:isInTransaction:hasSnapshot:)``.
        case fail(Operation, StopReason)
        /// Fail the operation, which does not affect the state of the session.
        case reject(Operation, StopReason)
    }
}

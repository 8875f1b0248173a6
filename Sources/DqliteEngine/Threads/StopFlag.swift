internal import CDqliteSQLite
internal import DqliteThreads
internal import Synchronization

/// Tells a running operation to stop, and why.
///
/// The engine checks the flag between rows, and SQLite's progress handler checks it within a statement. In addition,
/// `sqlite3_interrupt` ends long instructions, such as that of `count(*)`. It is not sufficient alone, because SQLite
/// clears the interrupt when a statement begins while no other is active.
final class StopFlag: Sendable {
    private struct State {
        var reason: StopReason?
        var connection: Handle?
        /// Whether ``StopFlag/wake()`` was called since the last wait.
        var isAwake = false
    }

    /// @unchecked: the pointer is used only for `sqlite3_interrupt`, which may be called from any thread.
    private struct Handle: @unchecked Sendable {
        let pointer: OpaquePointer
    }

    private let state = Monitor(State())
    /// Whether the state contains a reason. Reading this needs no lock.
    private let value = Atomic<Bool>(false)
    /// Whether the state contains a connection. Only the thread that runs the operation uses this.
    private let isAttached = Atomic<Bool>(false)

    /// The query that the operation's thread runs, or `nil` if the operation does not yield to others. Only that
    /// thread uses this.
    nonisolated(unsafe) var query: RunningQuery?

    /// Whether only the engine may stop the statement, between two rows. Only the operation's thread uses this.
    nonisolated(unsafe) private(set) var stopsOnlyBetweenRows = false

    var isSet: Bool { self.value.load(ordering: .acquiring) }

    /// Why the operation has to stop, or `nil` if it may continue.
    var reason: StopReason? { self.isSet ? self.state.withLock { $0.reason } : nil }

    /// Stops the operation, or lets it continue if `reason` is `nil`.
    func set(_ reason: StopReason?) {
        if reason == nil, !self.isSet { return }
        self.state.withLock { state in
            // Interrupt under the lock, so that the connection cannot close during the call.
            if state.reason == nil, reason != nil, let connection = state.connection {
                sqlite3_interrupt(connection.pointer)
            }
            state.reason = reason
            self.value.store(reason != nil, ordering: .releasing)
        }
        if reason != nil { self.state.wake() }
    }

    /// See ``RunningQuery/yieldToOthers(isLong:_:)``.
    func yieldToOthers(isLong: Bool = false) { self.query?.yieldToOthers(isLong: isLong, self) }

    /// Suspends the thread of the operation until ``wake()`` is called, or until the operation has to stop.
    ///
    /// - Parameter limit: The time after which it continues anyway.
    func wait(atMost limit: Duration? = nil) {
        func isOver(_ state: inout State) -> Void? {
            guard state.isAwake || state.reason != nil else { return nil }
            state.isAwake = false
            return ()
        }
        if let limit { _ = self.state.wait(atMost: limit, isOver) } else { self.state.wait(isOver) }
    }

    /// Ends a call of ``wait(atMost:)``, or the next one if none is running.
    func wake() {
        self.state.withLock { $0.isAwake = true }
        self.state.wake()
    }

    /// Protects the connection from interrupts and clears the flag, because the statements of the operation have ended.
    ///
    /// - Returns: Why the operation was stopped, or `nil` if it was not.
    func take() -> StopReason? {
        self.attach(nil)
        let reason = self.reason
        self.set(nil)
        return reason
    }

    /// Sets the connection that ``set(_:)`` interrupts, or protects the last one from interrupts if `connection` is
    /// `nil`.
    func attach(_ connection: OpaquePointer?) {
        self.stopsOnlyBetweenRows = false
        if connection == nil, !self.isAttached.load(ordering: .relaxed) { return }
        self.state.withLock { $0.connection = connection.map(Handle.init) }
        self.isAttached.store(connection != nil, ordering: .relaxed)
    }

    /// Keeps SQLite from stopping the statement until the next call of ``attach(_:)``. If SQLite stopped a write, it
    /// would roll back the whole transaction.
    func stopOnlyBetweenRows() {
        self.attach(nil)
        self.stopsOnlyBetweenRows = true
    }
}

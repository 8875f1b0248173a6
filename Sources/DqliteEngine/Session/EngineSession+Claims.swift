internal import Synchronization

/// Lets the engine close the idle sessions that their owners can replace.
extension EngineSession {
    /// Keeps the session open until ``endClaim()``. Without a claim, the engine may close it while it is idle, to make
    /// room for another database. Returns `false` if it has done so.
    package func claim() -> Bool { self.state.withLock { $0.tenure.claim() } }

    package func endClaim() { self.state.withLock { $0.tenure.endClaim() } }

    /// Whether ``retire()`` would succeed.
    var isDispensable: Bool { self.state.withLock { $0.isDispensable } }

    /// Whether the session is retired or closing.
    var isLeaving: Bool { self.state.withLock { $0.tenure.isRetired || $0.machine.isClosing } }

    /// Rejects further claims and returns `true`, unless the session is in use. Close it afterwards.
    func retire() -> Bool {
        self.state.withLock { state in
            if state.isDispensable { state.tenure.retire() }
            return state.tenure.isRetired
        }
    }
}

internal import DqliteThreads

/// Allows checkpoints to write records to the log until the engine is closed. After that, the database files may be
/// replaced, and a checkpoint that is still running must not record that it finished.
final class CheckpointGate: Sendable {
    private struct State {
        var isClosed = false
        var inFlight = 0
    }

    private let state = Monitor(State())

    /// Writes a checkpoint record, or releases entries, by calling `mark`.
    ///
    /// - Throws: An error if the gate is closed, or the error of `mark`.
    func pass(_ mark: () throws(ReplicationFailure) -> Void) throws(ReplicationFailure) {
        let isOpen = self.state.withLock { state in
            if !state.isClosed { state.inFlight += 1 }
            return !state.isClosed
        }
        guard isOpen else { throw .failed("the engine is closed") }
        defer {
            self.state.withLock { $0.inFlight -= 1 }
            self.state.wake()
        }
        try mark()
    }

    /// Rejects further records, and waits for those in flight.
    func close() {
        self.state.withLock { $0.isClosed = true }
        self.state.wait { $0.inFlight == 0 ? () : nil }
    }
}

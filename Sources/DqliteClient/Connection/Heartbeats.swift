import NIOCore
import Synchronization

/// Shows the node that this process is alive while transactions are open on a connection (rule 48).
///
/// The event loop sends the heartbeats, so they continue even if the program's tasks are slow.
final class Heartbeats: Sendable {
    private struct State {
        var transactions = 0
        var isScheduled = false
    }

    private let transport: any LinkTransport
    private let state = Mutex(State())

    init(transport: any LinkTransport) { self.transport = transport }

    /// Sends heartbeats until ``end()``.
    func begin(every interval: TimeAmount) {
        let isScheduled = self.state.withLock { state in
            state.transactions += 1
            defer { state.isScheduled = true }
            return state.isScheduled
        }
        if !isScheduled { self.schedule(in: interval) }
    }

    func end() { self.state.withLock { $0.transactions -= 1 } }

    private func schedule(in interval: TimeAmount) {
        self.transport.eventLoop.scheduleTask(in: interval) { [weak self] in
            guard let self else { return }
            let isNeeded = self.state.withLock { state in
                state.isScheduled = state.transactions > 0
                return state.isScheduled
            }
            guard isNeeded else { return }
            self.transport.sendHeartbeat()
            self.schedule(in: interval)
        }
    }
}

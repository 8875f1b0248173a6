import Synchronization

/// Lets all reads that arrive before a round of heartbeats begins wait for it together.
///
/// Raft would group them too. But each read would then need the driver's lock, and whatever finds that taken goes the
/// slow way, through the driver's thread.
final class SharedRounds: Sendable {
    typealias Done = @Sendable (_ isConfirmed: Bool) -> Void
    /// Begins a round, and passes its result to the closure, on any thread.
    typealias Begin = @Sendable (@escaping Done) -> Void

    private struct State {
        /// The reads of the round that is running.
        var running: [Done] = []
        /// The reads for the next round.
        var waiting: [Done] = []
        /// Whether a round is scheduled or running.
        var isBusy = false
        var isStopped = false
    }

    private let limit: Int
    private let transport: any RaftTransport
    private let state = Mutex(State())

    /// - Parameter limit: The number of reads that may wait. Further ones fail.
    init(limit: Int, transport: any RaftTransport) {
        self.limit = limit
        self.transport = transport
    }

    /// Calls `done` with the result of a round that begins after this call.
    func confirm(_ done: @escaping Done, beginRound: @escaping Begin) {
        let wasBusy: Bool? = self.state.withLock { state in
            guard !state.isStopped, state.waiting.count < self.limit else { return nil }
            state.waiting.append(done)
            return exchange(&state.isBusy, with: true)
        }
        guard let wasBusy else { return done(false) }
        if !wasBusy { self.schedule(beginRound) }
    }

    /// Fails all reads from now on, because a driver that has stopped ends no round.
    func stop() {
        let old: State = self.state.withLock { exchange(&$0, with: State(isStopped: true)) }
        for done in old.running + old.waiting { done(false) }
    }

    /// Begins the next round on the thread that sends its heartbeats. They could not leave earlier anyway, and the
    /// reads that arrive until then share the round.
    private func schedule(_ beginRound: @escaping Begin) {
        self.transport.onSendingThread {
            self.state.withLock { swap(&$0.running, &$0.waiting) }
            beginRound { isConfirmed in
                let (reads, hasNext): ([Done], Bool) = self.state.withLock { state in
                    state.isBusy = !state.waiting.isEmpty
                    return (exchange(&state.running, with: []), state.isBusy)
                }
                for done in reads { done(isConfirmed) }
                if hasNext { self.schedule(beginRound) }
            }
        }
    }
}

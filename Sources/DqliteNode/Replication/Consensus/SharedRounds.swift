import DqliteRaft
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
        var queue = RoundQueue<Done>()
        /// The reads of the rounds in flight, oldest first.
        var running: [(number: UInt64, reads: [Done])] = []
        var lastNumber: UInt64 = 0
        var isStopped = false
        /// The time of the shortest recent round.
        var shortest: Duration = .seconds(1)

        /// On a very fast network, a round is mostly CPU time, which is better spent on fewer and larger ones.
        mutating func schedules() -> Bool {
            let width: Int = self.shortest < .microseconds(300) ? 2 : RoundQueue<Done>.width
            return self.queue.schedules(inFlight: self.running.count, of: width)
        }
    }

    private let limit: Int
    private let transport: any RaftTransport
    private let clock: @Sendable () -> MonotonicInstant
    private let state = Mutex(State())

    /// - Parameter limit: The number of reads that may wait. Further ones fail.
    init(limit: Int, transport: any RaftTransport, clock: @escaping @Sendable () -> MonotonicInstant) {
        self.clock = clock
        self.limit = limit
        self.transport = transport
    }

    /// Calls `done` with the result of a round that begins after this call.
    func confirm(_ done: @escaping Done, beginRound: @escaping Begin) {
        let schedules: Bool? = self.state.withLock { state in
            guard !state.isStopped, state.queue.waiting.count < self.limit else { return nil }
            state.queue.waiting.append(done)
            return state.schedules()
        }
        guard let schedules else { return done(false) }
        if schedules { self.schedule(beginRound) }
    }

    /// Fails all reads from now on, because a driver that has stopped ends no round.
    func stop() {
        let old: State = self.state.withLock { exchange(&$0, with: State(isStopped: true)) }
        for done in old.running.flatMap(\.reads) + old.queue.waiting { done(false) }
    }

    private func schedule(_ beginRound: @escaping Begin) {
        self.transport.onSendingThread {
            let number: UInt64 = self.state.withLock { state in
                state.lastNumber += 1
                state.running.append((state.lastNumber, state.queue.begin()))
                return state.lastNumber
            }
            let start: MonotonicInstant = self.clock()
            beginRound { isConfirmed in
                let time: Duration = self.clock() - start
                let (reads, schedules): ([Done], Bool) = self.state.withLock { state in
                    if isConfirmed { state.shortest = min(time, state.shortest + .microseconds(5)) }
                    let position: Int? = state.running.firstIndex { $0.number == number }
                    return (position.map { state.running.remove(at: $0).reads } ?? [], state.schedules())
                }
                for done in reads { done(isConfirmed) }
                if schedules { self.schedule(beginRound) }
            }
        }
    }
}

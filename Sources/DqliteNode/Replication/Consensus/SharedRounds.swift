import Synchronization

/// Lets the reads that arrive during a round of heartbeats wait for the next one together.
///
/// Raft would group them too. But each read would then need the driver's lock, and whatever finds that taken goes the
/// slow way, through the driver's thread.
final class SharedRounds: Sendable {
    typealias Done = @Sendable (_ isConfirmed: Bool) -> Void

    private let limit: Int
    /// The reads for the next round, or `nil` if no round is running.
    private let waiting = Mutex<[Done]?>(nil)

    /// - Parameter limit: The number of reads that may wait. Further ones fail.
    init(limit: Int) { self.limit = limit }

    /// Calls `done` with the result of a round that begins after this call.
    ///
    /// - Parameter beginRound: Begins a round, and passes its result to the closure, on any thread.
    func confirm(_ done: @escaping Done, beginRound: @escaping @Sendable (@escaping Done) -> Void) {
        let position: Int? = self.waiting.withLock { waiting in
            guard let count = waiting?.count else {
                waiting = []
                return nil
            }
            if count < self.limit { waiting?.append(done) }
            return count
        }
        guard let position else { return self.confirm([done], beginRound) }
        if position >= self.limit { done(false) }
    }

    private func confirm(_ reads: [Done], _ beginRound: @escaping @Sendable (@escaping Done) -> Void) {
        beginRound { isConfirmed in
            let next: [Done] = self.waiting.withLock { waiting in
                let next: [Done] = waiting ?? []
                waiting = isConfirmed && !next.isEmpty ? [] : nil
                return next
            }
            // A driver that has stopped would never end another round, so the waiting reads fail with this one.
            if isConfirmed, !next.isEmpty { self.confirm(next, beginRound) }
            for done in isConfirmed ? reads : reads + next { done(isConfirmed) }
        }
    }
}

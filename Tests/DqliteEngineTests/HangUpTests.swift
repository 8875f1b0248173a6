import DqliteRaft
import TestTraits
import Testing

@testable import DqliteEngine

/// Writers that state no timeout, and hang up at their own deadline.
@Suite(.exclusive) struct HangUpTests {
    /// Runs writes of 25 ms for 20 s. Returns the refusals, and the successes of the second half, at most 400.
    ///
    /// - Parameter deadline: The milliseconds after which the writer with a number hangs up.
    private func run(
        every interval: Int, until end: Int = .max, deadline: (UInt64) -> Int
    ) -> (successes: Int, refusals: Int) {
        let start: Instant = .now
        var queue = WriterQueue()
        var hangUps: [Int: [UInt64]] = [:]
        var successes = 0
        for time in 0..<20_000 {
            let now: Instant = start + .milliseconds(time)
            if let holder = queue.holder, now - holder.since >= .milliseconds(25) {
                _ = queue.leave(holder.owner, now: now)
                if time >= 10_000 { successes += 1 }
            }
            for owner in hangUps.removeValue(forKey: time) ?? [] {
                queue.noteHangUp(of: owner)
                _ = queue.leave(owner, now: now)
            }
            guard time.isMultiple(of: interval), time < end else { continue }
            let owner = UInt64(time / interval)
            _ = queue.request(owner, now: now, timeout: .seconds(5))
            hangUps[time + deadline(owner), default: []].append(owner)
        }
        return (successes, queue.refused.count)
    }

    @Test(arguments: [20, 12, 5], [500, 2000])
    func overloadCostsOnlyTheExcess(interval: Int, deadline: Int) {
        #expect(self.run(every: interval) { _ in deadline }.successes >= 360)
    }

    @Test func impatientWritersInABurstCauseNoRefusal() {
        #expect(self.run(every: 5, until: 1500) { $0.isMultiple(of: 2) ? 100 : 10_000 }.refusals == 0)
    }
}

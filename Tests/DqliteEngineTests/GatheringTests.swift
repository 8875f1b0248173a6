import DqliteRaft
import TestTraits
import Testing

@testable import DqliteEngine

/// A commit group waits for the transactions in the queue, but only while they keep finishing.
@Suite(.exclusive) struct GatheringTests {
    /// Returns the millisecond at which a group is proposed, if one of the writers finishes after each `interval`.
    private func proposal(writers: Int, interval: Int) -> Int? {
        var pace = CommitGroupPace()
        return (0..<1000).first { time in
            let finished = min(writers, 1 + time / interval)
            return !pace.gathers(
                finished: finished, queued: writers - finished, now: MonotonicInstant(.milliseconds(time)))
        }
    }

    @Test func groupWaitsForHalfOfTheWriters() {
        #expect(self.proposal(writers: 2, interval: 4) == 0)
        #expect(self.proposal(writers: 16, interval: 4) == 28)
    }

    @Test func slowOrManyWritersDoNotHoldItBack() {
        #expect(self.proposal(writers: 16, interval: 500) == 10)
        #expect(self.proposal(writers: 1000, interval: 4) == 50)
    }
}

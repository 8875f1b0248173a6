import DqliteRaft
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive) struct CatchUpPaceTests {
    private let start = MonotonicInstant(.seconds(5))

    private static func isDue(_ pace: inout CatchUpPace, _ now: MonotonicInstant) -> Bool { pace.isDue(now: now) }

    @Test func catchUpDoesNotPauseWithoutOtherWrites() {
        var pace = CatchUpPace(messageSize: 1)
        #expect(Self.isDue(&pace, self.start) == false)
        pace.wait(sent: 100, proposed: 0, now: self.start)
        #expect(Self.isDue(&pace, self.start))
        #expect(Self.isDue(&pace, self.start) == false)
        pace.wait(sent: 100, proposed: 0, now: self.start + .milliseconds(10))
        #expect(pace.due == self.start + .milliseconds(10))
    }

    @Test func pauseLastsTwiceAsLongAsCatchingUp() {
        var pace = CatchUpPace(messageSize: 1)
        pace.wait(sent: 100, proposed: 10, now: self.start)
        #expect(Self.isDue(&pace, self.start))
        let caughtUp = self.start + .milliseconds(10)
        pace.wait(sent: 100, proposed: 10, now: caughtUp)
        // A second call during the pause does not extend the pause.
        pace.wait(sent: 100, proposed: 10, now: caughtUp + .milliseconds(5))
        #expect(pace.due == caughtUp + .milliseconds(20))
        #expect(Self.isDue(&pace, caughtUp + .milliseconds(19)) == false)
        #expect(Self.isDue(&pace, caughtUp + .milliseconds(20)))
    }

    @Test func pauseIsLimited() {
        var pace = CatchUpPace(messageSize: 1)
        pace.wait(sent: 100, proposed: 10, now: self.start)
        _ = pace.isDue(now: self.start)
        pace.wait(sent: 1000, proposed: 10, now: self.start + .seconds(3))
        #expect(pace.due == self.start + .seconds(3) + .milliseconds(100))
    }

    /// A member that does not catch up gets larger messages without pauses.
    @Test func slowMemberGetsLargerMessages() {
        var pace = CatchUpPace(messageSize: 1)
        pace.wait(sent: 100, proposed: 100, now: self.start)
        _ = pace.isDue(now: self.start)
        var now = self.start
        for factor in [2, 4, 8, 16, 32, 32] {
            now = now + .milliseconds(10)
            pace.wait(sent: 100, proposed: 100, now: now)
            #expect(pace.factor == factor)
            #expect(Self.isDue(&pace, now))
        }
        now = now + .milliseconds(10)
        pace.wait(sent: 3200, proposed: 2000, now: now)
        #expect(pace.factor == 32 && pace.due == now)
        _ = pace.isDue(now: now)
        now = now + .milliseconds(10)
        pace.wait(sent: 3200, proposed: 500, now: now)
        #expect(pace.due == now + .milliseconds(20))
    }

    /// Clients keep writing during a pause. A member that gains only a few percent would need minutes to catch up.
    @Test(arguments: [210, 301, 400, 599, 600, 5000])
    func memberReceivesTwiceAsFastAsClientsWrite(sent: Int) throws {
        var pace = CatchUpPace(messageSize: 1)
        pace.wait(sent: sent, proposed: 100, now: self.start)
        _ = pace.isDue(now: self.start)
        pace.wait(sent: sent, proposed: 100, now: self.start + .milliseconds(10))
        let written = (try #require(pace.due) - self.start) / .milliseconds(10) * 100
        #expect(Double(sent) >= 1.999 * written)
    }

    /// The member lacks 200 MB, and its link carries 100 MB per second. Each round trip takes a random time.
    @Test(arguments: [1, 20, 100, 300], [0, 0.1e6, 2e6])
    func roundTripsDoNotLimitTheRate(longestMilliseconds: Int, writtenPerSecond: Double) throws {
        let size = RaftSettings().maximumCatchUpSize
        for seed: UInt64 in 1...20 {
            var (pace, random) = (CatchUpPace(messageSize: size), SeededRandom(seed: seed))
            var (now, received, seconds) = (self.start, 0.0, 0.0)
            while received < 200e6 + writtenPerSecond * seconds, seconds < 1000 {
                let sent = size * pace.factor
                let time = Double(1 + random.below(longestMilliseconds)) / 1000 + Double(sent) / 100e6
                pace.wait(sent: sent, proposed: Int(writtenPerSecond * time), now: now + .seconds(time))
                now = try #require(pace.due)
                _ = pace.isDue(now: now)
                received += Double(sent)
                seconds = (now - self.start) / .seconds(1)
            }
            // The messages need up to two seconds to grow.
            #expect(seconds < 2 + 200e6 / (20e6 - writtenPerSecond), "seed \(seed)")
        }
    }
}

import TestTraits
import Testing

@testable import demo

@Suite(.exclusive) struct FailoversTests {
    private func ms(_ number: Int) -> Duration { .milliseconds(number) }

    @Test func measuresFromLastRowOfOldLeaderToFirstRowOfNewLeader() {
        var failovers = Failovers()
        for time in [0, 10, 20] { #expect(failovers.acknowledged(at: ms(time)) == nil) }
        failovers.leaderLost()
        // The old leader acknowledged this row before it was killed.
        #expect(failovers.acknowledged(at: ms(25)) == nil)
        failovers.leaderElected()
        #expect(failovers.acknowledged(at: ms(1025)) == Failovers.Gap(from: ms(25), to: ms(1025)))
        #expect(failovers.acknowledged(at: ms(1030)) == nil)
        #expect(failovers.gaps.map(\.length) == [ms(1000)])
    }

    @Test func acceptsFirstRowBeforeNewLeaderIsReported() {
        var failovers = Failovers()
        _ = failovers.acknowledged(at: ms(10))
        failovers.leaderLost()
        #expect(failovers.acknowledged(at: ms(900)) == nil)
        failovers.leaderElected()
        #expect(failovers.acknowledged(at: ms(905))?.length == ms(890))
    }

    @Test func measuresFailoverIfLostLeaderIsNotReported() {
        var failovers = Failovers()
        for time in [0, 10, 700] { _ = failovers.acknowledged(at: ms(time)) }
        failovers.leaderElected()
        #expect(failovers.acknowledged(at: ms(720))?.length == ms(690))
    }

    @Test func ignoresFirstLeader() {
        var failovers = Failovers()
        failovers.leaderElected()
        #expect(failovers.acknowledged(at: ms(10)) == nil)
        #expect(failovers.acknowledged(at: ms(20)) == nil)
    }

    @Test func measuresTimeWithoutMajority() {
        var failovers = Failovers()
        _ = failovers.acknowledged(at: ms(100))
        failovers.leaderLost()
        #expect(failovers.hasMajority)
        failovers.setMajority(false, at: ms(200))
        #expect(!failovers.hasMajority)
        failovers.setMajority(true, at: ms(500))
        failovers.leaderElected()
        #expect(failovers.acknowledged(at: ms(1500))?.withoutMajority == ms(300))
    }
}

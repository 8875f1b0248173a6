import TestTraits
import Testing

/// Linearizable reads with a read index (thesis 6.4).
@Suite(.exclusive) struct ReadIndexTests {
    /// If a majority responds to a heartbeat that was sent after the read arrived, there was no newer leader when the
    /// read arrived.
    @Test func majorityConfirmsReads() {
        Scenario.run(
            """
            voters 3
            elect 1
            propose 1 a
            deliver
            isolate 3
            read 1 7
            read 1 8
            expect 1 reads
            deliver
            expect 1 reads 7@3 8@3
            """)
    }

    /// Thesis 6.4, step 1: a new leader knows the commit index only after it has committed an entry in its term.
    @Test func readsWaitForCommitInTerm() {
        Scenario.run(
            """
            voters 3
            slow 2
            slow 3
            pass 2
            pass 3
            campaign 1
            deliver
            persist 2
            persist 3
            deliver
            expect 1 leader commit 0
            read 1 7
            deliver
            expect 1 reads
            persist 2
            deliver
            expect 1 reads 7@2
            """)
    }

    /// Reads on a replaced leader fail once it learns of the new one.
    @Test func replacedLeaderFailsReads() {
        Scenario.run(
            """
            voters 3
            elect 1
            isolate 1
            read 1 7
            pass 2
            pass 3
            campaign 2
            deliver
            expect 2 leader
            expect 1 reads
            heal
            run 2
            expect 1 reads 7@failed
            """)
    }

    /// If the messages of a round are lost, the next heartbeat confirms the reads of that round.
    @Test func nextHeartbeatReplacesLostRound() {
        Scenario.run(
            """
            voters 3
            elect 1
            isolate 1
            read 1 7
            deliver
            heal
            run 1
            expect 1 reads 7@2
            """)
    }

    /// If a pending read waits for a voter that is then demoted, the remaining voter confirms the read alone.
    @Test func demotedVoterDoesNotDelayReads() {
        Scenario.run(
            """
            voters 2
            elect 1
            isolate 2
            read 1 7
            expect 1 reads
            assign 1 2 standby
            expect accepted
            expect 1 voters 1
            tick 1
            expect 1 reads 7@2
            """)
    }

    @Test func followersRejectReads() {
        Scenario.run(
            """
            voters 3
            elect 1
            read 2 7
            expect rejected
            """)
    }

    @Test func singleVoterConfirmsItsReads() {
        Scenario.run(
            """
            voters 1
            tick 1
            read 1 7
            expect 1 reads 7@2
            """)
    }
}

import TestTraits
import Testing

/// Configuration changes (thesis 4.1 to 4.3) and leadership transfers (thesis 3.10).
@Suite(.exclusive) struct MembershipTests {
    /// Thesis 4.2.1: a new member starts as a spare and catches up before it becomes a voter.
    @Test func newMemberCatchesUpBeforeVoting() {
        Scenario.run(
            """
            voters 3
            spare 4
            elect 1
            propose 1 a
            deliver
            expect 4 last 0                     # a spare receives no entries
            assign 1 4 voter
            expect accepted
            expect 1 voters 1 2 3               # node 4 must catch up first
            run 2
            expect 1 voters 1 2 3 4
            expect 4 applied a
            expect 4 voters 1 2 3 4
            """)
    }

    /// A standby receives the log, but does not count toward a majority.
    @Test func standbyDoesNotCountTowardMajority() {
        Scenario.run(
            """
            voters 3
            standby 4
            elect 1
            isolate 2
            isolate 3
            propose 1 a
            deliver
            expect 4 last 3 commit 2
            expect 1 commit 2
            """)
    }

    /// Thesis 4.1 with Ongaro's correction of 2015 (rule 27): a leader changes the configuration only after it has
    /// committed an entry in its term.
    @Test func changesRequireCommitInTerm() {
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
            expect 1 leader term 2 commit 0
            remove 1 3
            expect rejected
            persist 2
            deliver
            expect 1 commit 2
            remove 1 3
            expect accepted
            """)
    }

    /// Thesis 4.1: a leader rejects a configuration change while another one is uncommitted.
    @Test func secondChangeIsRejected() {
        Scenario.run(
            """
            voters 3
            elect 1
            isolate 1
            add 1 4
            expect accepted
            add 1 5
            expect rejected
            heal
            run 3
            add 1 5
            expect accepted
            """)
    }

    /// Thesis 4.1: a configuration is in use as soon as it is in the log. If its entry is truncated, the previous
    /// configuration is in use again.
    @Test func uncommittedConfigurationIsRolledBack() {
        Scenario.run(
            """
            voters 3
            elect 1
            isolate 1
            remove 1 3
            expect 1 voters 1 2
            pass 2
            pass 3
            campaign 2
            deliver
            expect 2 leader
            heal
            run 3
            expect 1 voters 1 2 3
            """)
    }

    /// Thesis 4.2.2: a removed leader remains the leader until its removal is committed, but does not count toward the
    /// majority.
    @Test func removedLeaderStepsDown() {
        Scenario.run(
            """
            voters 3
            elect 1
            isolate 3
            remove 1 1
            deliver
            expect 1 leader commit 2            # only node 2 of the new voters 2 and 3 has it
            heal
            run 2
            expect 1 follower commit 3
            run 14
            expect 2 voters 2 3
            expect 1 follower
            """)
    }

    /// Thesis 4.2.2: a node whose demotion or removal is not committed can become a candidate, because the cluster may
    /// need it to commit that change.
    @Test func demotedLeaderCanCommitItsDemotion() {
        Scenario.run(
            """
            voters 2
            elect 1
            isolate 1
            assign 1 1 spare
            deliver
            tick 1 12
            heal
            expect 1 follower
            run 30
            expect 2 leader
            expect 2 voters 2
            """)
    }

    @Test func lastVoterCannotBeRemoved() {
        Scenario.run(
            """
            voters 1
            tick 1
            remove 1 1
            expect rejected
            """)
    }

    /// Thesis 3.10: the target starts an election immediately, and wins even though the other nodes are in contact with
    /// the old leader.
    @Test func leadershipIsTransferred() {
        Scenario.run(
            """
            voters 3
            elect 1
            propose 1 a
            transfer 1 2
            expect accepted
            propose 1 b
            expect rejected
            deliver
            expect 2 leader term 3
            expect 1 follower term 3 of 2
            expect 2 applied a
            """)
    }

    /// Thesis 3.10: a transfer times out after an election timeout. Then the leader accepts proposals again.
    @Test func failedTransferTimesOut() {
        Scenario.run(
            """
            voters 3
            elect 1
            isolate 2
            propose 1 a
            transfer 1 2
            run 3
            propose 1 b
            expect rejected
            run 3
            propose 1 b
            expect accepted
            deliver
            expect 1 leader term 2
            expect 1 applied a b
            """)
    }

    @Test func onlyOtherVotersAreTransferTargets() {
        Scenario.run(
            """
            voters 3
            standby 4
            elect 1
            transfer 1 4
            expect rejected
            transfer 1 1
            expect rejected
            transfer 2 3
            expect rejected
            """)
    }
}

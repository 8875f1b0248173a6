import TestTraits
import Testing

/// Replication, including slow disks (paper 5.3 and 5.4.2).
@Suite(.exclusive) struct ReplicationTests {
    /// Paper 5.3: an entry that is durable on a majority is committed, and all nodes apply it in order.
    @Test func majorityCommitsEntries() {
        Scenario.run(
            """
            voters 3
            elect 1
            isolate 3
            propose 1 a
            propose 1 b
            deliver
            expect 1 commit 4
            expect 1 applied a b
            run 1
            expect 2 applied a b
            expect 3 applied
            heal
            run 2
            expect 3 applied a b
            """)
    }

    /// Paper 5.3, figure 7: followers with missing or extra entries end up with the leader's log.
    @Test func leaderReplacesConflictingEntries() {
        Scenario.run(
            """
            voters 7
            log 1 1 1 4 4 5 5 6 6 6
            log 2 1 1 4 4 5 5 6 6
            log 3 1 1 4
            log 4 1 1 4 4 5 5 6 6 6 6
            log 5 1 1 4 4 5 5 6 6 6 7 7
            log 6 1 1 4 4 4 4
            log 7 1 1 2 2 2 3 3 3 3 3
            terms 7
            elect 1
            expect 1 leader term 8
            run 3
            expect 1 log 1 1 1 4 4 5 5 6 6 6 8
            expect 2 log 1 1 1 4 4 5 5 6 6 6 8
            expect 3 log 1 1 1 4 4 5 5 6 6 6 8
            expect 4 log 1 1 1 4 4 5 5 6 6 6 8
            expect 5 log 1 1 1 4 4 5 5 6 6 6 8
            expect 6 log 1 1 1 4 4 5 5 6 6 6 8
            expect 7 log 1 1 1 4 4 5 5 6 6 6 8
            """)
    }

    /// Paper 5.4.2, figure 8: an entry of an earlier term is committed only together with one of the current term, even
    /// if a majority has it.
    @Test func countingDoesNotCommitEarlierTerms() {
        Scenario.run(
            """
            voters 3
            log 1 2
            log 2 2
            isolate 3
            slow 1
            slow 2
            pass 2
            campaign 1
            deliver
            persist 1
            deliver
            persist 2
            deliver
            expect 1 leader term 3 last 3 commit 0      # a majority has entry 2, but its term is 2
            persist 1
            persist 2
            deliver
            expect 1 leader commit 3
            """)
    }

    /// Thesis 10.2.1: the leader's own disk counts like that of any other voter, so a majority of followers can commit
    /// without it.
    @Test func followersCanCommitWithoutLeadersDisk() {
        Scenario.run(
            """
            voters 3
            elect 1
            slow 1
            propose 1 a
            deliver
            expect 1 commit 3 durable 2
            expect 1 applied a
            """)
        Scenario.run(
            """
            voters 3
            elect 1
            isolate 3
            slow 1
            propose 1 a
            deliver
            expect 1 commit 2 durable 2
            persist 1
            expect 1 commit 3 durable 3
            """)
    }

    /// Rule 26: a follower acknowledges only durable entries.
    @Test func acknowledgedEntriesAreDurable() {
        Scenario.run(
            """
            voters 3
            elect 1
            isolate 3
            slow 2
            propose 1 a
            deliver
            expect 1 commit 2
            persist 2
            deliver
            expect 1 commit 3
            """)
    }

    /// Paper 5.3: the next heartbeat reveals lost messages, and the leader sends them again.
    @Test func lostEntriesAreSentAgain() {
        Scenario.run(
            """
            voters 3
            elect 1
            disconnect 1 2
            propose 1 a
            propose 1 b
            deliver
            heal
            run 3
            expect 2 applied a b
            """)
    }

    /// Paper 5.3: a new leader replaces the uncommitted entries of the old one.
    @Test func newLeaderReplacesUncommittedEntries() {
        Scenario.run(
            """
            voters 3
            elect 1
            isolate 1
            propose 1 lost
            deliver
            pass 2
            pass 3
            campaign 2
            deliver
            expect 2 leader term 3
            propose 2 kept
            heal
            run 3
            expect 1 follower term 3 of 2
            expect 1 applied kept
            expect 1 log 1 2 3 3
            """)
    }

    @Test func followersRejectProposals() {
        Scenario.run(
            """
            voters 3
            elect 1
            propose 2 a
            expect rejected
            propose 1 a
            expect accepted
            """)
    }
}

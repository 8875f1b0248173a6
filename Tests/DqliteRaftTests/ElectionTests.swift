import TestTraits
import Testing

/// Elections (paper 5.2 and 5.4.1; pre-vote: thesis 9.6; votes after a restart: rule 28).
@Suite(.exclusive) struct ElectionTests {
    /// Paper 5.2: a candidate with votes from a majority becomes the leader and sends heartbeats to the others.
    @Test func majorityElectsLeader() {
        Scenario.run(
            """
            voters 3
            isolate 3
            elect 1
            expect 1 leader term 2 commit 2
            expect 2 follower term 2 of 1
            expect 3 follower term 1 of none
            """)
    }

    /// Paper 5.2: a candidate needs votes from a majority.
    @Test func minorityDoesNotElectLeader() {
        Scenario.run(
            """
            voters 5
            isolate 1
            elect 1
            expect 1 preCandidate term 1 of none
            """)
    }

    /// Paper 5.4.1: the log with the newer last term wins, even if it is shorter. If the terms are equal, the longer
    /// log wins.
    @Test func newerLogWins() {
        Scenario.run(
            """
            voters 3
            log 1 1 1 1 1
            log 2 3
            log 3 3 3
            elect 1
            expect 1 follower of none
            elect 2
            expect 2 leader term 4
            isolate 2
            pass 1
            pass 3
            elect 3
            expect 3 leader
            expect 1 follower of 3
            """)
    }

    /// Thesis 9.6: a node that cannot win an election keeps its term, so it does not disrupt the cluster when it
    /// reconnects.
    @Test func preVoteKeepsTerm() {
        Scenario.run(
            """
            voters 3
            elect 1
            isolate 3
            tick 3 100
            expect 3 preCandidate term 2
            heal
            run 2
            expect 1 leader term 2
            expect 3 follower term 2 of 1
            """)
    }

    /// Thesis 4.2.3: a node that is in contact with a leader does not vote, and keeps its term.
    @Test func followerInContactWithLeaderDoesNotVote() {
        Scenario.run(
            """
            voters 3
            elect 1
            disconnect 1 3
            run 14            # only node 2 is in contact with the leader
            expect 1 leader term 2
            expect 2 follower term 2 of 1
            expect 3 term 2
            """)
    }

    /// Rule 28: a node does not vote within one election timeout of its start, because it may have been in contact with
    /// a leader before.
    @Test func restartedNodeDoesNotVoteYet() {
        Scenario.run(
            """
            voters 3
            elect 1
            isolate 1
            crash 2
            restart 2
            campaign 3
            deliver
            expect 3 preCandidate term 2
            tick 2 4
            campaign 3
            deliver
            expect 3 preCandidate term 2
            tick 2 2
            campaign 3
            deliver
            expect 3 leader term 3
            """)
    }

    /// Rule 28: a restarted single voter does not wait before it votes, because there can be no other leader.
    @Test func singleVoterElectsItselfImmediately() {
        Scenario.run(
            """
            voters 1
            tick 1
            expect 1 leader term 2 commit 2
            """)
    }

    /// Thesis 6.2: a leader that cannot reach a majority steps down within two election timeouts.
    @Test func leaderWithoutQuorumStepsDown() {
        Scenario.run(
            """
            voters 3
            elect 1
            isolate 1
            tick 1 12
            expect 1 follower term 2 of none
            """)
    }

    /// Rule 26: a vote counts only once it is durable. This includes the candidate's own vote.
    @Test func votesMustBeDurable() {
        Scenario.run(
            """
            voters 3
            slow 2
            isolate 3
            elect 1
            expect 1 candidate term 2
            persist 2
            deliver
            expect 1 leader term 2
            """)
        Scenario.run(
            """
            voters 3
            slow 1
            pass 2
            pass 3
            campaign 1
            deliver
            expect 2 follower term 1          # has received no request
            expect 1 candidate term 2
            persist 1
            deliver
            expect 1 leader term 2
            """)
    }

    /// Paper 5.1: a term has at most one leader, even if voters crash.
    @Test func votesSurviveCrashes() {
        Scenario.run(
            """
            voters 3
            disconnect 1 3
            pass 2
            campaign 1
            deliver
            expect 1 leader term 2
            crash 1
            crash 2
            restart 1
            restart 2
            expect 1 follower term 2
            expect 2 follower term 2
            pass 2
            campaign 1
            deliver
            expect 1 leader term 3
            """)
    }
}

import DqliteRaft
import TestTraits
import Testing

@testable import struct DqliteRaft.Raft

/// The rules in figure 2 of the Raft paper, with one test for each.
@Suite(.exclusive) struct Figure2Tests {
    /// Returns all messages that a node has sent, oldest first.
    private func responses(_ cluster: TestCluster, of id: UInt64) -> [Message] {
        cluster.sent.filter { $0.from == NodeID(id) }.map { delivery in
            // The paper has no reports.
            var message = delivery.message
            message.report = DataReport()
            return message
        }
    }

    private func append(
        _ previous: UInt64, _ previousTerm: UInt64, _ terms: [UInt64] = [], term: UInt64 = 4, commit: UInt64 = 0
    ) -> Message {
        let entries = terms.enumerated().map { place, term in
            let index = LogIndex(previous + UInt64(place) + 1)
            return Entry(index: index, term: Term(term), data: Array("\(index)".utf8))
        }
        return .appendEntries(
            AppendEntries(
                term: Term(term), previousIndex: LogIndex(previous), previousTerm: Term(previousTerm),
                leaderCommit: LogIndex(commit), entries: entries))
    }

    private func vote(_ index: UInt64, _ lastTerm: UInt64, term: UInt64, from candidate: UInt64 = 1) -> Message {
        .requestVote(
            RequestVote(
                term: Term(term), candidate: NodeID(candidate), lastLogIndex: LogIndex(index),
                lastLogTerm: Term(lastTerm)))
    }

    private func result(_ term: UInt64, rejected: UInt64 = 0, last: UInt64) -> Message {
        .appendEntriesResult(
            AppendEntriesResult(
                term: Term(term), rejected: LogIndex(rejected), lastLogIndex: LogIndex(last), promise: .seconds(3)))
    }

    // MARK: AppendEntries RPC

    /// 1. Reply false if term < currentTerm.
    @Test func entriesOfOlderTermAreRejected() {
        let cluster = TestCluster(voters: 3, logs: [2: [3]])
        cluster.step(self.append(2, 1, [2], term: 2), from: 1, to: 2)
        #expect(self.responses(cluster, of: 2) == [self.result(3, rejected: 2, last: 2)])
        #expect(cluster[2].raft.lastIndex == LogIndex(2))
    }

    /// 2. Reply false if the log has no entry at prevLogIndex whose term matches prevLogTerm.
    @Test func entriesAfterMismatchAreRejected() {
        let cluster = TestCluster(voters: 3, logs: [2: [1, 3]])
        cluster.step(self.append(9, 3), from: 1, to: 2)
        cluster.step(self.append(3, 2), from: 1, to: 2)
        // `last` tells the leader where the logs may match: at the end of this log, or at the last index whose term is
        // not newer than prevLogTerm.
        #expect(
            self.responses(cluster, of: 2) == [
                self.result(4, rejected: 9, last: 3), self.result(4, rejected: 3, last: 2),
            ])
    }

    /// 3. Delete a conflicting entry and all that follow it. 4. Append new entries.
    @Test func conflictingEntriesAreReplaced() {
        let cluster = TestCluster(voters: 3, logs: [2: [1, 2, 2, 2]])
        cluster.step(self.append(2, 1, [3]), from: 1, to: 2)
        #expect(cluster[2].storage.entries.map(\.term.rawValue) == [1, 1, 3])
        #expect(self.responses(cluster, of: 2) == [self.result(4, last: 3)])
    }

    /// 3. Keep entries that do not conflict, because the message may be older than they are.
    @Test func matchingEntriesAreKept() {
        let cluster = TestCluster(voters: 3, logs: [2: [1, 1, 1]])
        cluster.step(self.append(1, 1, [1]), from: 1, to: 2)
        #expect(cluster[2].raft.lastIndex == LogIndex(4))
        #expect(self.responses(cluster, of: 2) == [self.result(4, last: 2)])
    }

    /// 5. commitIndex = min(leaderCommit, index of last new entry).
    @Test func commitIndexIsLimitedToVerifiedEntries() {
        let cluster = TestCluster(voters: 3, logs: [2: [1, 1, 1]])
        cluster.step(self.append(1, 1, [1], commit: 4), from: 1, to: 2)
        #expect(cluster[2].raft.commitIndex == LogIndex(2))
        cluster.step(self.append(4, 1, commit: 3), from: 1, to: 2)
        #expect(cluster[2].raft.commitIndex == LogIndex(3))
    }

    // MARK: RequestVote RPC

    /// 1. Reply false if term < currentTerm.
    @Test func candidateOfOlderTermIsRejected() {
        let cluster = TestCluster(voters: 3, logs: [2: [3]])
        cluster.forgetLeader(NodeID(2))
        cluster.step(self.vote(9, 1, term: 2), from: 1, to: 2)
        #expect(
            self.responses(cluster, of: 2) == [.requestVoteResult(RequestVoteResult(term: Term(3), granted: false))])
    }

    /// 2. Grant one vote per term, but repeat it for the same candidate.
    @Test func nodeGrantsOneVotePerTerm() {
        let cluster = TestCluster(voters: 3)
        cluster.forgetLeader(NodeID(2))
        cluster.step(self.vote(1, 1, term: 5), from: 1, to: 2)
        cluster.step(self.vote(1, 1, term: 5, from: 3), from: 3, to: 2)
        cluster.step(self.vote(1, 1, term: 5), from: 1, to: 2)
        let expected = [true, false, true].map {
            Message.requestVoteResult(RequestVoteResult(term: Term(5), granted: $0))
        }
        #expect(self.responses(cluster, of: 2) == expected)
        #expect(cluster[2].storage.hardState == HardState(term: Term(5), vote: NodeID(1)))
    }

    /// 2. Grant a vote only if the candidate's log is at least as up to date (5.4.1).
    @Test(
        arguments: [(4, 2, true), (3, 3, true), (3, 2, true), (2, 2, false), (9, 1, false)] as [(UInt64, UInt64, Bool)])
    func candidateMustBeUpToDate(index: UInt64, lastTerm: UInt64, granted: Bool) {
        let cluster = TestCluster(voters: 3, logs: [2: [1, 2]])
        cluster.forgetLeader(NodeID(2))
        cluster.step(self.vote(index, lastTerm, term: 5), from: 1, to: 2)
        #expect(
            self.responses(cluster, of: 2) == [.requestVoteResult(RequestVoteResult(term: Term(5), granted: granted))])
    }

    // MARK: All servers

    /// If commitIndex > lastApplied, apply the entries in order.
    @Test func committedEntriesAreAppliedInOrder() {
        let cluster = TestCluster(voters: 3, logs: [2: [1, 1]])
        cluster.step(self.append(3, 1, [4, 4], commit: 2), from: 1, to: 2)
        cluster.step(self.append(5, 4, commit: 5), from: 1, to: 2)
        #expect(cluster[2].applied.map(\.index.rawValue) == [1, 2, 3, 4, 5])
    }

    /// On a message with a newer term, adopt the term and become a follower.
    @Test func newerTermIsAdopted() {
        let cluster = TestCluster(voters: 3)
        cluster.elect(1)
        cluster.step(self.result(7, rejected: 1, last: 1), from: 2, to: 1)
        #expect(cluster[1].raft.role == .follower && cluster[1].raft.term == Term(7))
        #expect(cluster[1].storage.hardState == HardState(term: Term(7)))
        cluster.elect(1)
        cluster.step(self.append(1, 1, term: 20), from: 3, to: 1)
        #expect(cluster[1].raft.role == .follower && cluster[1].raft.leader == NodeID(3))
    }

    // MARK: Followers and candidates

    /// Start an election after an election timeout without a leader. Timeouts are random, between one and two times the
    /// minimum (5.2).
    @Test func timeoutsAreRandom() {
        var waits: Set<Int> = []
        for seed: UInt64 in 0..<200 {
            let cluster = TestCluster(seed: seed)
            cluster.add(NodeID(1), TestStorage(.voters(3)))
            var ticks = 0
            while cluster[1].raft.role == .follower, ticks < 100 {
                cluster.tick(1)
                ticks += 1
            }
            waits.insert(ticks)
        }
        #expect(waits == Set(7...12))
    }

    /// To start an election, increment the term, vote for yourself, and send RequestVote to all others.
    @Test func candidateRequestsVotes() {
        let cluster = TestCluster(voters: 3)
        cluster[1].raft.campaign(.election)
        cluster.process(NodeID(1))
        #expect(cluster[1].storage.hardState == HardState(term: Term(2), vote: NodeID(1)))
        #expect(cluster.sent.map(\.to) == [NodeID(2), NodeID(3)])
        #expect(self.responses(cluster, of: 1) == [self.vote(1, 1, term: 2), self.vote(1, 1, term: 2)])
    }

    /// On AppendEntries from the new leader, become a follower.
    @Test func candidateFollowsLeaderOfItsTerm() {
        let cluster = TestCluster(voters: 3)
        cluster[1].raft.campaign(.election)
        cluster.process(NodeID(1))
        cluster.step(self.append(1, 1, term: 2), from: 2, to: 1)
        #expect(cluster[1].raft.role == .follower && cluster[1].raft.leader == NodeID(2))
    }

    /// If the election times out, start a new one.
    @Test func candidateRetriesAfterTimeout() {
        let cluster = TestCluster(voters: 3)
        cluster[1].raft.campaign(.election)
        cluster.process(NodeID(1))
        cluster.sent = []
        cluster.tick(1, times: 13)
        #expect(
            cluster.sent.contains {
                if case .requestVote(let request) = $0.message { request.term == Term(3) } else { false }
            })
    }

    // MARK: Leaders

    /// Send heartbeats upon election and while idle.
    @Test func idleLeaderSendsHeartbeats() {
        let cluster = TestCluster(voters: 3)
        cluster.elect(1)
        cluster.sent = []
        cluster.tick(1)
        #expect(cluster.sent.map(\.to) == [NodeID(2), NodeID(3)])
        for delivery in cluster.sent {
            guard case .appendEntries(let request) = delivery.message else {
                Issue.record("\(delivery)")
                continue
            }
            #expect(request.entries.isEmpty && request.previousIndex == LogIndex(2))
        }
    }

    /// After a rejection, decrement nextIndex and retry.
    @Test func nextIndexDecreasesAfterRejection() {
        let cluster = TestCluster(voters: 3, logs: [1: [1, 1, 1, 1], 2: [1, 1, 1, 1], 3: []])
        cluster.elect(1)
        #expect(cluster[3].raft.lastIndex == LogIndex(6))
        #expect(cluster[1].raft.peers.map(\.match) == [LogIndex(6), LogIndex(6)])
    }
}

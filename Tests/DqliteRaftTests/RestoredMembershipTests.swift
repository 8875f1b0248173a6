import DqliteRaft
import TestTraits
import Testing

@testable import struct DqliteRaft.Raft

/// Node 2 returns from a copy, and the members have changed since that copy was made (rule 47).
@Suite(.exclusive) struct RestoredMembershipTests {
    private let cluster: TestCluster
    private var copy: TestStorage

    /// Starts two voters, copies node 2, and adds the voter 3.
    init() throws {
        self.cluster = try TestCluster.pulsing(voters: 2)
        self.copy = self.cluster[2].storage.copy()
        self.cluster.pass(seconds: 40)
        try self.join(3)
    }

    private func change(_ changes: ConfigurationChange...) throws {
        for change in changes {
            let leader = try #require(self.cluster.leaders.first)
            try self.cluster[leader].raft.proposeConfiguration(change, term: self.cluster[leader].raft.term)
            self.cluster.pass(seconds: 4)
        }
    }

    private func join(_ id: UInt64) throws {
        self.cluster.add(NodeID(id), TestStorage(nil, directory: DirectoryID(rawValue: 100 + id)))
        try self.change(.add(NodeID(id), address: "node-\(id)"), .assign(NodeID(id), .voter))
    }

    /// Lets nodes 2 and 3 commit "b" without node 1. That node does not restart, so it has no doubt of its own.
    private func writeWithoutFirstNode() throws {
        self.cluster.isolate(NodeID(1))
        self.cluster.pass(seconds: 12)
        try self.cluster.write("b")
    }

    private func restore() {
        self.cluster.kill(2)
        self.cluster.pass(seconds: 12)
        self.cluster.blocked = []
        self.cluster.start(2, from: [2: self.copy])
    }

    private func expectLeader(with words: [String], sourceLocation: SourceLocation = #_sourceLocation) throws {
        self.cluster.pass(seconds: 20)
        try self.cluster.write("z", sourceLocation: sourceLocation)
        #expect(self.cluster.words(2) == words + ["z"], sourceLocation: sourceLocation)
    }

    @Test(arguments: [false, true]) func waitsForVoterThatItDoesNotKnow(resumes: Bool) throws {
        try self.writeWithoutFirstNode()
        self.cluster.kill(3)
        self.restore()
        self.cluster.expectWait(of: 2, for: 3)
        if resumes { try self.cluster[2].raft.resume() } else { self.cluster.start(3) }
        try self.cluster.expectWorks(with: resumes ? ["a"] : ["a", "b"])
    }

    @Test func resumesWithVoterThatItDoesNotKnow() throws {
        try self.cluster.write("b")
        self.cluster.kill(1)
        self.restore()
        self.cluster.expectWait(of: 2, for: 1)
        try self.cluster[2].raft.resume()
        try self.cluster.expectWorks(with: ["a", "b"])
    }

    /// The restored voter cannot ask a member that it does not know, and that member starts no elections.
    @Test(
        arguments: [.assign(NodeID(3), .standBy), .assign(NodeID(3), .spare), .remove(NodeID(3))]
            as [ConfigurationChange])
    func worksBesideFormerVoterThatItDoesNotKnow(change: ConfigurationChange) throws {
        try self.change(change)
        try self.cluster.write("b")
        if change == .remove(NodeID(3)) { self.cluster.kill(3) }
        self.restore()
        try self.expectLeader(with: ["a", "b"])
    }

    @Test func voterWhoseDemotionIsNotCommittedKeepsItsWrites() throws {
        try self.writeWithoutFirstNode()
        let leader = try #require([2, 3].first { self.cluster[$0].raft.role == .leader })
        try self.cluster[leader].raft.proposeConfiguration(
            .assign(NodeID(3), .standBy), term: self.cluster[leader].raft.term)
        self.cluster.pass(seconds: 2)
        self.restore()
        try self.expectLeader(with: ["a", "b"])
    }

    @Test mutating func emptyDirectoryOfPromotedStandbyDoesNotReleaseIt() throws {
        try self.change(.assign(NodeID(3), .standBy))
        self.copy = self.cluster[2].storage.copy()
        self.cluster.pass(seconds: 40)
        try self.change(.assign(NodeID(3), .voter))
        try self.writeWithoutFirstNode()
        self.cluster.start(3, from: [3: TestStorage(nil, directory: DirectoryID(rawValue: 9))])
        self.restore()
        self.cluster.expectWait(of: 2, for: 3)
    }

    /// Node 4 asks its standby 2 on behalf of a restored voter, which must not be that standby itself.
    @Test mutating func questionsEndIfItHasBecomeStandby() throws {
        self.copy = self.cluster[2].storage.copy()
        self.cluster.pass(seconds: 40)
        try self.join(4)
        try self.change(.assign(NodeID(2), .standBy))
        self.cluster.kill(1, 2, 3, 4)
        self.cluster.restart(2, with: self.copy)
        self.cluster.restart(4)
        self.cluster[4].raft.askWitnesses()
        for _ in 0..<20 {
            self.cluster[2].raft.askWitnesses()
            for id: UInt64 in [2, 4] { self.cluster.tick(id) }
            for _ in 0..<100 where !self.cluster.network.isEmpty { self.cluster.deliverFirst() }
            try #require(self.cluster.network.isEmpty)
        }
        #expect(self.cluster[2].raft.isRestored)
    }
}

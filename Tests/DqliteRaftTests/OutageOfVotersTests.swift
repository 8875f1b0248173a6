import DqliteRaft
import TestTraits
import Testing

@testable import struct DqliteRaft.Raft

/// Outages of all voters that need no operator, and their limits (rule 47). Node 1 leads at first.
@Suite(.exclusive) struct OutageOfVotersTests {
    // MARK: Shutdowns

    @Test(arguments: [[1, 2, 3], [3, 2, 1], [2, 1, 3]] as [[UInt64]], [(0, 0), (1, 1), (7, 7), (14, 0), (0, 60)])
    func anyMajorityReturnsAfterShutdown(order: [UInt64], pauses: (Int, Int)) throws {
        for absent in order {
            let cluster = try TestCluster.pulsing()
            for (id, pause) in zip(order, [pauses.0, pauses.1, 0]) {
                cluster.stop(id)
                cluster.pass(seconds: pause)
            }
            for id in order where id != absent { cluster.start(id) }
            try cluster.expectWorks(with: ["a"])
        }
    }

    @Test(arguments: [0, 3]) func anyThreeOfFiveReturnAfterShutdown(pause: Int) throws {
        for absent: [UInt64] in [[1, 2], [2, 3], [1, 3], [4, 5], [1, 5]] {
            let cluster = try TestCluster.pulsing(voters: 5)
            for id: UInt64 in [5, 4, 3, 2, 1] {
                cluster.stop(id)
                cluster.pass(seconds: pause)
            }
            for id: UInt64 in 1...5 where !absent.contains(id) { cluster.start(id) }
            try cluster.expectWorks(with: ["a"])
        }
    }

    /// Returns a cluster whose voters have stopped cleanly, with this time after the first one.
    private static func shutDown(after seconds: Int = 1) throws -> TestCluster {
        let cluster = try TestCluster.pulsing()
        cluster.stop(3)
        try cluster.write("b")
        cluster.pass(seconds: seconds)
        cluster.stop(2)
        cluster.stop(1)
        return cluster
    }

    @Test func startWithoutLeaderForgetsNoShutdown() throws {
        let cluster = try Self.shutDown()
        cluster.start(2)
        cluster.pass(seconds: 40)
        cluster.kill(2)
        cluster.start(2, 3)
        try cluster.expectWorks(with: ["a", "b"])
    }

    @Test func voterThatHasStoppedEarlierIsNoWitness() throws {
        let cluster = try Self.shutDown(after: 16)
        cluster.start(2, 3)
        cluster.expectWait(of: 2, for: 1)
    }

    @Test func copyFromAfterTheShutdownKeepsItsProtection() throws {
        let cluster = try Self.shutDown()
        cluster.start(1, 2)
        try cluster.write("c")
        let copy = cluster[2].storage.copy()
        try cluster.write("d")
        cluster.kill(1, 2)
        cluster.start(2, 3, from: [2: copy])
        cluster.expectWait(of: 2, for: 1)
    }

    @Test func voterThatHasCrashedIsNoWitnessForLonger() throws {
        let cluster = try TestCluster.pulsing()
        cluster.kill(3)
        cluster.pass(seconds: 31)
        cluster.stop(2)
        cluster.stop(1)
        cluster.start(2, 3)
        cluster.expectWait(of: 2, for: 1)
    }

    // MARK: Damaged logs

    /// Returns a cluster like ``TestCluster/pulsing(voters:)``, whose directories have the IDs of their nodes.
    private static func withDirectories(voters: Int = 3) throws -> TestCluster {
        let cluster = TestCluster()
        var configuration = Configuration.voters(voters)
        for position in 0..<voters {
            configuration.servers[position].directory = DirectoryID(rawValue: UInt64(position) + 1)
        }
        for server in configuration.servers {
            cluster.add(server.id, TestStorage(configuration, directory: server.directory))
        }
        cluster.elect(1)
        try cluster.commit("a")
        cluster.pass(seconds: 50)
        return cluster
    }

    /// Lets a node that is down answer the running ones, as if it could read its log only up to an index.
    private static func answer(from id: UInt64, endingAt index: LogIndex, in cluster: TestCluster) throws {
        let storage = cluster[id].storage
        let term = storage.entries.first { $0.index == index }?.term ?? .zero
        let answer = try #require(storage.witnessState?.answer(endingAt: (term, index), in: storage.hardState.term))
        for other in cluster.running { cluster.step(.requestVote(answer), from: id, to: other) }
    }

    @Test(arguments: [false, true]) func votersContinueIfTheyHaveAllThatDamagedOneHas(isComplete: Bool) throws {
        let cluster = try Self.withDirectories()
        cluster.stop(3)
        try cluster.write("b")
        cluster.kill(1, 2)
        cluster.start(1, 3)
        cluster.expectWait(of: 1, for: 2)
        try Self.answer(from: 2, endingAt: isComplete ? cluster[2].storage.lastIndex : .zero, in: cluster)
        try cluster.expectWorks(with: ["a", "b"])
    }

    /// Either its saved state or the rest of its log shows the write.
    @Test(arguments: [false, true]) func votersWaitIfOnlyDamagedOneHasWrite(hasSaved: Bool) throws {
        let cluster = try Self.withDirectories()
        cluster.stop(3)
        cluster.pass(seconds: 1)
        let (copy, saved) = (cluster[1].storage.copy(), cluster[2].storage.witnessState)
        try cluster.write("b")
        cluster.pass(seconds: 2)
        cluster.kill(1, 2)
        if !hasSaved { cluster[2].storage.witnessState = saved }
        cluster.start(1, 3, from: [1: copy])
        try Self.answer(from: 2, endingAt: hasSaved ? .zero : cluster[2].storage.lastIndex, in: cluster)
        cluster.expectWait(of: 1, for: 2)
        for id in cluster.running { try cluster[id].raft.resume() }
        try cluster.expectWorks(with: ["a"])
    }

    /// Only node 3 still has the write.
    @Test func damagedVoterIsNoWitness() throws {
        let cluster = try Self.withDirectories(voters: 5)
        cluster.stop(5)
        cluster.stop(4)
        cluster.pass(seconds: 1)
        let (copy, saved) = (cluster[1].storage.copy(), cluster[2].storage.witnessState)
        try cluster.write("b")
        cluster.kill(1, 2, 3)
        cluster[2].storage.witnessState = saved
        cluster.start(1, 4, 5, from: [1: copy])
        try Self.answer(from: 2, endingAt: .zero, in: cluster)
        cluster.expectWait(of: 1, for: 3)
    }

    @Test func damagedVoterCountsForNoMajority() throws {
        let cluster = try Self.withDirectories()
        cluster.kill(1, 2, 3)
        cluster.start(1)
        cluster.pass(seconds: 10)
        try Self.answer(from: 2, endingAt: .zero, in: cluster)
        #expect(cluster[1].raft.awaitedVoters.isEmpty)
        #expect(throws: ResumeRefusal.noMajority) { try cluster[1].raft.resume() }
    }

    // MARK: New directory IDs

    @Test(arguments: [[1, 2], [2, 3], [1, 3], [1, 2, 3]] as [[UInt64]])
    func renewedVotersContinueWithNewestLog(renewed: [UInt64]) throws {
        let cluster = try Self.withDirectories()
        let copy = cluster[2].storage.copy()
        cluster.kill(3)
        try cluster.write("b")
        cluster.kill(1, 2)
        // Only node 1 has the write, and the other two are within the remaining risk.
        for id in renewed { (id == 2 ? copy : cluster[id].storage).directory = DirectoryID(rawValue: 100 + id) }
        cluster.start(1, 2, 3, from: [2: copy])
        cluster.pass(seconds: 12)
        #expect(cluster.leaders.isEmpty && cluster.running.filter { cluster[$0].raft.isStranded } == renewed)
        for id in renewed.reversed() {
            let state = try #require(cluster[id].raft.stateUnderFormerID())
            cluster.kill(id)
            cluster[id].storage.witnessState = state
            cluster[id].storage.directory = state.directory
            cluster.start(id)
            cluster.pass(seconds: 10)
        }
        try cluster.expectWorks(with: ["a", "b"])
    }
}

import DqliteRaft
import TestTraits
import Testing

@testable import struct DqliteRaft.Raft

/// Which majorities work after restarts and restores, and which wait (rule 47). Unless a test says otherwise, node 1
/// leads, node 2 is restored, and node 3 leaves early.
@Suite(.exclusive) struct RestoredDirectoryTests {
    // MARK: Majorities that work

    @Test func partitionsWithoutRestartsCauseNoWait() throws {
        let cluster = try TestCluster.pulsing()
        for id: UInt64 in [3, 1, 2] {
            cluster.blocked = []
            cluster.isolate(NodeID(id))
            cluster.pass(seconds: 60)
            try cluster.write("\(id)")
        }
        cluster.blocked = []
        try cluster.expectWorks(with: ["a", "3", "1", "2"])
    }

    @Test func rollingRestartWaitsForNoTick() throws {
        let cluster = try TestCluster.pulsing()
        for id: UInt64 in 1...3 {
            #expect(cluster.stop(id) == 0)
            try cluster.write("\(id)")
            cluster.start(id)
            cluster.pass(seconds: 2)
        }
        try cluster.expectWorks(with: ["a", "1", "2", "3"])
        #expect(cluster.voterHistory(1) == [[1, 2, 3]])
    }

    @Test func followerReturnsAfterLeaderHasDied() throws {
        let cluster = try TestCluster.pulsing()
        cluster.kill(3)
        cluster.pass(seconds: 60)
        try cluster.write("b")
        cluster.kill(1)
        cluster.start(3)
        try cluster.expectWorks(with: ["a", "b"])
    }

    /// The power fails after each of the messages of a pulse.
    @Test(arguments: [1, 2, 3] as [UInt64]) func anyMajorityReturnsAfterPowerLoss(absent: UInt64) throws {
        var spreads: Set<UInt64> = []
        for messages in stride(from: 0, to: 14, by: sized(3, full: 1)) {
            let cluster = try TestCluster.pulsing()
            while cluster[1].raft.leadership?.nextPulse == nil {
                cluster.deliver()
                for id: UInt64 in 1...3 { cluster.tick(id) }
            }
            for _ in 0..<messages where !cluster.network.isEmpty { cluster.deliverFirst() }
            spreads.insert(cluster[1].raft.durablePulse - cluster[3].raft.durablePulse)
            cluster.kill(1, 2, 3)
            cluster.network = []
            for id: UInt64 in 1...3 where id != absent { cluster.start(id) }
            try cluster.write("b")
        }
        #expect(spreads == [0, 1])
    }

    @Test(arguments: [1, 2] as [UInt64]) func oneOfTwoCrashedVotersReturns(_ id: UInt64) throws {
        let cluster = try TestCluster.pulsing()
        cluster.kill(1, 2)
        cluster.pass(seconds: 60)
        cluster.start(id)
        try cluster.expectWorks(with: ["a"])
    }

    @Test(arguments: [[1], [2], [1, 2], [2, 1]] as [[UInt64]], [false, true])
    func othersRestartBesideDeadVoter(_ ids: [UInt64], cleanly: Bool) throws {
        let cluster = try TestCluster.pulsing()
        cluster.kill(3)
        for word in ["b", "c", "d"] {
            cluster.pass(seconds: 40)
            try cluster.write(word)
            for id in ids { if cleanly { #expect(cluster.stop(id) == 0) } else { cluster.kill(id) } }
            cluster.pass(seconds: 40)
            for id in ids { cluster.start(id) }
        }
        try cluster.expectWorks(with: ["a", "b", "c", "d"])
    }

    @Test(arguments: [nil, 1, 2, 3] as [UInt64?]) func allReturnAfterStoppingInTurn(empty: UInt64?) throws {
        let cluster = try TestCluster.pulsing()
        cluster.stop(3)
        cluster.pass(seconds: 60)
        try cluster.write("b")
        cluster.stop(2)
        cluster.stop(1)
        let disk = TestStorage(nil, directory: DirectoryID(rawValue: 9))
        cluster.start(1, 2, 3, from: empty.map { [$0: disk] } ?? [:])
        try cluster.expectWorks(with: ["a", "b"])
    }

    @Test(arguments: [1, 40], [[1, 2, 3], [3, 2, 1], [2, 1, 3]] as [[UInt64]])
    func allAreRestoredFromDifferentMoments(seconds: Int, order: [UInt64]) throws {
        let cluster = try TestCluster.pulsing()
        var disks: [UInt64: TestStorage] = [:]
        for id in order {
            try cluster.write("\(id)")
            cluster.pass(seconds: seconds)
            disks[id] = cluster[id].storage.copy()
        }
        try cluster.write("lost")
        cluster.kill(1, 2, 3)
        cluster.start(1, 2, 3, from: disks)
        try cluster.expectWorks(with: ["a"] + order.map { "\($0)" })
    }

    @Test(arguments: [(2, 1), (2, 2), (3, 1), (3, 2)] as [(Int, UInt64)], [0, 30])
    func voterIsRestoredWhileAllOthersRun(_ setup: (voters: Int, id: UInt64), downtime: Int) throws {
        let cluster = try TestCluster.pulsing(voters: setup.voters)
        let copy = cluster[setup.id].storage.copy()
        try cluster.write("b")
        cluster.pass(seconds: 40)
        cluster.kill(setup.id)
        cluster.pass(seconds: downtime)
        cluster.start(setup.id, from: [setup.id: copy])
        try cluster.expectWorks(with: ["a", "b"])
    }

    // MARK: Majorities that wait

    private static func staggered() throws -> TestCluster {
        let cluster = try TestCluster.pulsing()
        cluster.kill(3)
        cluster.pass(seconds: 31)
        try cluster.write("b")
        cluster.kill(1, 2)
        cluster.start(2, 3)
        cluster.expectWait(of: 2, for: 1)
        return cluster
    }

    @Test func voterWithoutWitnessWaitsForAbsentOne() throws {
        let cluster = try Self.staggered()
        cluster.start(1)
        try cluster.expectWorks(with: ["a", "b"])
    }

    /// Returns a cluster that is down, and a copy of node 2 that lacks "b". It is from the last moment before the
    /// crash, so node 1 has saved no sighting that exposes it.
    private static func crashedAfterCopy() throws -> (cluster: TestCluster, copy: TestStorage) {
        let cluster = try TestCluster.pulsing()
        cluster.stop(3)
        let (copy, saved) = (cluster[2].storage.copy(), cluster[1].storage.witnessState)
        try cluster.write("b")
        cluster.kill(1, 2)
        cluster[1].storage.witnessState = saved
        return (cluster, copy)
    }

    @Test(arguments: [[2, 3, 1], [2, 1, 3], [1, 2, 3], [3, 1, 2]] as [[UInt64]])
    func logOfWitnessProtectsWhatItsSightingsLack(order: [UInt64]) throws {
        for delay in [0, 1, 7, 10] {
            let (cluster, copy) = try Self.crashedAfterCopy()
            for id in order {
                if id == order.last { cluster.pass(seconds: order.last == 1 ? delay : min(delay, 1)) }
                cluster.start(id, from: [2: copy])
            }
            try cluster.expectWorks(with: ["a", "b"])
        }
    }

    @Test(arguments: [false, true]) func restoredVoterWaitsAgainIfWitnessFails(startsLast: Bool) throws {
        let (cluster, copy) = try Self.crashedAfterCopy()
        cluster.start(2, from: [2: copy])
        if !startsLast { cluster.start(3) }
        cluster.start(1)
        cluster.kill(1)
        if startsLast { cluster.start(3) }
        cluster.expectWait(of: 2, for: 1)
        cluster.start(1)
        try cluster.expectWorks(with: ["a", "b"])
    }

    @Test func witnessWithSameLogHasEndedWaitEvenIfItFails() throws {
        let cluster = try Self.staggered()
        cluster.start(1)
        cluster.kill(1)
        try cluster.expectWorks(with: ["a", "b"])
    }

    /// Node 2 cannot tell whether it has lost the entry that only the witness has.
    @Test(arguments: [false, true]) func waitForWitnessWithNewerLogCanEnd(returnsEmpty: Bool) throws {
        let cluster = try Self.staggered()
        let last = try #require(cluster[1].storage.entries.last)
        let entry = Entry(index: last.index.next, term: last.term, data: [1])
        cluster[1].storage.submit(StorageWrite(number: 1, entries: [entry]))
        _ = cluster[1].storage.performFirst()
        cluster.start(1)
        cluster.kill(1)
        cluster.expectWait(of: 2, for: 1)
        if returnsEmpty {
            cluster.start(1, from: [1: TestStorage(nil, directory: DirectoryID(rawValue: 9))])
        } else {
            #expect(try cluster[2].raft.resume() == [NodeID(1)])
        }
        try cluster.expectWorks(with: ["a", "b"])
    }

    /// The others receive the pre-votes of node 1, so it does not look absent.
    @Test(arguments: [false, true]) func voterThatCannotWinIsNamed(isExposed: Bool) throws {
        let crashed = try Self.crashedAfterCopy()
        crashed.cluster.start(2, 3, from: [2: crashed.copy])
        let cluster = isExposed ? try Self.restored(.copyThenCrash) : crashed.cluster
        cluster.blocked = [[NodeID(2), NodeID(1)], [NodeID(3), NodeID(1)]]
        cluster.start(1)
        cluster.pass(seconds: 10)
        #expect(cluster[2].raft.awaitedVoters.isEmpty)
        cluster.pass(seconds: 60)
        cluster.expectWait(of: 2, for: 1)
        for id: UInt64 in 2...3 { try cluster[id].raft.resume() }
        try cluster.write("c")
        #expect(cluster.words(2) == ["a", "c"])
    }

    @Test func olderWitnessReplacesOneThatFails() throws {
        let cluster = try TestCluster.pulsing()
        cluster.isolate(NodeID(1))
        _ = try cluster[1].raft.propose(Array("lost".utf8), term: cluster[1].raft.term)
        cluster.run(ticks: 1)
        cluster.kill(1, 2, 3)
        cluster.blocked = []
        cluster.start(1, 2)
        cluster.kill(1)
        cluster.start(3)
        try cluster.expectWorks(with: ["a"])
    }

    @Test func spareOfOlderReleaseIsNoWitness() throws {
        let cluster = try TestCluster.pulsing()
        cluster.add(NodeID(4), TestStorage(nil))
        cluster[4].isOld = true
        try cluster[1].raft.proposeConfiguration(.add(NodeID(4), address: "node-4"), term: cluster[1].raft.term)
        cluster.pass(seconds: 2)
        cluster.stop(3)
        let copy = cluster[2].storage.copy()
        try cluster.write("b")
        cluster.kill(1, 2)
        cluster.start(2, 3, from: [2: copy])
        cluster.expectWait(of: 2, for: 1)
    }

    @Test func resumeEndsWait() throws {
        let cluster = try Self.staggered()
        #expect(try cluster[3].raft.resume().isEmpty)
        #expect(try cluster[2].raft.resume() == [NodeID(1)])
        try cluster.write("c")
        // The resumed voters are witnesses for each other.
        cluster.pass(seconds: 2)
        cluster.kill(2, 3)
        cluster.start(2, 3)
        try cluster.write("d")
        cluster.start(1)
        try cluster.expectWorks(with: ["a", "b", "c", "d"])
    }

    /// Node 4 replaces node 2 while node 3 is down, so the elections of node 3 do not ask it.
    @Test func resumeWorksBesideVoterThatHasMissedChangeOfMembers() throws {
        let cluster = try TestCluster.pulsing()
        cluster.kill(3)
        cluster.add(NodeID(4), TestStorage(nil))
        let changes: [ConfigurationChange] = [
            .add(NodeID(4), address: "node-4"), .assign(NodeID(4), .voter), .remove(NodeID(2)),
        ]
        for change in changes {
            try cluster[1].raft.proposeConfiguration(change, term: cluster[1].raft.term)
            cluster.pass(seconds: 2)
        }
        cluster.kill(2)
        cluster.pass(seconds: 45)
        try cluster.write("b")
        cluster.kill(1, 4)
        cluster.start(3, 4)
        cluster.expectWait(of: 4, for: 1)
        #expect(try cluster[4].raft.resume() == [NodeID(1)])
        try cluster.expectWorks(with: ["a", "b"])
    }

    @Test func resumeNeedsMajority() throws {
        let cluster = try Self.staggered()
        cluster.kill(3)
        cluster.pass(seconds: 15)
        #expect(cluster[2].raft.awaitedVoters.isEmpty)
        #expect(throws: ResumeRefusal.noMajority) { try cluster[2].raft.resume() }
    }

    enum Order: CaseIterable { case copyThenCrash, crashThenCopy, copyThenStop, stopThenCopy }

    /// Returns a cluster in which node 2 has lost "b", and runs beside node 3, which has never had it.
    private static func restored(_ order: Order, isBusy: Bool = false, phase: Int = 0) throws -> TestCluster {
        let cluster = try TestCluster.pulsing()
        cluster.pass(seconds: phase)
        var copy = cluster[2].storage.copy()
        if order == .crashThenCopy { cluster.kill(3) }
        if order == .copyThenStop || order == .stopThenCopy {
            cluster.stop(3)
        } else {
            for _ in 0..<31 { if isBusy { try cluster.write("x") } else { cluster.pass(seconds: 1) } }
        }
        if order == .copyThenCrash { cluster.kill(3) }
        if order == .crashThenCopy || order == .stopThenCopy { copy = cluster[2].storage.copy() }
        try cluster.write("b")
        cluster.pass(seconds: 1)
        cluster.kill(1, 2)
        cluster.start(2, 3, from: [2: copy])
        return cluster
    }

    @Test(arguments: Order.allCases, [false, true])
    func restoredVoterWaitsBesideOneThatHasLeft(_ order: Order, isBusy: Bool) throws {
        for phase in stride(from: 0, to: 15, by: sized(15, full: 1)) {
            let cluster = try Self.restored(order, isBusy: isBusy, phase: phase)
            cluster.expectWait(of: 2, for: 1)
            // A restart forgets nothing.
            cluster.kill(2, 3)
            cluster.start(3, 2)
            cluster.expectWait(of: 2, for: 1)
            let words = cluster.words(1)
            cluster.start(1)
            try cluster.expectWorks(with: words)
        }
    }

    @Test(arguments: Order.allCases) func absentVoterKeepsWhatResumeHasGivenUp(_ order: Order) throws {
        let cluster = try Self.restored(order)
        cluster.pass(seconds: 10)
        for id: UInt64 in 2...3 { try cluster[id].raft.resume() }
        try cluster.write("c")
        cluster.start(1)
        cluster.pass(seconds: 10)
        #expect(cluster[1].conflict != nil && cluster.words(1) == ["a", "b"])
        cluster.kill(1)
        try cluster.expectWorks(with: ["a", "c"])
    }

    @Test func absentVoterWithLaterTermsDoesNotStopResumedOnes() throws {
        let cluster = try TestCluster.pulsing()
        let copy = cluster[2].storage.copy()
        cluster.stop(3)
        try cluster.write("b")
        for id: UInt64 in [1, 2, 1, 2] {
            try cluster[id].raft.transferLeadership(to: NodeID(3 - id))
            cluster.pass(seconds: 2)
        }
        cluster.kill(1, 2)
        cluster.start(2, 3, from: [2: copy])
        cluster.expectWait(of: 2, for: 1)
        try cluster[2].raft.resume()
        try cluster.write("c")
        cluster.start(1)
        cluster.pass(seconds: 10)
        #expect(cluster[1].conflict != nil && cluster.words(1) == ["a", "b"])
        cluster.kill(1)
        try cluster.expectWorks(with: ["a", "c"])
    }

    @Test func restoredVoterWaitsAgainIfNewestLogLeaves() throws {
        let cluster = try Self.restored(.copyThenCrash)
        cluster.pass(seconds: 10)
        cluster.start(1)
        cluster.kill(1)
        cluster.expectWait(of: 2, for: 1)
        for id: UInt64 in 2...3 { #expect(try cluster[id].raft.resume() == [NodeID(1)]) }
        try cluster.expectWorks(with: ["a"])
    }

    /// Returns a cluster of two voters and the standby 3, and a copy of node 2.
    private static func withStandby() throws -> (cluster: TestCluster, copy: TestStorage) {
        let cluster = try TestCluster.pulsing()
        try cluster[1].raft.proposeConfiguration(.assign(NodeID(3), .standBy), term: cluster[1].raft.term)
        cluster.pass(seconds: 2)
        let copy = cluster[2].storage.copy()
        cluster.pass(seconds: 40)
        return (cluster, copy)
    }

    @Test(arguments: [false, true]) func restoredVoterWaitsForMemberThatHasBecomeVoter(resumes: Bool) throws {
        let (cluster, copy) = try Self.withStandby()
        try cluster[1].raft.proposeConfiguration(.assign(NodeID(3), .voter), term: cluster[1].raft.term)
        cluster.pass(seconds: 4)
        cluster.kill(1)
        try cluster.write("b")
        cluster.kill(2, 3)
        cluster.start(1, 2, from: [2: copy])
        cluster.expectWait(of: 2, for: 3)
        if resumes { for id: UInt64 in 1...2 { try cluster[id].raft.resume() } } else { cluster.start(3) }
        try cluster.expectWorks(with: resumes ? ["a"] : ["a", "b"])
    }

    @Test(arguments: [false, true]) func restoredVoterWorksBesideStandby(thatHasLeftBefore: Bool) throws {
        let (cluster, earlier) = try Self.withStandby()
        if thatHasLeftBefore { cluster.kill(3) }
        let copy = thatHasLeftBefore ? cluster[2].storage.copy() : earlier
        try cluster.write("b")
        cluster.pass(seconds: 40)
        cluster.kill(1, 2)
        cluster.start(1, 2, from: [2: copy])
        cluster.pass(seconds: 12)
        try cluster.write("c")
        #expect(cluster.words(2) == ["a", "b", "c"])
    }

    @Test func emptyDirectoryDoesNotReleaseRestoredVoter() throws {
        let cluster = try Self.restored(.copyThenCrash)
        cluster.start(1, from: [1: TestStorage(nil, directory: DirectoryID(rawValue: 9))])
        cluster.expectWait(of: 2, for: 1)
    }

    /// Here, node 1 is paused, and node 3 fails.
    @Test(arguments: [false, true]) func pausedLeaderNeitherCommitsNorBecomesWitness(copiesFirst: Bool) throws {
        let cluster = try TestCluster.pulsing()
        var copy = cluster[2].storage.copy()
        cluster.pass(seconds: 31)
        let (pulse, commit) = (cluster[1].raft.durablePulse, cluster[1].raft.commitIndex)
        cluster[1].isRunning = false
        while cluster[2].raft.durablePulse < pulse + 2 { cluster.pass(seconds: 1) }
        if !copiesFirst { copy = cluster[2].storage.copy() }
        try cluster.write("b")
        cluster.kill(2, 3)
        cluster.restart(2, with: copy)
        cluster[1].isRunning = true
        cluster[1].clock = cluster[2].clock
        _ = try cluster[1].raft.propose(Array("c".utf8), term: cluster[1].raft.term)
        cluster.deliver()
        cluster.tick(1)
        cluster.expectWait(of: 2, for: 3)
        #expect(cluster[1].raft.commitIndex == commit && cluster[1].raft.durablePulse == pulse)
        cluster.start(3)
        try cluster.expectWorks(with: ["a", "b"])
    }

    // MARK: The residual

    @Test(arguments: [false, true]) func voterWithLostWritesStopsAndKeepsThem(needsSnapshot: Bool) throws {
        let cluster = try TestCluster.pulsing()
        let copy = cluster[2].storage.copy()
        cluster.kill(3)
        try cluster.write("b")
        cluster.pass(seconds: 1)
        cluster.kill(1, 2)
        cluster.start(2, 3, from: [2: copy])
        for word in ["c", "d", "e"] { try cluster.write(word) }
        cluster.restart(1)
        if needsSnapshot { try cluster.offerSnapshot(to: 1) } else { cluster.pass(seconds: 2) }
        #expect(cluster[1].conflict?.index == LogIndex(4))
        #expect(cluster[1].offeredSnapshot == nil && cluster.words(1) == ["a", "b"])
    }
}

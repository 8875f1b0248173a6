import DqliteRaft
import Testing

@testable import struct DqliteRaft.Raft

/// The steps of an operator and of a node's driver, for the tests of rule 47. A tick lasts for half a second.
extension TestCluster {
    /// Returns a cluster whose leader is node 1, which has the entry "a", and has run for some pulses.
    static func pulsing(voters: Int = 3) throws -> TestCluster {
        let cluster = try TestCluster.led(voters: voters)
        cluster.pass(seconds: 50)
        return cluster
    }

    /// Lets time pass. As in the driver, nodes without a leader ask for witnesses.
    func pass(seconds: Int) {
        for tick in 0..<seconds * 2 {
            for id in self.running where self[id].raft.owesPreVote && tick.isMultiple(of: 6) {
                if self[id].raft.leaderSilence > .seconds(3) { self[id].raft.askWitnesses() }
            }
            self.run(ticks: 1)
        }
    }

    var running: [UInt64] { self.nodes.filter(\.value.isRunning).keys.map(\.rawValue).sorted() }

    func start(_ ids: UInt64..., from disks: [UInt64: TestStorage] = [:], isOld: Bool = false) {
        for id in ids {
            // Release 0.9.0 ignores the files.
            let storage = disks[id] ?? self[id].storage
            let state = isOld ? storage.witnessState.take() : storage.witnessState
            self.restart(id, with: storage)
            storage.witnessState = state
            self[id].isOld = isOld
        }
        for id in ids { self[id].raft.askWitnesses() }
        self.deliver()
    }

    func kill(_ ids: UInt64...) { for id in ids { self.crash(id) } }

    /// Stops a node cleanly, and returns the number of ticks for which it has waited.
    @discardableResult
    func stop(_ id: UInt64) -> Int {
        if self[id].raft.role == .leader { try? self[id].raft.transferLeadership(to: nil) }
        for other in self.running {
            for absent in self.nodes.keys where !self[absent.rawValue].isRunning {
                _ = self[other].raft.cannotReach(absent)
            }
        }
        self.deliver()
        self[id].raft.prepareToStop()
        self.deliver()
        var ticks = 0
        while !self[id].raft.mayStop {
            self.run(ticks: 1)
            ticks += 1
        }
        if !self[id].isOld, let state = self[id].raft.lastWitnessState() { self[id].storage.witnessState = state }
        self.crash(id)
        return ticks
    }

    /// Waits for a leader, and lets it commit a word.
    func write(_ word: String, sourceLocation: SourceLocation = #_sourceLocation) throws {
        for _ in 0..<10 where self.leaders.count != 1 { self.pass(seconds: 3) }
        let leader = try #require(self.leaders.first, "there is no leader", sourceLocation: sourceLocation)
        let index = try self[leader].raft.propose(Array(word.utf8), term: self[leader].raft.term)
        self.run(ticks: 2)
        try #require(self[leader].raft.commitIndex >= index, sourceLocation: sourceLocation)
    }

    /// Checks that the running nodes take another write, and that each has these words before it.
    func expectWorks(with words: [String], sourceLocation: SourceLocation = #_sourceLocation) throws {
        self.pass(seconds: 12)
        try self.write("z", sourceLocation: sourceLocation)
        for id in self.running {
            #expect(self.words(id) == words + ["z"], "node \(id)", sourceLocation: sourceLocation)
            #expect(self[id].raft.hasValidVote && self[id].conflict == nil, sourceLocation: sourceLocation)
        }
    }

    /// Checks that no leader is elected, and that a node names the absent voter.
    func expectWait(of id: UInt64, for absent: UInt64, sourceLocation: SourceLocation = #_sourceLocation) {
        let term = self.running.map { self[$0].raft.term }.max()
        self.pass(seconds: 20)
        #expect(self.leaders.isEmpty, sourceLocation: sourceLocation)
        #expect(self.running.map { self[$0].raft.term }.max() == term, sourceLocation: sourceLocation)
        #expect(self[id].raft.awaitedVoters == [NodeID(absent)], sourceLocation: sourceLocation)
    }

    /// Removes all committed entries from the logs of the running nodes, and lets the leader offer a snapshot.
    func offerSnapshot(to id: UInt64) throws {
        let leader = try #require(self.leaders.first)
        let commit = self[leader].raft.commitIndex
        for other in self.running where other != id { self[other].storage.compact(through: commit) }
        let terms = TermTable(bytes: self[leader].raft.terms.bytes)
        let offer = InstallSnapshot(term: self[leader].raft.term, snapshot: self[leader].storage.snapshot, terms: terms)
        self.step(.installSnapshot(offer), from: leader, to: id)
    }
}

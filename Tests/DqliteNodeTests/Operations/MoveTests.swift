import DqliteClient
import DqliteRaft
import Foundation
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Tests the data directories that moves leave behind (rule 83).
@Suite(.exclusive, .timeLimit(.minutes(3))) struct MoveTests {
    private typealias Node = LostDataTests.Member
    private let cluster = LostDataTests()

    /// Runs a cluster of the first three nodes, and stops the third. The other two nodes get copies of its directory.
    private func withCopies(_ body: ([Node]) async throws -> Void) async throws {
        try await self.cluster.withMembers(5, running: 0) { index, addresses in
            .members([addresses[0], addresses[1], addresses[max(2, index)]])
        } _: { nodes in
            let first = Array(nodes[..<3])
            for node in first { try await node.restart { $0.storage.logSegmentSize = 1 << 20 } }
            try await self.cluster.withClient(first) { try await $0.execute("CREATE TABLE t AS SELECT 1 AS n") }
            try await self.cluster.waitForVoters(first)
            await nodes[2].stop()
            for copy in nodes[3...] { try copy.copyData(of: nodes[2]) }
            try await body(nodes)
        }
    }

    private func waitForSeats(_ nodes: [Node]) async throws {
        let addresses = Set(nodes.map(\.configuration.address))
        try await BackupSite.wait {
            nodes.allSatisfy { Set($0.node.status?.servers.map(\.address) ?? []) == addresses }
        }
        try await self.cluster.waitForVoters(nodes)
    }

    private func expectRetirement(of old: Node, for new: Node) async {
        let error = await old.failure()
        #expect(error?.code == .identity)
        #expect(error?.message.contains("has moved to \(new.configuration.address)") == true)
    }

    /// Returns the first status with which `dqlite status --strict` succeeds.
    private func waitForStrictStatus(_ nodes: [Node]) async throws -> DqliteClusterStatus {
        let end = ContinuousClock.now + .seconds(60)
        while true {
            let status = try? await self.cluster.status(nodes)
            if let status, !status.needsAttention { return status }
            try #require(.now < end, "\(status?.summary ?? "") \(status?.members.flatMap(\.warnings) ?? [])")
            try await Task.sleep(for: .milliseconds(50))
        }
    }

    /// Lets a voter miss a write, and starts it beside an outdated directory only. These two must elect no leader.
    /// Afterward, the last of the other voters runs too.
    private func stopStaggered(_ stale: Node, before others: [Node], outdated: Node) async throws {
        await stale.stop()
        try await self.cluster.withClient(others) { try await $0.execute("INSERT INTO t VALUES (2)") }
        for node in others { await node.stop() }

        for node in [stale, outdated] { try await node.restart() }
        let seeds = DqliteClientConfiguration(seeds: [stale.configuration.address], database: "test")
        try await #require(throws: DqliteError.self) {
            try await DqliteClient.withClient(configuration: seeds, logger: BackupSite.logger) {
                try await self.cluster.rows($0)
            }
        }

        try await others.last!.restart()
        try await self.cluster.withClient([stale, others.last!]) { client async throws in
            #expect(try await self.cluster.rows(client) == [1, 2])
        }
    }

    /// The new machine fails, the operator removes its member, and both machines return.
    @Test(arguments: sampled([false, true])) func abandonedDirectoryOfARemovedMemberHasNoVote(usesJoin: Bool)
        async throws
    {
        try await self.withCopies { nodes in
            let (old, moved) = (nodes[2], nodes[3])
            try await moved.restart()
            try await self.waitForSeats([nodes[0], nodes[1], moved])
            let id = try #require(moved.node.status?.id)
            await moved.stop()
            let seeds = nodes[..<2].map(\.configuration.address)
            try await DqliteCluster(members: seeds, logger: BackupSite.logger).remove(id)
            // A node can stop before it has noted the end of its first join.
            try DataDirectory(path: old.configuration.dataDirectory).setJoining(!usesJoin)
            try await old.restart { if usesJoin { $0.start = .join(seeds) } }
            try await self.waitForSeats([nodes[0], nodes[1], old])
            _ = try await self.waitForStrictStatus([old])
            try await self.stopStaggered(nodes[1], before: [nodes[0], old], outdated: moved)
        }
    }

    @Test(arguments: sampled(Occupant.allCases)) func moveIsRecordedWhateverHasTheOldAddress(occupant: Occupant)
        async throws
    {
        try await self.withCopies { nodes in
            let (old, moved) = (nodes[2], nodes[3])
            try await occupant.occupy(old.configuration.address, movedTo: moved.configuration.address) {
                try await moved.restart()
                let status = try await self.waitForStrictStatus([nodes[0], nodes[1]])
                #expect(status.member(named: "\(moved.configuration.address)") != nil)
            }
            guard occupant == .forwards else { return }
            try await self.stopStaggered(nodes[1], before: [nodes[0], moved], outdated: old)
        }
    }

    @Test(.fullSizeOnly) func memberWarnsOfItsOldDirectoryOnlyWhileThatRuns() async throws {
        try await self.withCopies { nodes in
            let (old, moved) = (nodes[2], nodes[3])
            try await moved.restart()
            try await self.waitForSeats([nodes[0], nodes[1], moved])
            // These two would retire the old directory before the member has met it.
            for node in nodes[..<2] { await node.stop() }
            try await old.restart()
            try await BackupSite.wait { moved.node.member.withLock { $0 }?.greeter.copyWarning != nil }
            for node in nodes[..<2] { try await node.restart() }
            await self.expectRetirement(of: old, for: moved)
            _ = try await self.waitForStrictStatus([moved])
        }
    }

    /// The node has a new name that leads nowhere at first, and the old one still leads to it.
    @Test func statusWarnsUntilTheLeaderReachesTheNewAddress() async throws {
        try await self.withCopies { nodes in
            let (old, new) = (nodes[2].configuration.address, nodes[3].configuration.address)
            try await nodes[2].restart { ($0.advertisedAddress, $0.start) = (new, nodes[3].configuration.start) }
            try await self.cluster.waitForVoters(Array(nodes[..<3]))
            try await Task.sleep(for: .seconds(3))
            let status = try await self.cluster.status([nodes[0]])
            #expect(status.isHealthy && status.needsAttention)
            #expect(status.member(named: "\(old)")?.warnings.first?.contains("\(new)") == true)
            try await Occupant.forwards.occupy(new, movedTo: old) {
                let status = try await self.waitForStrictStatus([nodes[0]])
                #expect(status.member(named: "\(new)") != nil)
            }
        }
    }

    /// A leader sends nothing to a spare, and this one has never received a configuration.
    @Test func moveOfASpareIsRecorded() async throws {
        try await self.cluster.withMembers(3, running: 2) { index, addresses in
            index == 0 ? .bootstrap : .join([addresses[0]], role: .spare)
        } _: { nodes in
            _ = try await nodes[1].node.waitUntilReady()
            let address = nodes[2].configuration.address
            try await nodes[1].restart { $0.address = address }
            let status = try await self.waitForStrictStatus([nodes[0]])
            #expect(status.members.map(\.address) == [nodes[0].configuration.address, address].map(\.description))
        }
    }

    /// A node that waits for its repair closes the connections of other nodes.
    @Test(.fullSizeOnly) func majorityMeetsAlthoughADamagedNodeHasAnOldAddress() async throws {
        try await self.withCopies { nodes in
            for node in nodes { await node.stop() }
            let log = nodes[2].configuration.dataDirectory + "/log/"
            for name in try FileManager.default.contentsOfDirectory(atPath: log) where name.hasPrefix("segment") {
                try FileManager.default.removeItem(atPath: log + name)
            }
            let addresses = [3, 4, 1].map { nodes[$0].configuration.address }
            for (node, address) in zip(nodes, addresses).reversed() {
                try await node.restart { ($0.address, $0.start) = (address, .members(addresses)) }
            }
            try await self.cluster.withClient([nodes[0], nodes[1]]) { try await $0.execute("INSERT INTO t VALUES (2)") }
            try await self.waitForSeats(Array(nodes[..<3]))
        }
    }

    /// The node has its ID from a setting, or from the name of its machine.
    @Test(arguments: [false, true]) func nodeWithADamagedIdentityIsRepairedAtANewAddress(isPod: Bool) async throws {
        try await self.cluster.withMembers(4, running: 0) { index, addresses in
            .members([addresses[0], addresses[1], addresses[max(2, index)]])
        } _: { nodes in
            let (members, id) = (Array(nodes[..<3]), isPod ? Discovery.id : 77)
            for node in members {
                try await node.restart { ($0.id, $0.storage.logSegmentSize) = (node === nodes[2] ? id : nil, 1 << 20) }
            }
            try await self.cluster.waitForVoters(members)
            await nodes[2].stop()
            let identity = URL(filePath: nodes[2].configuration.dataDirectory + "/identity")
            var bytes = try Data(contentsOf: identity)
            bytes[16] ^= 0xff
            try bytes.write(to: identity)
            try await nodes[2].restart {
                ($0.address, $0.start) = (nodes[3].configuration.address, nodes[3].configuration.start)
                guard isPod else { return }
                let names = [0, 1, 3].map { DqliteAddress.hostname("db", port: nodes[$0].configuration.address.port!) }
                ($0.id, $0.start) = (nil, .membersNamed(names, count: 3))
                $0.discovery.resolve = { _ in ["127.0.0.1"] }
            }
            try await self.waitForSeats(members)
            #expect(nodes[2].node.status?.id == id)
        }
    }

    /// The old directory starts at its old address, or at a new one too. It never meets the new one.
    @Test(arguments: sampled([2, 4])) func oldDirectoryElectsNoVoterThatLacksWrites(old: Int) async throws {
        try await self.withCopies { nodes in
            let (current, stale, moved, old) = (nodes[0], nodes[1], nodes[3], nodes[old])
            try await moved.restart()
            try await self.waitForSeats([current, stale, moved])
            try await self.stopStaggered(stale, before: [current, moved], outdated: old)
            await moved.stop()
            try await current.restart()
            await self.expectRetirement(of: old, for: moved)
            for node in nodes { await node.stop() }
            try await old.restart()
            await self.expectRetirement(of: old, for: moved)
        }
    }

    @Test(.fullSizeOnly, arguments: [false, true])
    func operatorCanUseARetiredDirectoryAgain(recovers: Bool) async throws {
        try await self.withCopies { nodes in
            try await nodes[3].restart()
            try await self.waitForSeats([nodes[0], nodes[1], nodes[3]])
            await nodes[3].stop()
            try await nodes[2].restart()
            await self.expectRetirement(of: nodes[2], for: nodes[3])
            if recovers {
                for node in nodes { await node.stop() }
                try await DqliteNode(configuration: nodes[2].configuration, logger: BackupSite.logger).recover()
                for node in nodes[..<2] { try await node.restart(losesData: true) }
            }
            try await nodes[2].restart { $0.isRestored = !recovers }
            try await self.waitForSeats(Array(nodes[..<3]))
            await nodes[0].stop()
            try await self.cluster.withClient([nodes[1], nodes[2]]) { client async throws in
                #expect(try await self.cluster.rows(client) == [1])
            }
        }
    }

    /// The member that has missed the move sends its responses to the old address.
    @Test func followerRetiresTheOldDirectoryOfItsLeader() async throws {
        try await self.withCopies { nodes in
            await nodes[1].stop()
            try await nodes[3].restart()
            let address = nodes[3].configuration.address
            try await BackupSite.wait {
                guard let id = nodes[0].node.status?.servers.first(where: { $0.address == address })?.id else {
                    return false
                }
                _ = try? await DqliteCluster(members: [address], logger: BackupSite.logger).transferLeadership(to: id)
                return nodes[3].node.member.withLock { $0 }?.driver.view.role == .leader
            }
            for node in [nodes[2], nodes[1]] { try await node.restart() }
            await self.expectRetirement(of: nodes[2], for: nodes[3])
            try await self.waitForSeats([nodes[0], nodes[1], nodes[3]])
        }
    }

    @Test func standbyLeavesItsDirectoryBehindButMayLoseItsDisk() throws {
        let (id, old, new) = (NodeID(2), DirectoryID(rawValue: 8), DirectoryID(rawValue: 9))
        let servers: [Configuration.Server] = [
            .init(id: NodeID(1), address: "v", role: .voter), .init(id: id, address: "a", role: .standBy),
        ]
        var moves = Moves()
        moves.add(random: 7)
        let moved = try Configuration(servers: servers).applying(.move(id, address: "b", old, moves))
        #expect(moved[id]?.hasLeft(old, with: Moves()) == true)
        #expect(try moved.applying(.move(id, address: "a", old, Moves())) == moved)
        #expect(try moved.applying(.move(id, address: "c", new, Moves()))[id]?.address == "c")
    }

    /// The cluster needs the vote of the node, and has heard nothing of its first move.
    @Test func nodeKeepsItsVoteThroughUnrecordedMoves() async throws {
        try await self.withCopies { nodes in
            try await nodes[3].restart()
            try await self.waitForSeats([nodes[0], nodes[1], nodes[3]])
            for node in nodes { await node.stop() }
            for place in [nodes[4], nodes[2]] {
                try await nodes[3].restart {
                    ($0.address, $0.start) = (place.configuration.address, place.configuration.start)
                }
                try await BackupSite.wait { nodes[3].node.status != nil }
            }
            try await nodes[0].restart()
            try await self.cluster.withClient([nodes[0], nodes[3]]) { try await $0.execute("DELETE FROM t") }
        }
    }

    @Test(.fullSizeOnly) func abandonedMoveRetiresNothing() async throws {
        try await self.withCopies { nodes in
            for node in nodes { await node.stop() }
            try await nodes[3].restart()
            try await BackupSite.wait { nodes[3].node.status != nil }
            await nodes[3].stop()
            for node in nodes[1...2] { try await node.restart() }
            try await self.cluster.withClient([nodes[1], nodes[2]]) { try await $0.execute("DELETE FROM t") }
        }
    }

    @Test func directoryIsNotBlamedForAMoveThatItHasForgotten() {
        var server = Configuration.Server(id: NodeID(1), address: "a", role: .voter, directory: .init(rawValue: 9))
        var moves = Moves()
        moves.add(random: 7)
        server.lastMove = moves.last
        for _ in 0..<640 {
            moves.add(random: 8)
            #expect(!server.hasLeft(server.directory, with: moves))
        }
        #expect(moves.bytes.count == 512 && Moves(bytes: moves.bytes) == moves)
    }

    @Test func movesFollowThePaddingOfAConfiguration() throws {
        let servers = [1, 2].map { (id: UInt64) in Configuration.Server(id: NodeID(id), address: "a", role: .voter) }
        var configuration = Configuration(servers: servers)
        var expected = configuration.encoded() + [7, 0, 0, 0, 1, 0, 0, 0]
        // The header has 25 bytes, and each server has 20, of which the last one is the flags.
        expected[64] = 4
        configuration.servers[1].lastMove = Move(rawValue: 0x1_0000_0007)
        #expect(configuration.encoded() == expected)
        #expect(try Configuration(decoding: expected) == configuration)
        #expect(throws: Configuration.DecodingError.truncated) { try Configuration(decoding: expected.dropLast()) }
    }
}

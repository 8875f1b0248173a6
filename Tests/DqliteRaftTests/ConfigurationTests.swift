import TestSupport
import TestTraits
import Testing

@testable import DqliteRaft

/// The encoding of configuration entries.
@Suite(.exclusive) struct ConfigurationTests {
    @Test func configurationsRoundTrip() throws {
        var random = SeededRandom(seed: 7)
        for count in 0..<40 {
            let servers = (0..<count).map { place in
                var server = Configuration.Server(
                    id: NodeID(UInt64(place) + 1),
                    address: String(repeating: "é", count: Int(random.next() % 9)) + ":\(place)",
                    role: Configuration.Role(rawValue: UInt8(random.next() % 3))!,
                    directory: random.once(in: 2) ? nil : DirectoryID(rawValue: random.next() | 1))
                server.awaitsVote = random.once(in: 2)
                return server
            }
            let cluster = ClusterID(created: random.next(), number: random.next() | 1)
            let configuration = Configuration(cluster: random.once(in: 4) ? nil : cluster, servers: servers)
            let bytes = configuration.encoded()
            #expect(bytes.count % 8 == 0)
            #expect(try Configuration(decoding: bytes) == configuration)
        }
    }

    /// Truncated or changed data is decoded or rejected, but never causes a trap.
    @Test func damagedDataDoesNotTrap() {
        let bytes = Configuration.voters(3).encoded()
        for count in bytes.indices where count < bytes.count - 8 {
            #expect(throws: Configuration.DecodingError.self) { try Configuration(decoding: bytes[..<count]) }
        }
        for place in bytes.indices {
            for value in [0, 1, 2, 3, 0x7F, 0x80, 0xFF] as [UInt8] {
                var changed = bytes
                changed[place] = value
                _ = try? Configuration(decoding: changed)
            }
        }
    }

    @Test func versionRisesOnlyIfAllMembersWereAsked() throws {
        let servers = [
            Configuration.Server(id: NodeID(1), address: "a:1", role: .voter),
            Configuration.Server(id: NodeID(2), address: "b:1", role: .spare),
        ]
        let old = Configuration(servers: servers)
        let next = ClusterVersion(rawValue: 7)
        #expect(throws: RaftError.changeInProgress) { try old.applying(.raise(next, supportedBy: [NodeID(1)])) }
        let raised = try old.applying(.raise(next, supportedBy: [NodeID(1), NodeID(2)]))
        #expect(old.encoded()[0] == 6 && raised.encoded()[0] == 7)
        #expect(try raised.applying(.remove(NodeID(2))).version == next)
    }

    @Test(arguments: 2...6 as ClosedRange<UInt8>) func eachVersionStoresOnlyItsOwnFlags(version: UInt8) throws {
        var configuration = Configuration.voters(1).withAutomaticRoles
        configuration.version = ClusterVersion(rawValue: version)
        configuration.servers[0].awaitsVote = true
        configuration.servers[0].lastMove = Move(rawValue: 9)
        let bytes = configuration.encoded()
        #expect(bytes[0] == version && bytes.count == (version == 6 ? 64 : 56))
        let server = try Configuration(decoding: bytes).servers[0]
        #expect(server.awaitsVote && server.isAutomatic == (version > 2) && (server.lastMove != nil) == (version > 5))
    }

    @Test func errorsDescribeTheProblem() {
        #expect(throws: Configuration.DecodingError.unknownFormat(1)) { try Configuration(decoding: [1]) }
        #expect(throws: Configuration.DecodingError.truncated) {
            try Configuration(decoding: [2] + [UInt8](repeating: 0xFF, count: 24))
        }
        var twice = Configuration.voters(1)
        twice.servers += twice.servers
        #expect(throws: Configuration.DecodingError.invalidID(NodeID(1))) {
            try Configuration(decoding: twice.encoded())
        }
        var role = Configuration.voters(1).encoded()
        let position = 25 + 8 + "node-1".utf8.count + 1
        role[position] = 3
        #expect(throws: Configuration.DecodingError.unknownRole(3)) { try Configuration(decoding: role) }
        var flag = Configuration.voters(1).encoded()
        flag[0] = 2
        flag[position + 9] = 2
        #expect(throws: Configuration.DecodingError.invalidFlag(2)) { try Configuration(decoding: flag) }
    }
}

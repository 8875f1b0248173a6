import Dqlite
import DqliteTesting
import Foundation
import TestTraits
import Testing

/// Tests the guarantees of local reads (rule 52).
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct LocalReadClusterTests {
    /// With this lag, only the other guarantees make a read wait.
    private static let patient = DqliteCallOptions.ReadConsistency.local(maximumLag: .seconds(3600))

    @Test(.realSockets) func everyCopySeesItsOwnWrites() async throws {
        try await Copies.with(reading: Self.patient) { copies in
            var expected = 0
            for round in 0..<sized(48, full: 240) {
                let copy = copies[round / 10 % 3]
                switch round % 3 {
                case 0: try await copy.addEvent()
                case 1: try await copy.withTransaction { try await $0.addEvent() }
                default: _ = try await copy.value("INSERT INTO event (text) VALUES ('') RETURNING id", as: Int.self)
                }
                expected += 1
                #expect(try await copy.eventCount() == expected)
            }
            let follower = copies[try await copies.roles().followers[0]]
            let tenant = try await follower.database(named: "tenant", migrations: Copies.migrations)
            try await tenant.addEvent()
            #expect(try await tenant.eventCount() == 1)
            try await follower.deleteDatabase(named: "tenant")
            #expect(try await tenant.value("SELECT count(*) FROM sqlite_schema", as: Int.self) == 0)
        }
    }

    @Test func tokensAndEarlierReadsCarryTheGuarantee() async throws {
        try await Copies.with { copies in
            let (leader, followers) = try await copies.roles()
            let (one, other) = (copies[followers[0]], copies[followers[1]])
            for round in 0..<60 {
                try await copies[round % 2 == 0 ? leader : followers[0]].addEvent()
                if round % 2 == 0 {
                    #expect(try await one.eventCount() == round + 1)
                    #expect(try await one.reading(Self.patient).eventCount() == round + 1)
                }
                let token = try #require(DqliteReadToken("\(one.readToken)"))
                let reader = other.reading(.local(maximumLag: .seconds(3600), after: token))
                #expect(try await reader.eventCount() == round + 1)
            }
            try await copies[leader].addEvent()
            for index in 0..<3 {
                let forged = DqliteReadToken("\(UInt64.max)")
                #expect(try await copies[index].reading(.local(after: forged)).eventCount() == 61)
            }
        }
    }

    @Test func copyWithoutLeaderReadsOnlyWithinTheBound() async throws {
        try await Copies.with { copies in
            let (leader, followers) = try await copies.roles()
            let copy = copies[followers[0]]
            try await copy.addEvent()
            #expect(try await copy.reading(Self.patient).eventCount() == 1)
            try await copies.withClient(reader: followers[0]) { client async throws in
                #expect(try await client.reading(Self.patient).eventCount() == 1)
                await copies.stop(followers[1])
                await copies.stop(leader)
                for database in [copy as any DqliteQueryable, client] {
                    let strict = DqliteCallOptions(timeout: .seconds(1), readConsistency: .local(maximumLag: .zero))
                    // The leader may have transferred its leadership to this copy, whose lease then has to end.
                    while (try? await database.eventCount(strict)) != nil {}
                    #expect(try await database.eventCount(.init(readConsistency: Self.patient)) == 1)
                }
            }
        }
    }

    @Test(arguments: [false, true]) func remoteClientLeavesFollowerThatFails(freezes: Bool) async throws {
        try await DqliteTestCluster.with(migrations: Copies.migrations) { cluster, _ in
            let follower: UInt64 = try await cluster.leader() == 1 ? 2 : 1
            var configuration = DqliteClientConfiguration(seeds: cluster.addresses, database: "test")
            configuration.preferredReader = cluster.addresses[Int(follower) - 1]
            configuration.connection.readConsistency = Self.patient
            configuration.callTimeout = .seconds(30)
            try await DqliteClient.withClient(configuration: configuration, logger: Copies.logger) { client in
                for count in 1...60 {
                    // The follower first misses the writes, and then fails.
                    if count == 20 { cluster.disconnect(follower) }
                    if count == 30 { cluster.reconnect(follower) }
                    if count == 40 { freezes ? cluster.pause(follower) : cluster.kill(follower) }
                    try await client.addEvent()
                    #expect(try await client.eventCount() == count)
                }
            }
            cluster.resume(follower)
        }
    }

    @Test func tokenIsShortText() throws {
        let token = try #require(DqliteReadToken("42"))
        #expect(String(decoding: try JSONEncoder().encode([token]), as: UTF8.self) == #"["42"]"#)
        #expect(try JSONDecoder().decode([DqliteReadToken].self, from: Data(#"["42"]"#.utf8)) == [token])
        #expect(try token < #require(DqliteReadToken("100")))
        for text in ["", "-1", "+1", " 1", "1.0", "x", "18446744073709551616"] { #expect(DqliteReadToken(text) == nil) }
    }
}

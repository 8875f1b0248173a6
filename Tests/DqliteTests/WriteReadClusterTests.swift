import Dqlite
import DqliteTesting
import Synchronization
import TestSupport
import TestTraits
import Testing

/// Tests `write` and `read`, and running a database for the duration of a closure.
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct WriteReadClusterTests {
    private struct Refusal: Error {}

    private static let patient = DqliteCallOptions.ReadConsistency.local(maximumLag: .seconds(3600))

    @Test func writeSurvivesTheDeathOfTheLeaderInItsClosure() async throws {
        try await DqliteTestCluster.with(migrations: Copies.migrations) { cluster, database in
            var runs = 0
            let count = try await database.write(repeatable: true, timeout: .seconds(60)) { transaction in
                runs += 1
                try await transaction.addEvent()
                if runs == 1 { try await cluster.kill(cluster.leader()) }
                return try await transaction.eventCount()
            }
            #expect(runs > 1 && count == 1)
            #expect(try await database.eventCount() == 1)
        }
    }

    @Test func writeEndsAtItsTimeoutAndRollsBackAfterAnError() async throws {
        try await Copies.with { copies in
            func holdLock(_ transaction: DqliteTransaction) async throws {
                try await transaction.addEvent()
                let start = ContinuousClock.now
                let error = await #expect(throws: DqliteError.self) {
                    try await copies[1].write(timeout: .milliseconds(200)) { try await $0.addEvent() }
                }
                // The timeout of the configuration is 30 seconds.
                #expect(error?.outcome == .notCommitted && ContinuousClock.now - start < .seconds(25))
                throw Refusal()
            }
            await #expect(throws: Refusal.self) { try await copies[0].write(holdLock) }
            try await copies[1].write { transaction in
                try await transaction.addEvent()
                await #expect(throws: Refusal.self) {
                    try await transaction.write { savepoint in
                        try await savepoint.addEvent()
                        throw Refusal()
                    }
                }
            }
            #expect(try await copies[2].eventCount() == 1)
        }
    }

    @Test(.realSockets, arguments: [nil, Self.patient])
    func readSeesOneMomentAndCannotWrite(consistency: DqliteCallOptions.ReadConsistency?) async throws {
        try await Copies.with(reading: consistency) { copies in
            for index in 0..<3 {
                try await copies[index].addEvent()
                let counts = try await copies[index].read { transaction in
                    let first = try await transaction.eventCount()
                    try await copies[index].addEvent()
                    await #expect(throws: DqliteError.self) { try await transaction.addEvent() }
                    return [first, try await transaction.read { try await $0.eventCount() }]
                }
                #expect(counts == [2 * index + 1, 2 * index + 1])
                await #expect(throws: Refusal.self) { try await copies[index].read { _ in throw Refusal() } }
            }
            #expect(try await copies[0].reading(.linearizable).eventCount() == 6)
        }
    }

    @Test func readSurvivesTheDeathOfItsNode() async throws {
        for isLocal in [false, true] {
            try await DqliteTestCluster.with(migrations: Copies.migrations) { cluster, _ in
                let leader = try await cluster.leader()
                let victim = isLocal ? leader % 3 + 1 : leader
                var settings = DqliteClientConfiguration(seeds: cluster.addresses, database: "reads")
                settings.preferredReader = cluster.addresses[Int(victim) - 1]
                try await DqliteClient.withClient(configuration: settings, logger: Copies.logger) { client in
                    try await client.migrate(Copies.migrations)
                    try await client.addEvent()
                    try await cluster.waitUntilEqual()
                    var runs = 0
                    let source = isLocal ? client.reading(.local) : client
                    let count = try await source.read(repeatable: true, timeout: .seconds(60)) {
                        runs += 1
                        _ = try await $0.eventCount()
                        if runs == 1 { cluster.kill(victim) }
                        return try await $0.eventCount()
                    }
                    #expect(runs > 1 && count == 1)
                }
            }
        }
    }

    @Test func onlyReadFollowsTheConsistency() async throws {
        try await Copies.with { copies in
            let (leader, followers) = try await copies.roles()
            let copy = copies[followers[0]]
            try await copies[leader].addEvent()
            let after = DqliteCallOptions.ReadConsistency.local(
                maximumLag: .seconds(3600), after: copies[leader].readToken)
            #expect(try await copy.reading(after).read { try await $0.eventCount() } == 1)
            try await copies.withClient(reader: followers[0]) { client async throws in
                #expect(try await client.reading(Self.patient).read { try await $0.eventCount() } == 1)
                await copies.stop(followers[1])
                await copies.stop(leader)
                // The leader may have transferred its leadership to this copy, whose lease then has to end.
                while (try? await copy.read(timeout: .seconds(1)) { try await $0.eventCount() }) != nil {}
                #expect(try await copy.reading(Self.patient).read { try await $0.eventCount() } == 1)
                #expect(try await client.reading(Self.patient).read { try await $0.eventCount() } == 1)
                await #expect(throws: DqliteError.self) {
                    try await copy.reading(Self.patient).withTransaction(
                        .deferred, options: .init(timeout: .seconds(1))
                    ) {
                        try await $0.eventCount()
                    }
                }
            }
        }
    }

    @Test func localReadsLeaveNoSessionsBehind() async throws {
        try await Copies.with(reading: Self.patient) { copies in
            let follower = try await copies.roles().followers[0]
            try await copies.withClient(reader: follower) { client async throws in
                // A connection may have 320 sessions.
                for _ in 0..<400 {
                    #expect(try await client.reading(Self.patient).read { try await $0.eventCount() } == 0)
                }
            }
            #expect(try await copies[0].cluster.sessions().sessions.count < 20)
        }
    }

    @Test func databaseRunsForTheDurationOfAClosure() async throws {
        try await withTemporaryDirectoryAsync { path async throws in
            func database(_ migrations: DqliteMigrations = Copies.migrations) -> DqliteDatabase {
                var configuration = DqliteConfiguration(dataDirectory: path + "/data")
                configuration.callTimeout = .seconds(60)
                return DqliteDatabase(
                    "test", configuration: configuration, migrations: migrations, logger: Copies.logger)
            }
            let (first, second) = (database(), database())
            await #expect(throws: Refusal.self) {
                try await first.run {
                    try await first.addEvent()
                    throw Refusal()
                }
            }
            #expect(try await second.run { try await second.eventCount() } == 1)
            #expect(first.status == nil && second.status == nil)

            let changed = database(DqliteMigrations([DqliteMigration("0001", sql: "SELECT 1")]))
            let error = await #expect(throws: DqliteError.self) {
                try await changed.run { Issue.record("the closure has run without its migrations") }
            }
            #expect(error?.description.contains("migration 0001 has changed since it was applied") == true)
        }
    }
}

import Dqlite
import DqliteTesting
import TestSupport
import TestTraits
import Testing

@Suite(.exclusive, .timeLimit(.minutes(1))) struct ExistingDatabaseTests {
    private static let create: DqliteQuery = "CREATE TABLE IF NOT EXISTS t (n)"
    private static let migrations = DqliteMigrations([DqliteMigration("1", sql: Self.create.sql)])

    private func expectMissing(at location: SourceLocation = #_sourceLocation, _ body: () async throws -> Any?) async {
        let error = await #expect(throws: DqliteError.self, sourceLocation: location) { _ = try await body() }
        #expect(
            error?.isDatabaseMissing == true && error?.outcome == .notCommitted, "\(String(reflecting: error))",
            sourceLocation: location)
    }

    @Test(arguments: Route.allCases) func missingDatabaseIsNotCreated(route: Route) async throws {
        try await route.with { client, main in
            let name = "a%41?b#\u{301}"
            await self.expectMissing { try await client.existingDatabase(named: name, migrations: Self.migrations) }
            try await main.database(named: name).execute("CREATE VIEW v AS SELECT 1")
            let tenant: DqliteClient = try await client.existingDatabase(named: name, migrations: Self.migrations)
            try await tenant.add(1)
            #expect(try await main.database(named: name).numbers() == [1])
            var results = tenant.observe("SELECT * FROM t").makeAsyncIterator()
            if route != .dqliteEncoding { #expect(try await results.next()?.count == 1) }

            try await main.deleteDatabase(named: name)
            if route != .dqliteEncoding { await self.expectMissing { try await results.next() } }
            await self.expectMissing { try await client.existingDatabase(named: name) }
            await self.expectMissing { try await tenant.numbers() }
            await self.expectMissing { try await tenant.read { try await $0.numbers() } }
            await self.expectMissing { try await tenant.reading(.linearizable).execute(Self.create) }
            await self.expectMissing { try await tenant.write { try await $0.execute(Self.create) } }
            await self.expectMissing { try await tenant.migrate(Self.migrations) }
            #expect(try await main.databaseNames() == ["test"])

            _ = try await tenant.database(named: name, migrations: Self.migrations)
            #expect(try await tenant.numbers() == [])
        }
    }

    @Test func writeThatWaitsBehindTheDeletionFails() async throws {
        try await Route.socket.with { client, main in
            let tenant: DqliteClient = try await client.existingDatabase(named: "test")
            func awaitWriters(_ count: Int) async throws {
                try await eventually {
                    try await main.cluster.sessions().sessions.count { $0.awaitsWriteLock } == count
                }
            }
            try await client.withConnection { holder in
                try await holder.execute("BEGIN IMMEDIATE")
                async let deletion: Void = main.deleteDatabase(named: "test")
                try await awaitWriters(1)
                async let write: Void = self.expectMissing { try await tenant.execute("CREATE TABLE late (n)") }
                try await awaitWriters(2)
                try await holder.execute("ROLLBACK")
                _ = try await (deletion, write)
            }
            #expect(try await main.databaseNames() == [])
        }
    }

    @Test func nextLeaderDoesNotCreateTheDatabase() async throws {
        try await DqliteTestCluster.withDatabases(migrations: Self.migrations) {
            $0.makePatient()
        } _: { cluster in
            let leader: UInt64 = try await cluster.leader()
            let tenant: DqliteDatabase = try await cluster.database(leader % 3 + 1).existingDatabase(named: "test")
            try await tenant.deleteDatabase(named: "test")
            await self.expectMissing { try await tenant.reading(.local).numbers() }
            await cluster.stop(leader)
            await self.expectMissing { try await tenant.execute(Self.create) }
        }
    }
}

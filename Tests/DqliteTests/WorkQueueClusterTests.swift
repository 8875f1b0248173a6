import Dqlite
import DqliteTesting
import TestTraits
import Testing

/// Tests live queries whose loops change the rows that they observe, and those that share code with transactions.
@Suite(.exclusive, .timeLimit(.minutes(1)))
struct WorkQueueClusterTests {
    @Test(.realSockets) func rowThatReturnsIsHandledAgain() async throws {
        try await DqliteTestCluster.withDatabases(migrations: Outbox.migrations) {
            $0.makePatient()
        } _: { cluster in
            for id in cluster.ids { try await self.handleReturningRows(on: cluster.database(id).client) }
            for reader in cluster.addresses.prefix(2) {
                var configuration = DqliteClientConfiguration(seeds: cluster.addresses, database: "test")
                (configuration.preferredReader, configuration.callTimeout) = (reader, .seconds(60))
                try await DqliteClient.withClient(configuration: configuration, logger: Copies.logger) {
                    try await self.handleReturningRows(on: $0)
                }
            }
        }
    }

    private func handleReturningRows(on client: DqliteClient) async throws {
        let again: DqliteQuery = "DELETE FROM outbox; INSERT INTO outbox (text) VALUES ('a')"
        try await client.execute(again)
        var round = 0
        for try await rows in client.observe("SELECT id FROM outbox WHERE text NOTNULL") {
            #expect(rows.count == 1)
            round += 1
            if round == 13 { break }
            switch round % 4 {
            case 0: try await client.execute(again)
            case 1:
                try await client.withTransaction { _ = try await $0.execute("UPDATE outbox SET text = NULL") }
                try await client.withTransaction { _ = try await $0.execute("UPDATE outbox SET text = 'a'") }
            case 2: _ = try await client.withConnection { try await $0.execute(again) }
            default:
                async let child = client.execute(again)
                _ = try await child
            }
        }
        #expect(round == 13)
        try await client.withConnection { connection in
            var results = client.observe("SELECT id FROM outbox").makeAsyncIterator()
            for _ in 0..<3 {
                #expect(try await results.next()?.count == 1)
                try await connection.execute(again)
            }
        }
    }

    /// Each write touches the page that the query reads.
    @Test(arguments: [false, true])
    func equalResultNeedsRowsAndOwnWriteToThisDatabase(isEmpty: Bool) async throws {
        try await DqliteTestCluster.withDatabases(nodes: 2, migrations: Outbox.migrations) {
            $0.makePatient()
        } _: { cluster in
            let (copy, writer) = (try cluster.database(1), try cluster.database(isEmpty ? 1 : 2))
            try await copy.post(isEmpty ? [] : ["a"])
            let (runs, report) = AsyncStream.makeStream(of: Void.self)
            // The node does not check such a long query, so each change of its page makes the closure run.
            let long = String(repeating: "x", count: 40_000)
            var counts = copy.observe { snapshot in
                defer { report.yield() }
                return try await snapshot.query("SELECT id FROM outbox WHERE text IN ('a', \(long))").collect().count
            }.makeAsyncIterator()
            let first = try #require(try await counts.next())
            try await writer.post(["b"])
            try await copy.database(named: "other").execute("CREATE TABLE t (x)")
            async let writing: Void = {
                for await _ in runs.dropFirst() { break }
                try await writer.post(["a"])
            }()
            #expect(try await counts.next() == first + 1)
            try await writing
        }
    }

    @Test func readOnlyTransactionsCombine() async throws {
        @Sendable func report(_ source: some DqliteQueryable) async throws -> Int {
            try await source.read { outer in
                try await outer.read { try await $0.value("SELECT count(*) FROM outbox") }
            }
        }
        try await DqliteTestCluster.withDatabases(nodes: 1, migrations: Outbox.migrations) {
            $0.makePatient()
        } _: { cluster in
            let database = try cluster.database(1)
            var counts = database.observe { try await report($0) }.makeAsyncIterator()
            #expect(try await counts.next() == 0)
            try await database.read { transaction in
                #expect(try await report(transaction) == 0)
                try await database.post(["progress"])
                #expect(try await report(database) == 1)
                #expect(try await report(transaction) == 0)
            }
            #expect(try await counts.next() == 1)

            let misuses: [@Sendable (DqliteTransaction) async throws -> Void] = [
                { try await $0.post(["a"]) },
                { try await $0.insert(into: "outbox", columns: ["id", "text"], rows: [(9, "a")]) },
                { _ = try await $0.connection.query("SELECT * FROM outbox") },
            ]
            for misuse in misuses {
                let observation = database.observe { try await $0.read { try await misuse($0) } }
                await #expect(throws: DqliteError.self) { for try await _ in observation { break } }
            }
            #expect(try await report(database) == 1)
        }
    }

    @Test func slowClosuresOfOneDatabaseDelayOnlyThatOne() async throws {
        try await DqliteTestCluster.withDatabases(nodes: 1) {
            $0.makePatient()
        } _: { cluster in
            let database = try cluster.database(1)
            let (slow, other) = (
                try await database.database(named: "slow"), try await database.database(named: "other")
            )
            let (runs, report) = AsyncStream.makeStream(of: Void.self)
            try await withThrowingTaskGroup(of: Void.self) { group in
                let stuck = slow.observe { _ in
                    report.yield()
                    try await Task.sleep(for: .seconds(3600))
                }
                for _ in 0..<16 { group.addTask { for try await _ in stuck {} } }
                for await _ in runs.prefix(16) {}
                let first = try await other.observe("SELECT 1").first { _ in true }
                #expect(first?.count == 1)
                let late = slow.observe("SELECT 1", options: .init(timeout: .milliseconds(50)))
                let error = await #expect(throws: DqliteError.self) { for try await _ in late { break } }
                #expect(error?.code == .deadlineExceeded)
                group.cancelAll()
            }
        }
    }
}

import Dqlite
import Foundation
import Logging
import ServiceLifecycle
import Synchronization
import TestSupport
import Testing

/// Tests that a program behaves the same wherever it runs. `scripts/test` runs these apart from other tests.
@Suite(.timeLimit(.minutes(4)), .serialized)
struct EveryCopyTests {
    enum Place: CaseIterable { case alone, leader, follower, remote }

    /// The result of this query is twice as large as the window of a connection.
    private static let large: DqliteQuery = "SELECT * FROM w"
    private static let rows = 5000
    private static let migrations = DqliteMigrations([
        DqliteMigration(
            "0001",
            sql: """
                CREATE TABLE w (id INTEGER PRIMARY KEY, t TEXT);
                WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT \(Self.rows))
                INSERT INTO w SELECT i, hex(zeroblob(50)) FROM n;
                CREATE TABLE event (kind TEXT, value);
                """)
    ])
    private static let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    @Test(arguments: Place.allCases) func behavesTheSame(place: Place) async throws {
        try await self.withDatabase(place) { database in
            try await self.openResultsHoldUpNothing(database)
            try await self.waitingWritesHoldUpNoReads(database)
            try await self.burstsWaitForTheirTurn(database)
            try await self.transactionsWorkWithUnreadResults(database)
            try await self.misuseThrows(database)
        }
    }

    private func withDatabase(_ place: Place, _ body: (any DqliteQueryable) async throws -> Void) async throws {
        try await withTemporaryDirectory { path in
            let addresses = (0..<(place == .alone ? 1 : 3)).map { _ in
                DqliteAddress.hostname("127.0.0.1", port: LoopbackPort.unassigned())
            }
            let copies = addresses.indices.map { index in
                var configuration = DqliteConfiguration(
                    members: addresses, address: addresses[index], dataDirectory: "\(path)/\(index)")
                // The bursts keep a small machine busy.
                configuration.callTimeout = .seconds(120)
                configuration.client.livenessTimeout = .seconds(30)
                configuration.client.probeTimeout = .seconds(30)
                configuration.node.consensus.electionTimeout = .seconds(place == .alone ? 1 : 2)
                return DqliteDatabase(
                    "test", configuration: configuration, migrations: Self.migrations, logger: Self.logger)
            }
            var configuration = DqliteClientConfiguration(seeds: addresses, database: "test")
            (configuration.callTimeout, configuration.livenessTimeout) = (.seconds(120), .seconds(30))
            configuration.probeTimeout = .seconds(30)
            let remote = DqliteClient(configuration: configuration, logger: Self.logger)
            let group = ServiceGroup(services: copies + [remote], logger: Self.logger)
            async let running: Void = group.run()
            // A call before `waitUntilReady()` waits for the migrations.
            for copy in copies { #expect(try await copy.value("SELECT count(*) FROM w", as: Int.self) == Self.rows) }
            let copy = copies.first { $0.status?.isServing == (place != .follower) } ?? copies[0]
            try await body(place == .remote ? remote : copy)
            await group.triggerGracefulShutdown()
            try await running
        }
    }

    private func count(_ kind: String, in database: any DqliteQueryable) async throws -> Int {
        try await database.value("SELECT count(*) FROM event WHERE kind = \(kind)", as: Int.self)
    }

    private func openResultsHoldUpNothing(_ database: any DqliteQueryable) async throws {
        var results: [DqliteRowSequence] = []
        for _ in 0..<70 { results.append(try await database.query(Self.large)) }
        try await database.execute("INSERT INTO event (kind) VALUES ('beside results')")
        #expect(try await self.count("beside results", in: database) == 1)
        #expect(try await results[0].collect().count == Self.rows)
    }

    private func waitingWritesHoldUpNoReads(_ database: any DqliteQueryable) async throws {
        let (isLocked, locked) = AsyncStream<Void>.makeStream()
        let (mayEnd, end) = AsyncStream<Void>.makeStream()
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask {
                try await database.withTransaction { _ in
                    locked.finish()
                    for await _ in mayEnd {}
                }
            }
            for await _ in isLocked {}
            for _ in 0..<80 {
                group.addTask { _ = try await database.execute("INSERT INTO event (kind) VALUES ('waiting')") }
            }
            for _ in 0..<50 { #expect(try await self.count("waiting", in: database) == 0) }
            end.finish()
            try await group.waitForAll()
        }
        #expect(try await self.count("waiting", in: database) == 80)
    }

    /// Each burst exceeds a limit of a connection.
    private func burstsWaitForTheirTurn(_ database: any DqliteQueryable) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            for number in 1...1200 {
                group.addTask { _ = try await database.execute("INSERT INTO event (kind) VALUES ('insert')") }
                group.addTask {
                    let id = try await database.value("SELECT id FROM w WHERE id = \(number)", as: Int.self)
                    #expect(id == number)
                }
                guard number <= 300 else { continue }
                group.addTask {
                    try await database.withTransaction(retry: .ifNotCommitted) { transaction in
                        _ = try await transaction.execute("INSERT INTO event (kind) VALUES ('transaction')")
                    }
                }
            }
            try await group.waitForAll()
        }
        #expect(try await self.count("insert", in: database) == 1200)
        #expect(try await self.count("transaction", in: database) == 300)
    }

    private func transactionsWorkWithUnreadResults(_ database: any DqliteQueryable) async throws {
        let returned = try await database.withTransaction { try await $0.query(Self.large) }
        try await database.withTransaction { transaction in
            let first = try await transaction.query(Self.large)
            for try await id in try await transaction.query(Self.large).decode(Int.self) where id % 1000 == 1 {
                try await transaction.execute("INSERT INTO event (kind) VALUES ('in a loop')")
            }
            #expect(try await first.collect().count == Self.rows)
            // A task that the closure starts can read what is committed.
            #expect(try await Task { try await self.count("in a loop", in: database) }.value == 0)
        }
        #expect(try await returned.decode(Int.self).collect() == Array(1...Self.rows))
        #expect(try await self.count("in a loop", in: database) == 5)

        // An endless result must not keep the lock after the closure has failed.
        var escaped: DqliteRowSequence?
        await #expect(throws: CancellationError.self) {
            try await database.withTransaction { transaction in
                escaped = try await transaction.query("SELECT * FROM w, w AS x, w AS y")
                throw CancellationError()
            }
        }
        try await database.execute("INSERT INTO event (kind) VALUES ('afterwards')")
        await #expect(throws: DqliteError.self) { try await escaped?.collect() }
    }

    private func misuseThrows(_ database: any DqliteQueryable) async throws {
        for query in ["SELECT 1", "SELECT 1", Self.large] {
            let rows = try await database.query(query)
            _ = try await rows.collect()
            #expect(await #expect(throws: DqliteError.self) { try await rows.collect() }?.code == .rowsAlreadyRead)
        }
        let missing = await #expect(throws: DqliteError.self) { try await database.query("SELECT nam FROM w") }
        #expect(missing?.description.contains("no such column: nam") == true)
        let mistyped = await #expect(throws: DqliteError.self) {
            try await database.value("SELECT t FROM w WHERE id = 1", as: Int.self)
        }
        #expect(mistyped?.description.contains(": column t") == true)
        guard database is DqliteDatabase else { return }
        let size = try await database.value("SELECT zeroblob(20 << 20)", as: Data.self).count
        #expect(size == 20 << 20)
    }
}

import Dqlite
import Foundation
import Logging
import ServiceLifecycle
import Synchronization
import TestSupport
import TestTraits
import Testing

/// Tests that a program behaves the same wherever it runs.
@Suite(.exclusive, .timeLimit(.minutes(4)), .serialized)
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

    @Test(arguments: sized([.follower], full: Place.allCases)) func behavesTheSame(place: Place) async throws {
        try await self.withDatabase(place) { database in
            try await self.openResultsHoldUpNothing(database)
            try await self.waitingWritesHoldUpNoReads(database)
            if isFullSize { try await self.burstsWaitForTheirTurn(database) }
            try await self.transactionsWorkWithUnreadResults(database)
            try await self.largeUnreadResultsWork(database)
            try await self.waitingForTheLockHasOneError(database)
            try await self.readOnlyTransactionsCannotWrite(database)
            try await self.columnsHaveDeclaredTypes(database)
            try await self.tenantsAreSeparate(database)
            try await self.misuseThrows(database)
        }
    }

    private func withDatabase(_ place: Place, _ body: (any DqliteQueryable) async throws -> Void) async throws {
        try await withTemporaryDirectoryAsync { path in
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
        try await withThrowingTaskGroup(of: Void.self) { group in
            try await self.whileLocked(database) {
                for _ in 0..<80 {
                    group.addTask { _ = try await database.execute("INSERT INTO event (kind) VALUES ('waiting')") }
                }
                for _ in 0..<50 {
                    let count = try await self.count("waiting", in: database)
                    #expect(count == 0)
                }
            }
            try await group.waitForAll()
        }
        #expect(try await self.count("waiting", in: database) == 80)
    }

    /// Runs `body` while another task holds the write lock.
    private func whileLocked(_ database: any DqliteQueryable, _ body: () async throws -> Void) async throws {
        let (isLocked, locked) = AsyncStream<Void>.makeStream()
        let (mayEnd, end) = AsyncStream<Void>.makeStream()
        async let holding: Void = {
            defer { locked.finish() }
            try await database.withTransaction { _ in
                locked.finish()
                for await _ in mayEnd {}
            }
        }()
        for await _ in isLocked {}
        try await body()
        end.finish()
        try await holding
    }

    /// The calls wait in the client, in the queue of the connection, and for the lock itself.
    private func waitingForTheLockHasOneError(_ database: any DqliteQueryable) async throws {
        let insert: DqliteQuery = "INSERT INTO event (kind) VALUES ('locked') RETURNING 1"
        let options = DqliteCallOptions(timeout: .seconds(2))
        try await self.whileLocked(database) {
            await withTaskGroup(of: Void.self) { group in
                for number in 0..<90 {
                    group.addTask {
                        let error = await #expect(throws: DqliteError.self) {
                            switch number % 3 {
                            case 0: try await database.execute(insert, options: options)
                            case 1: _ = try await database.query(insert, options: options)
                            default: try await database.withTransaction(options: options) { _ in }
                            }
                        }
                        #expect(error?.isBusy == true && error?.canBeRetried == true, "\(String(reflecting: error))")
                    }
                }
            }
        }
        #expect(try await self.count("locked", in: database) == 0)
    }

    /// The result is three times as large as what a transaction keeps in memory.
    private func largeUnreadResultsWork(_ database: any DqliteQueryable) async throws {
        let query: DqliteQuery = "SELECT id, zeroblob(100000) FROM w LIMIT 250"
        let returned = try await database.withTransaction { transaction in
            var ids: [Int] = []
            for try await row in try await transaction.query(query) {
                ids.append(try row[0].decode(Int.self))
                if ids.count % 100 == 1 { try await transaction.execute("INSERT INTO event (kind) VALUES ('large')") }
            }
            #expect(ids == Array(1...250))
            return try await transaction.query(query)
        }
        try await database.execute("INSERT INTO event (kind) VALUES ('large')")
        let rows = try await returned.decode((Int, Data).self).collect()
        #expect(rows.map(\.0) == Array(1...250) && rows.allSatisfy { $0.1 == Data(count: 100_000) })

        // A session ends with its closure, without waiting for the rest of a result.
        let escaped = try await self.client(of: database).withConnection { try await $0.query(query) }
        #expect(await #expect(throws: DqliteError.self) { try await escaped.collect() }?.code == .connectionClosed)
    }

    private func readOnlyTransactionsCannotWrite(_ database: any DqliteQueryable) async throws {
        let insert: DqliteQuery = "INSERT INTO event (kind) VALUES ('read only')"
        func check(_ transaction: DqliteTransaction) async {
            let error = await #expect(throws: DqliteError.self) { try await transaction.execute(insert) }
            #expect(error?.server?.resultCodeName == "SQLITE_READONLY")
        }
        try await database.read { transaction in
            #expect(try await self.count("read only", in: transaction) == 0)
            try await Task.detached { _ = try await database.execute(insert) }.value
            #expect(try await self.count("read only", in: transaction) == 0)
            try await transaction.read { await check($0) }
            await check(transaction)
        }
        // Transactions and connections can write again afterwards.
        try await database.withTransaction { transaction in
            try await transaction.read { await check($0) }
            try await transaction.execute(insert)
        }
        try await self.client(of: database).withConnection { connection in
            await #expect(throws: CancellationError.self) {
                try await connection.read { _ in throw CancellationError() }
            }
            try await connection.execute(insert)
        }
        #expect(try await self.count("read only", in: database) == 3)
    }

    private func columnsHaveDeclaredTypes(_ database: any DqliteQueryable) async throws {
        try await database.execute("CREATE TABLE typed (a VARCHAR(20), b, c datetime)")
        var options = DqliteCallOptions()
        options.includesDeclaredTypes = true
        // After the first runs, short reads take another path.
        for _ in 0..<3 {
            let query: DqliteQuery = "SELECT a, b, c, 1 + 1 FROM typed"
            #expect(try await database.query(query).columns.declaredTypes == nil)
            let columns = try await database.query(query, options: options).columns
            #expect(columns.declaredTypes == ["VARCHAR(20)", "", "datetime", ""])
        }
        let rows = try await database.query(Self.large, options: options)
        #expect(rows.columns.declaredTypes == ["INTEGER", "TEXT"])
        #expect(try await rows.decode(Int.self).collect() == Array(1...Self.rows))
    }

    private func client(of database: any DqliteQueryable) throws -> DqliteClient {
        try #require((database as? DqliteDatabase)?.client ?? database as? DqliteClient)
    }

    private func tenantsAreSeparate(_ database: any DqliteQueryable) async throws {
        let migrations = DqliteMigrations([DqliteMigration("1", sql: "CREATE TABLE owner (name BLOB)")])
        @Sendable func open(_ name: String) async throws -> any DqliteQueryable {
            if let database = database as? DqliteDatabase {
                return try await database.database(named: name, migrations: migrations)
            }
            return try await self.client(of: database).database(named: name, migrations: migrations)
        }
        // Swift considers the two forms of "é" equal, but they are different files.
        #if os(Linux)
            let names = ["a", "b", "e\u{301}", "\u{e9}"]
        #else
            let names = ["a", "b"]
        #endif
        for name in names { try await open(name).execute("INSERT INTO owner VALUES (\(Array(name.utf8)))") }
        for options in [DqliteCallOptions(), DqliteCallOptions(readConsistency: .stale(maximumLag: .zero))] {
            for name in names + names + names {
                let owner = try await open(name).value("SELECT name FROM owner", as: [UInt8].self, options: options)
                #expect(owner == Array(name.utf8))
            }
        }
        // The writes and transactions that wait for one tenant's lock hold up no other tenant.
        let (locked, other) = (try await open("a"), try await open("b"))
        try await withThrowingTaskGroup(of: Void.self) { group in
            try await self.whileLocked(locked) {
                for _ in 0..<sized(10, full: 300) {
                    group.addTask { try await locked.withTransaction { _ in } }
                    // These take all sessions that one database may have.
                    group.addTask {
                        try await locked.withTransaction(.deferred, repeatable: true) {
                            _ = try await $0.execute("DELETE FROM owner")
                        }
                    }
                }
                for _ in 0..<20 { group.addTask { _ = try await locked.execute("DELETE FROM owner") } }
                for _ in 0..<10 {
                    try await other.execute("DELETE FROM owner")
                    try await other.withTransaction { _ = try await $0.execute("DELETE FROM owner") }
                }
            }
            try await group.waitForAll()
        }
        let client = try self.client(of: database)
        try await client.deleteDatabase(named: "b")
        _ = try await client.database(named: "never written")
        let expected = (names.filter { $0 != "b" } + ["test"]).map { Array($0.utf8) }
        let listed = try await client.databaseNames().map { Array($0.utf8) }
        #expect(listed == expected.sorted { $0.lexicographicallyPrecedes($1) })
        for name in ["", "file:test", "../test"] { await #expect(throws: DqliteError.self) { try await open(name) } }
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
                    try await database.withTransaction(repeatable: true) { transaction in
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
        #expect(mistyped?.description.contains(#"column 0 "t" contains TEXT, not Int"#) == true)
        let row = try #require(try await database.query("SELECT 1").collect().first)
        for column in [-1, 1] { #expect(throws: DqliteDecodingError.self) { try row[column].decode(Int?.self) } }
        for duration in [Duration.seconds(Int64.max), .seconds(Int64.min), .zero, .seconds(1e19), .seconds(-1e19)] {
            let options = DqliteCallOptions(timeout: duration, readConsistency: .stale(maximumLag: duration))
            do {
                try await database.withTransaction(options: .init(timeout: duration)) { _ in }
                #expect(try await database.value("SELECT 2", as: Int.self, options: options) == 2)
            } catch let error as DqliteError {
                #expect(duration <= .zero && error.canBeRetried, "\(String(reflecting: error))")
            }
        }
        guard database is DqliteDatabase else { return }
        let size = try await database.value("SELECT zeroblob(20 << 20)", as: Data.self).count
        #expect(size == 20 << 20)
    }
}

import Dqlite
import Foundation
import Logging
import ServiceLifecycle
import Synchronization
import TestSupport
import TestTraits
import Testing

@Suite(.exclusive, .timeLimit(.minutes(2)))
struct DqliteDatabaseTests {
    private static let migrations = DqliteMigrations([
        DqliteMigration("0001_create_book", sql: "CREATE TABLE book (title TEXT NOT NULL UNIQUE)")
    ])
    private static let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    private static func database(
        _ configuration: DqliteConfiguration, migrations: DqliteMigrations = Self.migrations
    ) -> DqliteDatabase {
        DqliteDatabase("library", configuration: configuration, migrations: migrations, logger: Self.logger)
    }

    /// Runs services until `body` returns, and then shuts them down gracefully.
    private static func run(_ services: [any Service], _ body: () async throws -> Void) async throws {
        let group = ServiceGroup(services: services, logger: Self.logger)
        async let running: Void = group.run()
        try await body()
        await group.triggerGracefulShutdown()
        try await running
    }

    @Test func databaseNeedsNoSettings() async throws {
        try await withTemporaryDirectoryAsync { path in
            for run in 1...2 {
                let library = Self.database(.init(dataDirectory: path + "/data"))
                let archive = DqliteDatabase("archive", on: library)
                #expect(await !library.isReady)
                try await Self.run([library, archive]) {
                    try await library.waitUntilReady()
                    #expect(await library.isReady)
                    #expect(library.status?.isServing == true && library.status?.servers.count == 1)
                    try await library.execute("INSERT INTO book (title) VALUES (\("Volume \(run)"))")
                    #expect(try await library.value("SELECT count(*) FROM book", as: Int.self) == run)
                    try await archive.waitUntilReady()
                    try await archive.execute("CREATE TABLE IF NOT EXISTS book (year INTEGER)")
                    #expect(try await archive.value("SELECT count(*) FROM book", as: Int.self) == 0)
                }
                #expect(await !library.isReady)
            }
        }
    }

    /// A server starts after the database, and a graceful shutdown ends the server first.
    @Test func shutdownEndsServerThatWaitsForOtherNodes() async throws {
        struct Server: Service {
            let database: DqliteDatabase
            let waits: AsyncStream<Void>.Continuation

            func run() async throws {
                self.waits.yield()
                try await self.database.waitUntilReady()
                try await gracefulShutdown()
            }
        }
        try await withTemporaryDirectoryAsync { path in
            let addresses = Self.freeAddresses(3)
            let database = Self.database(.init(members: addresses, address: addresses[0], dataDirectory: path))
            let (waiting, waits) = AsyncStream<Void>.makeStream()
            try await Self.run([database, Server(database: database, waits: waits)]) {
                for await _ in waiting { break }
                #expect(await !database.isReady)
            }
        }
    }

    /// Returns the first result of a live query that needs the migrations, or `nil` if it ends without one.
    private static func firstCount(in database: DqliteDatabase, timeout: Duration) async throws -> Int? {
        let counts = database.observe(options: DqliteCallOptions(timeout: timeout)) {
            try await $0.value("SELECT count(*) FROM book", as: Int.self)
        }
        for try await count in counts { return count }
        return nil
    }

    /// One of three nodes has no leader, so its live query ends with the database.
    @Test(arguments: [1, 3]) func liveQueryThatPrecedesTheStartFollowsTheMigrations(nodes: Int) async throws {
        try await withTemporaryDirectoryAsync { path in
            let addresses = Self.freeAddresses(3)
            let members = (0..<nodes).map { index in
                Self.database(.init(members: addresses, address: addresses[index], dataDirectory: "\(path)/\(index)"))
            }
            let queries = members.map { member in
                Task { try await Self.firstCount(in: member, timeout: .seconds(60)) }
            }
            let error = await #expect(throws: DqliteError.self) {
                try await Self.firstCount(in: members[0], timeout: .seconds(1))
            }
            #expect(error?.code == .noLeader)
            try await Self.run(members) {
                try await eventually { members[0].status != nil }
                if nodes == 3 { for query in queries { _ = await query.result } }
            }
            for query in queries {
                let count = try await query.value
                #expect(count == (nodes == 3 ? 0 : nil))
            }
        }
    }

    @Test func everyNodeSavesBackups() async throws {
        try await withTemporaryDirectoryAsync { path in
            let addresses = Self.freeAddresses(3)
            let members = addresses.indices.map { index in
                Self.database(.init(members: addresses, address: addresses[index], dataDirectory: "\(path)/\(index)"))
            }
            try await Self.run(members) {
                for member in members { try await member.waitUntilReady() }
                for (number, member) in members.enumerated() {
                    try await members[0].execute("INSERT INTO book (title) VALUES (\("Volume \(number)"))")
                    // A killed program can leave an incomplete file behind.
                    try "incomplete".write(toFile: path + "/copy.partial", atomically: false, encoding: .utf8)
                    try await member.backup(to: path + "/copy")
                    let copy = try #require(FileManager.default.contents(atPath: path + "/copy"))
                    #expect(copy.starts(with: Data("SQLite format 3".utf8)))
                    #expect(copy.range(of: Data("Volume \(number)".utf8)) != nil)
                }
                let error = await #expect(throws: DqliteNodeError.self) {
                    try await members[0].backup(to: path + "/missing/copy")
                }
                #expect(error?.code == .backup)
                #expect(try FileManager.default.contentsOfDirectory(atPath: path).sorted() == ["0", "1", "2", "copy"])
            }
        }
    }

    @Test func nestedTransactionIsRolledBackAlone() async throws {
        struct NotFound: Error {}
        try await withTemporaryDirectoryAsync { path in
            let library = Self.database(.init(dataDirectory: path + "/data"))
            try await Self.run([library]) {
                try await library.waitUntilReady()
                try await library.withTransaction(repeatable: true) { transaction in
                    try await transaction.execute("INSERT INTO book (title) VALUES ('Earthsea')")
                    await #expect(throws: NotFound.self) {
                        try await transaction.withTransaction { nested in
                            try await nested.execute("INSERT INTO book (title) VALUES ('Ubik')")
                            throw NotFound()
                        }
                    }
                    let error = await #expect(throws: DqliteError.self) {
                        try await transaction.execute("INSERT INTO book (title) VALUES ('Earthsea')")
                    }
                    #expect(error?.isUniqueViolation == true)
                }
                await #expect(throws: NotFound.self) {
                    try await library.withTransaction { transaction in
                        try await transaction.execute("DELETE FROM book")
                        throw NotFound()
                    }
                }
                let titles = try await library.values("SELECT title FROM book", as: String.self).collect()
                #expect(titles == ["Earthsea"])
            }
        }
    }

    @Test func missingParentOfDataDirectoryIsExplained() async throws {
        try await withTemporaryDirectoryAsync { directory in
            let configuration = DqliteConfiguration(dataDirectory: directory + "/volume/data")
            let database = DqliteDatabase("main", configuration: configuration, logger: Copies.logger)
            let error = await #expect(throws: DqliteNodeError.self) { try await database.run() }
            #expect(error?.message.contains("create its parent directory") == true)
        }
    }

    @Test func errorsPreventStart() async throws {
        try await withTemporaryDirectoryAsync { path in
            let invalid = DqliteConfiguration.file(path + "/missing")
            let badMigration = DqliteMigrations([DqliteMigration("0001_bad", sql: "CREATE TABEL book (title)")])
            for (configuration, migrations, text) in [
                (invalid, Self.migrations, "cannot read"),
                (DqliteConfiguration(dataDirectory: path + "/data"), badMigration, "0001_bad"),
            ] {
                let database = Self.database(configuration, migrations: migrations)
                let error = await #expect(throws: (any Error).self) { try await database.run() }
                #expect(error.map { String(reflecting: $0).contains(text) } == true)
                await #expect(throws: (any Error).self) { try await database.waitUntilReady() }
                let refusal = await #expect(throws: DqliteError.self) { try await database.execute("DELETE FROM book") }
                #expect(refusal?.code == .clientIsShutDown)
            }
        }
    }

    private static func freeAddresses(_ count: Int) -> [DqliteAddress] {
        (0..<count).map { _ in .hostname("127.0.0.1", port: LoopbackPort.unassigned()) }
    }

    @Test func applicationKeepsWorkingWhileItsCopyIsRepaired() async throws {
        try await withTemporaryDirectoryAsync { path in
            let addresses = Self.freeAddresses(3)
            let copies = addresses.indices.map { index in
                var configuration = DqliteConfiguration(
                    members: addresses, address: addresses[index], dataDirectory: "\(path)/\(index)")
                configuration.node.storage.checkpointIdleLimit = .milliseconds(10)
                // The outcome of a write is unknown if its call ends before the next leader can tell it.
                configuration.callTimeout = .seconds(60)
                return Self.database(configuration)
            }
            try await Self.run(copies) {
                for copy in copies { try await copy.waitUntilReady() }
                let index = copies.firstIndex { $0.status?.isServing == true } ?? 0
                let (copy, directory) = (copies[index], "\(path)/\(index)")
                func exists(_ name: String) -> Bool { FileManager.default.fileExists(atPath: directory + name) }
                while !exists("/checksums/library") { try await Task.sleep(for: .milliseconds(5)) }
                try FileManager.default.removeItem(atPath: directory + "/databases/library")
                var rows = 0
                while !exists("/databases/library") || exists("/damaged") {
                    rows += 1
                    try await copy.execute("INSERT INTO book (title) VALUES (\(rows))")
                    let stale = DqliteCallOptions(readConsistency: .stale(maximumLag: .zero))
                    #expect(try await copy.value("SELECT count(*) FROM book", as: Int.self, options: stale) == rows)
                }
                #expect(rows > 0 && copy.status?.servers.count { $0.role == .voter } == 3)
            }
        }
    }

    /// If the programs ended, no node would be left to serve the other databases, or to delete the lost one.
    @Test(.fullSizeOnly) func programsStartWithoutAGoodCopyOfTheirDatabase() async throws {
        try await withTemporaryDirectoryAsync { path in
            let (addresses, log) = (Self.freeAddresses(3), MessageLog())
            func copies() -> [DqliteDatabase] {
                addresses.indices.map { index in
                    var configuration = DqliteConfiguration(
                        members: addresses, address: addresses[index], dataDirectory: "\(path)/\(index)")
                    configuration.node.storage.checkpointIdleLimit = .milliseconds(10)
                    return DqliteDatabase(
                        "library", configuration: configuration,
                        migrations: index == 0 ? DqliteMigrations([]) : Self.migrations,
                        logger: Logger(label: "test") { _ in log })
                }
            }
            let (first, second) = (copies(), copies())
            try await Self.run(first) {
                for copy in first { try await copy.waitUntilReady() }
                try await first[0].database(named: "other").execute("CREATE TABLE t AS SELECT 7")
                for index in 0...2 {
                    let file = "\(path)/\(index)/checksums/library"
                    while !FileManager.default.fileExists(atPath: file) { try await Task.sleep(for: .milliseconds(5)) }
                }
            }
            for index in 0...2 { try FileManager.default.removeItem(atPath: "\(path)/\(index)/databases/library") }
            try await Self.run(second) {
                try await second[0].waitUntilReady()
                let error = await #expect(throws: DqliteError.self) { try await second[0].execute("DELETE FROM book") }
                #expect(error?.server?.extendedResultCode == 11)
                while log.messages.withLock({ $0.count { $0.hasPrefix("The migrations wait") } }) < 2 {
                    try await Task.sleep(for: .milliseconds(50))
                }
                #expect(try await second[1].database(named: "other").value("SELECT * FROM t", as: Int.self) == 7)
                try await second[0].deleteDatabase(named: "library")
                for copy in second { try await copy.waitUntilReady() }
                #expect(try await second[2].value("SELECT count(*) FROM book", as: Int.self) == 0)
            }
        }
    }

    /// A service can start with a single node, and add two more nodes later to survive the failure of a node.
    @Test func databaseThatRanAloneKeepsDataWithMembers() async throws {
        try await withTemporaryDirectoryAsync { path in
            let alone = Self.database(.init(dataDirectory: path + "/0"))
            try await Self.run([alone]) {
                try await alone.waitUntilReady()
                try await alone.execute("INSERT INTO book (title) VALUES ('Earthsea')")
            }
            let addresses = Self.freeAddresses(3)
            let members = addresses.indices.map { index in
                Self.database(
                    .init(members: addresses, address: addresses[index], dataDirectory: "\(path)/\(index)"))
            }
            try await Self.run([members[1], members[2]]) {
                try await Self.run([members[0]]) {
                    for member in members { try await member.waitUntilReady() }
                    #expect(try await members[2].value("SELECT title FROM book", as: String.self) == "Earthsea")
                    while members[0].status?.servers.count(where: { $0.role == .voter }) != 3 {
                        try await Task.sleep(for: .milliseconds(5))
                    }
                }
                // The first node has transferred its leadership, so the others do not wait for an election timeout.
                #expect(try await members[1].value("SELECT title FROM book", as: String.self) == "Earthsea")
            }
            // A shutdown also succeeds while the database waits for a leader.
            let lone = Self.database(
                .init(members: addresses, address: addresses[1], dataDirectory: "\(path)/1"))
            try await Self.run([lone]) {
                while lone.status == nil { try await Task.sleep(for: .milliseconds(5)) }
                #expect(await !lone.isReady)
            }
        }
    }
}

import Dqlite
import Logging
import ServiceLifecycle
import Synchronization
import TestSupport
import Testing

/// Three copies of a database in this process, and a client that reaches them through sockets.
final class Copies: Sendable {
    private struct Running {
        var database: DqliteDatabase
        var group: ServiceGroup
        var task: Task<Void, any Error>
    }

    static let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    static let migrations = DqliteMigrations([
        DqliteMigration(
            "0001",
            sql: """
                CREATE TABLE account (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL);
                INSERT INTO account VALUES (1, 100), (2, 0);
                CREATE TABLE event (id INTEGER PRIMARY KEY, text TEXT);
                """)
    ])

    let addresses = (0..<3).map { _ in DqliteAddress.hostname("127.0.0.1", port: LoopbackPort.unassigned()) }
    private let directory: String
    private let consistency: DqliteCallOptions.ReadConsistency?
    private let running = Mutex<[Int: Running]>([:])

    private init(directory: String, consistency: DqliteCallOptions.ReadConsistency?) {
        (self.directory, self.consistency) = (directory, consistency)
    }

    static func with(
        reading consistency: DqliteCallOptions.ReadConsistency? = nil, awaitsAll: Bool = true,
        _ body: (Copies) async throws -> Void
    ) async throws {
        try await withTemporaryDirectoryAsync { path in
            let copies = Copies(directory: path, consistency: consistency)
            for index in 0..<3 { copies.start(index) }
            do {
                for index in 0..<3 where awaitsAll { try await copies[index].waitUntilReady() }
                try await body(copies)
            } catch {
                Issue.record(error)
            }
            for index in 0..<3 { await copies.stop(index) }
        }
    }

    subscript(index: Int) -> DqliteDatabase { self.running.withLock { $0[index]!.database } }

    func start(_ index: Int) {
        var configuration = DqliteConfiguration(
            members: self.addresses, address: self.addresses[index], dataDirectory: "\(self.directory)/\(index)")
        configuration.callTimeout = .seconds(30)
        configuration.readConsistency = self.consistency
        let database = DqliteDatabase(
            "test", configuration: configuration, migrations: Self.migrations, logger: Self.logger)
        let group = ServiceGroup(services: [database], logger: Self.logger)
        let task = Task { try await group.run() }
        self.running.withLock { $0[index] = Running(database: database, group: group, task: task) }
    }

    func stop(_ index: Int) async {
        guard let copy = self.running.withLock({ $0.removeValue(forKey: index) }) else { return }
        await copy.group.triggerGracefulShutdown()
        _ = await copy.task.result
    }

    /// Waits for a leader, and returns its index and those of the running followers.
    func roles() async throws -> (leader: Int, followers: [Int]) {
        while true {
            let running = self.running.withLock { $0 }
            if let leader = running.first(where: { $0.value.database.status?.isServing == true })?.key {
                return (leader, running.keys.sorted().filter { $0 != leader })
            }
            try await Task.sleep(for: .milliseconds(10))
        }
    }

    func withClient(reader: Int? = nil, _ body: (DqliteClient) async throws -> Void) async throws {
        var configuration = DqliteClientConfiguration(seeds: self.addresses, database: "test")
        configuration.callTimeout = .seconds(30)
        configuration.preferredReader = reader.map { self.addresses[$0] }
        try await DqliteClient.withClient(configuration: configuration, logger: Self.logger, body)
    }
}

extension DqliteQueryable {
    func eventCount(_ options: DqliteCallOptions = .defaults) async throws -> Int {
        try await self.value("SELECT count(*) FROM event", as: Int.self, options: options)
    }

    func addEvent() async throws { try await self.execute("INSERT INTO event (text) VALUES ('')") }
}

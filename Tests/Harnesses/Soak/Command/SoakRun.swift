import Crowd
import DqliteClient
import Foundation
import Logging
import NodeProcess
import SoakChecks
import TestSupport

/// The load on a cluster, and the checks after it.
struct SoakRun: Sendable {
    /// The name of the main database.
    static let database = "main"
    static let logger = Logger(label: "soak")

    let cluster: Cluster
    let duration: Duration
    let seed: UInt64
    /// The pace of all writers together, or `nil` if they never wait.
    let pagesPerSecond: Int?
    let tally = Tally()

    var model: Model { Model(seed: self.seed) }

    /// Returns the random numbers of a task.
    func random(for task: String) -> SeededRandom {
        SeededRandom(seed: task.utf8.reduce(self.seed) { $0 &* 257 &+ UInt64($1) })
    }

    func perform() async throws {
        // Each client reads on another node.
        let clients = self.cluster.nodes.map { node in
            var configuration = DqliteClientConfiguration(
                seeds: self.cluster.nodes.map(\.address), database: Self.database)
            configuration.preferredReader = node.address
            return DqliteClient(configuration: configuration, logger: Self.logger)
        }
        let monitor = Monitor(self)
        do {
            try await withThrowingTaskGroup(of: Void.self) { group in
                for client in clients { group.addTask { await client.run() } }
                group.addTask { try await self.cluster.watch() }
                group.addTask {
                    try await self.importDatabase(
                        named: Self.database, createdBy: self.model.creation, with: clients[0])
                    let tenants = try await self.load(clients, monitor)
                    try await Copies(run: self).checkFinalState(tenants: tenants)
                }
                defer { group.cancelAll() }
                try await group.next()
            }
            try Task.checkCancellation()
        } catch {
            try await monitor.report()
            // An exit explains all other errors.
            try self.cluster.checkIsRunning()
            throw error
        }
        try await monitor.report()
        try await self.cluster.stop()
        try await Copies(run: self).checkScheduledBackups()
        try await Copies(run: self).checkContinuousBackup()
        try await monitor.judge()
    }

    /// Runs all workloads until the time is over and every write is acknowledged. Returns the remaining tenants.
    private func load(_ clients: [DqliteClient], _ monitor: Monitor) async throws -> [Tenants.Tenant] {
        let end = ContinuousClock.now + self.duration
        let readers = clients.enumerated().map { Reader(number: $0, client: $1, run: self) }
        var endless: [@Sendable () async throws -> Void] = [
            { try await monitor.watch() }, { try await Copies(run: self).checkRegularly() },
            { try await readers[0].overlapTransactions() }, { try await Operator(run: self).watch() },
        ]
        for reader in readers {
            endless += [
                { try await reader.read() }, { try await reader.observe() }, { try await reader.overlapSnapshots() },
            ]
        }
        return try await withThrowingTaskGroup(of: [Tenants.Tenant].self) { group in
            for task in endless {
                group.addTask {
                    try await task()
                    throw CancellationError()
                }
            }
            for number in 0..<Model.writers {
                group.addTask {
                    try await Writer(number: number, client: clients[number % clients.count], run: self).write(
                        until: end)
                    return []
                }
            }
            group.addTask { try await Tenants(client: clients[1], run: self).turnOver(until: end) }
            group.addTask {
                try await self.overload(clients, until: end)
                return []
            }
            defer { group.cancelAll() }
            var tenants: [Tenants.Tenant] = []
            for _ in 0..<Model.writers + 2 { tenants += try await group.next() ?? [] }
            return tenants
        }
    }

    /// Overloads a database for ten seconds of each half minute. The other workloads must continue meanwhile.
    private func overload(_ clients: [DqliteClient], until end: ContinuousClock.Instant) async throws {
        while case let start = ContinuousClock.now, start < end {
            var databases: [DqliteClient] = []
            for client in clients { databases.append(try await client.database(named: "crowd")) }
            _ = try await self.tally.retrying { try await databases[0].execute(Crowd.schema) }
            let crowd = Crowd(databases)
            let calls = try await crowd.run(0..<1500, interval: .seconds(10) / 1500)
            if let text = try await self.tally.retrying({ try await crowd.contradiction(of: calls) }) {
                throw HarnessFailure(text)
            }
            if calls.contains(where: { $0.error?.isOverload == true }) { self.tally.record(.overload) }
            try await self.tally.retrying { try await clients[0].deleteDatabase(named: "crowd") }
            try await Task.sleep(until: min(end, start + .seconds(30)))
        }
    }

    /// Creates a file with plain SQLite, and makes it the content of a database.
    func importDatabase(named name: String, createdBy sql: String, with client: DqliteClient) async throws {
        let path = self.cluster.directory + "/import.db"
        try Data().write(to: URL(filePath: path))
        _ = try await onOwnThread { Result { try runSQLite("PRAGMA synchronous = OFF; " + sql, in: path) } }.get()
        try await self.tally.retrying {
            try await client.importDatabase(named: name, from: path, replacing: true, timeout: .seconds(60))
        }
    }
}

import ArgumentParser
import Dqlite
import DqliteRaft
import Foundation
import Logging
import NodeProcess
import ServiceLifecycle
import UnixSignals
import UntidyPrograms

/// `torture node-with-clients`, which runs a node that has clients in the same process. They use no sockets while the
/// node leads. ``TortureNode`` starts it in place of `dqlite node`.
struct NodeWithClients: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "node-with-clients", abstract: "Run a node with clients in the same process.", shouldDisplay: false
    )

    /// The upgrade test passes these settings to the released `torture` too, and reads its journals. Keep both formats
    /// compatible.
    struct Settings: Codable, Sendable {
        /// The number of the node, from 0.
        var node: Int
        /// How often the node has started.
        var start: Int
        var port: Int
        /// The ports of all nodes' proxies.
        var members: [Int]
        var dataDirectory: String
        /// The beginning of the paths of the journals.
        var journal: String
        /// The start of the run.
        var began: ContinuousClock.Instant
        var seed: UInt64
        var logLevel: String
        var runsCounter: Bool?
        /// Whether the process also runs a ``ReadClient``.
        var checksReads: Bool?
        var simulation: Simulation?
    }

    /// The settings of a simulated run, which replace the ports and the directory.
    struct Simulation: Codable, Sendable {
        /// The path of the node's settings file.
        var file: String
        var pace: Int
        /// The databases of the workloads that run.
        var databases: [String]
        var logSize: Int
        /// Whether the node imitates a later program, which supports the invented version.
        var isUpgraded: Bool
        /// The version of the ``TenantDefinitions``.
        var release: Int
    }

    /// The clients for each workload.
    private static let clients = 2

    @Argument(help: "The settings, encoded as JSON.") var settings: String

    func run() async throws {
        let settings = try JSONDecoder().decode(Settings.self, from: Data(self.settings.utf8))
        LoggingSystem.bootstrap { label in StreamLogHandler.standardError(label: label) }
        var logger = Logger(label: "dqlite")
        logger.logLevel = Logger.Level(rawValue: settings.logLevel) ?? .notice
        DqliteNode.limitSQLiteMemory(to: 1 << 30)

        // The numbers of processes must not overlap.
        let process = settings.node << 16 + settings.start
        let run = RunState(began: settings.began, lastNumber: process << 32, pace: settings.simulation?.pace ?? 1)
        let (databases, clients) =
            try settings.runsCounter == true
            ? Self.counter(settings, run, logger) : Self.workloads(settings, run, process: process, logger)
        let load = Load(node: databases[0], run: run, clients: clients)
        let group = ServiceGroup(
            services: databases + [load], gracefulShutdownSignals: [.sigterm, .sigint], logger: logger)
        do {
            try await group.run()
        } catch {
            printLine("torture: \(error)")
            throw ExitCode.failure
        }
        // The simulated system reports threads that still change the directory.
        if settings.simulation != nil { try await Task.sleep(for: .seconds(1)) }
    }

    private typealias Client = @Sendable () async -> Void

    private static func workloads(
        _ settings: Settings, _ run: RunState, process: Int, _ logger: Logger
    ) throws -> ([DqliteDatabase], [Client]) {
        let workloads = try run.workloads(journal: settings.journal)
        let first = DqliteDatabase(workloads[0].database, configuration: Self.configuration(settings), logger: logger)
        var databases = [first] + workloads.dropFirst().map { DqliteDatabase($0.database, on: first) }
        var clients: [Client] = []
        for (workload, database) in zip(workloads, databases) {
            for _ in 0..<(settings.simulation.map { $0.databases.count { $0 == workload.database } } ?? Self.clients) {
                let client = WorkloadClient(number: process << 8 + clients.count, client: database.client)
                clients.append { await client.run(workload, seed: settings.seed, run: run) }
            }
        }
        if let simulation = settings.simulation {
            let programs = try ProgramClient(
                [Instance("node \(settings.node + 1)", first)], journal: settings.journal, run: run)
            let seed = settings.seed &* 47 &+ UInt64(process << 8)
            let isWorkload = simulation.databases.contains(Schema.database)
            clients = [Self.untilEndOfWrites(clients, settings, run)]
            clients.append {
                await cancelWhenGracefulShutdown { await programs.run(seed: seed, isWorkload: isWorkload) }
            }
            if settings.seed % 4 != 0 { first.client.lockTurns?.ignoreBalance() }
            clients.append { await cancelWhenGracefulShutdown { await Self.logTurns(of: first, to: logger) } }
        }
        if settings.checksReads == true {
            let database = DqliteDatabase(ReadClient.database, on: first)
            let client = try ReadClient(
                database, copy: settings.node, nodes: settings.members.count,
                files: ReadFiles(journal: settings.journal), run: run)
            databases.append(database)
            clients.append {
                await cancelWhenGracefulShutdown { await client.run(seed: settings.seed &+ UInt64(process << 8)) }
            }
        }
        return (databases, clients)
    }

    /// Logs a line for each second in which a write has ended its turn in one of the two ways.
    private static func logTurns(of database: DqliteDatabase, to logger: Logger) async {
        var last = database.client.lockTurns?.counts
        while (try? await Task.sleep(for: .seconds(1))) != nil {
            let counts = database.client.lockTurns?.counts
            if counts?.replayed != last?.replayed { logger.notice("\(Situation.replayedWrite.message ?? "")") }
            if counts?.moved != last?.moved { logger.notice("\(Situation.movedWrite.message ?? "")") }
            last = counts
        }
    }

    /// Runs clients until the run ends its writes, and then tells it that their journals are complete.
    private static func untilEndOfWrites(_ clients: [Client], _ settings: Settings, _ run: RunState) -> Client {
        {
            let files = ReadFiles(journal: settings.journal)
            await withDiscardingTaskGroup { group in
                if access(files.endOfWrites, F_OK) != 0 { for client in clients { group.addTask { await client() } } }
                while !run.isOver, access(files.endOfWrites, F_OK) != 0 { await pause(.milliseconds(250)) }
                run.isOver = true
            }
            try? Data().write(to: URL(filePath: files.complete))
            // A service that returns would end the node.
            try? await gracefulShutdown()
        }
    }

    private static func counter(
        _ settings: Settings, _ run: RunState, _ logger: Logger
    ) throws -> ([DqliteDatabase], [Client]) {
        let journal = try Journal(path: settings.journal + CounterClient.database)
        let database = DqliteDatabase(
            CounterClient.database, configuration: Self.configuration(settings), migrations: CounterClient.migrations,
            logger: logger)
        let clients = [false, false, true].map { usesTransactions -> Client in
            { await CounterClient(database: database, journal: journal, usesTransactions: usesTransactions).run(run) }
        }
        return ([database], clients)
    }

    private static func configuration(_ settings: Settings) -> DqliteConfiguration {
        if let simulation = settings.simulation {
            var configuration = DqliteConfiguration.file(simulation.file)
            configuration.node.smallLogSize = simulation.logSize
            if settings.seed % 5 < 2 { configuration.node.fewOpenDatabases = Int(settings.seed % 5) + 1 }
            configuration.node.continuousBackup.storage = FlakyStorage(
                in: String(simulation.file.prefix(upTo: simulation.file.lastIndex(of: "/")!)),
                seed: settings.seed &+ UInt64(settings.node << 16 + settings.start))
            configuration.node.continuousBackup.sizes = .small
            let definitions = TenantDefinitions(version: simulation.release)
            configuration.node.functions = [
                DqliteFunction("remainder", version: definitions.version, isDeterministic: true) { (id: Int64) in
                    definitions.remainder(id)
                }
            ]
            configuration.node.collations = [
                DqliteCollation("backward", version: definitions.version, compare: definitions.backward)
            ]
            #if PlantedDefects
                if simulation.isUpgraded { configuration.node.newestVersion = .invented }
            #endif
            return configuration
        }
        var configuration = DqliteConfiguration(
            members: settings.members.map { .hostname("127.0.0.1", port: $0) },
            address: .hostname("127.0.0.1", port: settings.port), dataDirectory: settings.dataDirectory)
        configuration.node.id = UInt64(settings.node + 1)
        configuration.node.advertisedAddress = .hostname("127.0.0.1", port: settings.members[settings.node])
        configuration.node.tls = Certificates.current
        configuration.node.storage.maximumLogSize = 256 << 20
        configuration.node.storage.logSegmentSize = 1 << 20
        return configuration
    }

    /// The clients, which run until the process shuts down.
    private struct Load: Service {
        var node: DqliteDatabase
        var run: RunState
        var clients: [Client]

        func run() async throws {
            // If the node cannot start, this task is canceled, and the process must end.
            while self.node.status == nil {
                // The node is asked to stop only after this service has.
                if Task.isShuttingDownGracefully { return }
                try await Task.sleep(for: .milliseconds(10))
            }
            printLine("READY with \(self.clients.count) clients")
            await withTaskCancellationOrGracefulShutdownHandler {
                await withTaskGroup(of: Void.self) { group in
                    for client in self.clients { group.addTask { await client() } }
                }
            } onCancelOrGracefulShutdown: {
                self.run.isOver = true
            }
        }
    }
}

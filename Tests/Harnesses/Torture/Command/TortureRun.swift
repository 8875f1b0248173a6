import DqliteClient
import Foundation
import Logging
import NodeProcess
import TestSupport
import TortureChecks

/// A run of a cluster with clients and faults.
struct TortureRun {
    struct Settings: Sendable {
        var duration: Duration
        var seed: UInt64
        var nodes: Int
        var clients: Int
        var faults: Set<Fault.Kind>
        var ways: Set<Damage.Way>
        var hasHostileClient: Bool
        var isVerbose: Bool
        var logLevel: String
        var plantsLostWrites: Bool
        /// Whether the nodes skip the verification of their files.
        var hasPlantedDefect: Bool
        /// The programs that create the cluster. If there are any, ``UpgradeScenario`` replaces the random faults.
        var released: Programs?
        /// The programs of the ``DeferredClient``s.
        var deferredClients: [URL]

        /// Nodes with the planted defect return wrong rows forever.
        var checksReads: Bool { !self.hasPlantedDefect }
        /// The release gives some wrong responses to generated SQL.
        var checksSQL: Bool { self.released == nil && !self.hasPlantedDefect }
        /// Whether the nodes have `--early-responses`, which applies to the dqlite encoding.
        var hasEarlyResponses: Bool { self.released == nil && self.seed % 2 == 1 }
    }

    let settings: Settings
    let directory: URL
    let run = RunState()
    let routes = RouteTable()
    let workloads: [any Workload]

    init(settings: Settings, directory: URL) throws {
        self.settings = settings
        self.directory = directory
        self.workloads = try self.run.workloads()
    }

    /// Runs the cluster and checks the results.
    func perform() async throws -> Report {
        var settings = self.settings
        var nodes: [TortureNode] = []
        var result = Result<Report, any Error>.failure(CancellationError())
        do {
            for number in 0..<settings.nodes {
                nodes.append(try await self.makeNode(number, &settings))
            }
            for node in nodes { await node.form(with: nodes, self.run.clock.began, seed: settings.seed) }
            for node in nodes { await node.use(settings.released ?? .current) }
            for node in nodes where settings.checksReads { await node.checkReads() }
            result = .success(try await self.perform(nodes, settings))
        } catch {
            result = .failure(error)
        }
        // Clean up even after an error.
        for node in nodes {
            await node.kill()
            await node.proxy.close()
            await node.disk?.unmount(scratch: self.directory.appending(path: "mount.log").path(percentEncoded: false))
        }
        return try result.get()
    }

    private func makeNode(_ number: Int, _ settings: inout Settings) async throws -> TortureNode {
        let directory = self.directory.appending(path: "node\(number + 1)").path(percentEncoded: false)
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        var disk: Disk?
        if settings.faults.contains(.disk) {
            disk = await Disk.mount(
                at: directory, scratch: self.directory.appending(path: "mount.log").path(percentEncoded: false))
            if disk == nil {
                printLine("Disk faults are disabled, because this user cannot mount an in-memory file system")
                settings.faults.remove(.disk)
            }
        }
        return try await TortureNode(
            number: number, directory: directory, disk: disk, routes: self.routes, logLevel: settings.logLevel)
    }

    private func configuration(
        _ nodes: [TortureNode], _ database: String, _ encoding: DqliteConnectionConfiguration.Encoding
    ) -> DqliteClientConfiguration {
        var configuration = DqliteClientConfiguration(
            seeds: nodes.map { .hostname("127.0.0.1", port: $0.proxy.port) }, database: database)
        configuration.connection = Certificates.connection(encoding)
        return configuration
    }

    private func perform(_ nodes: [TortureNode], _ settings: Settings) async throws -> Report {
        // The cluster forms only when all nodes are running, so start them concurrently.
        try await withThrowingTaskGroup(of: Void.self) { group in
            for node in nodes { group.addTask { try await node.start() } }
            try await group.waitForAll()
        }
        let logger = Logger(label: "torture") { _ in SwiftLogNoOpLogHandler() }
        let admin = DqliteClient(
            configuration: self.configuration(nodes, self.workloads[0].database, .protobuf), logger: logger)
        let injector = FaultInjector(
            nodes: nodes, routes: self.routes, client: admin, run: self.run, isVerbose: settings.isVerbose,
            hasPlantedDefect: settings.hasPlantedDefect)
        let backups = settings.faults.contains(.damage) ? self.backupClient(nodes) : nil
        let reads = settings.checksReads ? self.readScenario(nodes, logger) : nil
        var readChecker: ReadChecker?
        var hostility: Hostility?
        var faults: [(at: Duration, fault: Fault)] = []
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { await admin.run() }
            group.addTask { await injector.restartExitedNodes() }
            defer { group.cancelAll() }
            for workload in self.workloads { try await self.prepare(workload.database, workload.schema, nodes, logger) }
            try await self.waitForVoters(admin)
            if let reads {
                try await self.prepare(ReadClient.database, ReadClient.schema, nodes, logger)
                group.addTask { try await reads.runRemoteClient(seed: settings.seed) }
                await reads.waitForCopies()
            }
            let plan = FaultPlan(
                seed: settings.seed, nodes: settings.nodes, kinds: settings.faults,
                damages: Damage.all.filter { settings.ways.contains($0.way) })
            let end = self.run.clock.now + settings.duration
            try await withThrowingTaskGroup(of: Void.self) { group in
                defer { self.run.isOver = true }
                if settings.hasHostileClient {
                    group.addTask { await self.runHostileClient(nodes, logger) }
                }
                for (index, workload) in self.workloads.enumerated() {
                    for number in 0..<settings.clients {
                        group.addTask {
                            await self.runClient(index * settings.clients + number + 1, workload, nodes, logger)
                        }
                    }
                }
                if settings.checksSQL {
                    let workload = SQLWorkload(
                        run: self.run, configuration: { self.configuration(nodes, "sql.db", $0) },
                        hasEarlyResponses: settings.hasEarlyResponses, logger: logger)
                    group.addTask { await workload.perform(seed: settings.seed) }
                }
                for client in self.deferredClients(nodes) {
                    group.addTask { await client.perform(seed: settings.seed) }
                }
                if let backups { group.addTask { await backups.run(seed: settings.seed) } }
                if let released = settings.released {
                    let client = self.commandLineClient(released, nodes)
                    group.addTask { await client.run() }
                    var scenario = UpgradeScenario(
                        nodes: nodes, released: released, admin: admin,
                        releasedClient: client, run: self.run)
                    try await scenario.perform(seed: settings.seed)
                    faults = scenario.faults
                    return
                }
                if settings.hasHostileClient {
                    // Without faults, only the hostile client can delay others or unseat the leader.
                    hostility = await self.observe(admin, for: min(settings.duration / 4, .seconds(30)))
                }
                // Damage to the first rows would vanish, because later writes replace their pages.
                if settings.hasPlantedDefect { await pause(settings.duration / 2) }
                await injector.run(plan, until: end)
                while self.run.clock.now < end, !Task.isCancelled { await pause(.milliseconds(50)) }
                await injector.endAllFaults()
                faults = injector.faults
            }
            try Task.checkCancellation()
            let healed = self.run.clock.now
            let endOfReads = try await reads?.endWrites()
            var acknowledged = 0
            for node in nodes {
                for journal in try await node.endClients() {
                    for workload in self.workloads { acknowledged += try workload.load(journal) }
                }
            }
            printLine("Clients in the nodes' processes completed \(acknowledged) operations")
            for workload in self.workloads { try await self.finish(workload, nodes, logger) }
            printLine("The final reads ended \((self.run.clock.now - healed).text) after the last fault")
            await backups?.finish()
            if let reads, let endOfReads { readChecker = try await reads.checker(endOfReads) }
            if settings.released == nil { self.run.requireCauses(in: readChecker?.processes ?? []) }
            // With the defect, the copies never become equal.
            if settings.hasPlantedDefect { return }
            let databases = self.workloads.map(\.database) + (reads == nil ? [] : [ReadClient.database])
            await Convergence(nodes: nodes, databases: databases, run: self.run).check()
        }
        for node in nodes {
            do {
                try await node.stop()
            } catch {
                self.run.report(Violation(.node, "\(error)"))
            }
            for violation in await node.falseAlarms() { self.run.report(violation) }
        }
        if settings.plantsLostWrites {
            for workload in self.workloads { workload.plantLostWrite() }
            readChecker?.plantViolations()
        }
        var fullDisks = 0
        for node in nodes { fullDisks += await node.fullDisks }
        var report = await self.report(faults, fullDisks, readChecker)
        (report.hostility, report.responses) = (hostility, self.run.responses)
        if settings.checksSQL, report.responses == 0 {
            report.violations.append(Violation(.node, "no response to generated SQL was checked"))
        }
        (report.damages, report.notes, report.backups) = (injector.damages, injector.notes, self.run.backups)
        return report
    }

    private func prepare(_ database: String, _ schema: String, _ nodes: [TortureNode], _ logger: Logger) async throws {
        try await DqliteClient.withClient(
            configuration: self.configuration(nodes, database, .dqlite), logger: logger
        ) { client in
            // Retry until the cluster has a leader.
            let deadline = ContinuousClock.now + .seconds(60)
            while true {
                do {
                    // Clients in the nodes' processes are already running, and must not see only a part of the schema.
                    try await client.transact([schema])
                    return
                } catch {
                    if ContinuousClock.now > deadline { throw error }
                    await pause(.milliseconds(100))
                }
            }
        }
    }

    /// Waits until all nodes are voters.
    private func waitForVoters(_ client: DqliteClient) async throws {
        let deadline = ContinuousClock.now + .seconds(120)
        while true {
            let servers = try await client.withConnection { try await $0.cluster() }
            if servers.count(where: { $0.role == .voter }) == self.settings.nodes { return }
            guard ContinuousClock.now < deadline else {
                throw HarnessFailure("not all nodes became voters within 120 s: \(servers)")
            }
            await pause(.milliseconds(50))
        }
    }

    private func runClient(
        _ number: Int, _ workload: any Workload, _ nodes: [TortureNode], _ logger: Logger
    ) async {
        let encoding: DqliteConnectionConfiguration.Encoding = number.isMultiple(of: 2) ? .protobuf : .dqlite
        try? await DqliteClient.withClient(
            configuration: self.configuration(nodes, workload.database, encoding), logger: logger
        ) { client in
            await WorkloadClient(number: number, client: client).run(
                workload, seed: self.settings.seed, run: self.run)
        }
    }

    private func commandLineClient(_ programs: Programs, _ nodes: [TortureNode]) -> CommandLineClient {
        CommandLineClient(
            number: self.workloads.count * self.settings.clients + 1, programs: programs, members: nodes.addresses,
            workload: self.workloads.compactMap { $0 as? SetWorkload }[0])
    }

    private func backupClient(_ nodes: [TortureNode]) -> BackupClient {
        BackupClient(
            number: self.workloads.count * self.settings.clients + 2, members: nodes.addresses,
            workload: self.workloads.compactMap { $0 as? SetWorkload }[0],
            file: self.directory.appending(path: "backup.db").path(percentEncoded: false))
    }

    private func deferredClients(_ nodes: [TortureNode]) -> [DeferredClient] {
        self.settings.deferredClients.enumerated().map { index, program in
            DeferredClient(
                number: self.workloads.count * self.settings.clients + 3 + index, program: program,
                members: nodes.addresses, workload: self.workloads.compactMap { $0 as? ListWorkload }[0],
                directory: self.directory)
        }
    }

    private func readScenario(_ nodes: [TortureNode], _ logger: Logger) -> ReadScenario {
        ReadScenario(
            nodes: nodes, configuration: self.configuration(nodes, ReadClient.database, .protobuf),
            directory: self.directory, run: self.run, logger: logger)
    }

    private func runHostileClient(_ nodes: [TortureNode], _ logger: Logger) async {
        try? await DqliteClient.withClient(
            configuration: self.configuration(nodes, HostileClient.database, .protobuf), logger: logger
        ) { client in
            _ = try? await client.execute("CREATE TABLE IF NOT EXISTS large (a)")
            await HostileClient(client: client, ports: nodes.map(\.proxy.port), run: self.run)
                .run(seed: self.settings.seed)
        }
    }

    /// Waits, and observes how the hostile client affects the leader and the other clients.
    private func observe(_ client: DqliteClient, for duration: Duration) async -> Hostility {
        let began = self.run.clock.now
        var leaders: [UInt64] = []
        while self.run.clock.now < began + duration, !Task.isCancelled {
            let leader = try? await client.withConnection { try await $0.leader()?.id }
            if let leader, leader != leaders.last { leaders.append(leader) }
            await pause(.milliseconds(100))
        }
        let end = self.run.clock.now
        return Hostility(
            durations: self.workloads.flatMap { $0.durations(from: began, to: end) }.sorted(),
            leaderChanges: max(0, leaders.count - 1))
    }

    private func finish(_ workload: any Workload, _ nodes: [TortureNode], _ logger: Logger) async throws {
        var configuration = self.configuration(nodes, workload.database, .protobuf)
        configuration.callTimeout = .seconds(60)
        try await DqliteClient.withClient(configuration: configuration, logger: logger) { client in
            await workload.finish(WorkloadClient(number: 0, client: client))
            let check = try await client.query("PRAGMA integrity_check").decode(String.self).collect()
            if check != ["ok"] {
                self.run.report(
                    Violation(.divergence, "\(workload.database): integrity_check returned \(check.prefix(5))"))
            }
        }
    }

    private func report(_ faults: [(at: Duration, fault: Fault)], _ fullDisks: Int, _ reads: ReadChecker?) async
        -> Report
    {
        let workloads = self.workloads
        let violations = await onOwnThread { workloads.flatMap { $0.check() } + (reads?.check() ?? []) }
        return Report(
            violations: self.run.violations + violations, workloads: workloads, faults: faults,
            acknowledgments: self.run.acknowledgments, errors: self.run.errors, fullDisks: fullDisks, reads: reads)
    }
}

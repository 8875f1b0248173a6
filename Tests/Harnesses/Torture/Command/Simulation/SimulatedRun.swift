import Crowd
import DqliteClient
import Foundation
import NodeProcess
import TestSupport
import TortureChecks
import UntidyPrograms

/// The course of one seed: a cluster forms, suffers faults while clients use it, and must then recover.
///
/// Besides the checks of the torture test, a run fails in these cases:
///
/// - An acknowledged write is durable on fewer than two disks.
/// - SQLite meets a malformed page, or an index that does not match its table.
/// - No node has a good file of a database anymore.
/// - A node has acknowledged a transaction for which its files have no space, or keeps a long log on a full disk.
/// - A full disk ends a node that has started, or a node ends with an error although no call of its disk has just
///   failed.
/// - An error has no `Cause`, or any kind of call fails in any process once the cluster is whole again.
/// - A restore point of the continuous backup differs from plain SQLite, its time selects another one, or a database
///   loses its last state. A full backup location stays full, or all nodes stop without storing a write or saying so.
/// - A process changes its data directory after it has given up the lock.
/// - The cluster is not whole three minutes after the last fault. A run ends early instead, and says so, if a fault
///   has damaged files whose repair needs entries that a full log has removed.
struct SimulatedRun: Sendable {
    /// The database with which the run checks that writes are durable.
    static let marks = "marks.db"
    /// How long the cluster may take to recover once no fault remains.
    private static let patience = Duration.seconds(180)

    let cluster: SimulatedCluster
    private let seed: UInt64
    private let workloads: [any Workload]
    let files: ReadFiles
    var run: RunState { self.cluster.run }

    init(seed: UInt64, duration: Duration?, directory: String) throws {
        self.seed = seed
        self.cluster = try SimulatedCluster(seed: seed, duration: duration, directory: directory)
        let databases = self.cluster.plan.loads.map { "\($0).db" }
        self.workloads = try self.cluster.run.workloads().filter { databases.contains($0.database) }
        self.files = ReadFiles(journal: directory + "/remote.")
    }

    /// Returns at the end of the run, or at its first violation.
    func perform() async throws {
        self.cluster.trace("\(self.cluster.plan)")
        self.cluster.connectMachines()
        await self.cluster.restoreDisks()
        let client = DqliteClient(configuration: self.cluster.configuration(Self.marks), logger: self.cluster.logger)
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { await client.run() }
            group.addTask { try await self.cluster.supervise() }
            group.addTask { try await self.runRemotePrograms(seed: self.seed &* 47) }
            group.addTask { try await self.proceed(client) }
            try await group.next()
            // Nothing needs an orderly end, and a broken cluster might not allow one.
            await self.finish()
        }
    }

    private func finish(isEarly: Bool = false) async -> Never {
        let (situations, faults) = await (self.cluster.situations, self.cluster.faults)
        for number in SimulatedCluster.numbers { await self.cluster.kill(number) }
        for violation in self.run.violations.dropFirst() { self.cluster.trace("further violation: \(violation)") }
        let counts = Dictionary(uniqueKeysWithValues: situations.map { ($0.rawValue, $1) })
        SeedResult(
            violation: self.run.violations.first?.description.replacing(self.cluster.directory, with: ""),
            situations: counts, faults: Dictionary(uniqueKeysWithValues: faults.map { ($0.rawValue, $1) }),
            responses: self.run.responses, time: self.run.clock.now, digest: SimulatedSystem.digest, isEarly: isEarly
        ).save(in: self.cluster.directory)
        exit(0)
    }

    private func proceed(_ client: DqliteClient) async throws {
        let plan = self.cluster.plan
        let schemas =
            self.workloads.map { ($0.database, $0.schema) }
            + [(ReadClient.database, ReadClient.schema), (Self.marks, "CREATE TABLE IF NOT EXISTS mark (text)")]
        for (name, schema) in schemas {
            await self.require("no cluster forms") { try await client.database(named: name).transact([schema]) }
        }
        async let transactions = self.keepLedger(client, seed: self.seed &* 41)
        try await withThrowingTaskGroup(of: Void.self) { readers in
            defer { readers.cancelAll() }
            let reader = try ReadClient(
                await client.database(named: ReadClient.database), copy: SimulatedCluster.numbers.count,
                nodes: SimulatedCluster.numbers.count, files: self.files, run: self.run)
            if plan.loads.contains(.reads) { readers.addTask { await reader.run(seed: self.seed) } }
            try await withThrowingTaskGroup(of: Void.self) { group in
                for (number, workload) in self.workloads.enumerated() {
                    let own = WorkloadClient(
                        number: number + 1, client: try await client.database(named: workload.database))
                    group.addTask { await own.run(workload, seed: self.seed, run: self.run) }
                }
                if plan.loads.contains(.sql) {
                    group.addTask { await self.generatedSQL.perform(seed: self.seed &* 43) }
                }
                // Getting the client of a database needs a leader, so do it before the faults begin.
                for number in 1...3 where plan.loads.contains(.tenants) {
                    let name = "tenant-\(number).db"
                    let own = try await client.database(named: name)
                    group.addTask { try await self.runTenant(number, of: name, own) }
                }
                if plan.loads.contains(.sessions) {
                    group.addTask {
                        try await SimulatedOperator(client: client, cluster: self.cluster).run(seed: ~self.seed)
                    }
                }
                if plan.hasCrowd {
                    let own = try await client.database(named: "crowd.db")
                    group.addTask { try await self.overload(own) }
                }
                if plan.loads.contains(.marks) {
                    group.addTask { while !self.run.isOver { try await self.checkDurability(client) } }
                }
                try await self.injectFaults(client)
                try Data().write(to: URL(filePath: self.files.endOfWrites))
                self.run.isOver = true
                try await group.waitForAll()
            }
            await self.requireCompleteJournals()
            if plan.loads.contains(.reads) { try await self.checkReads(client) }
        }
        try await self.checkHistories(client)
        await self.checkBackups()
        var random = SeededRandom(seed: self.seed &* 37)
        var last = try await transactions
        if plan.ordeals.contains(.badDaysOfBackup) {
            try await self.surviveBadDaysOfBackup(client, after: &last, &random)
        }
        try await self.checkContinuousBackup(upTo: last)
        if plan.ordeals.contains(.badDaysOfBackup) { await self.requireRecovery() }
        // Any earlier, these writes could wake an observer or a backup that is stuck.
        try await self.examinePrograms()
        if plan.ordeals.contains(.clone) { try await self.surviveClone(client, &random) }
        if plan.ordeals.contains(.emptyLocation) { try await self.surviveEmptyLocation(client, after: last, &random) }
        if plan.ordeals.contains(.fullDisks) {
            try await self.surviveFullDisks(client, &random)
            await self.requireRecovery()
            try await self.examinePrograms()
        }
        if plan.ordeals.contains(.lostDatabase) {
            try await self.surviveLossOfDatabase(client, &random)
            await self.requireRecovery()
            try await self.examinePrograms()
        }
        if plan.ordeals.contains(.lossOfOthers) { try await self.surviveLossOfOthers(client, &random) }
        if plan.ordeals.contains(.move) { try await self.surviveMoves(&random) }
        if plan.ordeals.contains(.foreignNode) { try await self.surviveForeignNode(&random) }
        for _ in 0..<3 where plan.ordeals.contains(.restoredVoter) { try await self.surviveRestoredVoter(&random) }
        if plan.ordeals.contains(.outages) { try await self.surviveOutages(&random) }
    }

    /// Repeats a closure until it succeeds, and reports a violation if that takes too long.
    func require(
        _ problem: String, within limit: Duration = Self.patience, _ body: () async throws -> Void
    ) async {
        let end = self.run.clock.now + limit
        while true {
            do {
                return try await body()
            } catch {
                if self.run.clock.now > end { self.cluster.report(.node, "\(problem): \(error)") }
                await pause(self.run.clock.now > end ? .seconds(3600) : .seconds(1))
            }
        }
    }

    func requireRecovery() async {
        let end = self.run.clock.now + .seconds(30)
        await self.require("the cluster has not recovered") {
            guard let flaw = try await self.cluster.flaw() else { return }
            if await self.cluster.mayNeedOperator, self.run.clock.now > end {
                self.cluster.trace("the run ends, because the damage needs an operator: \(flaw)")
                let finding = Finding("the cluster needs an operator: \(flaw)", causes: [.damage])
                self.run.requireCause(for: finding, at: self.run.clock.now)
                try await self.judgeFindings()
                await self.finish(isEarly: true)
            }
            throw HarnessFailure(flaw)
        }
    }

    private func injectFaults(_ client: DqliteClient) async throws {
        var random = SeededRandom(seed: self.seed &* 31)
        let (plan, end) = (self.cluster.plan, self.run.clock.now + self.cluster.plan.duration)
        try await withThrowingTaskGroup(of: Void.self) { group in
            for lane in plan.lanes {
                group.addTask { [seed = random.next()] in try await self.cluster.inject(lane, seed: seed, until: end) }
            }
            if plan.hasUpgrade {
                await pause(random.duration(upTo: plan.duration))
                await self.cluster.upgrade()
            }
            await pause(end - self.run.clock.now)
            try await group.waitForAll()
        }
        self.cluster.trace("all faults have ended")
        await self.requireRecovery()
        if plan.ordeals.contains(.damagedMajority) { try await self.surviveDamagedMajority(&random) }
        if plan.ordeals.contains(.otherMembers) { try await self.surviveChangeOfMembers(&random) }
        guard plan.ordeals.contains(.lastingFault) else { return }
        for _ in 0...random.below(2) {
            try await self.surviveLastingFault(client, &random)
            await self.requireRecovery()
        }
    }

    private var generatedSQL: SQLWorkload {
        SQLWorkload(
            run: self.run,
            configuration: { encoding in
                var configuration = self.cluster.configuration(Self.marks)
                configuration.connection.encoding = encoding
                return configuration
            }, hasEarlyResponses: self.cluster.plan.hasEarlyResponses, clockError: self.cluster.plan.clockError,
            logger: self.cluster.logger)
    }

    private func runTenant(_ number: Int, of name: String, _ client: DqliteClient) async throws {
        var tenant = SimulatedTenant(name, client, in: self.cluster, seed: self.seed &* 7 &+ UInt64(number))
        try await tenant.run()
        await self.require("\(name) cannot be read") { if await !tenant.read() { throw CancellationError() } }
    }

    /// Overloads a database in phases, until the faults end.
    private func overload(_ database: DqliteClient) async throws {
        await self.require("crowd.db cannot be created") { try await database.execute(Crowd.schema) }
        let crowd = Crowd([database], sendsScripts: true)
        var calls: [Crowd.Call] = []
        while !self.run.isOver {
            calls += try await crowd.run(calls.count..<calls.count + 500, interval: .milliseconds(8))
            try await self.run.rest(.seconds(10))
        }
        if calls.contains(where: { $0.error?.isOverload == true }) { await self.cluster.count(.overload) }
        await self.require("crowd.db cannot be read") {
            if let text = try await crowd.contradiction(of: calls) { self.cluster.report(.lost, text) }
        }
    }

    // MARK: Checks

    /// Checks that a write is durable on two disks when it is acknowledged (rules 20 and 46).
    private func checkDurability(_ client: DqliteClient) async throws {
        // The replacement of a node's data can be brief, and is the time with the fewest copies.
        for _ in 0..<14 {
            try await Task.sleep(for: .milliseconds(50))
            if await self.cluster.lacksVoter { break }
        }
        let (mark, losses) = ("<mark \(self.run.nextNumber())>", await self.cluster.losses)
        guard (try? await client.execute("INSERT INTO mark VALUES (\(mark))")) != nil else { return }
        await self.cluster.checkTwoDisks(have: mark, inDatabase: Self.marks, unlessLossesExceed: losses)
    }

    /// Waits until the remote observer and those of some nodes have seen all writes so far (rule 53).
    func requireObservers(on nodes: [Int], _ client: DqliteClient) async throws {
        var version = 0
        let client = try await client.database(named: ReadClient.database)
        await self.require("no read succeeds") { version = try await client.value(ReadClient.version, as: Int.self) }
        await self.require("an observer misses a write", within: .seconds(60)) {
            let machines = await self.cluster.machines.filter { nodes.contains($0) && $1.hasClients }.values
            for files in [self.files] + machines.map({ ReadFiles(journal: $0.journals.last!) }) {
                let reached = Journal.lastEntry(ReadEvent.self, path: files.results)?.version ?? -1
                guard reached < version else { continue }
                throw HarnessFailure("\(files.results) has \(reached) instead of \(version)")
            }
        }
    }

    /// Waits until the clients in the nodes' processes have ended their last calls.
    private func requireCompleteJournals() async {
        await self.require("the clients of a node do not end") {
            for machine in await self.cluster.machines.values where machine.isWanted && machine.hasClients {
                _ = try Data(contentsOf: URL(filePath: ReadFiles(journal: machine.journals.last!).complete))
            }
        }
    }

    private func checkReads(_ client: DqliteClient) async throws {
        try await self.requireObservers(on: await self.cluster.wanted, client)
        let processes = try await ([self.files] + self.journals.map { ReadFiles(journal: $0) }).map { files in
            let paths = [files.calls, files.results].filter { FileManager.default.fileExists(atPath: $0) }
            return ReadChecker.Process(
                copy: files.journal, events: try paths.flatMap { try Journal.entries(ReadEvent.self, path: $0) })
        }
        self.run.requireCauses(in: processes)
        let checker = ReadChecker(
            copies: [self.files.journal], processes: processes, final: (0, .zero),
            clockError: self.cluster.plan.clockError)
        for violation in checker.check() { self.run.report(violation) }
    }

    var journals: [String] {
        get async { await self.cluster.machines.sorted { $0.key < $1.key }.flatMap(\.value.journals) }
    }

    private func checkHistories(_ client: DqliteClient) async throws {
        for workload in self.workloads {
            // A process can be killed before it has created its journals.
            for journal in await self.journals where FileManager.default.fileExists(atPath: journal + workload.database)
            {
                _ = try workload.load(journal)
            }
            await workload.finish(
                WorkloadClient(number: 0, client: try await client.database(named: workload.database)))
            for violation in workload.check() { self.run.report(violation) }
        }
        await self.requireRecovery()
    }

    /// Checks the scheduled backups with plain SQLite.
    private func checkBackups() async {
        let paths = (try? FileManager.default.subpathsOfDirectory(atPath: self.cluster.directory)) ?? []
        for path in paths.sorted() where path.hasPrefix("backups") && path.hasSuffix(".db") && !path.contains("/.") {
            let file = self.cluster.directory + "/" + path
            let isRight = (try? runSQLite(SimulatedTenant.check, in: file))?.first?.hasPrefix("-") != true
            if !isIntact(file) || !isRight { self.cluster.report(.divergence, "the backup \(path) is damaged") }
            await self.cluster.count(.checkedBackup)
        }
    }
}

extension SimulatedCluster {
    fileprivate var lacksVoter: Bool {
        self.losses > 0
            && self.wanted.contains { DamageAlarms.isReplacingData(in: self.machines[$0]!.disk.path + "/data") }
    }

    fileprivate func checkTwoDisks(have mark: String, inDatabase name: String, unlessLossesExceed losses: Int) {
        guard self.losses == losses else { return }
        self.count(.checkedDisks)
        var holders: [Int] = []
        for quickly in [true, false] {
            for number in Self.numbers where holders.count < 2 && !holders.contains(number) {
                // The fault has destroyed that copy in advance.
                let isExcused = self.machines[number]!.lacksLogFile
                if isExcused || self.machines[number]!.disk.hasDurably(mark, inDatabase: name, quickly: quickly) {
                    holders.append(number)
                }
            }
        }
        if holders.count < 2 { self.report(.lost, "an acknowledged write is durable only on the nodes \(holders)") }
    }
}

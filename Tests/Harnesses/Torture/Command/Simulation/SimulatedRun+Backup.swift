import DqliteClient
import DqliteNode
import Foundation
import NodeProcess
import TestSupport
import TortureChecks

/// The continuous backup of a simulated run, whose storage fails (rule 66).
extension SimulatedRun {
    static let ledger = "ledger.db"

    var restored: String { self.cluster.directory + "/restored.db" }

    /// A deletion that has failed is repeated after 30 intervals. It needs a dozen requests, each of which can fail, so
    /// allow ten attempts.
    private var timeToDelete: Duration { self.cluster.plan.backupInterval * 310 }

    private func backup() async throws -> DqliteBackupReader {
        // The very first round can arrive after the next leader has begun another history.
        var newest: (term: UInt64, backup: DqliteBackupReader)?
        let all = try await DqliteBackupReader.all(in: .init(location: self.cluster.backupSite + "/backup"))
        for backup in all where all.count > 1 {
            let term = try await backup.lastEntry()?.term ?? .max
            if term > newest?.term ?? 0 { newest = (term, backup) }
        }
        return newest?.backup ?? all[0]
    }

    func commit(_ step: Int, _ client: DqliteClient) async throws {
        do {
            try await client.database(named: Self.ledger).transact(Ledger.statements(of: step))
        } catch {
            guard "\(error)".contains("UNIQUE") else { throw error }
        }
    }

    /// Commits numbered transactions while the storage comes and goes. Returns the last one at the end of the run.
    func keepLedger(_ client: DqliteClient, seed: UInt64) async throws -> Int {
        let (site, files) = (self.cluster.backupSite, FileManager.default)
        var (random, step, isDown, wasWhole) = (SeededRandom(seed: seed), 1, false, false)
        while !self.run.isOver, self.cluster.plan.loads.contains(.ledger) {
            if (try? await self.commit(step, client)) != nil { step += 1 }
            if random.once(in: 40) { _ = try? await client.database(named: Self.ledger).execute("VACUUM") }
            if random.once(in: isDown ? 12 : 60) {
                isDown.toggle()
                self.cluster.trace("the storage of the backup is \(isDown ? "gone" : "back")")
                try files.moveItem(atPath: site + (isDown ? "" : ".gone"), toPath: site + (isDown ? ".gone" : ""))
            }
            if step.isMultiple(of: 3) { try? await self.checkLastState(wasWhole: &wasWhole) }
            try await self.run.rest(random.duration(upTo: .seconds(2)))
        }
        while !self.run.isOver { try await self.run.rest(.seconds(60)) }
        if isDown { try files.moveItem(atPath: site + ".gone", toPath: site) }
        await self.require("the ledger cannot be written") { try await self.commit(step, client) }
        return step
    }

    /// Once the backup has had the ledger, it must always have some state of it.
    private func checkLastState(wasWhole: inout Bool) async throws {
        let backup = try await self.backup()
        let isWhole = try await backup.databases().databases.contains { $0.name == Self.ledger && $0.isCurrent }
        wasWhole = wasWhole || isWhole
        if wasWhole, !isWhole { try await self.checkSomeState(of: Self.ledger, in: backup) }
    }

    /// Reports a loss unless a restore of the database succeeds, or names an earlier moment.
    private func checkSomeState(of name: String, in backup: DqliteBackupReader) async throws {
        do {
            try await backup.restore(name, to: self.restored)
        } catch let error as DqliteNodeError {
            await self.cluster.count(.lastWholeState)
            guard error.message.contains("no earlier restore point") else { return }
            self.cluster.report(.lost, "the backup has no state of \(name) anymore: \(error)")
        }
    }

    /// Waits until the newest moment has a whole state of a database, or until it has none.
    private func requireBackup(of name: String, exists: Bool) async {
        await self.require("the backup does not follow \(name)") {
            let databases = try await self.backup().databases().databases
            if databases.contains(where: { $0.name == name && $0.isCurrent }) != exists { throw CancellationError() }
        }
    }

    /// Throws unless the newest moment has a transaction of the ledger.
    private func requireStored(_ step: Int) async throws {
        try await self.backup().restore(Self.ledger, to: self.restored)
        let stored = try runSQLite("SELECT max(number) FROM step", in: self.restored)
        guard stored != ["\(step)"] else { return }
        throw HarnessFailure("the newest moment has transaction \(stored), and not \(step)")
    }

    // MARK: Bad days

    /// - Parameter step: The last transaction of the ledger.
    func surviveBadDaysOfBackup(_ client: DqliteClient, after step: inout Int, _ random: inout SeededRandom)
        async throws
    {
        if self.cluster.plan.retention == .seconds(30), random.once(in: 2) {
            step += 1
            try await self.surviveFullStorage(client, step: step)
        }
        if self.cluster.plan.retention == .seconds(5) { try await self.surviveRefusedBases(client) }
        for _ in 0...random.below(3) {
            step += 1
            try await self.surviveStops(client, step: step, &random)
        }
    }

    /// The storage is full, but has the objects of a deleted database. It must recover when these expire.
    private func surviveFullStorage(_ client: DqliteClient, step: Int) async throws {
        let name = "spent.db"
        await self.require("a database cannot be created") {
            try await client.database(named: name).execute("CREATE TABLE IF NOT EXISTS t AS SELECT randomblob(200000)")
        }
        await self.requireBackup(of: name, exists: true)
        await self.require("a database cannot be deleted") {
            if try await client.databaseNames().contains(name) { try await client.deleteDatabase(named: name) }
        }
        await self.requireBackup(of: name, exists: false)
        self.cluster.trace("the storage of the backup is full from now on")
        try FlakyStorage.Fault.full.begin(in: self.cluster.directory)
        await self.require("the ledger cannot be written") { try await self.commit(step, client) }
        await self.require("a full storage does not recover", within: self.timeToDelete) {
            try await self.requireStored(step)
        }
        // The program `dqlite` uses the directory itself, which is never full.
        if !FlakyStorage.Fault.full.lasts(in: self.cluster.directory) { await self.cluster.count(.fullStorage) }
        FlakyStorage.Fault.full.end(in: self.cluster.directory)
    }

    /// A database grows so much that it needs a base, which fails for longer than the retention period. Its last whole
    /// state must stay.
    private func surviveRefusedBases(_ client: DqliteClient) async throws {
        let name = "grown.db"
        await self.require("a database cannot be created") {
            try await client.database(named: name).execute("CREATE TABLE IF NOT EXISTS t AS SELECT x'00' AS bytes")
        }
        await self.requireBackup(of: name, exists: true)
        self.cluster.trace("the storage of the backup refuses bases from now on")
        try FlakyStorage.Fault.refusesBases.begin(in: self.cluster.directory)
        await self.require("a database cannot grow") {
            try await client.database(named: name).execute("UPDATE t SET bytes = zeroblob(600000)")
        }
        await pause(self.cluster.plan.retention * 6)
        await self.require("the backup cannot be read") { try await self.checkSomeState(of: name, in: self.backup()) }
        FlakyStorage.Fault.refusesBases.end(in: self.cluster.directory)
        await self.requireBackup(of: name, exists: true)
    }

    /// All nodes stop in some order, right after a write. The backup must have it, unless one says otherwise.
    private func surviveStops(_ client: DqliteClient, step: Int, _ random: inout SeededRandom) async throws {
        let (nodes, folder) = (await self.cluster.wanted.shuffled(using: &random), self.cluster.directory)
        // A leader that is left alone steps down in a long pause.
        let pauses = nodes.indices.map { Duration.seconds(random.chance($0 == nodes.count - 2 ? 75 : 20) ? 4 : 0) }
        let warnings = await self.cluster.situations[.unstoredChanges]
        if random.once(in: 2) { try FlakyStorage.Fault.slow.begin(in: folder) }
        await self.require("the ledger cannot be written") { try await self.commit(step, client) }
        self.cluster.trace("the nodes stop in the order \(nodes)")
        await self.cluster.holding(nodes) { [cluster] in
            for (number, duration) in zip(nodes, pauses) {
                await cluster.stop(number)
                await pause(duration)
            }
            guard await cluster.situations[.unstoredChanges] == warnings else { return }
            await self.require("the nodes have stopped without a word", within: .zero) {
                try await self.requireStored(step)
            }
            await cluster.count(.orderlyStop)
        }
        FlakyStorage.Fault.slow.end(in: folder)
        await self.requireRecovery()
    }

    // MARK: The end

    /// Compares the ledger of every stored moment with plain SQLite, and checks a tenant.
    func checkContinuousBackup(upTo last: Int) async throws {
        var ledger = try Ledger(path: self.cluster.directory + "/plain.db")
        await self.require("the backup lacks changes") {
            try await self.requireStored(last)
            _ = try ledger.check(self.restored)
            guard try await self.backup().databases().databases.allSatisfy(\.isCurrent) else {
                throw HarnessFailure("the newest moment lacks a database")
            }
        }
        var settings = DqliteNodeConfiguration.ContinuousBackup()
        settings.storage = FlakyStorage(in: self.cluster.directory, seed: UInt64(last))
        let (backup, file) = (try await self.backup(), self.restored)
        let flaky = try await DqliteBackupReader(settings, cluster: backup.historyName)
        if !backup.gaps.isEmpty { self.cluster.report(.lost, "the backup has gaps: \(backup.gaps)") }
        await self.checkTimes(of: backup)
        var reached = 0
        for (number, moment) in backup.timeline.enumerated() {
            // The faults of the storage take time, so only some restores meet them.
            let unsteady = number % 8 == 0 ? try? flaky.selecting(moment: moment.number) : nil
            let backup = try unsteady ?? backup.selecting(moment: moment.number)
            do {
                let names = try await backup.databases().databases.filter(\.isCurrent).map(\.name)
                if names.contains(Self.ledger) {
                    try await backup.restore(Self.ledger, to: file)
                    let step = try ledger.check(file)
                    if step < reached { self.cluster.report(.lost, "the backup goes back from \(reached) to \(step)") }
                    reached = step
                    await self.cluster.count(.restoredMoment)
                }
                guard let tenant = names.first(where: { $0 == "tenant-\(number % 3 + 1).db" }) else { continue }
                try await backup.restore(tenant, to: file)
                if try runSQLite(SimulatedTenant.check, in: file).first?.hasPrefix("-") != false {
                    self.cluster.report(.divergence, "\(tenant) is wrong in the backup at moment \(moment.number)")
                }
            } catch {
                // The leader may be deleting the moment. A full storage lets it say so only afterward.
                await self.require("the backup is wrong at moment \(moment.number)", within: self.timeToDelete) {
                    if try await self.backup().timeline[0].number <= moment.number { throw error }
                }
            }
        }
    }

    /// The time of a moment selects that moment or none, and a few wrong clocks do not expire a day.
    private func checkTimes(of backup: DqliteBackupReader) async {
        for moment in backup.timeline {
            do {
                let found = try await backup.databases(at: moment.time).moment
                if found != moment.time { self.cluster.report(.divergence, "\(moment.time) selects \(found)") }
            } catch {
                if "\(error)".contains("clocks of the leaders") { await self.cluster.count(.ambiguousTime) }
            }
        }
        let jumps = zip(backup.moments, backup.moments.dropFirst()).count {
            abs($0.milliseconds - $1.milliseconds) > 1_000_000
        }
        guard self.cluster.plan.retention == .seconds(86400), backup.timeline[0].number > 1, jumps < 7 else { return }
        self.cluster.report(.lost, "\(jumps) jumps of a clock have expired the moments before \(backup.timeline[0])")
    }
}

extension SimulatedCluster {
    /// The parent of the directory of the continuous backup.
    nonisolated var backupSite: String { self.directory + "/site" }

    /// Makes the storage slow or full, or leaves the nodes no space for the pages of a round.
    func disturbBackup(for duration: Duration, _ random: inout SeededRandom) async throws {
        let fault = random.pick([FlakyStorage.Fault.slow, .full, nil])
        self.trace(
            "\(fault.map { "the storage of the backup is \($0)" } ?? "the disks are small") for \(duration.text)")
        if fault == nil { for number in self.wanted { self.fillDisk(of: number, leaving: 200 << 20) } }
        try fault?.begin(in: self.directory)
        await pause(duration)
        if let fault { fault.end(in: self.directory) } else { self.restoreDisks() }
    }
}

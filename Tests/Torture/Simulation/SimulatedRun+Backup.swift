import DqliteClient
import DqliteNode
import Foundation
import NodeProcess
import Synchronization
import TestSupport
import TortureChecks

/// The continuous backup of a simulated run, whose storage fails.
extension SimulatedRun {
    private static let ledger = "ledger.db"

    /// Commits numbered transactions while the storage comes and goes. Returns the last one at the end of the run.
    func keepLedger(_ client: DqliteClient, seed: UInt64) async throws -> Int {
        let client = try await client.database(named: Self.ledger)
        let (site, files) = (self.cluster.backupSite, FileManager.default)
        var (random, step, isDown) = (SeededRandom(seed: seed), 1, false)
        func commit() async throws {
            do {
                try await client.transact(Ledger.statements(of: step))
            } catch {
                guard "\(error)".contains("UNIQUE") else { throw error }
            }
        }
        while !self.run.isOver {
            if (try? await commit()) != nil { step += 1 }
            if random.once(in: 40) { _ = try? await client.execute("VACUUM") }
            if random.once(in: isDown ? 12 : 60) {
                isDown.toggle()
                self.cluster.trace("the storage of the backup is \(isDown ? "gone" : "back")")
                try files.moveItem(atPath: site + (isDown ? "" : ".gone"), toPath: site + (isDown ? ".gone" : ""))
            }
            try await Task.sleep(for: random.duration(upTo: .seconds(2)))
        }
        if isDown { try files.moveItem(atPath: site + ".gone", toPath: site) }
        await self.require("the ledger cannot be written") { try await commit() }
        return step
    }

    /// Compares the ledger of every stored moment with plain SQLite, and checks a tenant (rule 66).
    func checkContinuousBackup(upTo last: Int) async throws {
        let settings = DqliteNodeConfiguration.ContinuousBackup(location: self.cluster.backupSite + "/backup")
        let file = self.cluster.directory + "/restored.db"
        var ledger = try Ledger(path: self.cluster.directory + "/plain.db")
        await self.require("the backup lacks changes") {
            let backup = try await DqliteBackupReader(settings)
            try await backup.restore(Self.ledger, to: file)
            guard try ledger.check(file) == last, try await backup.databases().databases.allSatisfy(\.isCurrent) else {
                throw TortureNode.Failure(description: "the newest moment is older than transaction \(last)")
            }
        }
        let backup = try await DqliteBackupReader(settings)
        if !backup.gaps.isEmpty { self.cluster.report(.lost, "the backup has gaps: \(backup.gaps)") }
        var reached = 0
        for (number, moment) in backup.timeline.enumerated() {
            let (backup, time) = (try backup.selecting(moment: moment.number), moment.time)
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
                    self.cluster.report(.divergence, "\(tenant) is wrong in the backup at \(time)")
                }
            } catch {
                // The leader may have deleted the moment in the meantime.
                guard try await DqliteBackupReader(settings).timeline[0].number <= moment.number else { continue }
                self.cluster.report(.divergence, "the backup is wrong at \(time): \(error)")
            }
        }
    }
}

extension SimulatedCluster {
    /// The parent of the directory of the continuous backup.
    nonisolated var backupSite: String { self.directory + "/site" }
}

/// A directory whose requests are slow, and fail before or after they take effect.
final class FlakyStorage: DqliteBackupStorage {
    private let base: DqliteBackupDirectory
    private let random: Mutex<SeededRandom>

    init(_ path: String, seed: UInt64) {
        self.base = DqliteBackupDirectory(path)
        self.random = Mutex(SeededRandom(seed: seed))
    }

    func put(_ name: String, bytes: [UInt8]) async throws {
        try await self.perform { try await $0.put(name, bytes: bytes) }
    }
    func get(_ name: String) async throws -> [UInt8]? { try await self.perform { try await $0.get(name) } }
    func list(prefix: String) async throws -> [String] { try await self.perform { try await $0.list(prefix: prefix) } }
    func delete(_ name: String) async throws { try await self.perform { try await $0.delete(name) } }

    private func perform<Value>(_ request: (DqliteBackupDirectory) async throws -> Value) async throws -> Value {
        try await self.stumble()
        let value = try await request(self.base)
        try await self.stumble()
        return value
    }

    private func stumble() async throws {
        let (delay, fails) = self.random.withLock { random in
            (random.duration(upTo: random.once(in: 100) ? .seconds(5) : .milliseconds(20)), random.once(in: 100))
        }
        try await Task.sleep(for: delay)
        if fails { throw TortureNode.Failure(description: "the storage has failed") }
    }
}

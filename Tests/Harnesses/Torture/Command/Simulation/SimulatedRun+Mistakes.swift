import DqliteClient
import DqliteNode
import Foundation
import NodeProcess
import TestSupport
import TortureChecks

/// The mistakes of an operator (rules 75 and 76).
extension SimulatedRun {
    /// Copies of running nodes start for staging, with the same backup, and again while each original restarts.
    func surviveClone(_ client: DqliteClient, _ random: inout SeededRandom) async throws {
        await self.requireRecovery()
        let numbers = Array(await self.cluster.wanted.shuffled(using: &random).prefix(1 + random.below(3)))
        for number in numbers {
            try await self.cluster.copyDirectory(of: number)
            try await self.cluster.requireRefusal(ofCopyOf: number, isRestored: random.once(in: 3))
            await self.require("node \(number) says nothing about its copy", within: .seconds(20)) {
                let member = try await self.cluster.administration.status().member(named: "\(number)")
                if member?.warnings.joined().contains("is a copy") != true { throw CancellationError() }
            }
        }
        for number in numbers {
            try await self.cluster.holding([number]) { [cluster, isKilled = random.once(in: 2)] in
                if isKilled { await cluster.kill(number) } else { await cluster.stop(number) }
                try await cluster.requireRefusal(ofCopyOf: number, isRestored: false)
            }
            await self.requireRecovery()
        }
        await self.require("a copy has taken a place") {
            for member in try await client.cluster.status().members
            where member.address != SimulatedCluster.address(Int(member.id)).description {
                throw HarnessFailure("node \(member.id) is at \(member.address)")
            }
        }
    }

    /// The location is empty for a while. Then its old objects return, beside the new ones or instead of them.
    func surviveEmptyLocation(_ client: DqliteClient, after last: Int, _ random: inout SeededRandom) async throws {
        let (location, files) = (self.cluster.backupSite + "/backup", FileManager.default)
        var step = last
        func work() async throws {
            for _ in 0..<random.below(5) {
                if random.once(in: 3) {
                    await self.cluster.restartLeader(unless: 0)
                } else {
                    step += 1
                    await self.require("the ledger cannot be written") { try await self.commit(step, client) }
                }
                await pause(random.duration(upTo: self.cluster.plan.backupInterval * 6))
            }
        }
        func hide(as suffix: String) throws {
            try files.moveItem(atPath: location, toPath: location + suffix)
            try files.createDirectory(atPath: location, withIntermediateDirectories: true)
        }
        await self.cluster.beginMoveOfBackup()
        try hide(as: ".old")
        var stored = try await self.steps(in: location + ".old")
        try await work()
        if random.once(in: 2) { try await self.requireTrueStatus(at: step) }
        if random.once(in: 2) {
            try hide(as: ".covered")
        } else {
            stored.formUnion((try? await self.steps(in: location)) ?? [])
        }
        self.cluster.trace("the old objects of the backup return")
        for name in try files.subpathsOfDirectory(atPath: location + ".old").sorted()
        where !files.fileExists(atPath: "\(location)/\(name)") {
            try? files.moveItem(atPath: "\(location).old/\(name)", toPath: "\(location)/\(name)")
        }
        try await work()
        try await self.requireTrueStatus(at: step)
        // With a shorter retention or after jumps of a clock, moments expire meanwhile.
        guard self.cluster.plan.retention == .seconds(86400), await self.cluster.faults[.clock] == nil else { return }
        let hidden = stored.subtracting(try await self.steps(in: location))
        if !hidden.isEmpty { self.cluster.report(.lost, "the backup hides the transactions \(hidden.sorted())") }
    }

    /// Returns the last transaction of each restorable moment in any history.
    private func steps(in location: String) async throws -> Set<Int> {
        var steps: Set<Int> = []
        for backup in try await DqliteBackupReader.all(in: .init(location: location)).flatMap({ [$0] + $0.branches }) {
            for moment in backup.timeline {
                if let step = try? await self.step(in: backup.selecting(moment: moment.number)) { steps.insert(step) }
            }
        }
        return steps
    }

    private func step(in backup: DqliteBackupReader) async throws -> Int? {
        try await backup.restore(Self.ledger, to: self.restored)
        return try runSQLite("SELECT max(number) FROM step", in: self.restored).first.flatMap { Int($0) }
    }

    /// Waits until a restore gives the newest state, with the history that the status names, if any.
    private func requireTrueStatus(at step: Int) async throws {
        await self.require("the status does not lead to the newest state") {
            let error = try await self.cluster.administration.status().continuousBackup?.error
            let name = error?.firstMatch(of: /--history ([^;]+)/).map { String($0.1) }
            let backup = try await DqliteBackupReader(
                .init(location: self.cluster.backupSite + "/backup"), cluster: name)
            guard try await self.step(in: backup) == step else { throw HarnessFailure("it lacks transaction \(step)") }
            if name != nil { await self.cluster.count(.severalHistories) }
        }
        await self.requireRecovery()
    }
}

extension SimulatedCluster {
    fileprivate func beginMoveOfBackup() {
        self.trace("the location of the backup looks empty")
        self.count(.emptyLocation)
        self.hasMovedBackup = true
    }

    fileprivate func copyDirectory(of number: Int) throws {
        // Files would vanish during the copy.
        self.machines[number]!.process?.signal(SIGSTOP)
        defer { self.machines[number]!.process?.signal(SIGCONT) }
        try FileManager.default.copyItem(
            atPath: self.machines[number]!.disk.path + "/data", toPath: "\(self.directory)/copy\(number)")
    }

    fileprivate func requireRefusal(ofCopyOf number: Int, isRestored: Bool) async throws {
        self.trace("a copy of node \(number) starts")
        let (path, address) = ("\(self.directory)/copy\(number)", Self.address(Self.workstation).description)
        try? FileManager.default.removeItem(atPath: path + ".log")
        SimulatedSystem.use(Self.workstation, disk: "")
        let command =
            [Programs.current.dqlite, "node", "--data-dir", path, "--address", address, "--members", address]
            + ["--backup-to", self.backupSite + "/backup"] + (isRestored ? ["--restored"] : [])
        let process = try ChildProcess(command, log: path + ".log")
        let status = await process.waitForExit(timeout: .seconds(20))
        process.kill()
        guard status == nil || !process.errors.contains("beside its original") else { return self.count(.refusedClone) }
        self.report(.node, "the copy of node \(number) has not refused to run: \(process.errors.suffix(300))")
    }
}

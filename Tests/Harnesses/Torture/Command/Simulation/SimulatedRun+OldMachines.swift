import DqliteClient
import Foundation
import NodeProcess
import TestSupport
import TortureChecks

/// Machines that a cluster no longer uses, and that an operator starts anyway (rules 47, 75, and 83).
extension SimulatedRun {
    /// A voter moves to another port and back. Each time, the directory that it has left behind starts beside a voter
    /// that lacks a write. A third move fails.
    func surviveMoves(_ random: inout SeededRandom) async throws {
        await self.requireRecovery()
        let cluster = self.cluster
        let order = SimulationPlan.founders.shuffled(using: &random)
        let (mover, stale) = (order[0], order[1])
        for (old, new) in [(9001, 9002), (9002, 9001)] {
            let path = "\(cluster.directory)/left\(old)"
            try await cluster.move(mover, to: new, leaving: path, isKilled: random.once(in: 2))
            if random.once(in: 2) {
                await pause(random.duration(upTo: .seconds(2)))
                try await cluster.losePower(random.pick([mover, mover, order[2]]))
            }
            await self.requireMove(of: mover, to: new)

            let (mark, others) = await self.stopStaggered(stale, keepingDown: mover)
            // The old machine can get a new address too.
            let machine = random.pick([mover, mover, SimulatedCluster.workstation])
            for isFirst in [true, false] {
                let process = try await cluster.startStray(in: path, on: machine, port: old)
                if isFirst {
                    await pause(.seconds(2) + random.duration(upTo: .seconds(10)))
                    await cluster.letStart(others)
                }
                let status = await process.waitForExit(timeout: .seconds(60))
                process.kill()
                if status == nil || !process.errors.contains("is retired") {
                    cluster.report(.node, "the old directory of node \(mover) runs: \(process.errors.suffix(300))")
                }
            }
            await cluster.count(.retiredDirectory)
            await cluster.letStart([mover])
            await self.requireRecovery()
            await self.requireMark(mark)
        }
        try await self.surviveFailedMove(&random)
    }

    /// The operator removes a voter that has moved, and starts both its directories. The first one joins again. The
    /// second may take its place for a while, and later starts beside a voter that lacks a write.
    private func surviveFailedMove(_ random: inout SeededRandom) async throws {
        let (cluster, path) = (self.cluster, self.cluster.directory + "/abandoned")
        let order = SimulationPlan.founders.shuffled(using: &random)
        let (mover, stale) = (order[0], order[1])
        try await cluster.move(mover, to: 9002, leaving: path, isKilled: random.once(in: 2))
        await self.requireMove(of: mover, to: 9002)
        await cluster.hold([mover])
        await self.require("node \(mover) cannot be removed") {
            guard try await cluster.administration.statusWithLeader().member(named: "\(mover)") != nil else { return }
            try await cluster.administration.remove(UInt64(mover))
        }
        let usesOldDirectory = random.chance(67)
        if usesOldDirectory { try await cluster.undoMove(of: mover, leaving: path) }
        await cluster.letStart([mover])
        if random.once(in: 2) {
            // A node looks for its removal 5 seconds after its start.
            await pause(.milliseconds(4800) + random.duration(upTo: .seconds(1)))
            await cluster.kill(random.pick([mover, mover, stale]))
        }
        await self.requireRecovery()

        let port = usesOldDirectory ? 9002 : 9001
        if random.once(in: 2) {
            let process = try await cluster.startStray(in: path, on: SimulatedCluster.workstation, port: port)
            await pause(random.duration(upTo: .seconds(3)))
            await cluster.hold([mover])
            await pause(random.duration(upTo: .seconds(5)))
            await cluster.letStart([mover])
            await pause(random.duration(upTo: .seconds(3)))
            process.kill()
            // The abandoned directory may have taken the member's place, and looks healthy until the leader misses it.
            await pause(.seconds(2))
            await self.requireMove(of: mover, to: usesOldDirectory ? 9001 : 9002)
        }

        let (mark, others) = await self.stopStaggered(stale, keepingDown: mover)
        let process = try await cluster.startStray(
            in: path, on: random.pick([mover, SimulatedCluster.workstation]), port: port)
        await pause(.seconds(5) + random.duration(upTo: .seconds(5)))
        await cluster.letStart(others)
        await pause(random.duration(upTo: .seconds(5)))
        process.kill()
        await cluster.count(.abandonedDirectory)
        await cluster.letStart([mover])
        await self.requireRecovery()
        await self.requireMark(mark)
    }

    private func requireMove(of mover: Int, to port: Int) async {
        await self.require("node \(mover) has not moved") {
            let address = try await self.cluster.administration.status().member(named: "\(mover)")?.address
            if address != "127.0.0.\(mover):\(port)" { throw HarnessFailure("it is at \(address ?? "")") }
        }
        await self.requireRecovery()
    }

    /// Lets a voter miss a write, kills the other nodes, and lets only that voter start.
    ///
    /// - Returns: The write, and the killed nodes except for `mover`.
    private func stopStaggered(_ stale: Int, keepingDown mover: Int) async -> (mark: String, others: [Int]) {
        let all = await self.cluster.wanted
        await self.cluster.hold([stale])
        let mark = await self.writeMark(through: all)
        let others = all.filter { $0 != stale && $0 != mover }
        await self.cluster.hold(others + [mover])
        await self.cluster.letStart([stale])
        return (mark, others)
    }

    /// A node of another cluster has the address of a voter, while the other members restart.
    func surviveForeignNode(_ random: inout SeededRandom) async throws {
        await self.requireRecovery()
        let (cluster, absent) = (self.cluster, random.pick(Array(SimulationPlan.founders)))
        let others = await cluster.wanted.filter { $0 != absent }
        await cluster.hold([absent])
        let process = try await cluster.startStray(
            in: cluster.directory + "/foreign", on: absent, port: 9001,
            flags: ["--members", "127.0.0.\(absent):9001"])
        await pause(.seconds(2))
        var marks: [String] = []
        for group in random.once(in: 2) ? [others] : others.map({ [$0] }) {
            await cluster.hold(group)
            await cluster.letStart(group)
            await pause(.seconds(5))
            marks.append(await self.writeMark(through: others))
        }
        if process.status != nil { cluster.report(.node, "the foreign node ends: \(process.errors.suffix(300))") }
        process.kill()
        await cluster.count(.foreignNode)
        await cluster.letStart([absent])
        await self.requireRecovery()
        for mark in marks { await self.requireMark(mark) }
    }

    /// A voter leaves, and the others take a write and fail. One of them returns from a disk snapshot without a flag.
    /// The snapshot is just outside the residual of rule 47, so the cluster must wait for the third voter.
    func surviveRestoredVoter(_ random: inout SeededRandom) async throws {
        await self.requireRecovery()
        let (cluster, path) = (self.cluster, self.cluster.directory + "/snapshot")
        let order = SimulationPlan.founders.shuffled(using: &random)
        let (leaver, restored, absent) = (order[0], order[1], order[2])
        let (stopsCleanly, copiesFirst) = (random.once(in: 2), random.once(in: 2))
        let gap: Duration = stopsCleanly ? .milliseconds(500) : .seconds(30) * cluster.plan.clockError + .seconds(2)
        if copiesFirst {
            try await cluster.takeSnapshot(of: restored, at: path)
            await pause(gap)
        }
        await cluster.hold(leaver, cleanly: stopsCleanly)
        if !copiesFirst {
            // Only the time in which the other two work counts.
            _ = await self.writeMark(through: [restored, absent])
            await pause(gap)
            try await cluster.takeSnapshot(of: restored, at: path)
        }
        let mark = await self.writeMark(through: [restored, absent])
        await cluster.hold([restored, absent])
        try await cluster.restoreSnapshot(of: restored, from: path)
        await cluster.letStart([leaver, restored])
        await self.require("the status does not name the absent voter", within: .seconds(60)) {
            let status = try await cluster.administration.status()
            if status.leader != nil { return cluster.report(.lost, "a restored voter has elected a leader") }
            guard status.summary.contains("waits for node \(absent) ") else { throw HarnessFailure(status.summary) }
        }
        await cluster.count(.restoredVoter)
        await cluster.letStart([absent])
        await self.requireRecovery()
        await self.requireMark(mark)
    }

    func writeMark(through numbers: [Int]) async -> String {
        let mark = "<mark \(self.run.nextNumber())>"
        let seeds = DqliteClientConfiguration(seeds: numbers.map(SimulatedCluster.address), database: Self.marks)
        await self.require("the majority takes no write") {
            try await DqliteClient.withClient(configuration: seeds, logger: self.cluster.logger) {
                _ = try await $0.execute("INSERT INTO mark VALUES (\(mark))")
            }
        }
        return mark
    }

    func requireMark(_ mark: String) async {
        let seeds = self.cluster.configuration(Self.marks)
        await self.require("the marks cannot be read") {
            let count = try await DqliteClient.withClient(configuration: seeds, logger: self.cluster.logger) {
                try await $0.value("SELECT count(*) FROM mark WHERE text = \(mark)", as: Int.self)
            }
            if count == 0 { self.cluster.report(.lost, "the acknowledged \(mark) is lost") }
        }
    }
}

extension SimulatedCluster {
    /// Kills nodes, and keeps them from starting.
    func hold(_ numbers: [Int]) {
        self.trace("the nodes \(numbers) are killed")
        for number in numbers {
            self.machines[number]!.holds += 1
            self.kill(number)
        }
    }

    func hold(_ number: Int, cleanly: Bool) async {
        self.trace("node \(number) \(cleanly ? "stops" : "is killed")")
        self.machines[number]!.holds += 1
        if cleanly { await self.stop(number) } else { self.kill(number) }
    }

    /// Copies the directory of a running node as it is at one moment.
    fileprivate func takeSnapshot(of number: Int, at path: String) throws {
        self.trace("the disk of node \(number) is copied")
        self.machines[number]!.process?.signal(SIGSTOP)
        defer { self.machines[number]!.process?.signal(SIGCONT) }
        try FileManager.default.copyItem(atPath: self.machines[number]!.disk.path + "/data", toPath: path)
    }

    fileprivate func restoreSnapshot(of number: Int, from path: String) throws {
        self.trace("node \(number) returns to its snapshot")
        try self.machines[number]!.disk.erase()
        try FileManager.default.copyItem(atPath: path, toPath: self.machines[number]!.disk.path + "/data")
        try FileManager.default.removeItem(atPath: path)
    }

    func letStart(_ numbers: [Int]) { for number in numbers { self.machines[number]!.holds -= 1 } }

    fileprivate func move(_ number: Int, to port: Int, leaving path: String, isKilled: Bool) async throws {
        self.trace("node \(number) moves to port \(port)")
        self.machines[number]!.holds += 1
        defer { self.letStart([number]) }
        if isKilled { self.kill(number) } else { await self.stop(number) }
        try FileManager.default.copyItem(atPath: self.machines[number]!.disk.path + "/data", toPath: path)
        self.machines[number]!.port = port
    }

    /// Gives a stopped node its old directory and its old port again. The path then has the new directory.
    fileprivate func undoMove(of number: Int, leaving path: String) throws {
        self.trace("node \(number) returns to its old directory")
        let (files, data) = (FileManager.default, self.machines[number]!.disk.path + "/data")
        try files.moveItem(atPath: path, toPath: path + ".old")
        try files.copyItem(atPath: data, toPath: path)
        try self.machines[number]!.disk.erase()
        try files.copyItem(atPath: path + ".old", toPath: data)
        self.machines[number]!.port = 9001
    }

    /// Starts a node that is no member, on a machine without a process.
    fileprivate func startStray(in path: String, on machine: Int, port: Int, flags: [String] = []) throws
        -> ChildProcess
    {
        self.trace("\(path) starts on machine \(machine)")
        try? FileManager.default.removeItem(atPath: path + ".log")
        SimulatedSystem.use(machine, disk: self.machines[machine]?.disk.path ?? "")
        let place = ["--data-dir", path, "--address", "127.0.0.\(machine):\(port)"]
        return try ChildProcess([Programs.current.dqlite, "node"] + place + flags, log: path + ".log")
    }
}

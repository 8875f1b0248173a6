import DqliteClient
import Foundation
import NodeProcess
import TestSupport
import TortureChecks
import UntidyPrograms

/// Faults and operations that cost the cluster a copy. Each begins only when all copies are intact, as other faults
/// continue.
extension SimulatedCluster {
    /// Returns why the cluster is not whole, or `nil` if all wanted nodes are healthy members with intact files.
    func flaw() async throws -> String? {
        guard let status = try? await self.administration.status() else { return "no node responds" }
        // The leader that has removed a guest may have failed before it committed that.
        for member in status.members where !self.wanted.contains(Int(member.id)) {
            try? await self.administration.remove(member.id)
        }
        await self.resumeIfAwaitedVoterIsDamaged(status)
        let members = status.members.filter { $0.role != .spare && $0.health == .healthy }.map { Int($0.id) }
        guard status.isHealthy, members.sorted() == self.wanted, members.count == status.members.count else {
            let members = status.members.map { "node \($0.id) (\($0.role)): \($0.problem ?? $0.health.description)" }
            return "\(status.summary) \(members.joined(separator: "; "))"
        }
        if let problem = try await self.verify() { return problem }
        for number in self.wanted {
            self.readLog(of: number)
            let path = self.machines[number]!.disk.path + "/data"
            if DamageAlarms.isReplacingData(in: path) { return "node \(number) has not finished its repair" }
        }
        self.mayNeedOperator = false
        return nil
    }

    /// Follows the advice of the status if the cluster waits for a voter that cannot read its log (rule 47). That must
    /// lose no write, because no directory was restored.
    private func resumeIfAwaitedVoterIsDamaged(_ status: DqliteClusterStatus) async {
        for member in status.members
        where status.summary.contains("node \(member.id) at \(member.address), which may have newer data")
            && member.problem?.contains("waits for a leader to replace its damaged data") == true
        {
            self.trace("the operator resumes the cluster without node \(member.id)")
            _ = try? await self.administration.resume()
        }
    }

    /// The last good copy is outdated if it lacks writes that the full logs have removed.
    func noteLimitOfRepairs(in line: Substring) {
        if line.contains("removing the entries that a damaged database lacks") {
            let name = line.split(separator: "dqlite.database=").last!.prefix { $0 != " " }
            self.abandonedDatabases.insert(String(name))
            self.guardedDatabases.removeAll { $0 == name }
            self.mayNeedOperator = true
        }
    }

    /// Damage to the end of the log would need the operator's help (rule 47).
    static let damages: [Damage] = [
        (Damage.File.database, [Damage.Way.changed, .shortened, .deleted, .swapped]),
        (.checksums, [.changed, .deleted]),
        (.identity, [.changed, .deleted]), (.segment, [.deleted]),
    ].flatMap { file, ways in ways.map { Damage(way: $0, file: file) } }

    /// Causes a fault if the cluster is whole, and returns whether it has happened.
    func riskData(_ fault: Fault, on number: Int, _ random: inout SeededRandom) async throws -> Bool {
        guard try await self.flaw() == nil, let status = try? await self.administration.status() else { return false }
        for number in Self.numbers {
            self.machines[number]!.mayRaiseAlarm = false
            self.machines[number]!.lacksLogFile = false
            self.machines[number]!.mayReplaceData = false
        }
        self.run.causes.end(.damage, at: self.run.clock.now)
        // A checkpoint may have overwritten a damaged page before anything read it.
        (self.guardedDatabases, self.abandonedDatabases, self.spoiledFiles) = ([], [], [])
        let voters = status.members.filter { $0.role == .voter }.map { Int($0.id) }.shuffled(using: &random)
        switch fault {
        case .membership:
            let guest = random.pick(Array(SimulationPlan.guests))
            if self.machines[guest]!.isWanted { try await self.dismiss(guest) } else { self.admit(guest) }
        case .wipe(_, let down):
            self.trace("node \(number) loses its disk")
            self.kill(number)
            self.losses += 1
            try self.machines[number]!.disk.erase()
            await self.holding([number]) { await pause(down) }
        case .damage(_, let damage): self.damage(number, damage)
        case .failingReads(_, let count, let lasting):
            // The node takes a file that it cannot read for damaged.
            self.run.causes.begin(.damage, at: self.run.clock.now)
            self.machines[number]!.mayRaiseAlarm = true
            self.machines[number]!.mayReplaceData = true
            self.losses += 1
            return await self.fail(.read, on: [number], oneIn: count, for: lasting)
        case _ where random.chance(67):
            self.count(.damageOnAllNodes)
            // Each database keeps its good copy on another node.
            for name in self.lastingDatabases.shuffled(using: &random).prefix(3) {
                for number in self.wanted.shuffled(using: &random).dropFirst(1 + random.below(2)) {
                    self.damage(number, Damage(way: .changed, file: .database, seed: random.next()), name)
                }
            }
        default:
            self.count(.damageOnSeveralNodes)
            for number in voters.dropFirst() {
                self.damage(number, Damage(way: .changed, file: .database, seed: random.next()))
            }
        }
        return true
    }

    /// Deletes the identities of all voters but one, so that they have to replace their data. Call this only after the
    /// other faults have ended, because such a node cannot vote after a restart.
    func damageIdentitiesOfMajority(_ random: inout SeededRandom) async {
        guard let status = try? await self.administration.status() else { return }
        self.count(.damageOnSeveralNodes)
        for member in status.members.filter({ $0.role == .voter }).shuffled(using: &random).dropFirst() {
            self.damage(Int(member.id), Damage(way: .deleted, file: .identity, seed: random.next()))
        }
    }

    /// - Parameter database: The database to damage, or `nil` for any file.
    func damage(_ number: Int, _ damage: Damage, _ database: String? = nil) {
        let path = self.machines[number]!.disk.path + "/data"
        self.machines[number]!.disk.settle()
        var change = FileDamage(damage, to: path, olderCopy: "", database: database)
        guard let description = try? change.apply() else { return }
        self.trace("node \(number) is damaged: \(description)")
        self.run.causes.begin(.damage, at: self.run.clock.now)
        self.machines[number]!.mayRaiseAlarm = true
        if change.targets.contains(where: { $0 == "/identity" || $0.hasPrefix("/log") }) {
            self.machines[number]!.mayReplaceData = true
        }
        if damage.file == .segment { self.machines[number]!.lacksLogFile = true }
        self.losses += 1
        for name in change.targets where name.hasPrefix("/databases/") {
            if let file = inode(at: path + name) { self.spoiledFiles.insert(file) }
        }
        // Until its first checkpoint, a node has a good copy without a file.
        self.guardedDatabases = self.lastingDatabases.filter(self.hasGoodCopy).filter { name in
            self.wanted.allSatisfy { inode(at: "\(self.machines[$0]!.disk.path)/data/databases/\(name)") != nil }
        }
    }

    private func hasGoodCopy(of name: String) -> Bool {
        self.machines.values.contains { machine in
            // A snapshot moves the files while it replaces them.
            ["databases", "installing/databases"].contains { folder in
                inode(at: "\(machine.disk.path)/data/\(folder)/\(name)").map { !self.spoiledFiles.contains($0) } == true
            }
        }
    }

    /// Checks that the nodes have not given up the last good file of a database (rule 45).
    func checkGoodCopies() {
        for name in self.guardedDatabases where !self.hasGoodCopy(of: name) {
            self.report(.lost, "no node has a good copy of \(name) anymore")
        }
    }

    /// Damages a node, and erases the other disks and the backups as soon as it has moved its files aside.
    ///
    /// - Returns: The folder with these files, or `nil` if the repair was too fast.
    func loseAllDisks(duringRepairOf number: Int) async throws -> String? {
        let path = self.machines[number]!.disk.path + "/data"
        self.kill(number)
        self.damage(number, Damage(way: .deleted, file: .identity))
        self.guardedDatabases = []
        for _ in 0..<5000 where !DamageAlarms.isReplacingData(in: path) { await pause(.milliseconds(1)) }
        guard DamageAlarms.isReplacingData(in: path) else { return nil }
        self.trace("all nodes are killed, and all but node \(number) lose their disks")
        for other in Self.numbers {
            self.kill(other)
            self.machines[other]!.isWanted = SimulationPlan.founders.contains(other)
            if other != number { try self.machines[other]!.disk.erase() }
        }
        // A backup would keep the empty nodes from forming a cluster, whatever the node in repair does (rule 39).
        for path in Self.numbers.map({ "\(self.directory)/backups\($0)" }) + [self.backupSite + "/backup"] {
            for name in (try? FileManager.default.contentsOfDirectory(atPath: path)) ?? [] {
                try FileManager.default.removeItem(atPath: "\(path)/\(name)")
            }
        }
        return path + "/damaged/log"
    }

    /// Lets a guest join the cluster, unless it is a member.
    func admit(_ guest: Int) {
        if !self.machines[guest]!.isWanted { self.trace("node \(guest) joins") }
        self.machines[guest]!.isWanted = true
    }

    /// Removes a guest, unless fewer than three voters would remain.
    func dismiss(_ guest: Int) async throws {
        let members = (try? await self.administration.statusWithLeader().members) ?? []
        guard members.count(where: { $0.role == .voter && $0.id != guest }) >= 3 else { return }
        self.trace("node \(guest) is removed")
        if self.run.nextNumber().isMultiple(of: 2) { try await self.removeWhileRunning(guest) }
        self.machines[guest]!.isWanted = false
        self.kill(guest)
        while (try? await self.administration.statusWithLeader()).map({ $0.member(named: "\(guest)") != nil }) ?? true {
            try await Task.sleep(for: .milliseconds(100))
            try? await self.administration.remove(UInt64(guest))
        }
        self.losses += 1
        try self.machines[guest]!.disk.erase()
    }
}

import DqliteEngine
import DqliteLog
import DqliteProtocol
import DqliteRaft
import Logging
import NIOCore

/// Repairs damaged databases one by one, while the node keeps its log, its vote, and its other databases (rule 45).
extension Member {
    /// Reports a damaged database, and begins its repair, or that of the whole node if the cluster is too old.
    func found(_ problem: String, in key: DatabaseKey) {
        let damage = Damage(problem: problem, isDifference: self.repairs.majority(for: key) != nil)
        // A snapshot with a lost database can begin before the entry that has raised the version.
        guard self.driver.repairsSingleDatabases || self.log.status.checkpoints[key]?.isLost == true else {
            return self.found(damage)
        }
        self.logger.log(damage, in: key)
        guard self.repairs.begin(key) else { return }
        self.state.change { $0.hasDamagedDatabases = true }
        _ = self.tasks.start { [weak self] in await self?.repair(key) }
    }

    /// Runs until the database is not damaged anymore, or the task is canceled.
    private func repair(_ key: DatabaseKey) async {
        var reminder = ContinuousClock.now + .seconds(3)
        // Only cancellation ends the loop with an error.
        try? await Backoff(first: .milliseconds(50), longest: DatabaseRepairs.longestPause).retry {
            guard let engine = self.engines.engine else { return false }
            guard let problem = engine.problem(of: key) else { return self.repairs.end(key) }
            do {
                let path = "\(self.directory.databases)/\(key)"
                let size = try? await DqliteNode.blocking { try PageFile(reading: path).size }
                let source = try await self.repairs.withPermit(size: size) {
                    try await self.attemptRepair(of: key, in: engine)
                }
                self.logger.notice(
                    source == self.id ? "Deleted a damaged database" : "Repaired a database",
                    metadata: ["dqlite.database": "\(key)", "dqlite.peer": "\(source)"])
                return engine.problem(of: key) == nil && self.repairs.end(key)
            } catch {
                try Task.checkCancellation()
                guard ContinuousClock.now >= reminder else { return false }
                reminder = .now + .seconds(60)
                self.logger.error(
                    "Cannot repair a database yet; if no member has a good copy, see docs/recovery.md",
                    metadata: ["dqlite.database": "\(key)", "error": "\(problem); \(error)"])
                return false
            }
        }
        self.state.change { $0.hasDamagedDatabases = !self.repairs.isEmpty }
    }

    /// Asks each member once, and returns the one whose copy has repaired the database. That is this node itself if the
    /// database was deleted.
    private func attemptRepair(of key: DatabaseKey, in engine: Engine) async throws -> NodeID {
        var repair = try await DatabaseRepair(of: key, in: engine, self)
        let isLost = self.log.status.checkpoints[key]?.isLost == true
        let oldFile = isLost ? try await DqliteNode.blocking { try self.directory.keepOldFile(of: key) } : nil
        if let deletion = engine.skippedDeletion(of: key) {
            defer { engine.endWaitsForRepair(of: key) }
            try await repair.beginAgain(atDeletion: deletion)
            return self.id
        }
        let (others, majority) = (self.driver.otherCopies.shuffled(), self.repairs.majority(for: key) ?? [])
        // A spare may still have a copy from an earlier role, which it would not give up for a snapshot.
        let spares = self.driver.storedConfiguration.servers.filter { $0.id != self.id && $0.role == .spare }.map(\.id)
        var (reasons, silent) = ([String](), Set<NodeID>())
        for node in others.filter({ majority.contains($0.rawValue) })
            + others.filter({ !majority.contains($0.rawValue) }) + spares
        {
            do {
                try await repair.fetch(from: node)
                return node
            } catch let error as DatabaseRepair.NoUsableCopy {
                self.repairs.note(node, lacks: true, key)
                reasons.append("node \(node) has no usable copy (\(error.reason))")
            } catch {
                self.repairs.note(node, lacks: false, key)
                if (error as? SnapshotError)?.code == .connection { silent.insert(node) }
                reasons.append("node \(node): \(error)")
                // The failed attempt may have replaced the file.
                repair = try await DatabaseRepair(of: key, in: engine, self)
            }
        }
        let (lacking, voters) = (self.repairs.membersWithoutCopy(of: key), self.driver.storedConfiguration.voters)
        let isMajority = Quorum.isMajority(voters.count { $0 == self.id || lacking.contains($0) }, of: voters.count)
        engine.setUnavailable(isMajority && lacking.union(silent).isSuperset(of: others), key)
        // A single node waits for no copy, and its log is all that it has.
        if !others.isEmpty, self.isLogAtLimit, try await repair.dropEntries() {
            self.logger.warning(
                "Log size limit reached; removing the entries that a damaged database lacks",
                metadata: ["dqlite.database": "\(key)"])
        }
        if let oldFile { reasons.append("\(oldFile) may be intact, so salvage the database from this node") }
        throw SnapshotError(.peer, reasons.isEmpty ? "there is no other member" : reasons.joined(separator: "; "))
    }

    private var isLogAtLimit: Bool {
        self.log.status.size > self.configuration.log.maximumLogSize || self.log.space.failure != nil
    }

    /// Transfers the leadership to a voter without damage whenever a repair takes longer than a second, so that clients
    /// need not wait for it. Runs until the task is canceled.
    func leaveLeadershipWhileDamaged() async throws {
        @Sendable func isDue(_ state: MemberState) -> Bool { state.hasDamagedDatabases && state.leadership.isServing }
        while try await self.state.wait(until: isDue) {
            if try await self.state.wait(until: { !isDue($0) }, atMost: .seconds(1)) { continue }
            let voters = self.driver.view.configuration.voters.filter { $0 != self.id }
            let responses = await self.configuration.peers.askAll(
                voters.compactMap(self.transport.address), VerifyRequest(), timeout: .seconds(1))
            let intact = responses.values.compactMap { try? $0.get().copy }
                .filter {
                    $0.index > 0 && voters.contains(NodeID($0.serverID)) && $0.databases.allSatisfy(\.damage.isEmpty)
                }
            guard let successor = intact.max(by: { $0.index < $1.index }), isDue(self.state.current) else { continue }
            // A deletion may heal the others first, and an import may follow it.
            guard let engine = self.engines.engine, !engine.isDeletingDamagedDatabase, !engine.damage.isEmpty else {
                continue
            }
            // Each attempt pauses the writes to all databases, so wait before the next one.
            try? await self.transferLeadership(to: NodeID(successor.serverID))
            try await self.state.wait(until: { !$0.hasDamagedDatabases }, atMost: .seconds(4))
        }
    }
}

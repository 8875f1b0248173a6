import DqliteEngine
import DqliteFiles
import DqliteLog
import DqliteProtocol
import DqliteRaft
import Logging
import NIOCore

/// Repairs damaged databases one by one, while the node keeps its log, its vote, and its other databases (rule 45).
final class Repairer: Sendable {
    private let transfers: ReplicaTransfers
    private let tasks: TaskOwner
    /// The size of the log above which it gives up the entries that a damaged database lacks, in bytes.
    private let maximumLogSize: Int

    init(_ transfers: ReplicaTransfers, tasks: TaskOwner, maximumLogSize: Int) {
        self.transfers = transfers
        self.tasks = tasks
        self.maximumLogSize = maximumLogSize
    }

    private var member: Membership { self.transfers.member }
    private var data: LocalData { self.transfers.data }
    private var repairs: DatabaseRepairs { self.transfers.repairs }

    /// Reports a damaged database, and begins its repair.
    func found(_ problem: String, in key: DatabaseKey) {
        let damage = Damage(problem: problem, isDifference: self.repairs.majority(for: key) != nil)
        self.member.logger.log(damage, in: key)
        guard self.repairs.begin(key) else { return }
        self.member.state.change { $0.hasDamagedDatabases = true }
        _ = self.tasks.start { [weak self] in await self?.repair(key) }
    }

    /// Runs until the database is not damaged anymore, or the task is canceled.
    private func repair(_ key: DatabaseKey) async {
        var reminder = ContinuousClock.now + .seconds(3)
        // Only cancellation ends the loop with an error.
        try? await Backoff(first: .milliseconds(50), longest: DatabaseRepairs.longestPause).retry {
            guard let engine = self.data.engines.engine else { return false }
            guard let problem = engine.problem(of: key) else { return self.repairs.end(key) }
            do {
                let path = "\(self.data.directory.databases)/\(key)"
                let size = try? await blocking { try PageFile(reading: path).size }
                let source = try await self.repairs.withPermit(size: size) {
                    try await self.attemptRepair(of: key, in: engine)
                }
                self.member.logger.notice(
                    source == self.member.id ? "Deleted a damaged database" : "Repaired a database",
                    metadata: ["dqlite.database": "\(key)", "dqlite.peer": "\(source)"])
                return engine.problem(of: key) == nil && self.repairs.end(key)
            } catch {
                try Task.checkCancellation()
                guard ContinuousClock.now >= reminder else { return false }
                reminder = .now + .seconds(60)
                self.member.logger.error(
                    "Cannot repair a database yet; if no member has a good copy, see docs/recovery.md",
                    metadata: ["dqlite.database": "\(key)", "error": "\(problem); \(error)"])
                return false
            }
        }
        self.member.state.change { $0.hasDamagedDatabases = !self.repairs.isEmpty }
    }

    /// Asks each member once, and returns the one whose copy has repaired the database. That is this node itself if the
    /// database was deleted.
    private func attemptRepair(of key: DatabaseKey, in engine: Engine) async throws -> NodeID {
        var repair = try await DatabaseRepair(of: key, in: engine, self.transfers)
        let isLost = self.data.log.status.checkpoints[key]?.isLost == true
        let oldFile = isLost ? try await blocking { try self.data.directory.keepOldFile(of: key) } : nil
        if let deletion = engine.skippedDeletion(of: key) {
            defer { engine.endWaitsForRepair(of: key) }
            try await repair.beginAgain(atDeletion: deletion)
            return self.member.id
        }
        let (others, majority) = (self.member.driver.otherCopies.shuffled(), self.repairs.majority(for: key) ?? [])
        // A spare may still have a copy from an earlier role, which it would not give up for a snapshot.
        let spares = self.member.driver.storedConfiguration.servers.filter {
            $0.id != self.member.id && $0.role == .spare
        }.map(\.id)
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
                repair = try await DatabaseRepair(of: key, in: engine, self.transfers)
            }
        }
        let (lacking, voters) = (
            self.repairs.membersWithoutCopy(of: key), self.member.driver.storedConfiguration.voters
        )
        let isMajority = Quorum.isMajority(
            voters.count { $0 == self.member.id || lacking.contains($0) }, of: voters.count)
        engine.setUnavailable(isMajority && lacking.union(silent).isSuperset(of: others), key)
        // A single node waits for no copy, and its log is all that it has.
        if !others.isEmpty, self.isLogAtLimit, try await repair.dropEntries() {
            self.member.logger.warning(
                "Log size limit reached; removing the entries that a damaged database lacks",
                metadata: ["dqlite.database": "\(key)"])
        }
        if let oldFile { reasons.append("\(oldFile) may be intact, so salvage the database from this node") }
        throw SnapshotError(.peer, reasons.isEmpty ? "there is no other member" : reasons.joined(separator: "; "))
    }

    private var isLogAtLimit: Bool {
        self.data.log.status.size > self.maximumLogSize || self.data.log.space.failure != nil
    }

    /// Transfers the leadership to a voter without damage whenever a repair takes longer than a second, so that clients
    /// need not wait for it. Runs until the task is canceled.
    func leaveLeadershipWhileDamaged(with changes: MemberChanges) async throws {
        @Sendable func isDue(_ state: MemberState) -> Bool { state.hasDamagedDatabases && state.isServing }
        while try await self.member.state.wait(until: isDue) {
            if try await self.member.state.wait(until: { !isDue($0) }, atMost: .seconds(1)) { continue }
            let voters = self.member.driver.view.configuration.voters.filter { $0 != self.member.id }
            let responses = await self.member.peers.askAll(
                voters.compactMap(self.member.transport.address), VerifyRequest(), timeout: .seconds(1))
            let intact = responses.values.compactMap { try? $0.get().copy }
                .filter {
                    $0.index > 0 && voters.contains(NodeID($0.serverID)) && $0.databases.allSatisfy(\.damage.isEmpty)
                }
            guard let successor = intact.max(by: { $0.index < $1.index }), isDue(self.member.state.current) else {
                continue
            }
            // Keep the leadership while this node deletes a damaged database. The other voters may look intact only
            // because they have applied the deletion first, and a transfer would interrupt an import that follows.
            guard let engine = self.data.engines.engine, !engine.isDeletingDamagedDatabase, !engine.damage.isEmpty
            else {
                continue
            }
            // Each attempt pauses the writes to all databases, so wait before the next one.
            try? await changes.transferLeadership(to: NodeID(successor.serverID), grace: nil)
            try await self.member.state.wait(until: { !$0.hasDamagedDatabases }, atMost: .seconds(4))
        }
    }

    /// Waits until this node has a complete, intact copy and its role again, and then removes its old files if
    /// they belong to the same cluster.
    func finishRepair() async throws {
        try await Backoff(longest: .milliseconds(200)).retry {
            try await self.member.state.wait(until: self.isIntactMember)
            guard (try? await self.member.driver.waitUntilCurrent(atMost: .seconds(5), retries: false)) != nil else {
                return false
            }
            let isRecovered = self.data.engines.engine?.digests(at: self.member.driver.applier.applied) != nil
            return isRecovered && self.isIntactMember(self.member.state.current)
        }
        guard let cluster = self.member.greeter.cluster else { return }
        do {
            guard let kept = try await blocking({ try self.data.directory.finishRepair(in: cluster) }) else {
                return self.member.logger.notice("This node is repaired, and has removed its damaged files")
            }
            self.member.logger.warning(
                "This node is repaired; compare its data with the old copy, which it has kept",
                metadata: ["file.path": "\(kept)"])
        } catch let error as FileError where !error.lacksSpace {
            self.member.logger.warning("Cannot remove the damaged files", metadata: ["error": "\(error)"])
        }
    }

    @Sendable private func isIntactMember(_ state: MemberState) -> Bool {
        // The old files may have the last copy of a database that the others have lost.
        state.damage == nil && !state.hasDamagedDatabases && self.member.isMember
            && self.member.driver.view.configuration[self.member.id]?.awaitsVote == false
    }
}

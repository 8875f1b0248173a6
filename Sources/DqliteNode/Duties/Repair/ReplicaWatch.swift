import DqliteEngine
import DqliteLog
import DqliteProtocol
import DqliteRaft
import Logging
import NIOCore
import Synchronization

/// Describes this node's databases to others, and compares them with those of the other members (rule 45).
struct ReplicaWatch: Sendable {
    let member: Membership
    let data: LocalData
    let repairs: DatabaseRepairs

    /// Describes the databases at an entry, or at the last applied one if `index` is zero.
    func report(at index: LogIndex) async -> CopyReport {
        let applier = self.member.driver.applier
        // Each wait ends after a second.
        for _ in 0..<2 where applier.applied < index {
            let isOver = Watchers(false)
            self.member.driver.freshness.wait(for: index, within: nil, leader: nil) { _ in isOver.change { $0 = true } }
            self.member.driver.freshness.applied(through: applier.applied)
            _ = try? await isOver.wait(until: { $0 })
        }
        return self.copy(at: index == .zero ? applier.applied : index)
    }

    private func copy(at index: LogIndex) -> CopyReport {
        let engine = self.data.engines.engine
        let digests = index <= self.member.driver.applier.applied ? engine?.digests(at: index) : nil
        var problems = engine?.damage ?? [:]
        // The log and the identity belong to no database.
        if problems.isEmpty, let damage = self.member.state.current.damage {
            problems[DatabaseKey("")] = damage.problem
        }
        return CopyReport(
            serverID: self.member.id.rawValue, clusterNumber: self.member.greeter.cluster?.number ?? 0,
            index: digests == nil ? 0 : index.rawValue,
            databases: (digests ?? [:]).map { DatabaseDigest(name: $0.name, digest: $1) }
                + problems.map { DatabaseDigest(name: $0.name, damage: $1) })
    }

    /// The result of asking the other members.
    private struct Round {
        var differences: [ReplicaComparison.Difference] = []
        /// Whether all members have taken part.
        var isComplete = false
        /// Whether most voters have the same copies as this node.
        var isAccepted = false
    }

    /// Keeps clients away until the first comparison if the log has no digest for a database file, so that the node
    /// cannot verify the file itself. A write would otherwise hide a difference from the other replicas.
    func awaitComparisonIfNeeded() {
        let lacksDigest = self.data.log.status.checkpoints.values.contains { $0.digest == 0 }
        self.member.driver.awaitsComparison.store(lacksDigest && self.member.driver.hasOtherVoters, ordering: .relaxed)
    }

    /// Compares the copies once a minute, or every 5 seconds while that is not conclusive. Runs until the task is
    /// canceled.
    ///
    /// If the node awaits its first comparison, it serves clients after that, or 3 seconds after it knows a leader.
    func compareCopiesRegularly() async throws {
        var suspected: [ReplicaComparison.Difference] = []
        var (reminder, withoutLeader) = (ContinuousClock.now, ContinuousClock.now)
        var pause = Duration.seconds(1)
        while true {
            let isAwaited = self.member.driver.awaitsComparison.load(ordering: .relaxed)
            try await Task.sleep(for: isAwaited ? .milliseconds(50) : pause)
            if self.member.driver.view.leader == nil { withoutLeader = .now }
            let round = await self.compareCopies()
            // Believe only what two comparisons show, because the members can change during one.
            let confirmed = round.differences.filter(suspected.contains)
            let isSettled = confirmed.count == round.differences.count
            pause = .seconds(!isSettled ? 1 : round.isComplete && confirmed.isEmpty ? 60 : 5)
            suspected = round.differences
            let isDue = ContinuousClock.now >= reminder
            if isDue, !confirmed.isEmpty { reminder = .now + .seconds(60) }
            for difference in confirmed { self.handle(difference, logs: isDue) }
            if round.isAccepted || !confirmed.isEmpty {
                let disputed = confirmed.filter { $0.majority?.contains(self.member.id.rawValue) != true }.map(
                    \.database)
                self.member.state.change {
                    $0.isDisputed = !round.isAccepted
                    $0.disputedDatabases = Set(disputed)
                }
            }
            if isSettled, round.isAccepted || .now - withoutLeader > .seconds(3) {
                self.member.driver.awaitsComparison.store(false, ordering: .relaxed)
            }
        }
    }

    private func compareCopies() async -> Round {
        let configuration = self.member.driver.view.configuration
        let others = configuration.servers.filter { $0.id != self.member.id && $0.role != .spare }
        guard self.member.isMember, !others.isEmpty else { return Round(isAccepted: self.member.isMember) }
        let own = self.copy(at: self.member.driver.applier.applied)
        guard own.index != 0 else { return Round() }
        let addresses = others.map { self.member.transport.address(of: $0.id) ?? $0.address }
        let responses = await self.member.peers
            .askAll(addresses, VerifyRequest(index: own.index), timeout: .seconds(5))
            .compactMapValues { try? $0.get().copy }
        let reports =
            zip(others, addresses).compactMap { server, address -> CopyReport? in
                guard let copy = responses[address], copy.serverID == server.id.rawValue else { return nil }
                return copy.clusterNumber == own.clusterNumber && copy.index == own.index ? copy : nil
            } + [own]
        let voters = configuration.voters.map(\.rawValue)
        let differences = ReplicaComparison(reports, at: own.index, voters: voters).differences
        let isShared =
            Quorum.isMajority(reports.count { voters.contains($0.serverID) }, of: voters.count)
            && differences.allSatisfy { $0.majority?.contains(own.serverID) == true }
        return Round(differences: differences, isComplete: reports.count > others.count, isAccepted: isShared)
    }

    private func handle(_ difference: ReplicaComparison.Difference, logs: Bool) {
        guard difference.majority?.contains(self.member.id.rawValue) == false,
            difference.groups.contains(where: { $0.contains(self.member.id.rawValue) })
        else {
            guard logs else { return }
            return self.member.logger.error(
                "One copy of a database differs from another; run \"dqlite verify\", and see docs/recovery.md",
                metadata: ["dqlite.database": "\(difference.database)", "dqlite.groups": "\(difference.description)"])
        }
        let problem =
            "the file \(self.data.directory.databases)/\(difference.database) differs from the copies of most voters"
        self.repairs.setMajority(difference.majority, for: difference.database)
        self.data.engines.engine?.reject(difference.database, because: problem)
    }
}

import DqliteEngine
import DqliteMembership
import DqliteProtocol
import DqliteRaft
import Logging
import NIOCore

/// Changes of the cluster that depend on the state of other members.
struct MemberChanges: Sendable {
    /// How long a former leader keeps its connections open to tell clients that it is no longer the leader.
    private static let stepDownPause = Duration.milliseconds(200)

    let member: Membership
    let consensus: DqliteNodeConfiguration.Consensus
    /// This work stops before a transfer, and the backup stores its last changes.
    let work: LeaderWork
    let backup: Watchers<BackupStatus>

    /// Makes a change that a client has requested.
    func make(_ change: ClusterChange) async throws(EngineError) {
        switch change {
        case .transfer(let target, _): try await self.handOver(to: target)
        case .member(let member):
            try await self.checkKeepsMajority(member)
            try await self.member.driver.make(change)
        }
    }

    /// Throws an error if a change removes a vote, and too few of the remaining voters respond and store entries. The
    /// cluster could neither commit nor undo such a change.
    private func checkKeepsMajority(_ change: ConfigurationChange) async throws(EngineError) {
        let configuration = self.member.driver.view.configuration
        // Raft rejects invalid changes.
        guard let changed = try? configuration.applying(change), changed.voters.count < configuration.voters.count
        else { return }
        let (start, consensus) = (MonotonicInstant.now, self.consensus)
        var first: Voters?
        while self.member.driver.view.role == .leader {
            guard let voters = try? await blocking({ self.member.driver.inspect { Voters($0.raft) } }) else {
                throw .isStopping
            }
            let earlier: Voters = first ?? voters
            first = earlier
            let missing = changed.servers.filter { $0.role == .voter && !voters.works($0.id, since: earlier, start) }
            if Quorum.isMajority(changed.voters.count - missing.count, of: changed.voters.count) { return }
            guard MonotonicInstant.now - start < consensus.electionTimeout * 2 else {
                let names = missing.map { "node \($0.id) at \($0.address)" }.joined(separator: ", ")
                let fault: String =
                    missing.count == 1 ? "does not respond or stores no entries" : "do not respond or store no entries"
                throw .rejected(
                    FailureCode.error,
                    "the change would cost the majority, because \(missing.count) of the \(changed.voters.count) "
                        + "remaining voters \(fault): \(names); start, repair, or remove such nodes first")
            }
            guard (try? await Task.sleep(for: consensus.heartbeatInterval / 4)) != nil else { throw .isStopping }
        }
    }

    /// Transfers leadership to another voter, or to the one with the most complete log if `target` is `nil`.
    func transferLeadership(to target: NodeID? = nil, grace: Duration? = Engine.grace) async throws(EngineError) {
        await self.backup.storeChanges(within: .seconds(2))
        let result = await self.work.pausing { () -> Result<Void, EngineError> in
            await withCheckedContinuation { continuation in
                self.member.driver.change(.transfer(target, grace: grace)) { continuation.resume(returning: $0) }
            }
        }
        try result.get()
    }

    /// Transfers leadership before a leader stops, so that clients learn the outcome of their writes.
    func stepDown(grace: Duration?) async {
        guard self.member.driver.view.role == .leader, !self.member.isAlone else { return }
        do throws(EngineError) {
            try await self.waitUntilApplied(by: nil)
            try await self.transferLeadership(grace: grace)
            // The next request of a client is rejected with "not leader", which is clearer than a closed connection.
            try? await Task.sleep(for: Self.stepDownPause)
        } catch {
            self.member.logger.notice(
                "Cannot transfer leadership; the cluster will elect a leader", metadata: ["error": "\(error.message)"])
        }
    }

    /// Hands over whenever this node leads without permissions, and a healthy voter has some (rule 49). Runs until the
    /// task is canceled.
    func leaveLeadershipToPermissions() async throws {
        while try await self.member.state.wait(until: { $0.isServing && $0.view.access.successor != nil }) {
            guard let successor = self.member.state.current.view.access.successor else { continue }
            self.member.logger.notice(
                "Transferring the leadership, because this node has no permissions, but another voter has",
                metadata: ["dqlite.peer": "\(successor)"])
            try? await self.transferLeadership(to: successor)
            // Each attempt pauses the writes, so wait before the next one.
            try await self.member.state.wait(until: { !$0.isLeading }, atMost: self.consensus.electionTimeout * 4)
        }
    }

    /// Waits while the target of a transfer, or every possible one, has much left to apply. Writes continue meanwhile.
    private func waitUntilApplied(by target: NodeID?) async throws(EngineError) {
        let end: MonotonicInstant = .now + self.consensus.commitTimeout
        while let voters = try? await blocking({ self.member.driver.inspect { $0.raft.capacities } }) {
            let areBehind: [Bool] = voters.filter { $0.id == target ?? $0.id }.map { $0.capacity.cannotApply }
            if areBehind.isEmpty || areBehind.contains(false) { return }
            guard MonotonicInstant.now < end else {
                let reason: String = target.map { "node \($0) has not applied" } ?? "no other voter has applied"
                throw .rejected(FailureCode.error, "leadership transfer failed: \(reason) its entries; try again later")
            }
            guard (try? await Task.sleep(for: self.consensus.heartbeatInterval / 2)) != nil else { throw .isStopping }
        }
    }

    /// Transfers leadership, and waits until the new leader serves clients.
    func handOver(to target: NodeID?) async throws(EngineError) {
        try await self.waitUntilApplied(by: target)
        try await self.transferLeadership(to: target)
        let end = ContinuousClock.now + self.consensus.commitTimeout
        while ContinuousClock.now < end, !Task.isCancelled {
            if let leader = self.member.driver.view.leader, let address = self.member.transport.address(of: leader),
                let named = try? await self.member.peers.ask(address, LeaderRequest(), timeout: .seconds(1)),
                named.serverID == leader.rawValue
            {
                return
            }
            try? await Task.sleep(for: .milliseconds(5))
        }
        // A leader that is too busy to respond to clients has still taken over if it has committed an entry.
        if (try? await self.member.driver.waitUntilCurrent(atMost: .seconds(5), retries: false)) != nil { return }
        throw .rejected(FailureCode.error, "leadership transfer failed: the new leader does not serve clients")
    }

    /// Lets a standby take the place of a voter that has been silent for the configured time, if this node leads.
    func replaceAbsentVoter(_ report: NodeReport) async {
        let consensus = self.consensus
        let delay = max(consensus.replacementDelay, consensus.electionTimeout * 2)
        guard report.serving,
            let absent = report.members.first(where: { $0.hasSeat && $0.automatic && $0.silence >= delay }),
            !Succession(report, consensus).candidates.isEmpty
        else { return }
        let others = report.members.filter { $0.follows && $0.silence < consensus.electionTimeout * 2 }
        let answers = await self.member.peers.reports(of: others.map(\.address))
        // The voter may have returned while the others were asked.
        guard let now = try? await self.member.reportOfRaft(),
            now.members.contains(where: { $0.id == absent.id && $0.silence >= delay }),
            let successor = Succession(now, consensus).choose(replacing: absent.id, answers + [now])
        else { return }
        // A change that fails is proposed again later.
        self.member.driver.change(.member(.replace(NodeID(absent.id), with: NodeID(successor)))) { _ in }
    }
}

/// The state of the voters at one moment, as far as the leader knows it.
private struct Voters: Sendable {
    private let leader: NodeID
    private let committed: LogIndex
    private let durable: LogIndex
    private let peers: [PeerStatus]

    init(_ raft: Raft) {
        self.leader = raft.id
        self.committed = raft.commitIndex
        self.durable = raft.durableIndex
        self.peers = raft.peers
    }

    /// Returns `true` if a voter has responded since a request, and has not stalled for all that time.
    func works(_ id: NodeID, since earlier: Voters, _ request: MonotonicInstant) -> Bool {
        // Only a heartbeat that was sent after the request shows that a member has not just failed.
        let answered: MonotonicInstant? = id == self.leader ? request : self.peers.first { $0.id == id }?.acknowledged
        guard let answered, answered >= request, let stored = self.stored(by: id) else { return false }
        return !Stall.continues(stored: stored, earlier: earlier.stored(by: id), committed: earlier.committed)
    }

    private func stored(by id: NodeID) -> LogIndex? {
        id == self.leader ? self.durable : self.peers.first { $0.id == id }?.stored
    }
}

import DqliteEngine
import DqliteProtocol
import DqliteRaft
import Logging
import NIOCore

/// Changes of the cluster that depend on the state of other members.
extension Member {
    /// Responds to a request in a task of this member. `completion` is called on any thread.
    func respond<Value: Sendable>(
        _ completion: @escaping @Sendable (Result<Value, EngineError>) -> Void,
        with work: @escaping @Sendable () async -> Result<Value, EngineError>
    ) {
        if !self.tasks.start({ completion(await work()) }) { completion(.failure(.isStopping)) }
    }

    /// Makes a change that a client has requested. `completion` is called on any thread.
    func change(_ change: ClusterChange, completion: @escaping @Sendable (Result<Void, EngineError>) -> Void) {
        let hasBegun = self.tasks.start {
            do throws(EngineError) {
                switch change {
                case .transfer(let target): try await self.handOver(to: target)
                case .member(let member):
                    try await self.checkKeepsMajority(member)
                    return self.driver.change(change, completion: completion)
                }
                completion(.success(()))
            } catch {
                completion(.failure(error))
            }
        }
        if !hasBegun { completion(.failure(.isStopping)) }
    }

    /// Throws an error if a change removes a vote, and too few of the remaining voters respond. The cluster could
    /// neither commit nor undo such a change.
    private func checkKeepsMajority(_ change: ConfigurationChange) async throws(EngineError) {
        let configuration = self.driver.view.configuration
        // Raft rejects invalid changes.
        guard let changed = try? configuration.applying(change), changed.voters.count < configuration.voters.count
        else { return }
        let (start, consensus) = (MonotonicInstant.now, self.configuration.consensus)
        while self.driver.view.role == .leader {
            // Only a heartbeat that was sent after the request shows that a member has not just failed.
            let peers = (try? await DqliteNode.blocking { self.driver.inspect { $0.raft.peers } }) ?? []
            let responding = peers.filter { $0.acknowledged.map { $0 >= start } ?? false }.map(\.id) + [self.id]
            let missing = changed.servers.filter { $0.role == .voter && !responding.contains($0.id) }
            if Quorum.isMajority(changed.voters.count - missing.count, of: changed.voters.count) { return }
            guard MonotonicInstant.now - start < consensus.electionTimeout * 2 else {
                let names = missing.map { "node \($0.id) at \($0.address)" }.joined(separator: ", ")
                throw .rejected(
                    FailureCode.error,
                    "the change would cost the majority, because \(missing.count) of the \(changed.voters.count) "
                        + "remaining voters \(missing.count == 1 ? "does" : "do") not respond: \(names); "
                        + "start or remove such nodes first")
            }
            guard (try? await Task.sleep(for: consensus.heartbeatInterval / 4)) != nil else { throw .isStopping }
        }
    }

    /// Transfers leadership, and waits until the new leader serves clients.
    func handOver(to target: NodeID?) async throws(EngineError) {
        try await self.transferLeadership(to: target)
        let end = ContinuousClock.now + self.configuration.consensus.commitTimeout
        while ContinuousClock.now < end, !Task.isCancelled {
            if let leader = self.driver.view.leader, let address = self.transport.address(of: leader),
                let named = try? await self.configuration.peers.ask(address, LeaderRequest(), timeout: .seconds(1)),
                named.serverID == leader.rawValue
            {
                return
            }
            try? await Task.sleep(for: .milliseconds(5))
        }
        // A leader that is too busy to respond to clients has still taken over if it has committed an entry.
        if (try? await self.driver.waitUntilCurrent(atMost: .seconds(5), retries: false)) != nil { return }
        throw .rejected(FailureCode.error, "leadership transfer failed: the new leader does not serve clients")
    }

    /// Lets a standby take the place of a voter that has been silent for the configured time, if this node leads.
    func replaceAbsentVoter(_ report: NodeReport) async {
        let consensus = self.configuration.consensus
        let delay = max(consensus.replacementDelay, consensus.electionTimeout * 2)
        guard report.serving,
            let absent = report.members.first(where: { $0.hasSeat && $0.automatic && $0.silence >= delay }),
            !Succession(report, consensus).candidates.isEmpty
        else { return }
        let others = report.members.filter { $0.follows && $0.silence < consensus.electionTimeout * 2 }
        let answers = await self.configuration.peers.reports(of: others.map(\.address))
        // The voter may have returned while the others were asked.
        guard let now = try? await self.reportOfRaft(),
            now.members.contains(where: { $0.id == absent.id && $0.silence >= delay }),
            let successor = Succession(now, consensus).choose(replacing: absent.id, answers + [now])
        else { return }
        // A change that fails is proposed again later.
        self.driver.change(.member(.replace(NodeID(absent.id), with: NodeID(successor)))) { _ in }
    }
}

/// Chooses the standby that replaces an absent voter.
struct Succession {
    private let members: [MemberReport]
    /// The standbys that could become voters now.
    let candidates: [UInt64]

    init(_ leader: NodeReport, _ consensus: DqliteNodeConfiguration.Consensus) {
        self.members = leader.members
        self.candidates = leader.members.filter { member in
            member.role == .standby && member.automatic && !member.awaitsVote && member.follows
                && !member.damaged && !member.needsSnapshot && member.silence < consensus.electionTimeout * 2
        }.map(\.id)
    }

    /// Returns the candidate whose failure domain has the fewest remaining voters. Among several, the one with the
    /// lowest weight wins.
    ///
    /// - Parameter reports: The reports of the members that respond, about themselves.
    func choose(replacing absent: UInt64, _ reports: [NodeReport]) -> UInt64? {
        let voters = self.members.filter { $0.hasSeat && $0.id != absent }.map(\.id)
        let domains = reports.filter { voters.contains($0.serverID) }.map(\.failureDomain)
        func rank(_ report: NodeReport) -> (Int, UInt64, UInt64) {
            (domains.count { $0 == report.failureDomain }, report.weight, report.serverID)
        }
        return reports.filter { self.candidates.contains($0.serverID) && $0.problem.isEmpty }
            .min { rank($0) < rank($1) }?.serverID
    }
}

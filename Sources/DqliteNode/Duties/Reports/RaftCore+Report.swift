import DqliteEngine
import DqliteProtocol
import DqliteRaft

extension RaftCore {
    /// Returns the parts of the node's report that Raft knows.
    func report(now: MonotonicInstant) -> NodeReport {
        var report = NodeReport()
        report.serverID = self.raft.id.rawValue
        report.clusterVersion = UInt64(self.raft.configuration.version.rawValue)
        report.term = self.raft.term.rawValue
        // A node that cannot start an election never forgets its leader.
        let hasContact = self.raft.role == .leader || self.raft.leaderSilence <= self.settings.electionTimeout * 2
        report.leaderID = hasContact ? self.raft.leader?.rawValue ?? 0 : 0
        report.commitIndex = self.raft.commitIndex.rawValue
        if self.raft.isRestored { report.setProblem("its data directory is an old copy") }
        if self.filesAreFull { report.setProblem("its databases cannot grow; the disk is full", .noSpace) }
        if self.shortages.log.exists { report.setProblem("its log cannot grow; the disk may be full", .noSpace) }
        if let problem = self.shortages.apply.problem {
            report.setProblem("it cannot apply entries: \(problem)", .stuck)
        }
        if let wait = self.wait { report.setProblem("it waits \(wait.advice)") }
        report.renewed = self.raft.isRenewed
        let (peers, awaited) = (self.raft.peers, self.raft.awaitedVoters)
        report.members = self.raft.configuration.servers.map { server in
            var member = MemberReport(
                serverID: server.id.rawValue, address: server.address, role: server.role.serverRole)
            member.awaitsVote = server.awaitsVote
            member.automatic = server.isAutomatic
            member.awaited = awaited.contains(server.id)
            guard let peer = peers.first(where: { $0.id == server.id }) else { return member }
            member.follows = true
            member.needsSnapshot = peer.needsSnapshot
            member.damaged = !peer.isHealthy
            member.lag = report.commitIndex - min(report.commitIndex, peer.stored.rawValue)
            member.silenceMilliseconds = self.silence(of: peer, now: now).wholeMilliseconds
            member.stallMilliseconds = self.followerStalls[peer.id].wholeMilliseconds
            return member
        }
        for id in awaited where self.raft.configuration[id] == nil {
            var member = MemberReport(serverID: id.rawValue, address: "", role: .standby)
            member.awaited = true
            report.members.append(member)
        }
        return report
    }

    private func silence(of peer: PeerStatus, now: MonotonicInstant) -> Duration {
        // A response that is slower than a lease shows only in `lastContact`, which is up to an election timeout late.
        let slow = self.lastContact[peer.id].map { now - $0 + self.settings.electionTimeout }
        let known = [peer.acknowledged.map { now - $0 }, slow].compactMap(\.self).min()
        return known ?? self.firstAttempt[peer.id].map { now - $0 } ?? .zero
    }
}

extension NodeReport {
    /// Replaces the problem that the report has, together with its kind.
    mutating func setProblem(_ problem: String, _ kind: ProblemKind = .unspecified) {
        self.problem = problem
        self.problemKind = kind
    }
}

extension Membership {
    func identify(in report: inout NodeReport) {
        let cluster = self.greeter.cluster
        report.address = self.address
        report.failureDomain = self.failureDomain
        report.clusterNumber = cluster?.number ?? 0
        report.clusterID = cluster?.description ?? ""
    }

    /// Returns the report without the parts that need the disk or the engine.
    func reportOfRaft() async throws -> NodeReport {
        var report = try await blocking { self.driver.inspect { $0.report(now: .now) } }
        self.identify(in: &report)
        report.serving = self.driver.isServing
        report.appliedIndex = self.driver.appliedIndex.rawValue
        let state = self.state.current
        if state.isDisputed { report.setProblem("its databases differ from other copies") }
        if let damage = state.damage { report.setProblem(damage.problem) }
        for position in report.members.indices where report.members[position].follows {
            let id = NodeID(report.members[position].id)
            report.members[position].connectionError = self.transport.failure(of: id) ?? ""
        }
        return report
    }
}

extension MemberReport {
    var id: UInt64 { self.serverID }
    var silence: Duration { .milliseconds(self.silenceMilliseconds) }
    var stall: Duration { .milliseconds(self.stallMilliseconds) }
    /// Whether the member is a voter, or is about to become one.
    var hasSeat: Bool { self.role == .voter || self.awaitsVote }
}

import DqliteMembership
import DqliteProtocol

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
                && !Stall.isFault(after: member.stall)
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

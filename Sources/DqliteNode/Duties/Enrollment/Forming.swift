import DqliteProtocol
import DqliteRaft
import Logging
import NIOCore

/// Forms a cluster with the nodes in a list, or joins the cluster to which one of them already belongs.
struct Forming {
    let founders: Founders
    let joining: Joining
    /// The locations that must have no backup before this node takes part in creating a cluster.
    let backups: EarlierBackups?
    /// Called with what they have while the node waits.
    let report: (EarlierBackups.Finding) -> Void

    private var member: Membership { self.joining.member }

    /// The reason why a node in repair takes no part in creating a cluster (rule 45).
    private static let repair =
        "this node is being repaired, and no member of its cluster responds; delete nothing, and see docs/recovery.md"
    private static let backup = "no cluster forms until the backup locations are known to be empty"

    /// Waits until this node belongs to a cluster. If the nodes in the list cannot form one, throws the reason.
    func run() async throws {
        var lastReason = ""
        var current = self.founders
        try await Backoff().retry {
            current = await current.refreshed()
            var founders = current
            let finding: EarlierBackups.Finding = self.backups?.finding.current ?? .nothing
            if self.member.greeter.node.isRepairing || finding != .nothing {
                let obstacle: String = finding == .nothing ? Self.repair : Self.backup
                founders = Founders(founders.list, discovery: founders.discovery, obstacle: obstacle)
            }
            self.member.greeter.setList(checksum: founders.checksum)
            let start = ContinuousClock.now
            let greetings = await self.member.introduce(toAll: founders.list.map(\.address))
            if let reason = founders.reasonToGiveWay(to: greetings, as: self.member) { throw reason }
            let responses = self.withoutForeignNodes(greetings)
            // Read this node's own state last, because another node may create the cluster while this node waits for
            // responses.
            var own = PeerHello()
            own.serverID = self.member.id.rawValue
            own.address = self.member.address
            own.cluster = self.member.greeter.configuredCluster
            own.directoryID = self.member.greeter.node.directory.rawValue
            own.newestVersion = UInt64(self.member.greeter.node.version.rawValue)
            own.listChecksum = founders.checksum
            let reason: String
            let step: Founders.Step = founders.nextStep(own: own, responses: responses)
            // The backup of the cluster that the node joins is no obstacle.
            self.report(step == .join ? .nothing : finding)
            switch step {
            case .refuse(let reason): throw DqliteNodeError(.cluster, reason)
            case .join:
                let role = founders.role(of: self.member.address)
                let addresses = responses.filter { $0.value.cluster != nil }.map(\.key).sorted()
                // Joining needs a leader. If this node is already a member and no other member responds, skip it, so
                // that the node becomes ready while the others are down. A removed node must ask to join, because no
                // leader would ever contact it.
                if try await self.joining.isNeeded, !addresses.isEmpty || !self.member.isMember {
                    try await self.joining.enter(as: role) { [founders] in
                        // Those that have reported the cluster may fail before this node has joined it.
                        let listed = await founders.refreshed().list.map(\.address)
                        return founders.discovery == nil
                            ? addresses + listed.filter { !addresses.contains($0) } : listed
                    }
                    return true
                }
                try await self.member.waitForConfiguration(as: role)
                return true
            case .form where founders.discovery?.isRecent(since: start, now: .now) == false:
                reason = "the other nodes have responded too late"
            case .form(var configuration):
                let cluster = ClusterID.newEmpty()
                configuration.cluster = cluster
                if self.member.greeter.found(cluster) {
                    self.member.driver.append(.form(configuration.withAutomaticRoles))
                    try await self.member.waitForConfiguration(as: .voter)
                    return true
                }
                reason = "a node that is not in the list has contacted this one as a member of its cluster"
            case .wait(let why): reason = why
            }
            if reason != lastReason {
                self.member.logger.notice("Waiting for the other members", metadata: ["reason": "\(reason)"])
            }
            lastReason = reason
            return false
        }
    }

    /// Logs and omits the nodes of other clusters that are no reason for this node to stop (rule 39).
    private func withoutForeignNodes(_ responses: [String: PeerHello]) -> [String: PeerHello] {
        let greeter: Greeter = self.member.greeter
        let configured = greeter.configuredCluster
        // A node in repair has no configuration, but its old files name its cluster.
        let former = responses.values.compactMap(\.cluster).first { $0 == greeter.node.formerCluster }
        guard let own = configured ?? former else { return responses }
        let isShared = self.member.driver.view.configuration.servers.contains { $0.id != self.member.id }
        return responses.filter { address, node in
            guard let cluster = node.cluster, cluster != own else { return true }
            // A node that runs alone cannot tell whether an unrelated cluster is the right one, and a node in repair
            // must not help a cluster that a recovery may have replaced.
            let isConflict =
                configured == nil ? cluster.isRecovered(from: own) : !isShared && !cluster.isRelated(to: own)
            if !isConflict { greeter.log(PeerError.otherCluster(cluster, own: own), about: address) }
            return isConflict
        }
    }
}

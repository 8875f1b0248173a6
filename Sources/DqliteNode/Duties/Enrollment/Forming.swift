import DqliteProtocol
import DqliteRaft
import Logging
import NIOCore

/// Forms a cluster with the nodes in a list, or joins the cluster to which one of them already belongs.
struct Forming: Sendable {
    let founders: Founders
    let joining: Joining

    private var member: Membership { self.joining.member }

    /// The reason why a node in repair takes no part in creating a cluster (rule 45).
    private static let repair =
        "this node is being repaired, and no member of its cluster responds; delete nothing, and see docs/recovery.md"

    /// Waits until this node belongs to a cluster. If the nodes in the list cannot form one, throws the reason.
    func run() async throws {
        var lastReason = ""
        var founders = self.founders
        try await Backoff().retry {
            founders = await founders.refreshed()
            if self.member.greeter.node.isRepairing {
                founders = Founders(founders.list, discovery: founders.discovery, obstacle: Self.repair)
            }
            self.member.greeter.setList(checksum: founders.checksum)
            let start = ContinuousClock.now
            let responses = self.withoutForeignNodes(await self.member.introduce(toAll: founders.list.map(\.address)))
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
            switch founders.nextStep(own: own, responses: responses) {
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
                self.reportMissingMembers(founders)
                return true
            case .form where founders.discovery?.isRecent(since: start, now: .now) == false:
                reason = "the other nodes have responded too late"
            case .form(var configuration):
                let cluster = ClusterID.new()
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

    /// Logs and omits the nodes of other clusters, if this node has shared its own cluster with another node (rule 39).
    private func withoutForeignNodes(_ responses: [String: PeerHello]) -> [String: PeerHello] {
        let greeter: Greeter = self.member.greeter
        let own: ClusterID?
        if self.member.driver.view.configuration.servers.contains(where: { $0.id != self.member.id }) {
            own = greeter.configuredCluster
        } else {
            // A node in repair has no configuration, but its old files name its cluster.
            own = responses.values.compactMap(\.cluster).first { $0 == greeter.node.formerCluster }
        }
        guard let own else { return responses }
        return responses.filter { address, node in
            // Do not ignore a cluster that `dqlite recover` has made from this node's own. It has replaced this one, so
            // this node has to stop, or both clusters would accept writes.
            guard let cluster = node.cluster, cluster != own, !cluster.isRecovered(from: own) else { return true }
            greeter.log(PeerError.otherCluster(cluster, own: own), about: address)
            return false
        }
    }

    /// Logs a warning if fewer nodes than configured have the data. For example, a node that ran alone before accepts
    /// writes immediately, although no other node has a copy yet.
    private func reportMissingMembers(_ founders: Founders) {
        let holders = self.member.driver.view.configuration.servers.count { $0.role != .spare && !$0.awaitsVote }
        guard holders < founders.copies else { return }
        self.member.logger.warning(
            "Fewer nodes than configured have the data; start the others",
            metadata: ["dqlite.members": "\(holders) of \(founders.copies)"])
    }
}

import DqliteProtocol
import DqliteRaft
import Logging
import NIOCore

/// Finds out whether the cluster has removed this node.
///
/// A leader sends nothing to a node that it removes, not even the entry that does so. A node without a leader therefore
/// asks for the members as a client would, which also works after it was down, and with leaders of all releases. The
/// answer never reaches Raft, so an outdated one costs at most a wrong message until the next.
extension Enrollment {
    private static let removalInterval = Duration.seconds(1)

    /// Runs until the task is canceled.
    func watchForRemoval() async throws {
        var (hadLeader, wasListed) = (true, false)
        var trusted: Configuration.Server?
        while true {
            try await Task.sleep(for: Self.removalInterval)
            let hasLeader = try await self.member.reportOfRaft().leaderID != 0
            if hasLeader, self.member.isMember { self.record(nil) }
            // An ordinary election ends before the second look.
            guard !exchange(&hadLeader, with: hasLeader), !hasLeader else { continue }
            // A node without a configuration has yet to join, unless it is a spare, which never receives one.
            let isConfigured = self.member.greeter.configuredCluster != nil
            guard isConfigured || self.start.roleToJoin == .spare else { continue }
            guard let answer = await self.askForMembers(trusting: &trusted) else {
                self.member.state.change { $0.removal?.leader = nil }
                continue
            }
            let isListed = answer.servers.contains { $0.serverID == self.member.id.rawValue }
            wasListed = wasListed || isListed
            self.record(!isListed && (isConfigured || wasListed) ? answer : nil)
        }
    }

    /// Returns the members according to the leader of this node's cluster, or `nil` if it cannot be reached.
    ///
    /// - Parameter trusted: The last leader that has turned out to belong to that cluster.
    private func askForMembers(trusting trusted: inout Configuration.Server?) async -> Removal? {
        let peers = self.member.peers
        var addresses = [trusted?.address].compactMap(\.self)
        addresses += self.member.state.current.removal?.servers.map(\.address) ?? []
        addresses += self.member.driver.view.configuration.servers.map(\.address)
        addresses += await self.seeds()
        var asked: Set = [self.member.address]
        for address in addresses where asked.insert(address).inserted {
            guard let (members, found) = try? await peers.askLeader(knownTo: [address], ClusterRequest.members),
                let server = members.servers.first(where: { $0.address == found })
            else { continue }
            let leader = Configuration.Server(id: NodeID(server.serverID), address: found, role: .voter)
            // A node of another cluster can have the address of a former member.
            if leader != trusted, let own = self.member.greeter.configuredCluster {
                guard (try? await peers.ask(found, StatusRequest()))?.report.clusterNumber == own.number else {
                    continue
                }
            }
            trusted = leader
            return Removal(servers: members.servers, leader: leader)
        }
        trusted = nil
        return nil
    }

    private func record(_ removal: Removal?) {
        var wasRemoved = false
        self.member.state.change { wasRemoved = exchange(&$0.removal, with: removal) != nil }
        if let removal, !wasRemoved {
            self.member.logger.warning(
                "This node was removed from the cluster; stop it, or add it again with \"dqlite member add\"",
                metadata: ["dqlite.members": "\(removal.servers.map(\.address).joined(separator: ", "))"])
        } else if removal == nil, wasRemoved {
            self.member.logger.notice("This node is a member of the cluster again")
        }
    }
}

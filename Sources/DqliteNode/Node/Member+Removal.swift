import DqliteProtocol
import DqliteRaft
import Logging
import NIOCore
import Synchronization

/// The former cluster of a removed node.
struct Removal: Sendable {
    /// The members, as a leader has last listed them.
    var servers: [Server]
    /// The leader, or `nil` if none has responded to the last question.
    var leader: Configuration.Server?

    func describe(in report: inout NodeReport) {
        report.removed = true
        report.members = self.servers.map { MemberReport(serverID: $0.serverID, address: $0.address, role: $0.role) }
    }
}

/// Finds out whether the cluster has removed this node.
///
/// A leader sends nothing to a node that it removes, not even the entry that does so. A node without a leader therefore
/// asks for the members as a client would, which also works after it was down, and with leaders of all releases. The
/// answer never reaches Raft, so an outdated one costs at most a wrong message until the next.
extension Member {
    private static let removalInterval = Duration.seconds(1)

    /// Runs until the task is canceled.
    func watchForRemoval(seeds: Joining.Seeds) async throws {
        var (hadLeader, wasListed) = (true, false)
        var trusted: Configuration.Server?
        while true {
            try await Task.sleep(for: Self.removalInterval)
            let hasLeader = try await self.reportOfRaft().leaderID != 0
            if hasLeader, self.isMember { self.record(nil) }
            // An ordinary election ends before the second look.
            guard !exchange(&hadLeader, with: hasLeader), !hasLeader else { continue }
            // A node without a configuration has yet to join, unless it is a spare, which never receives one.
            let isConfigured = self.greeter.configuredCluster != nil
            guard isConfigured || self.configuration.roleToJoin == .spare else { continue }
            guard let answer = await self.askForMembers(seeds: seeds, trusting: &trusted) else {
                self.removal.withLock { $0?.leader = nil }
                continue
            }
            let isListed = answer.servers.contains { $0.serverID == self.id.rawValue }
            wasListed = wasListed || isListed
            self.record(!isListed && (isConfigured || wasListed) ? answer : nil)
        }
    }

    /// Returns the members according to the leader of this node's cluster, or `nil` if it cannot be reached.
    ///
    /// - Parameter trusted: The last leader that has turned out to belong to that cluster.
    private func askForMembers(seeds: Joining.Seeds, trusting trusted: inout Configuration.Server?) async -> Removal? {
        let peers = self.configuration.peers
        var addresses = [trusted?.address].compactMap(\.self)
        addresses += self.removal.withLock { $0?.servers.map(\.address) } ?? []
        addresses += self.driver.view.configuration.servers.map(\.address)
        addresses += await seeds()
        var asked: Set = [self.address]
        for address in addresses where asked.insert(address).inserted {
            guard let (members, found) = try? await peers.askLeader(knownTo: [address], ClusterRequest.members),
                let server = members.servers.first(where: { $0.address == found })
            else { continue }
            let leader = Configuration.Server(id: NodeID(server.serverID), address: found, role: .voter)
            // A node of another cluster can have the address of a former member.
            if leader != trusted, let own = self.greeter.configuredCluster {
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
        let wasRemoved = self.removal.withLock { exchange(&$0, with: removal) } != nil
        self.driver.isRemoved.store(removal != nil, ordering: .relaxed)
        if let removal, !wasRemoved {
            self.logger.warning(
                "This node was removed from the cluster; stop it, or add it again with \"dqlite member add\"",
                metadata: ["dqlite.members": "\(removal.servers.map(\.address).joined(separator: ", "))"])
        } else if removal == nil, wasRemoved {
            self.logger.notice("This node is a member of the cluster again")
        }
    }
}

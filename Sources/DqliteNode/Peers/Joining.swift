import DqliteProtocol
import DqliteRaft
import Logging
import NIOCore
import NIOPosix

/// Adds this node to a cluster, or removes it, by sending the leader the same requests that a client would send.
struct Joining: Sendable {
    /// Returns the addresses of nodes that know the leader.
    typealias Seeds = @Sendable () async -> [String]

    let member: Member

    private static let firstPause = Duration.milliseconds(50)
    private static let longestPause = Duration.seconds(1)
    /// How long attempts may fail before the node logs a warning. A cluster that starts needs some time to elect a
    /// leader.
    private static let patience = Duration.seconds(10)
    private static let warningInterval = Duration.seconds(60)

    private var id: UInt64 { self.member.id.rawValue }

    /// Whether this node is not a member yet, or restarted before the leader had assigned its role.
    var isNeeded: Bool {
        get async throws {
            if !self.member.isMember { return true }
            return try await DqliteNode.blocking { try self.member.directory.identity()?.joining ?? false }
        }
    }

    /// How long a new member waits for a configuration before it checks whether it is still a member.
    private static let configurationTimeout = Duration.seconds(5)

    /// Makes this node a member with the given role, and waits until it has received a configuration that contains it.
    ///
    /// In the meantime, the cluster can lose its majority and be recovered from the data of another node. Because the
    /// recovered cluster does not contain this node, the node then joins it.
    func enter(as role: Configuration.Role, _ seeds: Seeds) async throws {
        try await self.join(seeds, as: role)
        while try await !self.member.waitForConfiguration(as: role, atMost: Self.configurationTimeout) {
            if await self.isListed(seeds()) == false { try await self.join(seeds, as: role) }
        }
    }

    /// Joins the cluster again if the cluster has removed this node while the node was not running.
    ///
    /// Such a node still considers itself a member, because it did not receive the change. It finds out when it does
    /// not hear from a leader.
    func returnAfterRemoval(_ seeds: Seeds, as role: Configuration.Role) async throws {
        while true {
            // Check often, because a node that is removed while it runs must stay out.
            for _ in 0..<100 {
                try await Task.sleep(for: Self.configurationTimeout / 100)
                if self.member.driver.view.leader != nil { return }
            }
            guard let isListed = await self.isListed(seeds()) else { continue }
            if isListed { return }
            self.member.logger.notice("The cluster has removed this node; joining it again")
            return try await self.join(seeds, as: role)
        }
    }

    /// Returns whether this node is a member, or `nil` if no leader of its cluster responds.
    private func isListed(_ addresses: [String]) async -> Bool? {
        guard let (leader, address) = try? await Self.leader(of: addresses, self.member.configuration) else {
            return nil
        }
        defer { leader.close() }
        // A node with data of an earlier cluster must not join the recovered one.
        if let own = self.member.greeter.configuredCluster {
            guard let other = try? await self.member.introduce(to: address), other.cluster == own else { return nil }
        }
        return try? await Self.members(leader).contains { $0.serverID == self.id }
    }

    /// Makes this node a member with the given role. Retries until it succeeds or the task is canceled.
    private func join(_ seeds: Seeds, as role: Configuration.Role) async throws {
        try await DqliteNode.blocking { try self.member.directory.setJoining(true) }
        try await self.untilDone("Cannot join the cluster; retrying") {
            let (leader, leaderAddress) = try await Self.leader(of: seeds(), self.member.configuration)
            defer { leader.close() }
            if self.member.greeter.cluster == nil, self.member.greeter.node.formerCluster != nil,
                let cluster = try await self.member.introduce(to: leaderAddress).cluster,
                !self.member.greeter.node.mayJoin(cluster)
            {
                throw PeerError.notFormerCluster(cluster)
            }
            let servers = try await Self.members(leader)
            let own = servers.first { $0.serverID == self.id }
            if let own, own.address != self.member.address {
                // Tell the leader the address of this node. If the member has lost its data and no node responds at
                // the old address, the leader then replaces the member with this node.
                _ = try await self.member.introduce(to: leaderAddress)
                throw JoiningError.idInUse(self.id, address: own.address)
            }
            if let other = servers.first(where: { $0.address == self.member.address && $0.serverID != self.id }) {
                throw JoiningError.addressInUse(other.serverID)
            }
            if own == nil {
                let add = AddRequest(serverID: self.id, address: self.member.address)
                _ = try await leader.call(add, timeout: .seconds(10))
            }
            // A member that returns without its data keeps the role that the cluster or a client has given it.
            guard own?.role ?? .spare == .spare, role != .spare else { return }
            var assign = AssignRequest(serverID: self.id, role: role.serverRole)
            assign.automatic = true
            // A node must catch up before it becomes a voter, which can take a long time.
            try await self.member.configuration.copyClient.send(
                .assign(assign), to: leaderAddress, timeout: .seconds(60))
        }
        try await DqliteNode.blocking { try self.member.directory.setJoining(false) }
    }

    /// Removes this node from the cluster. Retries until it succeeds or the task is canceled.
    func leave(_ addresses: [String]) async throws {
        try await self.untilDone("Cannot leave the cluster; retrying") {
            let (leader, _) = try await Self.leader(of: addresses, self.member.configuration)
            defer { leader.close() }
            let servers = try await Self.members(leader)
            guard servers.contains(where: { $0.serverID == self.id }) else { return }
            let remove = RemoveRequest(serverID: self.id)
            _ = try await leader.call(remove, timeout: .seconds(10))
        }
    }

    /// Returns the members of the cluster, as far as a node knows them.
    private static func members(_ node: ControlClient) async throws -> [Server] {
        // The format selects the revision of the response. Revision 1 includes the roles.
        let request = ClusterRequest(format: 1)
        return try await node.call(request, timeout: .seconds(2)).servers
    }

    /// Returns the members of the cluster to which the node at an address belongs.
    static func members(at address: String, _ configuration: DqliteNodeConfiguration) async throws -> [Server] {
        let client = try await Self.connect(to: address, configuration)
        defer { client.close() }
        return try await Self.members(client)
    }

    /// Returns the members of a cluster, as its leader knows them.
    static func members(
        ledByOneOf addresses: [String], _ configuration: DqliteNodeConfiguration
    ) async throws -> [Server] {
        let (leader, _) = try await Self.leader(of: addresses, configuration)
        defer { leader.close() }
        return try await Self.members(leader)
    }

    /// Returns `true` if the node at an address has this ID, and serves clients as the leader.
    static func isServing(_ id: NodeID, at address: String, _ configuration: DqliteNodeConfiguration) async -> Bool {
        guard let client = try? await Self.connect(to: address, configuration) else { return false }
        defer { client.close() }
        return (try? await client.call(LeaderRequest(), timeout: .seconds(1)))?.serverID == id.rawValue
    }

    private func untilDone(_ message: Logger.Message, _ body: () async throws -> Void) async throws {
        var pause = Self.firstPause
        var nextWarning = ContinuousClock.now + Self.patience
        while true {
            try Task.checkCancellation()
            do {
                return try await body()
            } catch {
                let isDue = ContinuousClock.now >= nextWarning
                if isDue { nextWarning = ContinuousClock.now + Self.warningInterval }
                self.member.logger.log(level: isDue ? .warning : .debug, message, metadata: ["error": "\(error)"])
                try await Task.sleep(for: pause)
                pause = min(pause * 2, Self.longestPause)
            }
        }
    }

    /// Asks the nodes at the given addresses for the address of the leader, and connects to the leader.
    private static func leader(
        of addresses: [String], _ configuration: DqliteNodeConfiguration
    ) async throws -> (ControlClient, address: String) {
        var failure: any Error = JoiningError.noLeader
        for address in addresses {
            do {
                let client = try await Self.connect(to: address, configuration)
                let leader: ServerResponse
                do {
                    leader = try await client.call(LeaderRequest(), timeout: .seconds(1))
                } catch {
                    client.close()
                    throw error
                }
                if leader.address == address { return (client, address) }
                client.close()
                if leader.address.isEmpty { continue }
                return (try await Self.connect(to: leader.address, configuration), leader.address)
            } catch {
                var reason = "\(error)"
                if case ControlClientError.closed = error, configuration.outgoingTLS == nil {
                    reason += "; if the cluster requires TLS, give this node certificates (--tls-certificate)"
                }
                failure = JoiningError.unreachable(address, reason: reason)
            }
        }
        throw failure
    }

    private static func connect(
        to address: String, _ configuration: DqliteNodeConfiguration
    ) async throws -> ControlClient {
        try await ControlClient.connect(
            to: address, dial: configuration.dialing, on: PeerEventLoop.group.next())
    }
}

/// The reason why a node cannot join or leave a cluster yet.
private enum JoiningError: Error, CustomStringConvertible {
    case noLeader
    case unreachable(String, reason: String)
    /// The cluster has a member with this node's ID at another address.
    case idInUse(UInt64, address: String)
    /// The cluster has another member at this node's address.
    case addressInUse(UInt64)

    var description: String {
        switch self {
        case .noLeader: "the cluster has no leader; start a majority of its voters"
        case .unreachable(let address, let reason): "cannot reach the node at \(address) or its leader: \(reason)"
        case .idInUse(let id, let address):
            "node \(id) is a member at \(address); stop that node if this one replaces it, or start this one with "
                + "another ID (--id)"
        case .addressInUse(let id):
            "node \(id) is a member at the address of this node; if this node replaces it, move the data "
                + "directory of this one aside, and start it with --id \(id)"
        }
    }
}

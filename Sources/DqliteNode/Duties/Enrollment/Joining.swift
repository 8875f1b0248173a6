import DqliteProtocol
import DqliteRaft
import Logging
import NIOCore

/// Adds this node to a cluster, or removes it, by sending the leader the same requests that a client would send.
struct Joining: Sendable {
    /// Returns the addresses of nodes that know the leader.
    typealias Seeds = @Sendable () async -> [String]

    let member: Membership
    let directory: DataDirectory
    let founders: Founders?

    /// How long attempts may fail before the node logs a warning. A cluster that starts needs some time to elect a
    /// leader.
    private static let patience = Duration.seconds(10)
    private static let warningInterval = Duration.seconds(60)

    private var id: UInt64 { self.member.id.rawValue }
    private var peers: PeerClient { self.member.peers }

    /// Whether this node is not a member yet, or restarted before the leader had assigned its role.
    var isNeeded: Bool {
        get async throws {
            if !self.member.isMember { return true }
            return try await blocking { try self.directory.identity()?.joining ?? false }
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
            // A node that is removed while it runs must stay out.
            let state = self.member.state
            if try await state.wait(until: { $0.view.leader != nil }, atMost: Self.configurationTimeout) { return }
            guard let isListed = await self.isListed(seeds()) else { continue }
            if isListed { return }
            self.member.logger.notice("The cluster has removed this node; joining it again")
            return try await self.join(seeds, as: role)
        }
    }

    /// Returns whether this node is a member, or `nil` if no leader of its cluster responds.
    private func isListed(_ addresses: [String]) async -> Bool? {
        try? await self.members(knownTo: addresses).response.servers.contains { $0.serverID == self.id }
    }

    /// Asks the leader for the members. Skips the addresses whose cluster this node cannot join with its files.
    private func members(knownTo addresses: [String]) async throws -> (response: ServersResponse, leader: String) {
        let greeter: Greeter = self.member.greeter
        return try await self.peers.askLeader(knownTo: addresses, ClusterRequest.members) { leader in
            let own: ClusterID? = greeter.configuredCluster
            guard leader != self.member.address, own != nil || greeter.node.formerCluster != nil,
                let cluster = try await self.member.introduce(to: leader).cluster
            else { return }
            if let own, cluster != own { throw PeerError.otherCluster(cluster, own: own) }
            if !greeter.node.mayJoin(cluster) { throw PeerError.notFormerCluster(cluster) }
        }
    }

    /// Asks the leader for the members, as a node that is joining.
    private func members(_ seeds: Seeds) async throws -> (response: ServersResponse, leader: String) {
        // The seeds may have failed after this node became a member. It then knows the next leader itself.
        let first: [String] = self.member.driver.view.leader == nil ? [] : [self.member.address]
        return try await self.members(knownTo: first + seeds())
    }

    /// Gives the data directory a new ID if the cluster has removed this node. A removal makes the cluster forget the
    /// records by which it tells this directory from old copies of it, so a copy could vote with the old ID (rule 83).
    /// The running ``Member`` then ends, and the node starts a new one, which joins.
    private func renewIfRemoved(_ seeds: Seeds) async throws {
        #if PlantedDefects
            if PlantedDefect.current == .keepsIDAfterRemoval { return }
        #endif
        guard self.member.greeter.configuredCluster != nil, !self.member.state.current.hasRenewedID else { return }
        var isListed = true
        try await self.untilDone("Cannot join the cluster; retrying") {
            isListed = try await self.members(seeds).response.servers.contains { $0.serverID == self.id }
        }
        if isListed { return }
        try await blocking { try self.directory.renewID() }
        self.member.logger.notice("Gave the data directory a new ID, so that its copies cannot vote; starting again")
        self.member.state.change { $0.hasOutdatedID = true }
        try await self.member.state.wait(until: { _ in false })
        throw CancellationError()
    }

    /// Makes this node a member with the given role. Retries until it succeeds or the task is canceled.
    private func join(_ seeds: Seeds, as role: Configuration.Role) async throws {
        try await self.renewIfRemoved(seeds)
        try await blocking { try self.directory.setJoining(true) }
        try await self.untilDone("Cannot join the cluster; retrying") {
            let (members, leader) = try await self.members(seeds)
            let own = members.servers.first { $0.serverID == self.id }
            if let own, own.address != self.member.address {
                // Tell the leader the address of this node. If the member has lost its data and no node responds at
                // the old address, the leader then replaces the member with this node.
                _ = try await self.member.introduce(to: leader)
                throw JoiningError.idInUse(self.id, address: own.address)
            }
            // A member that returns without its data keeps the role that the cluster or a client has given it.
            let needsRole: Bool = own?.role ?? .spare == .spare && role != .spare
            let otherRole = needsRole ? try await self.founders?.makeRoom(for: self.member, at: leader) : nil
            let others = members.servers.filter { $0.serverID != self.id }
            if let other = others.first(where: { $0.address == self.member.address }) {
                throw JoiningError.addressInUse(other.serverID)
            }
            if own == nil {
                let add = AddRequest(serverID: self.id, address: self.member.address)
                try await self.peers.ask(leader, add, timeout: .seconds(10))
            }
            guard needsRole else { return }
            var assign = AssignRequest(serverID: self.id, role: (otherRole ?? role).serverRole)
            assign.automatic = true
            // A node must catch up before it becomes a voter, which can take a long time.
            try await self.peers.ask(leader, assign, timeout: .seconds(60))
        }
        try await blocking { try self.directory.setJoining(false) }
    }

    /// Removes this node from the cluster. Retries until it succeeds or the task is canceled.
    func leave(_ addresses: [String]) async throws {
        try await self.untilDone("Cannot leave the cluster; retrying") {
            let (members, leader) = try await self.members(knownTo: addresses)
            guard members.servers.contains(where: { $0.serverID == self.id }) else { return }
            try await self.peers.ask(leader, RemoveRequest(serverID: self.id), timeout: .seconds(10))
        }
    }

    private func untilDone(_ message: Logger.Message, _ body: () async throws -> Void) async throws {
        var nextWarning = ContinuousClock.now + Self.patience
        try await Backoff().retry {
            do {
                try await body()
                return true
            } catch {
                let isDue = ContinuousClock.now >= nextWarning
                if isDue { nextWarning = ContinuousClock.now + Self.warningInterval }
                if case PeerClientError.busy = error {
                    self.member.logger.log(level: isDue ? .notice : .debug, "Waiting for another change of the members")
                } else {
                    self.member.logger.log(level: isDue ? .warning : .debug, message, metadata: ["error": "\(error)"])
                }
                return false
            }
        }
    }
}

/// The reason why a node cannot join a cluster yet.
private enum JoiningError: Error, CustomStringConvertible {
    /// The cluster has a member with this node's ID at another address.
    case idInUse(UInt64, address: String)
    /// The cluster has another member at this node's address.
    case addressInUse(UInt64)

    var description: String {
        switch self {
        case .idInUse(let id, let address):
            "node \(id) is a member at \(address); stop that node if this one replaces it, or start this one with "
                + "another ID (--id)"
        case .addressInUse(let id):
            "node \(id) is a member at the address of this node; if this node replaces it, move the data "
                + "directory of this one aside, and start it with --id \(id)"
        }
    }
}

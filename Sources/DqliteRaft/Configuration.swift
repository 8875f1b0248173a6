/// The members of a cluster.
package struct Configuration: Hashable, Sendable {
    /// The role of a member. The raw values are those of dqlite's Raft, which differ from the ones in the client
    /// protocol.
    package enum Role: UInt8, Hashable, Sendable {
        /// Receives the log, but does not vote.
        case standBy = 0
        /// Receives the log, votes, and counts toward quorums.
        case voter = 1
        /// Receives no entries.
        case spare = 2
    }

    /// A member.
    package struct Server: Hashable, Sendable {
        package var id: NodeID
        /// The address at which other nodes reach this member.
        package var address: String
        package var role: Role
        /// The data directory to which the member is bound, or `nil` until a new member moves or becomes a voter. Its
        /// vote counts only if it comes from this directory.
        package var directory: DirectoryID? {
            didSet { if self.directory != oldValue { self.lastMove = nil } }
        }
        /// The newest recorded move of that directory. Only version 6 and later ones store this.
        package var lastMove: Move?
        /// Whether the leader makes the member a voter once it has caught up, because it has lost its vote together
        /// with its data, or replaces an absent voter.
        package var awaitsVote = false
        /// Whether the cluster may change the role. Otherwise, a client manages it. Version 2 does not store this.
        package var isAutomatic = false

        /// Whether the member is a voter, or is about to become one.
        package var hasSeat: Bool { self.role == .voter || self.awaitsVote }
        /// Whether the member may replace an absent voter.
        package var canTakeSeat: Bool { self.role == .standBy && self.isAutomatic && !self.awaitsVote }

        package init(id: NodeID, address: String, role: Role, directory: DirectoryID? = nil) {
            self.id = id
            self.address = address
            self.role = role
            self.directory = directory
        }

        /// Returns `true` if the member's vote may come from a data directory.
        package func accepts(_ directory: DirectoryID?) -> Bool {
            self.directory == directory || self.directory == .unbound
        }
    }

    /// The ID of the cluster, or `nil` if the node does not belong to a cluster yet.
    package var cluster: ClusterID?
    /// The members, in the order in which they joined.
    package var servers: [Server]
    /// The newest format that the members may use.
    package var version: ClusterVersion

    package init(cluster: ClusterID? = nil, servers: [Server] = [], version: ClusterVersion = .minimum) {
        self.version = version
        self.cluster = cluster
        self.servers = servers
    }

    package subscript(id: NodeID) -> Server? { self.servers.first { $0.id == id } }

    /// The IDs of all voters.
    package var voters: [NodeID] { self.servers.lazy.filter { $0.role == .voter }.map(\.id) }

    /// This configuration for a new cluster, whose roles no client has assigned.
    package var withAutomaticRoles: Configuration {
        var changed = self
        for position in self.servers.indices { changed.servers[position].isAutomatic = true }
        return changed
    }

    /// Returns `true` if a node is a voter.
    package func isVoter(_ id: NodeID) -> Bool { self[id]?.role == .voter }

    /// Returns `true` if a node is a voter and may use the given data directory.
    func isVoter(_ id: NodeID, in directory: DirectoryID?) -> Bool {
        self[id].map { $0.role == .voter && $0.accepts(directory) } ?? false
    }
}

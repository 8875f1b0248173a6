import DqliteProtocol
import DqliteRaft

/// The nodes that form a cluster together. All of them have the same list, which can come from DNS.
struct Founders: Sendable {
    struct Founder: Sendable, Hashable {
        var address: String
        /// The Raft ID, or `nil` if the node itself chooses it.
        var id: UInt64?
        var role: Configuration.Role
    }

    /// The next step of a node that forms a cluster or joins one.
    enum Step: Equatable {
        /// Create a cluster with this configuration, which does not contain the ID of the new cluster yet.
        case form(Configuration)
        /// A cluster already exists. Join it, unless this node is a member.
        case join
        /// The nodes cannot form a cluster yet, for this reason.
        case wait(String)
        /// The node must not serve, for this reason.
        case refuse(String)
    }

    /// The nodes, sorted by address, so that the order in which they were configured does not matter.
    let list: [Founder]
    /// How to get the current list, or `nil` if it never changes.
    let discovery: Discovery?
    /// The reason why these nodes cannot form a cluster yet, or `nil`. They can still join one.
    private let obstacle: String?
    /// The checksum of the list, or zero if this node cannot form a cluster yet. Nodes with different checksums do not
    /// form a cluster.
    let checksum: UInt64

    init(_ list: [Founder], discovery: Discovery? = nil, obstacle: String? = nil) {
        self.list = list.sorted { $0.address < $1.address }
        self.discovery = discovery
        self.obstacle = obstacle
        let lines = self.list.map { "\($0.address) \($0.id ?? 0) \($0.role.rawValue)\n" }
        self.checksum = obstacle == nil ? Self.number(from: lines.joined()) : 0
    }

    /// The number of nodes that store the data when all of them are running.
    var copies: Int { self.discovery?.count ?? self.list.count { $0.role != .spare } }

    /// Returns the current list.
    func refreshed() async -> Founders {
        guard let discovery else { return self }
        return (try? await DqliteNode.blocking { discovery.founders(now: .now) }) ?? self
    }

    /// Returns the ID that the list sets for the node with this configuration, or `nil` if it sets none.
    func id(of configuration: DqliteNodeConfiguration) -> UInt64? {
        let address = (configuration.advertisedAddress ?? configuration.address).description
        return self.list.first { $0.address == address }?.id
    }

    /// Returns the role of the node at an address.
    func role(of address: String) -> Configuration.Role { self.list.first { $0.address == address }?.role ?? .voter }

    /// Returns the Raft ID of a node that does not have one yet. It depends only on the node's address.
    static func id(for address: String) -> UInt64 { Self.number(from: address) }

    /// Returns a positive number that depends only on `text` and fits into a signed 64-bit integer.
    private static func number(from text: String) -> UInt64 {
        max(1, SHA256.hash(Array(text.utf8)).prefix(8).reduce(0) { $0 << 8 | UInt64($1) } >> 1)
    }

    /// Returns the error for two nodes in the list that belong to different clusters.
    static func conflict(_ one: String, _ other: String) -> String {
        "the nodes at \(one) and \(other) belong to different clusters, possibly because each of them ran alone "
            + "before; keep the data directory of the node whose data you need, move those of the other nodes away, "
            + "and restart all nodes"
    }

    /// Returns the next step of this node.
    ///
    /// A cluster forms only when all nodes have responded, so that a node which has lost its data cannot create a
    /// second cluster while the members of the first one are down.
    ///
    /// - Parameter responses: The responses of the other nodes, by their address in the list.
    func nextStep(own: PeerHello, responses: [String: PeerHello]) -> Step {
        var nodes = responses
        nodes[own.address] = own
        // DNS may lack the address of this node.
        let holders = nodes.values.filter { $0.cluster != nil }.sorted { $0.address < $1.address }
        if let first = holders.first {
            guard let other = holders.first(where: { $0.cluster != first.cluster }) else { return .join }
            return .refuse(Self.conflict(first.address, other.address))
        }
        if let obstacle { return .wait(obstacle) }
        for founder in self.list {
            guard let node = nodes[founder.address] else { return .wait("\(founder.address) does not respond") }
            guard node.listChecksum == self.checksum else {
                return .wait("\(founder.address) has a different list of members or none, or is being repaired")
            }
            guard founder.id ?? node.serverID == node.serverID else {
                return .refuse(
                    "the node at \(founder.address) has the ID \(node.serverID) instead of \(founder.id ?? 0)")
            }
        }
        guard Set(nodes.values.map(\.serverID)).count == self.list.count else {
            return .refuse("two nodes in the list of members have the same ID")
        }
        // Only a voter can become the leader and bring the others up to date.
        let creator = self.list.first { $0.role == .voter } ?? self.list[0]
        guard own.address == creator.address else {
            return .wait("\(creator.address) has not created the cluster yet")
        }
        return .form(
            Configuration(
                servers: self.list.compactMap { founder in
                    nodes[founder.address].map { node in
                        Configuration.Server(
                            id: NodeID(node.serverID), address: founder.address, role: founder.role,
                            directory: DirectoryID(rawValue: node.directoryID))
                    }
                }, version: nodes.values.map(\.supported).min() ?? .oldest))
    }
}

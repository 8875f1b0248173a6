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
    /// The checksum of the list, even if it cannot form a cluster.
    let listChecksum: UInt64

    init(_ list: [Founder], discovery: Discovery? = nil, obstacle: String? = nil) {
        self.list = list.sorted { $0.address < $1.address }
        self.discovery = discovery
        self.obstacle = obstacle
        let lines = self.list.map { "\($0.address) \($0.id ?? 0) \($0.role.rawValue)\n" }
        self.listChecksum = Self.number(from: lines.joined())
    }

    /// The checksum of the list, or zero if this node cannot form a cluster yet. Nodes with different checksums do not
    /// form a cluster.
    var checksum: UInt64 { self.obstacle == nil ? self.listChecksum : 0 }

    /// The number of nodes that store the data when all of them are running.
    var copies: Int { self.discovery?.count ?? self.list.count { $0.role != .spare } }

    /// Returns the current list.
    func refreshed() async -> Founders {
        guard let discovery else { return self }
        return (try? await blocking { discovery.founders(now: .now) }) ?? self
    }

    /// Returns the ID that the list sets for the node at an address, or `nil` if it sets none.
    func id(of address: String) -> UInt64? { self.list.first { $0.address == address }?.id }

    /// Returns the role of the node at an address.
    func role(of address: String) -> Configuration.Role { self.list.first { $0.address == address }?.role ?? .voter }

    /// Returns the Raft ID of a node that does not have one yet. It depends only on the node's address.
    static func id(for address: String) -> UInt64 { Self.number(from: address) }

    /// Returns a positive number that depends only on `text` and fits into a signed 64-bit integer.
    private static func number(from text: String) -> UInt64 {
        max(1, SHA256.hash(Array(text.utf8)).prefix(8).reduce(0) { $0 << 8 | UInt64($1) } >> 1)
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
            return .refuse(Greeter.conflict(first.address, other.address))
        }
        if let obstacle { return .wait(obstacle) }
        for founder in self.list {
            guard let node = nodes[founder.address] else { return .wait("\(founder.address) does not respond") }
            guard node.listChecksum == self.checksum else {
                return .wait(
                    "\(founder.address) has a different list of members or none, is being repaired, or has found no "
                        + "empty backup location yet")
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
                }, version: max(.minimum, nodes.values.map(\.supported).min() ?? .minimum)))
    }
}

extension DqliteNodeConfiguration {
    /// The nodes with which this node forms a cluster, or `nil` if there is no list.
    var founders: Founders? {
        switch self.start {
        case .members(let addresses):
            return Founders(addresses.map { Founders.Founder(address: $0.description, role: .voter) })
        case .membersNamed(let names, let count):
            let own = self.advertisedAddress ?? self.address
            let discovery = Discovery(names: names, count: count, own: own, settings: self.discovery)
            return Founders([], discovery: discovery, obstacle: "DNS has not responded yet")
        case .automatic, .bootstrap, .wait, .join: return nil
        }
    }

    /// The Raft ID of a node with a new data directory.
    var defaultID: UInt64 {
        let address = self.advertisedAddress ?? self.address
        switch self.start {
        case .automatic, .bootstrap, .wait: return 1
        // The actual port is not known yet, so the address does not identify the node.
        case .join where address.port == 0: return .random(in: 2...UInt64(Int64.max))
        case .join, .members: return Founders.id(for: address.description)
        case .membersNamed: return Discovery.id
        }
    }
}

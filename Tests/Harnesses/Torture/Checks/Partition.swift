/// A sender and a receiver of messages.
package struct Route: Hashable, Sendable, CustomStringConvertible {
    package enum Endpoint: Hashable, Sendable, CustomStringConvertible {
        case node(Int)
        /// All clients.
        case clients

        package var description: String {
            switch self {
            case .node(let node): "node \(node + 1)"
            case .clients: "clients"
            }
        }
    }

    package var from: Endpoint
    package var to: Endpoint

    package init(from: Endpoint, to: Endpoint) {
        self.from = from
        self.to = to
    }

    package var description: String { "\(self.from) → \(self.to)" }
}

/// A partition of the network.
package struct Partition: Hashable, Sendable, CustomStringConvertible {
    package enum Shape: String, Hashable, Sendable, CaseIterable {
        /// The target and the other nodes cannot reach each other.
        case isolated = "disconnect other nodes from"
        /// The other nodes receive nothing from the target.
        case mute = "block messages from"
        /// The target receives nothing from the other nodes.
        case deaf = "block messages to"
        /// A minority that includes the target is disconnected from the majority.
        case split = "split off a minority with"
        /// The other nodes can reach the target, but not each other.
        case bridge = "allow connections only with"
        /// Clients and the target cannot reach each other.
        case unreachable = "disconnect clients from"
        /// The target can reach neither nodes nor clients.
        case alone = "disconnect nodes and clients from"
    }

    /// The effect on data that is sent across the partition.
    package enum Effect: String, Hashable, Sendable, CaseIterable {
        /// The data arrives after the partition has healed, as if TCP had retransmitted it.
        case held = "messages held"
        /// Connections are closed, and new ones fail.
        case broken = "connections closed"
    }

    package var shape: Shape
    package var target: Fault.Target
    package var effect: Effect

    package init(_ shape: Shape, _ target: Fault.Target, _ effect: Effect) {
        self.shape = shape
        self.target = target
        self.effect = effect
    }

    package var description: String { "\(self.shape.rawValue) \(self.target) (\(self.effect.rawValue))" }

    /// Returns the interrupted routes.
    package func routes(nodes count: Int, leader: Int?) -> Set<Route> {
        let node = self.target.nodes(of: count, leader: leader)[0]
        let others = (0..<count).filter { $0 != node }
        let inward = others.map { Route(from: .node($0), to: .node(node)) }
        let outward = others.map { Route(from: .node(node), to: .node($0)) }
        let clients = [Route(from: .clients, to: .node(node)), Route(from: .node(node), to: .clients)]
        switch self.shape {
        case .isolated: return Set(inward + outward)
        case .mute: return Set(outward)
        case .deaf: return Set(inward)
        case .unreachable: return Set(clients)
        case .alone: return Set(inward + outward + clients)
        case .split:
            let minority = Set((0..<max(1, (count - 1) / 2)).map { ($0 + node) % count })
            return Set(
                (0..<count).flatMap { from in
                    (0..<count).filter { minority.contains(from) != minority.contains($0) }
                        .map { Route(from: .node(from), to: .node($0)) }
                })
        case .bridge:
            return Set(
                others.flatMap { from in
                    others.filter { $0 != from }.map { Route(from: .node(from), to: .node($0)) }
                })
        }
    }
}

import DqliteRaft

/// A client's request to a node.
struct Request: Sendable {
    /// How a read-only transaction reads.
    enum Reading: Sendable {
        /// From the leader, under its lease if it has one.
        case lease
        /// From the leader, with a read index.
        case readIndex
        /// From any node, with a read index from the leader.
        case anywhere
    }

    var client: Int
    var transaction: Transaction
    var reading: Reading
    /// The newest version that any node had returned when this request arrived.
    var floor: UInt64 = 0
}

/// A node's response to a client.
enum Response: Sendable {
    case committed([StepResult], version: UInt64)
    /// The transaction is not committed and never will be. The response names the leader if the node knows it.
    case notCommitted(leader: NodeID?)
    case unknown
}

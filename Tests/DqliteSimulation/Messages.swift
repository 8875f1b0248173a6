import DqliteNode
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
    /// The newest version that any leader had returned when this request arrived.
    var floor: UInt64 = 0
}

/// A node's response to a client.
enum Response: Sendable {
    case committed([StepResult], version: UInt64)
    /// The transaction is not committed and never will be. The response names the leader if the node knows it.
    case notCommitted(leader: NodeID?)
    case unknown
}

/// A message between nodes.
enum NodeMessage {
    case raft(Message)
    case snapshot(SnapshotMessage)
    case readIndex(ReadIndexMessage)

    /// Whether the message may arrive twice. Snapshots use separate connections, which deliver each message at most
    /// once.
    var mayBeDuplicated: Bool { if case .snapshot = self { false } else { true } }
}

/// A message about a snapshot. The number identifies the transfer.
enum SnapshotMessage {
    struct Offer {
        var number: UInt64
        var term: Term
        var metadata: SnapshotMetadata
    }

    case offer(Offer)
    case accepted(UInt64)
    /// Files that were read while checkpoints continued.
    case content(UInt64, [SnapshotPiece])
    /// The receiver has stored the snapshot, or has rejected it.
    case ended(UInt64, succeeded: Bool)
}

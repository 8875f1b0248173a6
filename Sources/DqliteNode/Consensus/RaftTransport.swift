package import DqliteRaft

/// Sends messages to other nodes. The methods do not block.
package protocol RaftTransport: Sendable {
    /// Sends messages, which may be lost.
    func send(_ envelopes: [Envelope])
    /// Sets the members of the cluster.
    func update(_ configuration: Configuration)
    /// Sends a read-index request to the leader, or its result to a follower.
    func send(_ message: ReadIndexMessage, to node: NodeID)
    /// Returns why the last attempt to connect to a node failed, or `nil` if it did not fail.
    func failure(of node: NodeID) -> String?
}

extension RaftTransport {
    package func failure(of node: NodeID) -> String? { nil }
}

/// A follower's request for a read index, or the leader's response.
package enum ReadIndexMessage: Hashable, Sendable {
    case request(context: UInt64)
    /// The index is `nil` if the node is not the leader.
    case result(context: UInt64, index: LogIndex?)
}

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
    /// Sets the closure to call after each failed attempt to connect to a node.
    func whenUnreachable(_ body: @escaping @Sendable (NodeID) -> Void)
    /// Runs a closure on the thread that sends the messages, after the events that this thread has already received.
    func onSendingThread(_ body: @escaping @Sendable () -> Void)
    /// Runs a closure on that thread after a delay. A transport without timers never does, so only speed may depend on
    /// it.
    func onSendingThread(after delay: Duration, _ body: @escaping @Sendable () -> Void)
}

extension RaftTransport {
    package func failure(of node: NodeID) -> String? { nil }
    package func whenUnreachable(_ body: @escaping @Sendable (NodeID) -> Void) {}
    package func onSendingThread(_ body: @escaping @Sendable () -> Void) { body() }
    package func onSendingThread(after delay: Duration, _ body: @escaping @Sendable () -> Void) {}

    /// Opens the connections to and from a node. Its response is ignored, because no pending request has the context 0.
    func greet(_ node: NodeID) { self.send(.request(ReadRequest(context: 0)), to: node) }
}

/// A follower's request for a read index, or the leader's response.
package enum ReadIndexMessage: Hashable, Sendable {
    case request(ReadRequest)
    case result(ReadResult)
}

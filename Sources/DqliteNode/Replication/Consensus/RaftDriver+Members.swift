import DqliteEngine
import DqliteLog
import DqliteRaft

/// The other members, as far as they can stand in for this node.
extension RaftDriver {
    /// The newest configuration in the log. After a snapshot, the engine opens before Raft has learned of it.
    var storedConfiguration: Configuration { (try? self.log.status.configurations.last?.decoded()) ?? Configuration() }

    /// The other members that have copies of the databases.
    var otherCopies: [NodeID] {
        self.storedConfiguration.servers.filter { $0.id != self.id && $0.role != .spare }.map(\.id)
    }

    /// Whether another node could become the leader.
    var hasOtherVoters: Bool {
        // The driver has no view until it has started.
        let voters = self.view.configuration.voters
        return (voters.isEmpty ? self.storedConfiguration.voters : voters).contains { $0 != self.id }
    }

    package var hasOtherCopies: Bool { self.hasOtherVoters || !self.otherCopies.isEmpty }

    /// Waits until the other voters have stored two more pulses, for at most an election timeout (rule 47). Call this
    /// before a clean stop, while the node still has its connections.
    func leave() async {
        let (ends, continuation) = AsyncStream.makeStream(of: Void.self)
        self.append(.leave { continuation.finish() })
        for await _ in ends {}
    }

    /// Ends the wait for absent voters, if this node waits.
    func resume() async throws(EngineError) {
        let (results, continuation) = AsyncStream.makeStream(of: Result<Void, EngineError>.self)
        self.append(.resume { continuation.yield($0) })
        for await result in results { return try result.get() }
        throw .isStopping
    }
}

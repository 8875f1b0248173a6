import DqliteProtocol
import DqliteRaft
import NIOCore

/// Finds the nodes of other clusters at the addresses of this node's list, because clients would use them too
/// (rule 39).
///
/// A leader greets only the addresses at which no follower responds, and a follower greets none while it has a leader.
/// A complete cluster therefore opens no connection for this.
extension Enrollment {
    private static let searchInterval = Duration.seconds(2)

    /// Runs until the task is canceled, or until this node has to stop.
    func watchForOtherClusters() async throws {
        guard let configured = self.founders else { return }
        while try await self.member.state.wait(until: { _ in self.member.isMember }) {
            let founders = await configured.discovery?.knownFounders() ?? configured
            self.member.greeter.setMemberList(checksum: founders.checksum(for: self.member))
            let wasLeading = self.member.state.current.isLeading
            let responses = await self.greet(try await self.unexplainedAddresses(in: founders))
            try Task.checkCancellation()
            if let reason = founders.reasonToGiveWay(to: responses, as: self.member) {
                return self.member.state.fail(reason)
            }
            let foreign = responses.filter { self.member.greeter.noteIfForeign($0.value, at: $0.key) }.keys.sorted()
            self.member.state.change { $0.foreignNodes = foreign }
            // The successor of a leader that has given way must not serve clients for long.
            try await self.member.state.wait(until: { $0.isLeading != wasLeading }, atMost: Self.searchInterval)
        }
    }

    private func unexplainedAddresses(in founders: Founders) async throws -> Set<String> {
        let report = try await self.member.reportOfRaft()
        guard report.leaderID == 0 || report.leaderID == report.serverID else { return [] }
        let followers = report.members.filter {
            $0.follows && $0.connectionError.isEmpty && $0.silence < Self.searchInterval
        }
        return Set(founders.list.map(\.address)).subtracting(followers.map(\.address) + [self.member.address])
    }

    /// Returns the greetings of the nodes that respond, by address. Their IDs may be those of members, so this node
    /// learns no address from them.
    private func greet(_ addresses: Set<String>) async -> [String: PeerHello] {
        let greetings = addresses.sorted().map {
            ($0, self.member.greeting(at: $0, on: self.member.peers.eventLoops.next()))
        }
        var responses: [String: PeerHello] = [:]
        for (address, greeting) in greetings { responses[address] = try? await greeting.getUnlessCanceled() }
        return responses
    }
}

extension Founders {
    /// Returns the checksum of the list, or zero if it lacks the node. Such an answer of DNS is outdated, and can have
    /// exactly the addresses that a clone has taken since.
    fileprivate func checksum(for member: Membership) -> UInt64 {
        self.list.contains { $0.address == member.address } ? self.listChecksum : 0
    }

    /// Returns why a node has to stop if `dqlite recover` has replaced its cluster, because both would accept writes.
    /// A clone is recovered too, but has another list. If it has the same names in its own DNS, it calls itself by
    /// another name than the one that leads to it here.
    ///
    /// - Parameter responses: The greetings of the nodes that it has dialed, by their address in this list.
    func reasonToGiveWay(to responses: [String: PeerHello], as member: Membership) -> DqliteNodeError? {
        let (node, checksum) = (member.greeter.node, self.checksum(for: member))
        // Without the secret that it needs, a node cannot tell who has responded.
        guard let own = member.greeter.configuredCluster, checksum != 0, node.secret != nil || !node.needsSecret else {
            return nil
        }
        let successors = responses.filter { address, other in
            other.address == address && other.listChecksum == checksum
                && other.provesRecovery(from: own, with: member.driver.view.configuration)
        }
        return successors.keys.min().map { address in
            DqliteNodeError(
                .cluster,
                "the nodes at \(node.address) and \(address) belong to different clusters, and the latter was "
                    + "recovered from this node's cluster \(own), so this node gives way; \(Greeter.advice)")
        }
    }
}

extension PeerHello {
    /// Returns `true` if this node's cluster was recovered from another one, and not merely from the same earlier one.
    fileprivate func provesRecovery(from own: ClusterID, with configuration: Configuration) -> Bool {
        guard let cluster, cluster.isRecovered(from: own) else { return false }
        // Such a cluster has no earlier one.
        if own.beganEmpty { return true }
        // Only a recovery takes a member's directory to another cluster. An earlier copy of it has the same generation.
        return cluster.generation != own.generation
            && configuration.servers.contains { $0.directory?.rawValue == self.directoryID }
    }
}

extension Greeter {
    /// Logs a node that belongs to another cluster than this member, and returns whether it does.
    fileprivate func noteIfForeign(_ node: PeerHello, at address: String) -> Bool {
        guard let own = self.configuredCluster, let cluster = node.cluster, cluster != own else { return false }
        self.log(PeerError.otherCluster(cluster, own: own), about: address)
        return true
    }
}

import DqliteProtocol
import DqliteRaft
import DqliteTransport
import Logging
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
    func greet(_ addresses: Set<String>) async -> [String: PeerHello] {
        await self.member.greeter.greet(addresses, with: self.member.peers)
    }

    /// Throws an error if this node runs alone, and its list leads to an unrelated cluster. It can neither join that
    /// one with its data, nor tell which of the two is the right one.
    func checkRunsAloneRightly(beside responses: [String: PeerHello]) throws(DqliteNodeError) {
        guard self.runsAlone, let own = self.member.greeter.configuredCluster else { return }
        let unrelated = responses.filter { $0.value.cluster.map { $0 != own && !$0.isRelated(to: own) } ?? false }
        guard let address = unrelated.keys.min() else { return }
        throw DqliteNodeError(.cluster, Greeter.conflict(self.member.address, address))
    }

    /// Keeps greeting the addresses of `--join` while this node has a cluster of its own, because their nodes may start
    /// later. Throws an error if the node has to stop.
    func watchAddressesToJoin() async throws {
        let addresses = Set(self.start.addressesToJoin)
        guard !addresses.isEmpty, self.runsAlone else { return }
        self.member.logger.notice(
            "This node is the only member of its own cluster, so it joins no other",
            metadata: ["dqlite.members": "\(addresses.sorted().joined(separator: ", "))"])
        repeat {
            try self.checkRunsAloneRightly(beside: await self.greet(addresses))
        } while try await !self.member.state.wait(until: { _ in !self.runsAlone }, atMost: Self.searchInterval)
    }

    private var runsAlone: Bool {
        self.member.isMember && self.member.driver.view.configuration.servers.count == 1
    }
}

extension Founders {
    /// Returns the checksum of the list, or zero if it lacks the node. Such an answer of DNS is outdated, and can have
    /// exactly the addresses that a clone has taken since.
    fileprivate func checksum(for member: Membership) -> UInt64 {
        self.list.contains { $0.address == member.address } ? self.listChecksum : 0
    }

    /// Returns why a node has to stop if `dqlite recover` has replaced its cluster, because both would accept writes.
    /// A clone is recovered too, but has another list, and not the place of a member. If it has the same names in its
    /// own DNS, it calls itself by another name than the one that leads to it here.
    ///
    /// A recovered node responds only after ``Takeover`` has found that this cluster does not work.
    ///
    /// - Parameter responses: The greetings of the nodes that it has dialed, by their address in this list.
    func reasonToGiveWay(to responses: [String: PeerHello], as member: Membership) -> DqliteNodeError? {
        let (node, checksum) = (member.greeter.node, self.checksum(for: member))
        // Without the secret that it needs, a node cannot tell who has responded.
        guard let own = member.greeter.configuredCluster, checksum != 0, node.secret != nil || !node.needsSecret else {
            return nil
        }
        let configuration: Configuration = member.driver.view.configuration
        let successors = responses.filter { address, other in
            let directory = DirectoryID(rawValue: other.directoryID)
            let hasPlace: Bool = configuration.hasMember(at: address, in: directory, besides: member.id)
            return other.address == address && (hasPlace || other.listChecksum == checksum)
                && other.provesRecovery(from: own, with: configuration)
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
    /// Returns the greetings of the other nodes that respond at these addresses, by address.
    func greet(_ addresses: Set<String>, with peers: PeerClient) async -> [String: PeerHello] {
        let greetings = addresses.subtracting([self.node.address]).sorted().map { address in
            let greeting = peers.dialPeer(address, peers.eventLoops.next()).always { result in
                if case .failure(let error as TLSFailure) = result { self.log(error, about: address) }
            }.flatMap { channel in self.introduce(to: channel).always { _ in channel.close(promise: nil) } }
            return (address, greeting)
        }
        var responses: [String: PeerHello] = [:]
        for (address, greeting) in greetings { responses[address] = try? await greeting.getUnlessCanceled() }
        return responses
    }

    /// Logs a node that belongs to another cluster than this member, and returns whether it does.
    fileprivate func noteIfForeign(_ node: PeerHello, at address: String) -> Bool {
        guard let own = self.configuredCluster, let cluster = node.cluster, cluster != own else { return false }
        self.log(PeerError.otherCluster(cluster, own: own), about: address)
        return true
    }
}

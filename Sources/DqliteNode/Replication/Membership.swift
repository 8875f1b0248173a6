import DqliteProtocol
import DqliteRaft
import DqliteTransport
import Logging
import NIOCore

/// This node's place in its cluster: what it knows about the members, and how it reaches them.
struct Membership: Sendable {
    let driver: RaftDriver
    let greeter: Greeter
    let transport: PeerTransport
    let peers: PeerClient
    let state: Watchers<MemberState>
    let failureDomain: UInt64

    var id: NodeID { self.driver.id }
    var address: String { self.greeter.node.address }
    var logger: Logger { self.driver.logger }

    /// Records the identity and the address that a node has reported.
    func learned(_ node: PeerHello) {
        self.transport.learned(
            NodeID(node.serverID), address: node.address, directory: DirectoryID(rawValue: node.directoryID),
            moves: Moves(bytes: node.moves))
    }

    /// Opens a connection to a member for a snapshot or a database. It begins with a ``Greeting``.
    func connect(to node: NodeID) throws(SnapshotError) -> EventLoopFuture<any Channel> {
        guard let address = self.transport.address(of: node) else {
            throw SnapshotError(.cancelled, "the node is no longer a member")
        }
        return self.peers.dialPeer(address, self.peers.eventLoops.next())
    }

    /// Whether the node belongs to a cluster, as far as it knows.
    ///
    /// A node that receives the log of its cluster also receives old configurations. A configuration does not count if
    /// it belongs to an earlier cluster, or if it names a data directory that the node has lost.
    var isMember: Bool {
        let configuration = self.driver.view.configuration
        guard let own = configuration[self.id], configuration.cluster == self.greeter.cluster else { return false }
        return own.role != .voter || own.directory == nil || own.accepts(self.greeter.node.directory)
    }

    /// Waits until the node has received a configuration that contains it. Returns immediately for a spare, which never
    /// receives one.
    ///
    /// - Returns: `false` if the node has not received such a configuration after `limit`.
    @discardableResult
    func waitForConfiguration(as role: Configuration.Role, atMost limit: Duration? = nil) async throws -> Bool {
        try await self.state.wait(until: { _ in role == .spare || self.isMember }, atMost: limit)
    }

    /// Exchanges greetings with the node at an address, so that both learn each other's address.
    ///
    /// - Returns: The greeting of the other node.
    func introduce(to address: String) async throws -> PeerHello {
        let other = try await self.greeting(at: address, on: self.peers.eventLoops.next()).get()
        self.learned(other)
        return other
    }

    /// Returns the greeting of the node at an address.
    func greeting(at address: String, on eventLoop: any EventLoop) -> EventLoopFuture<PeerHello> {
        self.peers.dialPeer(address, eventLoop).always { [greeter] result in
            if case .failure(let error as TLSFailure) = result { greeter.log(error, about: address) }
        }.flatMap { [greeter] channel in
            greeter.introduce(to: channel).always { _ in channel.close(promise: nil) }
        }
    }

    /// Whether the node is the only voter of its cluster.
    var isAlone: Bool { self.isMember && self.driver.view.configuration.voters == [self.id] }
}

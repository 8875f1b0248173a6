import DqliteFraming
import DqliteProtocol
package import DqliteRaft
import DqliteTransport
package import Logging
package import NIOCore
import Synchronization

/// Introduces this node to other nodes, and decides with which of them it exchanges messages.
///
/// A node without a cluster joins the first cluster whose members contact it. After that, it rejects nodes of other
/// clusters. Until it has a configuration, it can still move to a cluster that was recovered from the first one.
/// A node in repair is not new: it reports no list of members, and joins no unrelated cluster (rule 45).
package final class Greeter: Sendable {
    /// The identity of this node, and its settings for greetings.
    package struct Node: Sendable {
        var id: UInt64
        var address: String
        var directory: DirectoryID
        package var moves = Moves()
        /// The secret of the cluster, or `nil` if none is configured.
        var secret: ClusterSecret?
        /// Whether the node needs a secret, because other machines can reach it.
        var needsSecret = false
        /// Whether all connections use TLS. Without a secret, only the certificate of a node then admits another one.
        var requiresTLS = false
        /// The checksum of the node's first list of members, or zero if it has none: see `Founders`.
        var listChecksum: UInt64 = 0
        /// The newest version that the node supports.
        var version = ClusterVersion.newest
        /// Whether the node has set its old files aside, and has started without a cluster.
        var isRepairing = false
        /// The cluster to which these files belong, or `nil` if it is not known.
        var formerCluster: ClusterID?

        /// Returns `false` if the node's old files belong neither to a cluster, nor to one from which it was recovered.
        func mayJoin(_ cluster: ClusterID) -> Bool {
            self.formerCluster.map { cluster == $0 || cluster.isRecovered(from: $0) } ?? true
        }

        /// Returns `true` if another process runs with a copy of this node's directory, or with its original.
        func isCopy(_ other: PeerHello) -> Bool {
            other.serverID == self.id && other.directoryID == self.directory.rawValue && other.address != self.address
        }

        package init(
            id: UInt64, address: String, directory: DirectoryID, secret: [UInt8]? = nil, needsSecret: Bool = false,
            listChecksum: UInt64 = 0
        ) {
            self.id = id
            self.address = address
            self.directory = directory
            self.secret = secret.map { ClusterSecret($0) }
            self.needsSecret = needsSecret
            self.listChecksum = listChecksum
        }
    }

    private struct State {
        var cluster: ClusterID?
        /// Whether this node has a configuration. While the node catches up, the configuration can belong to an earlier
        /// cluster.
        var isConfigured = false
        /// The newest configuration.
        var newest = Configuration()
        /// A committed configuration, while this node is current.
        var confirmed: Configuration?
        /// The checksum of the node's current list of members, or zero if it has none.
        var listChecksum: UInt64
        /// The checksum of the list that this node has now as a member, or zero. Unlike the other checksum, it does not
        /// say that the list could form a cluster.
        var memberListChecksum: UInt64 = 0
        /// When the last error about each address was logged.
        var logged: [String: ContinuousClock.Instant] = [:]
        /// The last nodes that had the same data directory, and when they have responded.
        var copies: [(node: PeerHello, time: ContinuousClock.Instant)] = []
        /// The addresses of the last nodes of other clusters that have contacted this one, and when they have.
        var foreignCallers: [(address: String, time: ContinuousClock.Instant)] = []
    }

    let node: Node
    private let logger: Logger
    /// Called with the reason when this node must stop, because its cluster conflicts with that of another node.
    private let failed: @Sendable (DqliteNodeError) -> Void
    /// Durably records the cluster that this node joins.
    private let join: @Sendable (ClusterID) throws -> Void
    /// Durably records that the member has moved to an address without this node's directory, and ends the node.
    private let retire: @Sendable (String) -> Void
    private let state: Mutex<State>

    private static let timeout = TimeAmount.seconds(2)
    /// The minimum time between two logged errors about the same address.
    private static let logInterval = Duration.seconds(60)
    private static let maximumLogged = 256
    private static let maximumCopies = 8
    private static let maximumForeignCallers = 8

    /// - Parameter cluster: The cluster of this node if it already has a configuration. Otherwise, `nil`.
    package init(
        _ node: Node, cluster: ClusterID? = nil, logger: Logger,
        failed: @escaping @Sendable (DqliteNodeError) -> Void = { _ in },
        join: @escaping @Sendable (ClusterID) throws -> Void = { _ in },
        retire: @escaping @Sendable (String) -> Void = { _ in }
    ) {
        self.node = node
        self.logger = logger
        self.failed = failed
        self.join = join
        self.retire = retire
        self.state = Mutex(State(cluster: cluster, isConfigured: cluster != nil, listChecksum: node.listChecksum))
    }

    /// The cluster of this node, or `nil` if it does not belong to one yet.
    package var cluster: ClusterID? { self.state.withLock { $0.cluster } }

    /// The cluster of this node, or `nil` if the node has no configuration yet.
    var configuredCluster: ClusterID? { self.state.withLock { $0.isConfigured ? $0.cluster : nil } }

    /// Records the newest configuration of the node's cluster.
    ///
    /// If the node already has a cluster, the configuration does not change it, because a new member of a recovered
    /// cluster also receives configurations of the earlier cluster with the log.
    package func update(_ configuration: Configuration) {
        guard let cluster = configuration.cluster else { return }
        self.state.withLock { state in
            if state.cluster == nil { state.cluster = cluster }
            state.isConfigured = true
            state.newest = configuration
            state.confirmed = nil
        }
    }

    /// Sets the configuration by which this node retires the directories that moves have left behind.
    package func confirm(_ configuration: Configuration?) { self.state.withLock { $0.confirmed = configuration } }

    /// Decides about a message if a move has left its sender or this node behind (rule 83).
    ///
    /// A node that has restarted does not know whether its newest configuration is committed. If it is, the old
    /// directory must be in no majority. If it is not, that directory can be the leader that removes the entry. So only
    /// its votes and acknowledgments are refused.
    ///
    /// - Returns: `false` if the node must ignore the message.
    /// - Throws: The reason to close the connection, so that the sender greets again.
    func accepts(_ message: PeerMessage, from other: PeerHello) throws(PeerError) -> Bool {
        let (newest, confirmed) = self.state.withLock { ($0.newest, $0.confirmed) }
        let countsForMajority: Bool =
            switch message {
            case .raft(.requestVoteResult), .raft(.appendEntriesResult): true
            case .readIndex(.request(let request)): request.term != .zero
            default: false
            }
        if let address = (countsForMajority ? newest : confirmed)?.successor(of: other) {
            throw .leftBehind(movedTo: address)
        }
        return !countsForMajority
            || newest[NodeID(self.node.id)]?.hasLeft(self.node.directory, with: self.node.moves) != true
    }

    /// Sets the checksum of the node's current list of members.
    func setList(checksum: UInt64) { self.state.withLock { $0.listChecksum = checksum } }

    /// Sets the checksum from which a node of an earlier cluster learns that it has the same list (rule 39).
    func setMemberList(checksum: UInt64) { self.state.withLock { $0.memberListChecksum = checksum } }

    /// Reports a node of the same cluster that runs with the same data directory (rule 75).
    func noteCopy(_ node: PeerHello) {
        self.state.withLock { state in
            state.copies.removeAll { $0.node.address == node.address }
            state.copies = state.copies.suffix(Self.maximumCopies - 1) + [(node, .now)]
        }
        self.log(PeerError.copy(node.address), about: node.address)
    }

    /// Names such a node of the last hour. One that a recorded move has left behind cannot vote here, so it counts
    /// only while it keeps responding.
    var copyWarning: String? {
        let (copies, newest) = self.state.withLock { ($0.copies, $0.newest) }
        let copy = copies.last { .now - $0.time < .seconds(newest.successor(of: $0.node) == nil ? 3600 : 5) }
        return copy.map { "\(PeerError.copy($0.node.address))" }
    }

    /// The nodes of other clusters that have contacted this one in the last 10 seconds. They need not be in its list,
    /// as after a recovery that has replaced their machines.
    var foreignCallers: [String] {
        self.state.withLock { $0.foreignCallers }.filter { .now - $0.time < .seconds(10) }.map(\.address)
    }

    private func noteForeignCaller(at address: String) {
        self.state.withLock { state in
            state.foreignCallers.removeAll { $0.address == address }
            state.foreignCallers = state.foreignCallers.suffix(Self.maximumForeignCallers - 1) + [(address, .now)]
        }
    }

    /// Assigns this node to a new cluster.
    ///
    /// - Returns: `false` if the node already belongs to a cluster.
    func found(_ cluster: ClusterID) -> Bool {
        self.state.withLock { state in
            guard state.cluster == nil else { return false }
            state.cluster = cluster
            return true
        }
    }

    /// Returns the greeting for a new connection.
    ///
    /// - Parameter id: The ID of the node that this node expects to reach, or zero to only exchange greetings.
    func greeting(_ side: Greeting.Side, expecting id: UInt64 = 0) throws -> Greeting {
        var random = SystemRandomNumberGenerator()
        var hello = PeerHello()
        hello.serverID = self.node.id
        hello.expectedID = id
        // Only members of the cluster need to know that this node is joining it.
        hello.cluster = side == .connecting && id != 0 ? self.cluster : self.configuredCluster
        hello.directoryID = self.node.directory.rawValue
        // A node without data of its cluster is no reason for a recovered one to stop.
        let isJoining = hello.cluster != self.configuredCluster
        let checksum = self.state.withLock {
            side == .accepting && $0.memberListChecksum != 0 ? $0.memberListChecksum : $0.listChecksum
        }
        hello.listChecksum = self.node.isRepairing || isJoining ? 0 : checksum
        hello.nonce = (0..<Greeting.nonceSize).map { _ in UInt8.random(in: 0...255, using: &random) }
        hello.address = self.node.address
        hello.newestVersion = UInt64(self.node.version.rawValue)
        hello.clusterVersion = UInt64(self.state.withLock { $0.newest.version.rawValue })
        hello.moves = self.node.moves.bytes
        var greeting = try Greeting(side, hello, secret: self.node.secret)
        greeting.confirmed = self.state.withLock { $0.confirmed }
        return greeting
    }

    /// Admits a node that has proved that it knows the secret, or throws the reason for rejecting it. If this node has
    /// no cluster yet, it joins the cluster of a member that contacts it.
    ///
    /// - Parameter isCertified: Whether the other side of an accepted connection has the certificate of a node.
    func admit(_ other: PeerHello, _ side: Greeting.Side, isCertified: Bool = false) throws(PeerError) {
        if self.node.isCopy(other), other.cluster != nil, other.cluster == self.cluster {
            self.noteCopy(other)
        }
        if other.expectedID == other.serverID { throw .seeksOriginal }
        if other.serverID == self.node.id {
            let isItself = other.directoryID == self.node.directory.rawValue && other.address == self.node.address
            throw isItself ? .itself : .sameID(other.serverID)
        }
        if self.node.secret == nil {
            if self.node.needsSecret { throw .noSecret }
            // The connecting side has verified the certificate of the accepting one during the handshake.
            if self.node.requiresTLS, side == .accepting, !isCertified { throw .noNodeCertificate }
        }
        try self.checkVersions(with: other)
        guard let theirs = other.cluster else {
            if side == .accepting, other.expectedID != 0 { throw .noCluster }
            return
        }
        guard self.cluster != nil || self.node.mayJoin(theirs) else { throw .notFormerCluster(theirs) }
        // The other node may expect another node, which had this node's address before.
        let expectsThisNode = side == .accepting && other.expectedID == self.node.id
        let (own, isAlone, isConfigured, listChecksum) = self.state.withLock { state in
            let mayJoin = state.cluster.map { !state.isConfigured && theirs.isRecovered(from: $0) } ?? true
            if mayJoin, expectsThisNode {
                do {
                    // This blocks the event loop, but only when the node joins a cluster. Until then, the node serves
                    // no clients.
                    try self.join(theirs)
                    state.cluster = theirs
                } catch {
                    self.failed(DqliteNodeError(.engine, error))
                }
            }
            let isAlone: Bool = state.newest.servers.map(\.id.rawValue) == [self.node.id]
            return (state.cluster ?? theirs, isAlone, state.isConfigured, state.listChecksum)
        }
        guard theirs != own else {
            if !other.movedTo.isEmpty { self.retire(other.movedTo) }
            guard let address = self.state.withLock({ $0.confirmed })?.successor(of: other) else { return }
            throw .leftBehind(movedTo: address)
        }
        if !isConfigured, theirs.isRecovered(from: own) { throw .recovered }
        if side == .accepting, isConfigured { self.noteForeignCaller(at: other.address.printable) }
        if expectsThisNode, isAlone, theirs.created < own.created {
            let reason =
                "node \(other.serverID) at \(other.address) belongs to an older cluster, which has a member with this "
                + "node's ID; either this node has lost its data and created another cluster, or it has a restored "
                + "backup while the older cluster still runs; \(Self.advice)"
            self.failed(DqliteNodeError(.engine, reason))
        }
        // After a recovery, only the old cluster stops, and only when it has dialed this address itself (rule 39).
        if side == .accepting, isAlone, other.listChecksum != 0, other.listChecksum == listChecksum,
            !theirs.isRelated(to: own)
        {
            // Stop this node too. The other node stops for the same reason, possibly before this node can contact it.
            self.failed(DqliteNodeError(.engine, Self.conflict(other.address, self.node.address)))
        }
        throw .otherCluster(theirs, own: own)
    }

    /// The end of each message about two clusters. No node knows which of them has the data that matters.
    static let advice =
        "keep the data directories of both clusters, because each may have writes that the other lacks, and see "
        + #""Two clusters" in docs/recovery.md"#

    /// Returns the error for two nodes in the list that belong to different clusters.
    static func conflict(_ one: String, _ other: String) -> String {
        "the nodes at \(one) and \(other) belong to different clusters, possibly because one has a restored backup, "
            + "or because each of them ran alone before; \(Self.advice)"
    }

    /// Throws if one of the nodes does not support the version of the cluster in which both are, or that one of them
    /// is joining. A lower version counts as the minimum, because the next leader raises it without asking.
    private func checkVersions(with other: PeerHello) throws(PeerError) {
        let (cluster, required) = self.state.withLock { ($0.cluster, max($0.newest.version, .minimum)) }
        guard cluster == nil || other.cluster == nil || cluster == other.cluster else { return }
        if other.supported < required { throw .olderNode(supported: other.supported, required: required) }
        if self.node.version < other.required {
            throw .newerCluster(supported: self.node.version, required: other.required)
        }
    }

    /// Exchanges greetings on a new connection, and admits the other node. Call this on the connection's event loop.
    ///
    /// - Returns: The connection. If the expected node does not respond or is rejected, the future fails and the
    ///   connection is closed.
    package func greet(_ channel: any Channel, expecting id: UInt64) -> EventLoopFuture<any Channel> {
        self.meet(id, on: channel).map { _ in channel }
    }

    /// Like ``greet(_:expecting:)``, but returns the greeting of the other node.
    func meet(_ id: UInt64, on channel: any Channel) -> EventLoopFuture<PeerHello> {
        self.introduce(to: channel, expecting: id).flatMapThrowing { other in
            do {
                guard other.serverID == id else { throw PeerError.reached(other.serverID) }
                try self.admit(other, .connecting)
                return other
            } catch {
                // If another node responds, log nothing, because the caller may know another address of the expected
                // node.
                if (error as? PeerError)?.isOtherNode != true { self.log(error, about: other.address) }
                channel.close(promise: nil)
                throw error
            }
        }
    }

    /// Exchanges greetings without admitting the other node.
    func introduce(to channel: any Channel, expecting id: UInt64 = 0) -> EventLoopFuture<PeerHello> {
        let promise = channel.eventLoop.makePromise(of: PeerHello.self)
        do {
            let handler = GreetingHandler(try self.greeting(.connecting, expecting: id), promise)
            try channel.pipeline.syncOperations.addHandler(handler)
        } catch {
            promise.fail(error)
        }
        let timeout = channel.eventLoop.scheduleTask(in: Self.timeout) { promise.fail(PeerClientError.timeout) }
        promise.futureResult.whenComplete { result in
            timeout.cancel()
            guard case .failure(let error) = result else { return }
            if error is PeerError || error is TLSFailure {
                self.log(error, about: "\(channel.remoteAddress?.description ?? "")")
            }
            channel.close(promise: nil)
        }
        return promise.futureResult
    }

    /// Logs an error that an operator must fix, usually at most once per minute for each address.
    func log(_ error: any Error, about address: String) {
        // These errors require no action from an operator.
        if let error = error as? PeerError, [.itself, .recovered, .seeksOriginal].contains(error) { return }
        if (error as? TLSFailure)?.isInconclusive == true { return }
        let now = ContinuousClock.now
        let isDue = self.state.withLock { state in
            if let last = state.logged[address], now - last < Self.logInterval { return false }
            if state.logged.count >= Self.maximumLogged { state.logged = [:] }
            state.logged[address] = now
            return true
        }
        guard isDue else { return }
        self.logger.error(
            error is TLSFailure ? "Cannot use TLS with another node" : "Rejected another node",
            metadata: ["server.address": "\(address)", "error": "\(error)"])
    }
}

/// Performs the greeting on a connection that this node has opened, and then removes itself.
final class GreetingHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// The response of a node that requires TLS to a greeting in plain text: the alert "protocol version".
    static let tlsAlert: [UInt8] = [0x15, 3, 3, 0, 2, 2, 70]

    private var greeting: Greeting
    private let promise: EventLoopPromise<PeerHello>
    private var received = ByteBuffer()
    private var hasStarted = false

    init(_ greeting: Greeting, _ promise: EventLoopPromise<PeerHello>) {
        self.greeting = greeting
        self.promise = promise
    }

    func handlerAdded(context: ChannelHandlerContext) { if context.channel.isActive { self.start(context) } }

    func channelActive(context: ChannelHandlerContext) {
        self.start(context)
        context.fireChannelActive()
    }

    /// Sends the greeting once. Both `handlerAdded` and `channelActive` can call this for the same connection.
    private func start(_ context: ChannelHandlerContext) {
        guard !self.hasStarted else { return }
        self.hasStarted = true
        var bytes = context.channel.allocator.buffer(capacity: 256)
        bytes.writeInteger(Preface.raft, endianness: .little)
        bytes.writeImmutableBuffer(self.greeting.hello)
        context.writeAndFlush(self.wrapOutboundOut(bytes), promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.received.receive(self.unwrapInboundIn(data))
        do {
            if self.received.readableBytesView.starts(with: Self.tlsAlert) { throw TLSFailure.required }
            var reply = context.channel.allocator.buffer(capacity: 64)
            let isDone = try self.greeting.receive(&self.received, reply: &reply)
            if reply.readableBytes > 0 { context.writeAndFlush(self.wrapOutboundOut(reply), promise: nil) }
            guard isDone, let other = self.greeting.other else { return }
            // The caller adds another handler for the bytes that follow.
            context.pipeline.syncOperations.removeHandler(self, promise: nil)
            self.promise.succeed(other)
        } catch {
            self.promise.fail(error)
        }
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.promise.fail(PeerClientError.closed)
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        self.promise.fail(error)
        context.close(promise: nil)
    }
}

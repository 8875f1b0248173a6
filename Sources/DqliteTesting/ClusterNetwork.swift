import DqliteNode
import NIOCore
import NIOPosix
import Synchronization

/// The connections of the nodes of a test cluster, which a test can interrupt.
final class ClusterNetwork: Sendable {
    private struct Link {
        /// The node that accepted or opened the connection.
        var owner: UInt64
        /// The node to which `owner` connected, or `nil` if `owner` accepted the connection.
        var target: UInt64?
        var channel: any Channel
        var valve: NIOLoopBound<Valve>
    }

    private struct State {
        var addresses: [UInt64: DqliteAddress] = [:]
        /// Nodes that can neither reach other nodes nor be reached by them.
        var disconnected: Set<UInt64> = []
        /// Nodes that neither clients nor other nodes can reach, because the test has killed them.
        var dead: Set<UInt64> = []
        var paused: Set<UInt64> = []
        var links: [Link] = []

        func allows(from owner: UInt64, to target: UInt64?) -> Bool {
            let nodes = [owner, target].compactMap(\.self)
            if nodes.contains(where: self.dead.contains) { return false }
            return target == nil || !nodes.contains(where: self.disconnected.contains)
        }
    }

    private struct Disconnected: Error {}

    private let state = Mutex(State())

    func address(of id: UInt64) -> DqliteAddress? { self.state.withLock { $0.addresses[id] } }

    func setAddress(_ id: UInt64, _ address: DqliteAddress) { self.state.withLock { $0.addresses[id] = address } }

    // MARK: Interruptions

    func disconnect(_ id: UInt64) {
        self.close { state in
            state.disconnected.insert(id)
            return state.links.filter { $0.target != nil && ($0.owner == id || $0.target == id) }
        }
    }

    func reconnect(_ id: UInt64) { self.state.withLock { _ = $0.disconnected.remove(id) } }

    func kill(_ id: UInt64) {
        self.close { state in
            state.dead.insert(id)
            return state.links.filter { $0.owner == id || $0.target == id }
        }
    }

    func revive(_ id: UInt64) { self.state.withLock { _ = $0.dead.remove(id) } }

    private func close(_ select: (inout State) -> [Link]) {
        for link in self.state.withLock({ select(&$0) }) { link.channel.close(promise: nil) }
    }

    func pause(_ id: UInt64) { self.state.withLock { _ = $0.paused.insert(id) } }

    func resume(_ id: UInt64) {
        let links = self.state.withLock { state in
            state.paused.remove(id)
            return state.links.filter { $0.owner == id }
        }
        for link in links { link.channel.eventLoop.execute { link.valve.value.open() } }
    }

    fileprivate func blocks(from owner: UInt64, to target: UInt64?) -> Bool {
        self.state.withLock { $0.paused.contains(owner) || !$0.allows(from: owner, to: target) }
    }

    // MARK: Connections

    /// Adds a connection that a node has accepted. Call this on the channel's event loop.
    func accept(_ channel: any Channel, by id: UInt64) throws { try self.add(channel, from: id, to: nil) }

    func dial(from id: UInt64, to address: String, on eventLoop: any EventLoop) -> EventLoopFuture<any Channel> {
        guard let address = DqliteAddress(address), let host = address.host, let port = address.port else {
            return eventLoop.makeFailedFuture(Disconnected())
        }
        return ClientBootstrap(group: eventLoop)
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .connect(host: host, port: port)
            .flatMapThrowing { channel in
                let target = self.state.withLock { state in state.addresses.first { $0.value == address }?.key ?? 0 }
                do {
                    try self.add(channel, from: id, to: target)
                } catch {
                    channel.close(promise: nil)
                    throw error
                }
                return channel
            }
    }

    private func add(_ channel: any Channel, from owner: UInt64, to target: UInt64?) throws {
        let valve = Valve(network: self, owner: owner, target: target)
        try channel.pipeline.syncOperations.addHandler(valve, position: .first)
        let link = Link(
            owner: owner, target: target, channel: channel, valve: NIOLoopBound(valve, eventLoop: channel.eventLoop))
        try self.state.withLock { state in
            guard state.allows(from: owner, to: target) else { throw Disconnected() }
            state.links.append(link)
        }
        channel.closeFuture.whenComplete { _ in self.state.withLock { $0.links.removeAll { $0.channel === channel } } }
    }
}

/// Holds back everything that a connection receives and sends while it is interrupted.
///
/// It asks the network each time, because a task on its event loop could run after the test's next request has arrived.
private final class Valve: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let network: ClusterNetwork
    private let owner: UInt64
    private let target: UInt64?
    private var context: ChannelHandlerContext?
    private var isClosed = false
    private var received: [ByteBuffer] = []
    private var written: [(ByteBuffer, EventLoopPromise<Void>?)] = []

    init(network: ClusterNetwork, owner: UInt64, target: UInt64?) {
        self.network = network
        self.owner = owner
        self.target = target
    }

    /// Closes the valve if the connection is interrupted, and returns whether it is closed.
    private func holdsBack() -> Bool {
        if self.network.blocks(from: self.owner, to: self.target) { self.isClosed = true }
        return self.isClosed
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        for (_, promise) in self.written { promise?.fail(ChannelError.ioOnClosedChannel) }
        self.written = []
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard self.holdsBack() else { return context.fireChannelRead(data) }
        self.received.append(self.unwrapInboundIn(data))
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        if !self.isClosed { context.fireChannelReadComplete() }
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard self.holdsBack() else { return context.write(data, promise: promise) }
        self.written.append((self.unwrapOutboundIn(data), promise))
    }

    func flush(context: ChannelHandlerContext) {
        if !self.isClosed { context.flush() }
    }

    func open() {
        guard self.isClosed, let context = self.context else { return }
        self.isClosed = false
        if self.holdsBack() { return }
        let (received, written) = (self.received, self.written)
        self.received = []
        self.written = []
        for (bytes, promise) in written { context.write(self.wrapOutboundOut(bytes), promise: promise) }
        context.flush()
        for bytes in received { context.fireChannelRead(self.wrapInboundOut(bytes)) }
        context.fireChannelReadComplete()
    }
}

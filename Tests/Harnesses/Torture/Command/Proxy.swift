import DqliteFraming
import DqliteNode
import NIOCore
import NIOPosix
import TortureChecks

/// A proxy in front of a node. It forwards data as long as the route table allows it.
struct Proxy: Sendable {
    let port: Int
    private let listener: any Channel

    /// - Parameter target: The port that the node listens on.
    init(of node: Int, target: Int, routes: RouteTable) async throws {
        let listener = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelOption(.autoRead, value: false)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let handler = ProxyHandler(accepting: node, routes: routes, target: target)
                    try channel.pipeline.syncOperations.addHandler(handler)
                }
            }
            .bind(host: "127.0.0.1", port: 0).get()
        self.listener = listener
        self.port = listener.localAddress!.port!
        routes.add(node, at: "127.0.0.1:\(self.port)")
    }

    func close() async { try? await self.listener.close() }
}

/// The handler for one of the two connections of a proxied stream. It forwards received data to the other connection.
final class ProxyHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// The number of buffered bytes at which the proxy stops reading, so that the sender has to wait.
    private static let limit = 256 << 10

    /// The route of arriving data, or `nil` until the first bytes identify the sender.
    private var route: Route?
    private let node: Int
    private let routes: RouteTable
    /// The port of the node, or `nil` once the proxy has started to connect to it.
    private var target: Int?
    private var partner: ProxyHandler?
    private var context: ChannelHandlerContext?
    private var queue: [(due: NIODeadline, bytes: ByteBuffer)] = []
    private var queuedBytes = 0
    private var isReading = false
    /// Whether this connection has been closed.
    private var isEnded = false

    /// Creates the handler for an accepted connection.
    init(accepting node: Int, routes: RouteTable, target: Int) {
        self.node = node
        self.routes = routes
        self.target = target
    }

    /// Creates the handler for the connection to the node.
    private init(from node: Int, to endpoint: Route.Endpoint, routes: RouteTable) {
        self.node = node
        self.route = Route(from: .node(node), to: endpoint)
        self.routes = routes
    }

    /// The sender according to the first bytes, or `nil` if more bytes are needed.
    private var endpoint: Route.Endpoint? {
        var words = ByteBuffer()
        for (_, bytes) in self.queue where words.readableBytes < 16 << 10 { words.writeImmutableBuffer(bytes) }
        // With TLS, a node announces its address in the first record.
        if words.readableBytesView.first.map(ClientHello.begins) == true {
            guard ClientHello.isComplete(words) else { return nil }
            return ClientHello.peer(in: words).flatMap(self.routes.node).map { .node($0) } ?? .clients
        }
        // A connection from another node starts with this word, and its fourth word is the node's ID.
        let preface = withUnsafeBytes(of: Preface.raft.littleEndian) { Array($0) }
        guard preface.starts(with: words.readableBytesView.prefix(8)) else { return .clients }
        guard let id: UInt64 = words.getInteger(at: words.readerIndex + 24, endianness: .little) else { return nil }
        return .node(Int(id) - 1)
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        let handler = NIOLoopBound(self, eventLoop: context.eventLoop)
        let eventLoop = context.eventLoop
        self.routes.listen(ObjectIdentifier(self)) { eventLoop.execute { handler.value.pump() } }
        if context.channel.isActive { self.pump() }
    }

    // Keep buffered data, because the proxy still forwards it after the channel has closed.
    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    func channelActive(context: ChannelHandlerContext) { self.pump() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = self.unwrapInboundIn(data)
        if let route = self.route { return self.enqueue([bytes], on: route, context.eventLoop) }
        self.queue.append((.now(), bytes))
        guard let endpoint = self.endpoint else { return }
        let route = Route(from: endpoint, to: .node(self.node))
        self.route = route
        let first = self.queue.map(\.bytes)
        self.queue = []
        self.enqueue(first, on: route, context.eventLoop)
    }

    private func enqueue(_ pieces: [ByteBuffer], on route: Route, _ eventLoop: any EventLoop) {
        let delay = TimeAmount(self.routes.condition(of: route).delay)
        // Keep the order even if the delay becomes shorter.
        let due = max(.now() + delay, self.queue.last?.due ?? .now())
        for bytes in pieces {
            self.queue.append((due, bytes))
            self.queuedBytes += bytes.readableBytes
        }
        if delay > .zero {
            let handler = NIOLoopBound(self, eventLoop: eventLoop)
            eventLoop.scheduleTask(deadline: due) { handler.value.pump() }
        }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        self.isReading = false
        self.pump()
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) { self.partner?.pump() }

    func channelInactive(context: ChannelHandlerContext) {
        self.isEnded = true
        self.context = nil
        self.pump()
        self.partner?.pump()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    /// Closes the connection and discards buffered data.
    private func finish() {
        self.isEnded = true
        self.queue = []
        self.target = nil
        self.routes.listen(ObjectIdentifier(self), nil)
        self.context?.close(promise: nil)
    }

    /// Forwards as much data as possible.
    private func pump() {
        guard let route = self.route else {
            if self.isEnded { return self.finish() }
            return self.readMore()
        }
        let condition = self.routes.condition(of: route)
        if condition.cut == .broken {
            self.finish()
            self.partner?.finish()
            return
        }
        // Forward nothing, not even a new connection or the end of a connection, so that senders have to wait.
        if condition.cut == .held { return }
        guard let partner = self.partner else {
            if let target = self.target, !self.isEnded { self.connect(to: target) } else { self.finish() }
            return
        }
        guard let onward = partner.context else {
            // The other connection is being opened or has been closed.
            if partner.isEnded { self.finish() }
            return
        }
        var count = 0
        while count < self.queue.count, self.queue[count].due <= .now(), onward.channel.isWritable {
            onward.write(partner.wrapOutboundOut(self.queue[count].bytes), promise: nil)
            self.queuedBytes -= self.queue[count].bytes.readableBytes
            count += 1
        }
        if count > 0 {
            self.queue.removeFirst(count)
            onward.flush()
        }
        if self.isEnded {
            guard self.queue.isEmpty else { return }
            onward.close(promise: nil)
            self.finish()
        } else {
            self.readMore()
        }
    }

    private func readMore() {
        guard !self.isReading, self.queuedBytes < Self.limit, let context = self.context else { return }
        self.isReading = true
        context.read()
    }

    private func connect(to target: Int) {
        guard let context = self.context else { return }
        self.target = nil
        guard let endpoint = self.route?.from else { return }
        let other = ProxyHandler(from: self.node, to: endpoint, routes: self.routes)
        other.partner = self
        self.partner = other
        let both = NIOLoopBound((self, other), eventLoop: context.eventLoop)
        ClientBootstrap(group: context.eventLoop)
            .channelOption(.autoRead, value: false)
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(both.value.1)
                }
            }
            .connect(host: "127.0.0.1", port: target)
            .whenComplete { result in
                let (handler, other) = both.value
                switch result {
                case .success:
                    handler.pump()
                    other.pump()
                case .failure:
                    other.finish()
                    handler.finish()
                }
            }
    }
}

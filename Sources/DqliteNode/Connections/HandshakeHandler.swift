import DqliteEngine
import DqliteFraming
import DqliteProtocol
import Logging
import NIOCore
import NIOPosix

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Reads the first 8 bytes of a connection, which select its protocol, and adds the handler for it.
final class HandshakeHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    /// Returns the handler for a protocol, or `nil` if the node does not support it.
    typealias MakeHandler = (_ word: UInt64) -> (any ChannelHandler)?

    /// How long the node waits for the first bytes.
    private let limit: Duration
    private let connections: Connections
    /// The receiver of messages from other nodes if their connections continue on ``PeerEventLoop``. Otherwise, `nil`.
    private let movedPeers: (any PeerReceiver)?
    private let logger: Logger
    private let makeHandler: MakeHandler
    private var received = ByteBuffer()
    private var timeout: Scheduled<Void>?

    init(
        limit: Duration, connections: Connections, movedPeers: (any PeerReceiver)? = nil, logger: Logger,
        makeHandler: @escaping MakeHandler
    ) {
        self.limit = limit
        self.connections = connections
        self.movedPeers = movedPeers
        self.logger = logger
        self.makeHandler = makeHandler
    }

    /// - Parameter movesPeers: Whether connections from other nodes continue on ``PeerEventLoop``.
    convenience init(node: NodeState, connections: Connections, movesPeers: Bool = false, logger: Logger) {
        let limit = node.timeouts.handshake
        self.init(
            limit: limit, connections: connections, movedPeers: movesPeers ? node.peers : nil, logger: logger
        ) { word in
            switch word {
            case Preface.raft: node.peers.map { PeerHandler(receiver: $0, timeout: limit, logger: logger) }
            case Preface.dqlite: DqliteConnectionHandler(node: node, isLegacy: false, logger: logger)
            case Preface.dqliteLegacy: DqliteConnectionHandler(node: node, isLegacy: true, logger: logger)
            case Preface.protobuf: ProtobufConnectionHandler(node: node, logger: logger)
            default: nil
            }
        }
    }

    func handlerAdded(context: ChannelHandlerContext) {
        let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
        self.timeout = context.eventLoop.scheduleTask(in: TimeAmount(self.limit)) {
            let (handler, context) = bound.value
            handler.logger.debug("Connection closed: no handshake in time")
            context.close(promise: nil)
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.timeout?.cancel()
        self.timeout = nil
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard self.timeout != nil else { return }
        self.received.writeImmutableBuffer(self.unwrapInboundIn(data))
        guard let word = self.received.readInteger(endianness: .little, as: UInt64.self) else { return }
        self.timeout?.cancel()
        self.timeout = nil
        if word == Preface.raft, let peers = self.movedPeers, self.movePeer(context, to: peers) { return }
        guard self.connections.identify(context.channel, as: word == Preface.raft ? .peer : .client) else {
            // Only this encoding has a response that belongs to no request.
            guard word == Preface.protobuf else { return context.close(promise: nil) }
            var failure = ByteBuffer()
            failure.writeEnvelope(Response(body: EngineError.tooManyConnections.response))
            context.write(NIOAny(failure), promise: nil)
            return context.closeAfterWrites()
        }
        guard let handler = self.makeHandler(word) else {
            self.logger.debug("Connection closed: unknown protocol", metadata: ["word": "\(word)"])
            return context.close(promise: nil)
        }
        if word == Preface.raft { PeerEventLoop.share(context.channel) }
        context.replace(self, with: handler, received: self.received)
    }

    /// Continues a connection from another node on ``PeerEventLoop``. A channel cannot change its event loop, so a new
    /// channel uses a duplicate of the socket's descriptor.
    ///
    /// - Returns: `false` if the connection has no socket or the node has no free descriptor.
    private func movePeer(_ context: ChannelHandlerContext, to peers: any PeerReceiver) -> Bool {
        let duplicate = try? context.pipeline.syncOperations.withUnsafeTransportIfAvailable(
            of: NIOBSDSocket.Handle.self
        ) { fcntl($0, F_DUPFD_CLOEXEC, 0) }
        guard let duplicate, duplicate >= 0 else { return false }
        let (connections, logger, received) = (self.connections, self.logger, self.received)
        let timeout = self.limit
        ClientBootstrap(group: PeerEventLoop.group)
            .channelOption(.autoRead, value: false)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    guard connections.add(channel), connections.identify(channel, as: .peer) else {
                        throw ChannelError.ioOnClosedChannel
                    }
                    try channel.pipeline.syncOperations.addHandler(
                        PeerHandler(receiver: peers, timeout: timeout, logger: logger))
                }
            }
            .withConnectedSocket(duplicate)
            .whenComplete { result in
                switch result {
                case .success(let channel):
                    // Nothing was read on the new channel yet, so these bytes are the first.
                    if received.readableBytes > 0 { channel.pipeline.fireChannelRead(received) }
                    channel.setOption(.autoRead, value: true).whenSuccess { channel.read() }
                case .failure(let error): connections.setupFailed(error, on: PeerEventLoop.group.next())
                }
            }
        // The connection stays open, because the new channel has its own descriptor. This channel reads nothing more.
        context.close(promise: nil)
        return true
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        self.logger.debug("Connection failed", metadata: ["error": "\(error)"])
        context.close(promise: nil)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is ShutdownEvent { context.close(promise: nil) }
        context.fireUserInboundEventTriggered(event)
    }
}

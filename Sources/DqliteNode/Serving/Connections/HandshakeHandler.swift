import DqliteEngine
import DqliteFraming
import DqliteMembership
import DqliteProtocol
import DqliteTransport
package import Logging
package import NIOCore

/// Reads the first 8 bytes of a connection, which select its protocol, and adds the handler for it. With TLS, these
/// are the first bytes after its handshake.
final class HandshakeHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    /// An event with the address that another node has announced before its handshake.
    struct AnnouncedPeer { var address: String }

    /// How long the node waits for the first bytes, and then for the greeting of another node.
    private let limit: Duration
    private let connections: Connections
    /// The node, or `nil` if only other nodes may use the connection.
    private let node: NodeState?
    private let peers: (any PeerReceiver)?
    private let requiresTLS: Bool
    private let movePeer: TLSDetector.MovePeer
    private let logger: Logger
    private var received = ByteBuffer()
    private var timeout: Scheduled<Void>?
    /// The other side's certificate, or `nil` if the connection is not encrypted.
    private var certificate: TLSCertificate?
    private var announcedPeer: String?

    init(
        limit: Duration, connections: Connections, node: NodeState? = nil, peers: (any PeerReceiver)?,
        requiresTLS: Bool = false, movePeer: @escaping TLSDetector.MovePeer = { _, _ in false }, logger: Logger
    ) {
        self.limit = limit
        self.connections = connections
        self.node = node
        self.peers = peers
        self.requiresTLS = requiresTLS
        self.movePeer = movePeer
        self.logger = logger
    }

    convenience init(
        node: NodeState, connections: Connections, servesClients: Bool = true,
        movePeer: @escaping TLSDetector.MovePeer = { _, _ in false }, logger: Logger
    ) {
        self.init(
            limit: node.timeouts.handshake, connections: connections, node: servesClients ? node : nil,
            peers: node.peers, requiresTLS: node.security?.mode == .require, movePeer: movePeer, logger: logger)
    }

    func handlerAdded(context: ChannelHandlerContext) {
        let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
        self.timeout = context.eventLoop.scheduleTask(in: TimeAmount(self.limit)) {
            let (handler, context) = bound.value
            handler.logger.debug("Connection closed: no handshake in time")
            context.close(promise: nil)
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) { self.timeout.take()?.cancel() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard self.timeout != nil else { return }
        self.received.writeImmutableBuffer(self.unwrapInboundIn(data))
        let whole = self.received
        guard let word = self.received.readInteger(endianness: .little, as: UInt64.self) else { return }
        self.timeout.take()?.cancel()
        if self.certificate == nil, self.requiresTLS || ClientHello.begins(with: UInt8(truncatingIfNeeded: word)) {
            return self.rejectMismatch(word, whole, context: context)
        }
        if word == TLSFailure.wrongNameNotice, self.certificate != nil {
            let expected = String(decoding: self.received.readableBytesView.prefix(300), as: UTF8.self)
            self.report(
                "wrong name: the client expects \(expected.debugDescription) in this node's certificate", context)
            return context.close(promise: nil)
        }
        if word == Preface.raft, let peers = self.peers {
            if self.certificate == nil, self.movePeer(context, whole) { return }
            return context.replace(self, with: self.handler(for: peers), received: self.received)
        }
        guard self.connections.identify(context.channel, as: .client) else {
            // Only this encoding has a response that belongs to no request.
            guard word == Preface.protobuf else { return context.close(promise: nil) }
            return self.close(context) {
                $0.writeEnvelope(Response(requestID: 0, body: EngineError.tooManyConnections.response))
            }
        }
        guard let handler = self.node.flatMap({ self.handler(for: word, $0, context.remoteAddress) }) else {
            self.logger.debug("Connection closed: unknown protocol", metadata: ["word": "\(word)"])
            return context.close(promise: nil)
        }
        if let certificate, !certificate.isNode, certificate.expiresSoon {
            self.connections.log(
                .expiring, context.channel, ["reason": "the certificate \(certificate.label) \(certificate.expiry)"])
        }
        context.replace(self, with: handler, received: self.received)
    }

    /// Until its greeting has succeeded, the connection counts as silent, so it cannot use up the limit for nodes.
    private func handler(for peers: any PeerReceiver) -> PeerHandler {
        PeerHandler(
            receiver: peers, timeout: self.limit, isCertified: self.certificate?.isNode == true, logger: self.logger
        ) { [connections] channel in
            guard connections.identify(channel, as: .peer) else { return false }
            if !PeerEventLoop.runs(channel) { PeerEventLoop.share(channel) }
            return true
        }
    }

    private func handler(for word: UInt64, _ node: NodeState, _ socket: SocketAddress?) -> (any ChannelHandler)? {
        let address = socket?.ipAddress.map { DqliteAddress.hostname($0, port: socket?.port ?? 0).description }
        let identity = SessionClient(name: self.certificate?.name ?? "", address: address ?? "unknown")
        let isClient: Bool = node.security != nil && self.certificate?.isNode != true
        let client = isClient ? self.certificate?.name ?? "" : nil
        if let report = node.onlyReport {
            return word == Preface.protobuf ? StatusOnlyHandler(node: node, client: client, report: report) : nil
        }
        return switch word {
        case Preface.dqlite, Preface.dqliteLegacy:
            DqliteConnectionHandler(
                node: node, client: client, identity: identity, isLegacy: word != Preface.dqlite, logger: self.logger)
        case Preface.protobuf:
            ProtobufConnectionHandler(node: node, client: client, identity: identity, logger: self.logger)
        default: nil
        }
    }

    /// Tells the other side, in its own protocol, that only one of the two uses TLS.
    private func rejectMismatch(_ word: UInt64, _ bytes: ByteBuffer, context: ChannelHandlerContext) {
        guard self.requiresTLS else {
            self.announcedPeer = ClientHello.peer(in: bytes)
            self.report("the other side uses TLS, but this node has no certificates (--tls-certificate)", context)
            return self.close(context) { $0.writeString("This node does not use TLS.\n") }
        }
        self.report("the other side does not use TLS, which this node requires", context)
        let failure = EngineError(
            code: FailureCode.notAuthorized, reason: .notEncrypted, message: TLSFailure.required.description
        ).response
        self.close(context) { reply in
            switch word {
            case Preface.protobuf: reply.writeEnvelope(Response(requestID: 0, body: failure))
            case Preface.dqlite, Preface.dqliteLegacy: _ = reply.writeDqliteResponse(failure)
            case Preface.raft: reply.writeBytes(GreetingHandler.tlsAlert)
            default: break
            }
        }
    }

    private func close(_ context: ChannelHandlerContext, after write: (inout ByteBuffer) -> Void) {
        var reply = ByteBuffer()
        write(&reply)
        context.write(NIOAny(reply), promise: nil)
        context.closeAfterWrites()
    }

    private func report(_ cause: String, _ context: ChannelHandlerContext) {
        var metadata: Logger.Metadata = ["error": "\(cause)"]
        metadata["peer.address"] = self.announcedPeer.map { "\($0.debugDescription)" }
        self.connections.log(.tls(cause), context.channel, metadata)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if let failure = error as? TLSFailure, !failure.isInconclusive {
            self.report(failure.description, context)
        } else {
            self.logger.debug("Connection failed", metadata: ["error": "\(error)"])
        }
        context.close(promise: nil)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let certificate = event as? TLSCertificate { self.certificate = certificate }
        if let peer = event as? AnnouncedPeer { self.announcedPeer = peer.address }
        if event is ShutdownEvent { context.close(promise: nil) }
        context.fireUserInboundEventTriggered(event)
    }
}

extension PeerReceiver {
    /// Accepts a connection on which only other nodes may send messages.
    ///
    /// - Parameter limit: How long the first bytes and the greeting may take.
    package func accept(_ channel: any Channel, _ connections: Connections, limit: Duration, logger: Logger) throws {
        guard connections.add(channel) else { return channel.close(promise: nil) }
        try channel.pipeline.syncOperations.addHandler(
            HandshakeHandler(limit: limit, connections: connections, peers: self, logger: logger))
    }
}

import DqliteTransport
import Logging
import NIOCore
import NIOPosix
import Synchronization

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The listening socket of a node.
final class Listener: Sendable {
    private let configuration: DqliteNodeConfiguration
    private let logger: Logger
    private let connections: Connections
    /// The state that connections share, or `nil` until ``serve(_:on:)`` is called.
    private let node = Mutex<NodeState?>(nil)
    private let nextConnection = Atomic<UInt64>(1)

    init(configuration: DqliteNodeConfiguration, logger: Logger, connections: Connections) {
        self.configuration = configuration
        self.logger = logger
        self.connections = connections
    }

    /// Binds the socket without accepting connections yet. The node must know the port before it starts.
    func bind(to address: SocketAddress) async throws -> ListeningSocket {
        let group = self.configuration.eventLoops
        let limit = self.configuration.limits.pendingBytesPerConnection
        do {
            let bootstrap = ServerBootstrap(group: group)
                .serverChannelOption(.backlog, value: 128)
                .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
                .serverChannelOption(.autoRead, value: false)
                .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
                .childChannelOption(.writeBufferWaterMark, value: .init(low: limit, high: 4 * limit))
                .childChannelInitializer { channel in
                    channel.eventLoop.makeCompletedFuture { try self.initialize(channel) }
                }
            // Detect unreachable clients early, because they may hold a write lock.
            let configured = ConnectionLoss.keepAlive.reduce(bootstrap) { $0.childChannelOption($1.0, value: $1.1) }
            let bound =
                try self.configuration.listeningSocket.map { configured.withBoundSocket(try Self.duplicate($0)) }
                ?? configured.bind(to: address)
            let channel =
                try await bound
                .flatMapThrowing { [connections] channel in
                    // Only handlers behind NIO's own handler receive its errors.
                    try channel.pipeline.syncOperations.addHandler(AcceptErrorHandler(connections: connections))
                    return channel
                }
                .get()
            return await ListeningSocket(channel, isBorrowed: self.configuration.listeningSocket != nil)
        } catch {
            throw DqliteNodeError(.address, "cannot listen on \(self.configuration.address): \(Self.reason(error))")
        }
    }

    private static func duplicate(_ socket: CInt) throws -> CInt {
        let duplicate = fcntl(socket, F_DUPFD_CLOEXEC, 0)
        guard duplicate >= 0 else { throw IOError(errnoCode: errno, reason: "fcntl") }
        return duplicate
    }

    /// Returns the address on which to listen for a host. Blocks if the host is a name.
    static func address(of host: String, port: Int) throws -> SocketAddress {
        // glibc's resolver rejects or changes a literal address if the machine has no other one of its family.
        try (try? SocketAddress(ipAddress: host, port: port)) ?? .makeAddressResolvingHost(host, port: port)
    }

    /// Returns the address of a socket that the program has bound.
    ///
    /// - Parameter expectedPort: The port in the configuration, or zero for any.
    static func address(of socket: CInt, expectedPort: Int) throws(DqliteNodeError) -> SocketAddress {
        var (storage, size) = (sockaddr_storage(), socklen_t(MemoryLayout<sockaddr_storage>.size))
        let address = withUnsafeMutableBytes(of: &storage) { bytes -> SocketAddress? in
            let common = bytes.assumingMemoryBound(to: sockaddr.self)
            guard getsockname(socket, common.baseAddress, &size) == 0 else { return nil }
            // The family ends the first two bytes on all systems. Naming the field does not always compile, because the
            // compiler can attribute it to one of NIO's C modules.
            let family = bytes.load(fromByteOffset: 2 - MemoryLayout<sa_family_t>.size, as: sa_family_t.self)
            return switch CInt(family) {
            case AF_INET: SocketAddress(bytes.load(as: sockaddr_in.self))
            case AF_INET6: SocketAddress(bytes.load(as: sockaddr_in6.self))
            default: nil
            }
        }
        guard let address, let port = address.port, port != 0 else {
            throw DqliteNodeError(.address, "listeningSocket is \(socket), which is not a bound TCP socket")
        }
        guard expectedPort == 0 || expectedPort == port else {
            throw DqliteNodeError(.address, "listeningSocket has port \(port), but address has port \(expectedPort)")
        }
        return address
    }

    static func reason(_ error: any Error) -> String {
        (error as? IOError).map { String(cString: strerror($0.errnoCode)) } ?? "\(error)"
    }

    /// Starts accepting connections.
    func serve(_ node: NodeState, on channel: any Channel) {
        self.node.withLock { $0 = node }
        channel.setOption(.autoRead, value: true).whenSuccess { channel.read() }
    }

    private func initialize(_ channel: any Channel) throws {
        guard let node = self.node.withLock({ $0 }), self.connections.add(channel) else {
            return channel.close(promise: nil)
        }
        node.metrics.connectionAccepted()
        var logger = self.logger
        logger[metadataKey: "dqlite.connection"] = "\(self.nextConnection.add(1, ordering: .relaxed).oldValue)"
        logger.debug("Connection accepted", metadata: ["client.address": "\(channel.remoteAddress?.description ?? "")"])
        try self.configuration.acceptedChannelInitializer?(channel)
        // The program's own handlers cannot move to another event loop.
        let canMove = self.configuration.acceptedChannelInitializer == nil
        try Self.addHandlers(to: channel, node, self.connections, logger, servesClients: true) {
            [connections, logger] context, received in
            canMove && Self.movePeer(context, received, node, connections, logger)
        }
    }

    private static func addHandlers(
        to channel: any Channel, _ node: NodeState, _ connections: Connections, _ logger: Logger, servesClients: Bool,
        movePeer: @escaping TLSDetector.MovePeer
    ) throws {
        if let tls = node.security?.credentials.current {
            try channel.pipeline.syncOperations.addHandler(TLSDetector(tls, movePeer: movePeer))
        }
        try channel.pipeline.syncOperations.addHandler(
            HandshakeHandler(
                node: node, connections: connections, servesClients: servesClients, movePeer: movePeer, logger: logger))
    }

    /// Continues a connection from another node on ``PeerEventLoop``. A channel cannot change its event loop, so a new
    /// channel uses a duplicate of the socket's descriptor.
    ///
    /// - Parameter received: All bytes that have arrived.
    /// - Returns: `false` if the connection has no socket or the node has no free descriptor.
    private static func movePeer(
        _ context: ChannelHandlerContext, _ received: ByteBuffer, _ node: NodeState, _ connections: Connections,
        _ logger: Logger
    ) -> Bool {
        let duplicate = context.channel.withDescriptor { fcntl($0, F_DUPFD_CLOEXEC, 0) }
        guard let duplicate, duplicate >= 0 else { return false }
        // The connection stays open, because it has another descriptor. This channel reads nothing more.
        context.close(promise: nil)
        ClientBootstrap(group: PeerEventLoop.group)
            .channelOption(.autoRead, value: false)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    guard connections.add(channel) else { throw ChannelError.ioOnClosedChannel }
                    try self.addHandlers(to: channel, node, connections, logger, servesClients: false) { _, _ in false }
                }
            }
            .withConnectedSocket(duplicate)
            .whenComplete { result in
                switch result {
                case .success(let channel):
                    // Nothing was read on the new channel yet, so these bytes are the first.
                    channel.pipeline.fireChannelRead(received)
                    channel.setOption(.autoRead, value: true).whenSuccess { channel.read() }
                case .failure(let error): connections.setupFailed(error, on: PeerEventLoop.group.next())
                }
            }
        return true
    }
}

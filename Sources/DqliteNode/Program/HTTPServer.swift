import DqliteMembership
import Logging
import NIOCore
import NIOHTTP1
import NIOPosix
import Synchronization

/// Serves the probes and the metrics of a node. Each connection carries one request.
final class HTTPServer: Sendable {
    typealias Page = (status: HTTPResponseStatus, text: String)

    /// At this limit, a new connection replaces the oldest one, so that idle connections cannot keep probes out.
    static let maximumConnections = 64
    private static let timeLimit = TimeAmount.seconds(10)

    private let node: DqliteNode
    private let tasks: TaskOwner
    /// The listening socket, and the open connections with the oldest first.
    private let channels = Mutex<(listener: ListeningSocket?, open: [any Channel])>((nil, []))

    private init(node: DqliteNode, tasks: TaskOwner) {
        self.node = node
        self.tasks = tasks
    }

    /// Starts a server, or returns `nil` if the configuration of the node has no address for it.
    static func start(for node: DqliteNode, tasks: TaskOwner) async throws -> HTTPServer? {
        guard let address = node.configuration.httpAddress else { return nil }
        let name = node.configuration.name(of: .http)
        let (host, port) = try address.tcpEndpoint(name, ports: 0...65535)
        let server = HTTPServer(node: node, tasks: tasks)
        do {
            let resolved = try await blocking { try Listener.address(of: host, port: port) }
            let listener = try await ServerBootstrap(group: node.configuration.eventLoops)
                .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
                // Some clients close their side after the request.
                .childChannelOption(.allowRemoteHalfClosure, value: true)
                .childChannelInitializer { channel in
                    channel.eventLoop.makeCompletedFuture { try server.accept(channel) }
                }
                .bind(to: resolved).get()
            let socket = await ListeningSocket(listener)
            server.channels.withLock { $0.listener = socket }
            let bound = DqliteAddress.hostname(host, port: listener.localAddress?.port ?? port)
            node.logger.log(
                level: port == 0 ? .notice : .info, "Serving HTTP", metadata: ["server.address": "\(bound)"])
            return server
        } catch {
            throw DqliteNodeError(.address, "cannot listen on \(address) for \(name): \(Listener.reason(error))")
        }
    }

    func stop() async {
        await self.channels.withLock { $0.listener.take() }?.close()
        for channel in self.channels.withLock({ $0.open }) { channel.close(promise: nil) }
    }

    private func accept(_ channel: any Channel) throws {
        let oldest = self.channels.withLock { channels in
            channels.open.append(channel)
            return channels.open.count > Self.maximumConnections ? channels.open.removeFirst() : nil
        }
        oldest?.close(promise: nil)
        let timeout = channel.eventLoop.scheduleTask(in: Self.timeLimit) { channel.close(promise: nil) }
        channel.closeFuture.whenComplete { _ in
            timeout.cancel()
            self.channels.withLock { $0.open.removeAll { $0 === channel } }
        }
        try channel.pipeline.syncOperations.configureHTTPServerPipeline(withPipeliningAssistance: false)
        try channel.pipeline.syncOperations.addHandler(Handler(server: self))
    }

    private func page(for request: HTTPRequestHead) async -> Page {
        guard request.method == .GET || request.method == .HEAD else { return (.methodNotAllowed, "use GET\n") }
        let notRunning: Page = (.serviceUnavailable, "this node does not serve: \(self.node.outage.reason)\n")
        switch request.uri.prefix(while: { $0 != "?" }) {
        case "/livez": return (.ok, "ok\n")
        case "/readyz":
            guard let member = self.node.member.withLock({ $0 }) else { return notRunning }
            if let obstacle = member.enrollment.obstacle.current { return (.serviceUnavailable, obstacle + "\n") }
            if let obstacle = await member.reporter.obstacleToReadiness() {
                return (.serviceUnavailable, obstacle + "\n")
            }
            let isMigrated: Bool = self.node.unmigrated.withLock { $0.isEmpty }
            return isMigrated ? (.ok, "ok\n") : (.serviceUnavailable, "the migrations are not applied yet\n")
        case "/metrics":
            guard let report = await self.node.reportForMetrics() else { return notRunning }
            let metrics = self.node.clients.withLock { $0 }?.metrics
            return (.ok, PrometheusText(report, metrics, further: await self.node.furtherFigures()).text)
        default: return (.notFound, "this node serves /livez, /readyz, and /metrics\n")
        }
    }

    private func respond(to request: HTTPRequestHead, on channel: any Channel) async {
        let (status, text) = await self.page(for: request)
        var headers: HTTPHeaders = [
            // The version selects the parser of Prometheus.
            "Content-Type": "text/plain; version=0.0.4; charset=utf-8", "Content-Length": "\(text.utf8.count)",
            "Connection": "close",
        ]
        if status == .methodNotAllowed { headers.add(name: "Allow", value: "GET, HEAD") }
        channel.write(
            HTTPServerResponsePart.head(.init(version: .http1_1, status: status, headers: headers)), promise: nil)
        if request.method != .HEAD {
            channel.write(HTTPServerResponsePart.body(.byteBuffer(ByteBuffer(string: text))), promise: nil)
        }
        channel.writeAndFlush(HTTPServerResponsePart.end(nil)).whenComplete { _ in channel.close(promise: nil) }
    }

    private final class Handler: ChannelInboundHandler {
        typealias InboundIn = HTTPServerRequestPart

        private var server: HTTPServer?

        init(server: HTTPServer) { self.server = server }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            guard case .head(let request) = self.unwrapInboundIn(data), let server = self.server.take() else { return }
            let channel = context.channel
            if !server.tasks.start({ await server.respond(to: request, on: channel) }) { context.close(promise: nil) }
        }

        func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
    }
}

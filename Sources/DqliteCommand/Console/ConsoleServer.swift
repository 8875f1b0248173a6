import NIOCore
import NIOHTTP1
import NIOPosix
import Synchronization

/// Serves the console's page on loopback, and only to requests with its token and its own host name.
///
/// The token keeps out the other users of the machine. The host name keeps out a website whose name resolves to
/// loopback. Each connection gets one response.
final class ConsoleServer: Sendable {
    private final class Content: Sendable {
        let token: String = (0..<16).map { _ in String(Int.random(in: 256..<512), radix: 16).dropFirst() }.joined()
        let page: Mutex<HTML>
        let connections = Atomic(0)

        init(_ page: HTML) { self.page = Mutex(page) }

        func response(to request: HTTPRequestHead) -> (HTTPResponseStatus, String) {
            // A forwarded port can have another number.
            let hosts: [Substring] = request.headers["host"].map { $0.prefix { $0 != ":" } }
            guard hosts == ["127.0.0.1"] || hosts == ["localhost"], self.isOwn(request.uri) else {
                return (.forbidden, #"Open the address that "dqlite console" has printed."#)
            }
            guard request.method == .GET else { return (.methodNotAllowed, "The console changes nothing.") }
            return (.ok, ConsoleDocument.around(self.page.withLock { $0 }).markup)
        }

        /// Takes the same time for each wrong token.
        private func isOwn(_ uri: String) -> Bool {
            let own: String.UTF8View = "/?token=\(self.token)".utf8
            return uri.utf8.count == own.count && zip(uri.utf8, own).reduce(0) { $0 | $1.0 ^ $1.1 } == 0
        }
    }

    private final class Handler: ChannelInboundHandler {
        typealias InboundIn = HTTPServerRequestPart
        typealias OutboundOut = HTTPServerResponsePart

        private let content: Content

        init(_ content: Content) { self.content = content }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            guard case .head(let request) = self.unwrapInboundIn(data) else { return }
            let (status, body) = self.content.response(to: request)
            let headers: HTTPHeaders = [
                "Content-Type": "text/\(status == .ok ? "html" : "plain"); charset=utf-8",
                "Content-Length": "\(body.utf8.count)", "Connection": "close", "Cache-Control": "no-store",
                "Content-Security-Policy": ConsoleDocument.policy, "Referrer-Policy": "no-referrer",
                "X-Content-Type-Options": "nosniff",
            ]
            let head = HTTPResponseHead(version: .http1_1, status: status, headers: headers)
            context.write(self.wrapOutboundOut(.head(head)), promise: nil)
            context.write(self.wrapOutboundOut(.body(.byteBuffer(ByteBuffer(string: body)))), promise: nil)
            context.writeAndFlush(self.wrapOutboundOut(.end(nil))).whenComplete { [channel = context.channel] _ in
                channel.close(promise: nil)
            }
        }

        func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
    }

    private static let maximumConnections = 128
    private static let longestConnection: TimeAmount = .seconds(30)

    /// The address of the page, with the token.
    let address: String
    private let content: Content

    /// Listens until the process ends.
    init(port: Int, page: HTML) async throws {
        let content = Content(page)
        let bootstrap = ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelInitializer { channel in
                let limit = channel.eventLoop.scheduleTask(in: Self.longestConnection) { channel.close(promise: nil) }
                channel.closeFuture.whenComplete { _ in
                    limit.cancel()
                    content.connections.subtract(1, ordering: .relaxed)
                }
                guard content.connections.add(1, ordering: .relaxed).newValue <= Self.maximumConnections else {
                    return channel.close()
                }
                return channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.configureHTTPServerPipeline()
                    try channel.pipeline.syncOperations.addHandler(Handler(content))
                }
            }
        do {
            let channel: any Channel = try await bootstrap.bind(host: "127.0.0.1", port: port).get()
            self.address = "http://127.0.0.1:\(channel.localAddress?.port ?? port)/?token=\(content.token)"
        } catch {
            throw Refusal("cannot listen on 127.0.0.1:\(port): \(error); choose another --port")
        }
        self.content = content
    }

    func show(_ page: HTML) { self.content.page.withLock { $0 = page } }
}

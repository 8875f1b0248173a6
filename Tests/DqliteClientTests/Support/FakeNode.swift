import DqliteFraming
import DqliteProtocol
import Logging
import NIOCore
import NIOPosix
import Testing

@testable import DqliteClient

/// A fake node that listens on a loopback address.
///
/// By default, it responds to Open automatically. The test responds to all other requests.
final class FakeNode: Sendable {
    /// A request that the test can respond to.
    struct Exchange: Sendable {
        let request: ReceivedRequest
        let encoding: WireEncoding
        let channel: any Channel

        var body: Request.Body { self.request.body }

        /// The SQL of an ExecSQL, QuerySQL, or Prepare request, or `nil` for other requests.
        var sql: String? {
            switch self.body {
            case .execSQL(let request): request.sql
            case .querySQL(let request): request.sql
            case .prepare(let request): request.sql
            default: nil
            }
        }

        func respond(_ body: Response.Body) throws {
            let frame = try frame(body, to: self.request.requestID, in: self.encoding)
            self.channel.writeAndFlush(frame, promise: nil)
        }

        func close() { self.channel.close(promise: nil) }
    }

    let address: DqliteAddress
    let encoding: WireEncoding

    private let exchanges: AsyncStream<Exchange>

    private init(address: DqliteAddress, encoding: WireEncoding, exchanges: AsyncStream<Exchange>) {
        self.address = address
        self.encoding = encoding
        self.exchanges = exchanges
    }

    /// Returns the next request that the node does not respond to automatically.
    func next() async throws -> Exchange {
        for await exchange in self.exchanges { return exchange }
        throw CancellationError()
    }

    /// Runs a node while `body` uses it.
    ///
    /// - Parameter handling: Responds to a request, or returns `false` to leave it to the test.
    static func with<Value>(
        _ encoding: WireEncoding, respondsToOpen: Bool = true,
        handling: @escaping @Sendable (Exchange) throws -> Bool = { _ in false },
        _ body: (FakeNode) async throws -> Value
    ) async throws -> Value {
        let (stream, continuation) = AsyncStream.makeStream(of: Exchange.self)
        let server = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(
                        FakeNodeHandler(encoding: encoding, respondsToOpen: respondsToOpen) { exchange in
                            if try !handling(exchange) { continuation.yield(exchange) }
                        })
                }
            }
            .bind(host: "127.0.0.1", port: 0).get()
        let port = try #require(server.localAddress?.port)
        let node = FakeNode(
            address: .hostname("127.0.0.1", port: port), encoding: encoding, exchanges: stream)
        do {
            let value = try await body(node)
            try await server.close()
            return value
        } catch {
            try? await server.close()
            throw error
        }
    }

    /// The configuration of connections to this node.
    var configuration: DqliteConnectionConfiguration {
        var configuration = DqliteConnectionConfiguration(encoding: self.encoding.configured)
        // These timeouts expire only in tests that shorten them.
        configuration.callTimeout = .seconds(60)
        configuration.connectTimeout = .seconds(60)
        return configuration
    }

    /// Connects to the node.
    func connect(
        _ configure: (inout DqliteConnectionConfiguration) -> Void = { _ in }
    ) async throws -> DqliteConnection {
        var configuration = self.configuration
        configure(&configuration)
        return try await DqliteConnection.connect(
            to: self.address, database: "test", configuration: configuration, logger: Logger(label: "test"))
    }
}

final class FakeNodeHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    let encoding: WireEncoding
    let respondsToOpen: Bool
    let handle: (FakeNode.Exchange) throws -> Void
    var inbound = ByteBuffer()
    var hasPreface = false

    init(encoding: WireEncoding, respondsToOpen: Bool, handle: @escaping (FakeNode.Exchange) throws -> Void) {
        self.encoding = encoding
        self.respondsToOpen = respondsToOpen
        self.handle = handle
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = self.unwrapInboundIn(data)
        self.inbound.writeBuffer(&bytes)
        do {
            if !self.hasPreface {
                guard let preface = self.inbound.readInteger(endianness: .little, as: UInt64.self) else { return }
                let expected = self.encoding == .dqlite ? Preface.dqlite : Preface.protobuf
                guard preface == expected else { return context.close(promise: nil) }
                self.hasPreface = true
            }
            for request in try takeRequests(from: &self.inbound, encoding: self.encoding) {
                let exchange = FakeNode.Exchange(
                    request: request, encoding: self.encoding, channel: context.channel)
                switch request.body {
                case .open where self.respondsToOpen: try exchange.respondToOpen()
                default: try self.handle(exchange)
                }
            }
        } catch {
            Issue.record(error)
            context.close(promise: nil)
        }
    }
}

extension FakeNode.Exchange {
    /// Opens the database, with the feature that a client demands of the protobuf encoding.
    func respondToOpen(adding features: [Feature] = []) throws {
        let features = self.encoding == .protobuf ? [.sessionState] + features : []
        try self.respond(.database(DatabaseResponse(features: features)))
    }
}

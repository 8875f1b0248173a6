import DqliteFraming
import DqliteProtocol
import DqliteWire
import Logging
import NIOCore
import NIOPosix
import ServiceLifecycle
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

struct RunningNode: Sendable {
    let node: DqliteNode
    let address: DqliteAddress
    let group: ServiceGroup
    let dataDirectory: String

    /// Calls `body` with a new connection after sending the handshake word.
    func connected<Result>(
        _ word: UInt64 = Preface.dqlite, _ body: (TestConnection) async throws -> Result
    ) async throws -> Result {
        try await TestConnection.with(self.address) { connection in
            try await connection.send(ByteBuffer(integer: word, endianness: .little))
            return try await body(connection)
        }
    }

    /// Calls `body` with a connection in the dqlite encoding that has opened the database "test".
    func opened<Result>(_ body: (TestConnection) async throws -> Result) async throws -> Result {
        try await self.connected { connection in
            #expect(try await connection.call(OpenRequest(name: "test")) == DatabaseResponse())
            return try await body(connection)
        }
    }
}

/// Runs a node on a free port and in a temporary directory while `body` runs.
func withNode(
    logger: Logger? = nil, change: @Sendable (inout DqliteNodeConfiguration) -> Void = { _ in },
    _ body: @Sendable @escaping (RunningNode) async throws -> Void
) async throws {
    try await withTemporaryDirectoryAsync { path in
        try await withNode(in: path + "/node", logger: logger, change: change, body)
    }
}

/// Runs a node on a free port while `body` runs.
func withNode(
    in directory: String, logger: Logger? = nil, change: @Sendable (inout DqliteNodeConfiguration) -> Void = { _ in },
    _ body: @Sendable @escaping (RunningNode) async throws -> Void
) async throws {
    var configuration = DqliteNodeConfiguration(
        address: .hostname("127.0.0.1", port: 0), dataDirectory: directory)
    configuration.shrinkLog()
    change(&configuration)
    let logger = logger ?? Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    let node = DqliteNode(configuration: configuration, logger: logger)
    let group = ServiceGroup(services: [node], logger: logger)
    try await withThrowingTaskGroup(of: Void.self) { tasks in
        tasks.addTask { try await group.run() }
        let address = try await node.waitUntilReady()
        try await body(RunningNode(node: node, address: address, group: group, dataDirectory: directory))
        await group.triggerGracefulShutdown()
        try await tasks.waitForAll()
    }
}

extension DqliteNodeConfiguration {
    /// Makes the log's files small, except at full size. A node that restarts reads them to their end.
    mutating func shrinkLog() { self.storage.logSegmentSize = sized(4 << 20, full: self.storage.logSegmentSize) }
}

/// Keeps NIO's receive buffers on their event loop. NIO reuses one when its count of references shows that other
/// threads have dropped it. The thread sanitizer does not see that count, and would report a race.
private final class CopyingHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        context.fireChannelRead(NIOAny(ByteBuffer(bytes: self.unwrapInboundIn(data).readableBytesView)))
    }
}

extension NIOAsyncChannel<ByteBuffer, ByteBuffer> {
    /// Wraps a channel whose bytes a task reads. Call this on the event loop.
    init(copyingFrom channel: any Channel) throws {
        try channel.pipeline.syncOperations.addHandler(CopyingHandler())
        try self.init(wrappingChannelSynchronously: channel)
    }
}

/// A client connection that sends and receives individual messages.
final class TestConnection {
    private var inbound: NIOAsyncChannelInboundStream<ByteBuffer>.AsyncIterator
    private let outbound: NIOAsyncChannelOutboundWriter<ByteBuffer>
    private var received = ByteBuffer()

    private init(
        inbound: NIOAsyncChannelInboundStream<ByteBuffer>.AsyncIterator,
        outbound: NIOAsyncChannelOutboundWriter<ByteBuffer>
    ) {
        self.inbound = inbound
        self.outbound = outbound
    }

    static func with<Result>(
        _ address: DqliteAddress, _ body: (TestConnection) async throws -> Result
    ) async throws -> Result {
        try await self.with(address, initializer: { _ in }, body)
    }

    /// - Parameter initializer: Adds handlers, such as those for TLS.
    static func with<Result>(
        _ address: DqliteAddress, initializer: @escaping @Sendable (any Channel) throws -> Void,
        _ body: (TestConnection) async throws -> Result
    ) async throws -> Result {
        let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .connect(host: address.host!, port: address.port!) { channel in
                channel.eventLoop.makeCompletedFuture {
                    try initializer(channel)
                    return try NIOAsyncChannel(copyingFrom: channel)
                }
            }
        return try await channel.executeThenClose { inbound, outbound in
            try await body(TestConnection(inbound: inbound.makeAsyncIterator(), outbound: outbound))
        }
    }

    func send(_ bytes: ByteBuffer) async throws { try await self.outbound.write(bytes) }

    /// Waits for more bytes.
    ///
    /// - Returns: `false` if the connection has ended.
    private func receive() async -> Bool {
        guard let bytes = try? await self.inbound.next(isolation: #isolation) else { return false }
        self.received.receive(bytes)
        return true
    }

    /// Waits until the node closes the connection. Returns `true` if the node has sent nothing more.
    func isClosed() async -> Bool {
        while await self.receive() {}
        return self.received.readableBytes == 0
    }

    // MARK: dqlite encoding

    func send(_ message: some RequestMessage, revision: UInt8 = 0) async throws {
        var buffer = ByteBuffer()
        try buffer.writeDqliteRequest(message, revision: revision)
        try await self.send(buffer)
    }

    /// Returns the next frame, or `nil` at the end of the connection.
    func frame() async throws -> DqliteFrame? {
        var decoder = DqliteFrameDecoder(maximumBodySize: 1 << 30)
        while true {
            if let frame = try decoder.decode(buffer: &self.received) { return frame }
            guard await self.receive() else { return nil }
        }
    }

    func response<Message: ResponseMessage>(
        _: Message.Type = Message.self, revision: UInt8 = 0
    ) async throws -> Message {
        let frame = try #require(try await self.frame())
        if frame.header.code == ResponseKind.failure.code, Message.kind != .failure {
            let failure: FailureResponse = try frame.message()
            throw TestFailure(failure: failure)
        }
        return try frame.message(revision: revision)
    }

    func call<Message: ResponseMessage>(
        _ request: some RequestMessage, revision: UInt8 = 0, _: Message.Type = Message.self,
        responseRevision: UInt8 = 0
    ) async throws -> Message {
        try await self.send(request, revision: revision)
        return try await self.response(revision: responseRevision)
    }

    @discardableResult
    func exec(_ sql: String, _ parameters: [Value] = []) async throws -> ResultResponse {
        try await self.call(ExecSQLRequest(sql: sql, parameters: parameters))
    }

    /// Returns the values of all rows.
    func query(_ sql: String, _ parameters: [Value] = []) async throws -> [Value] {
        try await self.send(QuerySQLRequest(sql: sql, parameters: parameters))
        var values: [Value] = []
        while true {
            let rows: RowsResponse = try await self.response()
            values += rows.values
            if !rows.more { return values }
        }
    }

    // MARK: Protobuf encoding

    func send(_ request: Request) async throws {
        var buffer = ByteBuffer()
        buffer.writeEnvelope(request)
        try await self.send(buffer)
    }

    /// Returns the next response and its size, including the length prefix, or `nil` at the end of the connection.
    func envelope() async throws -> (response: Response, size: Int)? {
        var decoder = EnvelopeDecoder(maximumSize: 64 << 20)
        while true {
            let before = self.received.readableBytes
            if let envelope = try decoder.decode(buffer: &self.received) {
                return (try envelope.protobufMessage(), before - self.received.readableBytes)
            }
            guard await self.receive() else { return nil }
        }
    }

    func response() async throws -> Response { try #require(try await self.envelope()).response }

    func call(_ request: Request) async throws -> Response.Body? {
        try await self.send(request)
        let response = try await self.response()
        #expect(response.requestID == request.requestID)
        return response.body
    }
}

/// The error that is thrown if the node sends a Failure instead of the expected response.
struct TestFailure: Error, CustomStringConvertible {
    let failure: FailureResponse
    var description: String { "Failure \(self.failure.code): \(self.failure.message)" }
}

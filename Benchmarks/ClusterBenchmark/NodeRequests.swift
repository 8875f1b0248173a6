import DqliteFraming
import DqliteProtocol
import NIOCore
import NIOPosix

/// Requests that do not need an open database. Each request uses its own connection with the dqlite encoding.
struct NodeRequests: Sendable {
    var group: MultiThreadedEventLoopGroup

    /// The node returned a failure or an unexpected response.
    struct RequestFailed: Error { var message: String }

    /// Asks a node for the leader's address. Returns `nil` if the node does not know the leader.
    func leader(accordingTo port: Int) async throws -> String? {
        let answer = try await self.ask(LeaderRequest(), port: port, for: ServerResponse.self)
        return answer.address.isEmpty ? nil : answer.address
    }

    func servers(accordingTo port: Int) async throws -> [Server] {
        try await self.ask(ClusterRequest(format: 1), port: port, for: ServersResponse.self, revision: 1).servers
    }

    /// Adds a node as a spare.
    func add(id: UInt64, address: String, through leader: Int) async throws {
        _ = try await self.ask(
            AddRequest(serverID: id, address: address), port: leader, for: EmptyResponse.self, timeout: .seconds(60))
    }

    /// Makes a node a voter. Waits until the node has received the log.
    func promote(id: UInt64, through leader: Int) async throws {
        _ = try await self.ask(
            AssignRequest(serverID: id, role: .voter), port: leader, for: EmptyResponse.self, timeout: .seconds(60))
    }

    /// Returns the content of the node's database files, or `nil` if the node rejects the request, for example because
    /// it has no such database. The node need not be the leader.
    func dump(_ database: String, of port: Int) async throws -> ByteBuffer? {
        do {
            let answer = try await self.ask(DumpRequest(name: database), port: port, for: FilesResponse.self)
            return ByteBuffer(bytes: answer.files.map(\.content).joined())
        } catch is RequestFailed {
            return nil
        }
    }

    private func ask<Answer: ResponseMessage>(
        _ message: some RequestMessage, port: Int, for answer: Answer.Type, revision: UInt8 = 0,
        timeout: TimeAmount = .seconds(2)
    ) async throws -> Answer {
        var request = ByteBuffer(integer: Preface.dqlite, endianness: .little)
        try request.writeDqliteRequest(message)
        let first = request
        let loop = self.group.next()
        let response = loop.makePromise(of: DqliteFrame.self)
        let channel: any Channel
        do {
            channel = try await ClientBootstrap(group: loop).connectTimeout(timeout)
                .channelInitializer { channel in
                    channel.eventLoop.makeCompletedFuture {
                        try channel.pipeline.syncOperations.addHandler(ResponseHandler(first, response))
                    }
                }
                .connect(host: "127.0.0.1", port: port).get()
        } catch {
            response.fail(error)
            throw error
        }
        let timer = loop.scheduleTask(in: timeout) { response.fail(ChannelError.connectTimeout(timeout)) }
        response.futureResult.whenComplete { _ in
            timer.cancel()
            channel.close(promise: nil)
        }
        let frame = try await response.futureResult.get()
        guard frame.header.code == Answer.kind.code else {
            let failure: FailureResponse? = try? frame.body.dqliteMessage()
            throw RequestFailed(message: failure?.message ?? "unexpected response \(frame.header.code)")
        }
        return try frame.body.dqliteMessage(revision: revision)
    }
}

/// Sends one request and waits for one response frame.
private final class ResponseHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let request: ByteBuffer
    private let response: EventLoopPromise<DqliteFrame>
    private var received = ByteBuffer()
    private var decoder = DqliteFrameDecoder(maximumBodySize: 1 << 24)

    init(_ request: ByteBuffer, _ response: EventLoopPromise<DqliteFrame>) {
        self.request = request
        self.response = response
    }

    func channelActive(context: ChannelHandlerContext) {
        context.writeAndFlush(Self.wrapOutboundOut(self.request), promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var buffer = Self.unwrapInboundIn(data)
        self.received.writeBuffer(&buffer)
        do {
            if let frame = try self.decoder.decode(buffer: &self.received) { self.response.succeed(frame) }
        } catch {
            self.response.fail(error)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        self.response.fail(error)
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) { self.response.fail(ChannelError.eof) }
}

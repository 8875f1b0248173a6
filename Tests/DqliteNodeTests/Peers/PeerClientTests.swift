import DqliteFraming
import DqliteProtocol
import NIOCore
import NIOPosix
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive, .timeLimit(.minutes(1))) struct PeerClientTests {
    /// Runs a server that passes each connection to `accept`.
    private func withServer(
        _ accept: @escaping @Sendable (any Channel) -> Void, _ body: (PeerClient) async throws -> Void
    ) async throws {
        let group = MultiThreadedEventLoopGroup.singleton
        let server = try await ServerBootstrap(group: group)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(Reader(accept: accept))
                }
            }.bind(host: "127.0.0.1", port: 0).get()
        defer { server.close(promise: nil) }
        let address = try #require(server.localAddress)
        try await body(
            PeerClient(dial: { ClientBootstrap(group: $1).connect(to: address) }, usesTLS: false))
    }

    private final class Reader: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer
        let accept: (any Channel) -> Void

        init(accept: @escaping (any Channel) -> Void) { self.accept = accept }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) { self.accept(context.channel) }
    }

    @Test func closedConnectionHintsAtTLS() async throws {
        try await self.withServer {
            $0.close(promise: nil)
        } _: { client in
            let error = await #expect(throws: PeerClientError.self) {
                try await client.askLeader(knownTo: ["seed"], ClusterRequest.members)
            }
            #expect(error?.description.contains("the connection was closed; if the cluster requires TLS") == true)
        }
    }

    @Test func silentNodeCausesTimeout() async throws {
        try await self.withServer { _ in
        } _: { client in
            let error = await #expect(throws: PeerClientError.self) {
                try await client.ask("seed", LeaderRequest(), timeout: .milliseconds(10))
            }
            #expect(error?.description == "no response in time")
        }
    }
}

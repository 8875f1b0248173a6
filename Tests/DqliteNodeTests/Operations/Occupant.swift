import DqliteClient
import NIOCore
import NIOPosix

/// Something that is no node, and has the former address of one.
enum Occupant: CaseIterable {
    case nothing, closes, staysSilent
    /// Stands for a name that leads to the new machine.
    case forwards

    /// Listens at an address while a closure runs.
    func occupy(_ address: DqliteAddress, movedTo target: DqliteAddress, while body: () async throws -> Void)
        async throws
    {
        if self == .nothing { return try await body() }
        let listener = try await ServerBootstrap(group: .singletonMultiThreadedEventLoopGroup)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelInitializer { accepted in
                if self == .closes { return accepted.close() }
                if self == .staysSilent { return accepted.eventLoop.makeSucceededVoidFuture() }
                return ClientBootstrap(group: accepted.eventLoop).connect(host: "127.0.0.1", port: target.port!)
                    .flatMapThrowing { onward in
                        try accepted.pipeline.syncOperations.addHandler(Forwarder(to: onward))
                        try onward.pipeline.syncOperations.addHandler(Forwarder(to: accepted))
                    }
            }.bind(host: "127.0.0.1", port: address.port!).get()
        defer { listener.close(promise: nil) }
        try await body()
        try await listener.close()
    }

    private final class Forwarder: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer
        private let other: any Channel

        init(to other: any Channel) { self.other = other }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            self.other.writeAndFlush(self.unwrapInboundIn(data), promise: nil)
        }

        func channelInactive(context: ChannelHandlerContext) {
            self.other.writeAndFlush(ByteBuffer()).whenComplete { [other] _ in other.close(promise: nil) }
        }
    }
}

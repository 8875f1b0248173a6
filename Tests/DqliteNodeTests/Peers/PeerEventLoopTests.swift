import NIOCore
import NIOPosix
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive, .realTime("UDP")) struct PeerEventLoopTests {
    @Test func clientsRunNoSQLOnEventLoopWithConnectionFromOtherNode() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 2)
        let (loop, other) = (group.next(), group.next())
        func isShared(_ loop: any EventLoop) async throws -> Bool {
            try await loop.submit { PeerEventLoop.isSharedWithCaller }.get()
        }
        var channels: [any Channel] = []
        for _ in 0..<2 {
            channels.append(try await DatagramBootstrap(group: loop).bind(host: "127.0.0.1", port: 0).get())
        }
        #expect(try await !isShared(loop))
        for channel in channels { PeerEventLoop.share(channel) }
        #expect(try await isShared(loop))
        #expect(try await !isShared(other))
        try await channels[0].close()
        #expect(try await isShared(loop))
        try await channels[1].close()
        #expect(try await !isShared(loop))
        try await group.shutdownGracefully()
    }
}

import NIOCore
import NIOEmbedded
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive) struct ConnectionsTests {
    private static func connections(clients: Int, peers: Int = 8) -> Connections {
        var limits = DqliteNodeConfiguration.Limits()
        limits.connections = clients
        limits.peerConnections = peers
        return Connections(limits: limits, metrics: NodeMetrics())
    }

    private static func connect(to connections: Connections) throws -> EmbeddedChannel {
        let channel = EmbeddedChannel()
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        #expect(connections.add(channel))
        return channel
    }

    @Test func clientLimitDoesNotApplyToPeers() throws {
        let connections = Self.connections(clients: 2, peers: 1)
        let clients = try (0..<3).map { _ in connections.identify(try Self.connect(to: connections), as: .client) }
        #expect(clients == [true, true, false])
        let peers = try (0..<2).map { _ in connections.identify(try Self.connect(to: connections), as: .peer) }
        #expect(peers == [true, false])
    }

    @Test func oldestUnidentifiedConnectionIsClosedAtLimit() throws {
        let connections = Self.connections(clients: 2)
        let first = try Self.connect(to: connections)
        let second = try Self.connect(to: connections)
        #expect(first.isActive)
        let third = try Self.connect(to: connections)
        #expect(!first.isActive && second.isActive && third.isActive)
    }

    @Test func closedConnectionsDoNotCountTowardLimit() throws {
        let connections = Self.connections(clients: 1)
        let first = try Self.connect(to: connections)
        #expect(connections.identify(first, as: .client))
        let second = try Self.connect(to: connections)
        #expect(!connections.identify(second, as: .client))
        _ = try first.finish()
        #expect(connections.identify(second, as: .client))
    }
}

import Dqlite
import DqliteTesting
import Foundation
import Logging
import NIOCore
import NIOPosix
import ServiceLifecycle
import Synchronization
import TestSupport
import TestTraits
import Testing

/// Tests how a program connects a node to its own sockets and state.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct EmbeddingTests {
    private let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    /// Inverts all bits in both directions, so that only peers with the same handler understand each other.
    private final class Scrambler: ChannelDuplexHandler {
        typealias InboundIn = ByteBuffer
        typealias OutboundIn = ByteBuffer

        private func inverted(_ bytes: ByteBuffer) -> NIOAny {
            var bytes = bytes
            // Without optimization, a generic loop over the bytes would cost more than the nodes do.
            bytes.withUnsafeMutableReadableBytes { memory in
                guard var byte = memory.baseAddress?.assumingMemoryBound(to: UInt8.self) else { return }
                let end = byte + memory.count
                while byte < end {
                    byte.pointee ^= 0xff
                    byte += 1
                }
            }
            return NIOAny(bytes)
        }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            context.fireChannelRead(self.inverted(self.unwrapInboundIn(data)))
        }

        func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
            context.write(self.inverted(self.unwrapOutboundIn(data)), promise: promise)
        }
    }

    private static let dial: DqliteNodeConfiguration.Dial = { address, eventLoop in
        ClientBootstrap(group: eventLoop)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try channel.pipeline.syncOperations.addHandler(Scrambler()) }
            }
            .connect(host: "127.0.0.1", port: DqliteAddress(address)?.port ?? 0)
    }

    private func running(_ services: [any Service], _ body: () async throws -> Void) async throws {
        let group = ServiceGroup(services: services, logger: self.logger)
        async let running: Void = group.run()
        try await body()
        await group.triggerGracefulShutdown()
        try await running
    }

    /// There are more tenants than a connection keeps sessions for.
    @Test func copiesUseTheirSocketsAndTheirDialFunctionForAllTenants() async throws {
        try await withTemporaryDirectoryAsync { path in
            let sockets = [try LoopbackPort(), try LoopbackPort()]
            defer { withExtendedLifetime(sockets) {} }
            let addresses = sockets.map { DqliteAddress.hostname("127.0.0.1", port: $0.number) }
            let copies = sockets.indices.map { index in
                var configuration = DqliteConfiguration(
                    members: addresses, address: addresses[index], dataDirectory: "\(path)/\(index)")
                configuration.node.listeningSocket = sockets[index].descriptor
                configuration.node.dial = Self.dial
                configuration.node.acceptedChannelInitializer = {
                    try $0.pipeline.syncOperations.addHandler(Scrambler())
                }
                configuration.node.limits.connections = 16
                configuration.node.consensus.electionTimeout = .seconds(2)
                configuration.callTimeout = .seconds(60)
                (configuration.client.probeTimeout, configuration.client.livenessTimeout) = (.seconds(30), .seconds(30))
                return DqliteDatabase("main", configuration: configuration, logger: self.logger)
            }
            let services = copies.map { DqliteDatabase("service", on: $0) }
            try await self.running(copies + services) {
                for copy in copies + services { try await copy.waitUntilReady() }
                let names = (0..<sized(20, full: 140)).map { "tenant-\($0 + 100)" }
                let migrations = DqliteMigrations([DqliteMigration("1", sql: "CREATE TABLE owner (name TEXT)")])
                try await withThrowingTaskGroup(of: Void.self) { group in
                    for (index, name) in names.enumerated() {
                        group.addTask {
                            let tenant = try await copies[index % 2].database(named: name, migrations: migrations)
                            try await tenant.execute("INSERT INTO owner VALUES (\(name))")
                        }
                    }
                    try await group.waitForAll()
                }
                for copy in copies {
                    #expect(try await copy.databaseNames() == names)
                    for name in names {
                        #expect(try await copy.database(named: name).value("SELECT name FROM owner") == name)
                    }
                }
            }
        }
    }

    /// The event loop for the leader's clients is blocked for longer than two checks of its liveness take.
    @Test func slowLeaderKeepsItsClients() async throws {
        let clients = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        try await DqliteTestCluster.with { configuration in
            configuration.acceptedChannelInitializer = nil
            configuration.consensus.electionTimeout = .seconds(5)
            if configuration.id == 1 { configuration.eventLoopGroup = clients }
        } _: { cluster in
            var configuration = DqliteClientConfiguration(seeds: cluster.addresses, database: "test")
            (configuration.livenessTimeout, configuration.probeTimeout) = (.milliseconds(400), .seconds(10))
            configuration.callTimeout = .seconds(30)
            try await DqliteClient.withClient(configuration: configuration, logger: self.logger) { client in
                try await client.withConnection { session in
                    try await session.execute("CREATE TEMP TABLE t (x)")
                    try await clients.next().submit { Thread.sleep(forTimeInterval: 2) }.get()
                    #expect(try await session.value("SELECT count(*) FROM t", as: Int.self) == 0)
                }
            }
        }
        try await clients.shutdownGracefully()
    }

    @Test func nodeRejectsChannelOnAnotherEventLoop() async throws {
        let other = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let (closed, closing) = AsyncStream.makeStream(of: Void.self)
        try await DqliteTestCluster.with(nodes: 1) { cluster in
            try await cluster.start(2) { configuration in
                configuration.start = .wait
                configuration.dial = { address, _ in
                    let connected = ClientBootstrap(group: other)
                        .connect(host: DqliteAddress(address)?.host ?? "", port: DqliteAddress(address)?.port ?? 0)
                    connected.flatMap(\.closeFuture).whenSuccess { closing.finish() }
                    return connected
                }
            }
            let leader = try await DqliteConnection.connect(to: cluster.addresses[0], logger: self.logger)
            try await leader.addMember(2, at: cluster.addresses[1])
            try await leader.assign(.standby, to: 2)
            await leader.close()
            for await _ in closed {}
            #expect(cluster.node(2)?.status?.id == 2)
        }
        try await other.shutdownGracefully()
    }

    @Test func secondRunLeavesTheFirstOneAlone() async throws {
        try await withTemporaryDirectoryAsync { path in
            let database = DqliteDatabase(
                "main", configuration: .init(dataDirectory: path + "/data"), logger: self.logger)
            try await self.running([database]) {
                try await database.waitUntilReady()
                await #expect(throws: DqliteNodeError.self) { try await database.run() }
                let second = Task { await database.client.run() }
                second.cancel()
                await second.value
                #expect(await database.isReady)
            }
        }
    }

    @Test func dialFunctionHasATimeLimit() async throws {
        let pending = MultiThreadedEventLoopGroup.singleton.next().makePromise(of: (any Channel).self)
        defer { pending.fail(CancellationError()) }
        var configuration = DqliteConnectionConfiguration()
        configuration.connectTimeout = .milliseconds(10)
        let plain = configuration
        configuration.dial = { _, _ in pending.futureResult }
        #expect(configuration != plain && Set([configuration, configuration]).count == 1)
        for (port, configuration) in [(1, configuration), (-1, plain), (65_536, plain)] {
            let error = await #expect(throws: DqliteError.self) {
                try await DqliteConnection.connect(
                    to: .hostname("127.0.0.1", port: port), configuration: configuration, logger: self.logger)
            }
            #expect(error?.code == .connectFailed)
        }
    }

    @Test func socketMustBeBoundToTheConfiguredPort() async throws {
        try await withTemporaryDirectoryAsync { path in
            let socket = try LoopbackPort()
            defer { withExtendedLifetime(socket) {} }
            for (descriptor, message) in [
                (-1, "not a bound TCP socket"), (socket.descriptor, "but address has port 1"),
            ] {
                var configuration = DqliteNodeConfiguration(
                    address: .hostname("127.0.0.1", port: 1), dataDirectory: path)
                configuration.listeningSocket = descriptor
                let node = DqliteNode(configuration: configuration, logger: self.logger)
                let error = await #expect(throws: DqliteNodeError.self) { try await node.run() }
                #expect(error?.message.contains(message) == true)
            }
        }
    }

    @Test func nodesPassThroughAllFourStates() async throws {
        try await withTemporaryDirectoryAsync { path in
            let addresses = (0..<2).map { _ in DqliteAddress.hostname("127.0.0.1", port: LoopbackPort.unassigned()) }
            let copies = addresses.indices.map { index in
                let configuration = DqliteConfiguration(
                    members: addresses, address: addresses[index], dataDirectory: "\(path)/\(index)")
                return DqliteDatabase("main", configuration: configuration, logger: self.logger)
            }
            func states(of stream: AsyncStream<DqliteNode.State>) async -> [DqliteNode.State] {
                await stream.reduce(into: []) { $0.append($1) }
            }
            let streams = copies.map { $0.stateChanges() }
            async let first = states(of: streams[0])
            async let second = states(of: streams[1])
            try await self.running(copies) { for copy in copies { try await copy.waitUntilReady() } }
            let histories = await [first, second]
            for history in histories {
                #expect(history.starts(with: [.unavailable, .follower]) && history.last == .unavailable)
            }
            #expect(histories.contains { $0.contains([.candidate, .leader]) })
            #expect(await states(of: copies[0].stateChanges()) == [.unavailable])
        }
    }

    @Test func clientLearnsThatTheNodeHasTooManyConnections() async throws {
        try await withTemporaryDirectoryAsync { path in
            var configuration = DqliteNodeConfiguration(address: .hostname("127.0.0.1", port: 0), dataDirectory: path)
            configuration.limits.connections = 1
            let node = DqliteNode(configuration: configuration, logger: self.logger)
            try await self.running([node]) {
                let address = try await node.waitUntilReady()
                try await DqliteConnection.withConnection(to: address, database: "a", logger: self.logger) { _ in
                    let error = await #expect(throws: DqliteError.self) {
                        try await DqliteConnection.connect(to: address, database: "a", logger: self.logger)
                    }
                    #expect(error?.message?.contains("limit for connections") == true)
                }
            }
        }
    }
}

import Dqlite
import Logging
import NIOCore
import NIOPosix
import ServiceLifecycle
import Synchronization
import TestSupport
import Testing

/// Tests how a program connects a node to its own sockets and state.
@Suite(.timeLimit(.minutes(2)))
struct EmbeddingTests {
    private let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    /// Inverts all bits in both directions, so that only peers with the same handler understand each other.
    private final class Scrambler: ChannelDuplexHandler {
        typealias InboundIn = ByteBuffer
        typealias OutboundIn = ByteBuffer

        private func inverted(_ bytes: ByteBuffer) -> NIOAny {
            NIOAny(ByteBuffer(bytes: bytes.readableBytesView.map(~)))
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
        try await withTemporaryDirectory { path in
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
                let names = (0..<140).map { "tenant-\($0 + 100)" }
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
        try await withTemporaryDirectory { path in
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
        try await withTemporaryDirectory { path in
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
        try await withTemporaryDirectory { path in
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

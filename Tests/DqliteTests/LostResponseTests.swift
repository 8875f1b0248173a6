import Dqlite
import DqliteTesting
import Logging
import NIOCore
import NIOPosix
import Synchronization
import TestTraits
import Testing

/// Tests writes and transactions on connections that break or freeze at a chosen request.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct LostResponseTests {
    enum Fault: CaseIterable {
        case requestLost, responseLost
        /// The response is lost, and the leader dies.
        case leaderLost
    }

    /// Interferes once with the next request that contains a text.
    private final class Trap: Sendable {
        enum Effect { case dropsRequest, dropsResponse, freezes, counts }

        let armed = Mutex<(text: String, effect: Effect)?>(nil)
        /// The number of times that the trap has acted.
        let actions = Atomic(0)

        func wait(forActions count: Int) async throws {
            while self.actions.load(ordering: .relaxed) < count { try await Task.sleep(for: .milliseconds(2)) }
        }
    }

    private final class TrapHandler: ChannelDuplexHandler {
        typealias InboundIn = ByteBuffer
        typealias OutboundIn = ByteBuffer

        private let trap: Trap
        private let closes: Bool
        private var effect: Trap.Effect?

        init(_ trap: Trap, closes: Bool) { (self.trap, self.closes) = (trap, closes) }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            let bytes = self.unwrapInboundIn(data).readableBytesView
            if self.effect == .freezes { return }
            if self.effect == .counts { self.trap.actions.add(1, ordering: .relaxed) }
            self.trap.armed.withLock { armed in
                guard let (text, effect) = armed, bytes.firstRange(of: text.utf8) != nil else { return }
                (self.effect, armed) = (effect, nil)
            }
            if self.effect == .dropsRequest { self.spring(context) } else { context.fireChannelRead(data) }
        }

        func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
            guard self.effect == .dropsResponse else { return context.write(data, promise: promise) }
            promise?.succeed()
            self.spring(context)
        }

        private func spring(_ context: ChannelHandlerContext) {
            self.trap.actions.add(1, ordering: .relaxed)
            if self.closes { context.close(promise: nil) }
        }
    }

    private static let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    private func withClient(_ cluster: DqliteTestCluster, _ body: (DqliteClient) async throws -> Void) async throws {
        var configuration = DqliteClientConfiguration(seeds: cluster.addresses, database: "test")
        configuration.callTimeout = .seconds(60)
        // The response to a check of the leader would spring the trap.
        configuration.livenessTimeout = .seconds(600)
        try await DqliteClient.withClient(configuration: configuration, logger: Self.logger, body)
    }

    private func withCluster(
        nodes: Int = 1, _ body: (DqliteTestCluster, DqliteClient, Trap) async throws -> Void
    ) async throws {
        let trap = Trap()
        try await DqliteTestCluster.with(nodes: nodes) { configuration in
            let accept = configuration.acceptedChannelInitializer
            configuration.acceptedChannelInitializer = { channel in
                try channel.pipeline.syncOperations.addHandler(TrapHandler(trap, closes: nodes == 1))
                try accept?(channel)
            }
        } _: { cluster in
            try await self.withClient(cluster) { client in
                try await client.execute("CREATE TABLE counter AS SELECT 0 AS n")
                try await body(cluster, client, trap)
            }
        }
    }

    private func expectCounter(_ value: Int, _ client: DqliteClient, at: SourceLocation = #_sourceLocation) async throws
    {
        #expect(try await client.value("SELECT n FROM counter", as: Int.self) == value, sourceLocation: at)
    }

    /// Runs a call whose request contains `text` through a fault.
    private func through(
        _ fault: Fault, at text: String, _ call: @escaping @Sendable (DqliteClient) async throws -> Void
    ) async throws {
        try await self.withCluster(nodes: fault == .leaderLost ? 3 : 1) { cluster, client, trap in
            trap.armed.withLock { $0 = (text, fault == .requestLost ? .dropsRequest : .dropsResponse) }
            async let called: Void = call(client)
            try await trap.wait(forActions: 1)
            if fault == .leaderLost { try await cluster.kill(cluster.leader()) }
            try await called
            try await self.expectCounter(1, client)
        }
    }

    @Test(arguments: Fault.allCases) func statementRunsOnce(fault: Fault) async throws {
        try await self.through(fault, at: "UPDATE") { client in
            let result = try await client.execute("UPDATE counter SET n = n + 1")
            #expect(result.changes == 1)
        }
    }

    @Test(arguments: Fault.allCases) func statementReturnsItsOwnRows(fault: Fault) async throws {
        try await self.through(fault, at: "UPDATE") { client in
            let number = try await client.value("UPDATE counter SET n = n + 1 RETURNING n", as: Int.self)
            #expect(number == 1)
        }
    }

    @Test(arguments: Fault.allCases) func batchRunsOnceAndReturnsItsResults(fault: Fault) async throws {
        try await self.through(fault, at: "UPDATE") { client in
            var batch = DqliteBatch()
            let before = batch.add("SELECT n FROM counter")
            let update = batch.add("UPDATE counter SET n = n + 1", requiringChanges: 1)
            let results = try await client.execute(batch)
            #expect(try results[before].value(as: Int.self) == 0 && results[update].result.changes == 1)
        }
    }

    @Test(arguments: Fault.allCases) func transactionCommitsOnce(fault: Fault) async throws {
        try await self.through(fault, at: "COMMIT") { client in
            var runs = 0
            let value = try await client.withTransaction(repeatable: true) { transaction in
                runs += 1
                return try await transaction.value("UPDATE counter SET n = n + 1 RETURNING n", as: Int.self)
            }
            #expect(value == 1)
            #expect(runs == (fault == .requestLost ? 2 : 1))
        }
    }

    @Test func closureDoesNotRunAgainUnlessAllowed() async throws {
        try await self.withCluster { _, client, trap in
            trap.armed.withLock { $0 = ("COMMIT", .dropsRequest) }
            let error = await #expect(throws: DqliteError.self) {
                try await client.withTransaction { try await $0.execute("UPDATE counter SET n = n + 1") }
            }
            #expect(error?.outcome == .notCommitted && error?.canBeRetried == true)
            try await self.expectCounter(0, client)
        }
    }

    /// Without heartbeats, the other client would wait for the idle limit of 60 s, and time out.
    @Test func silentClientLosesWriteLock() async throws {
        try await self.withCluster { cluster, client, trap in
            trap.armed.withLock { $0 = ("n + 100", .freezes) }
            let error = await #expect(throws: DqliteError.self) {
                try await client.withTransaction { transaction in
                    try await transaction.execute("UPDATE counter SET n = n + 100")
                    // The other client is no part of this transaction.
                    try await self.withClient(cluster) { other in
                        try await other.execute("UPDATE counter SET n = n + 1", options: .init(timeout: .seconds(30)))
                    }
                }
            }
            #expect(error?.outcome == .notCommitted)
            try await self.expectCounter(1, client)
        }
    }

    @Test(.realTime("computing that takes time")) func busyNodeDoesNotBlameItsClient() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        defer { group.shutdownGracefully { _ in } }
        let loop = group.next()
        /// Keeps the event loop from reading, because it always has another task.
        @Sendable func occupy(until end: NIODeadline) { if loop.now < end { loop.execute { occupy(until: end) } } }
        try await DqliteTestCluster.with(nodes: 1) { configuration in
            configuration.eventLoopGroup = group
        } _: { cluster in
            try await DqliteConnection.withConnection(
                to: cluster.addresses[0], database: "test", logger: Logger(label: "test")
            ) { connection in
                try await connection.withTransaction { transaction in
                    try await transaction.execute("CREATE TABLE t AS SELECT 7 AS n")
                    // A silent client loses the lock after 2.5 seconds.
                    occupy(until: loop.now + .milliseconds(3500))
                    try await loop.scheduleTask(in: .milliseconds(3500)) {}.futureResult.get()
                }
                #expect(try await connection.value("SELECT n FROM t", as: Int.self) == 7)
            }
        }
    }

    @Test func slowClientKeepsWriteLock() async throws {
        try await self.withCluster { _, client, trap in
            trap.armed.withLock { $0 = ("n + 100", .counts) }
            try await client.withTransaction { transaction in
                try await transaction.execute("UPDATE counter SET n = n + 100")
                // A silent client loses the lock after five intervals.
                try await trap.wait(forActions: 7)
            }
            try await self.expectCounter(100, client)
        }
    }
}

import DqliteProtocol
import DqliteTesting
import Logging
import NIOCore
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import Dqlite
@testable import DqliteClient
@testable import DqliteEngine
@testable import DqliteNode

/// Cancels calls at random times while other calls run.
@Suite(.exclusive, .realTime("thousands of sockets"), .timeLimit(.minutes(2)))
struct CancellationTrialTests {
    /// How the client reaches the node.
    enum Transport: CaseIterable {
        case sameProcess, protobuf, dqlite
    }

    /// A program that cancels calls for months must not run out of connections, sessions, or statements, and must not
    /// block other writers.
    @Test(arguments: Transport.allCases)
    func canceledCallsLeaveNothingBehind(_ transport: Transport) async throws {
        let connections = Atomic(0)
        try await DqliteTestCluster.with(nodes: 1) { configuration in
            let accept = configuration.acceptedChannelInitializer
            configuration.acceptedChannelInitializer = { channel in
                connections.wrappingAdd(1, ordering: .relaxed)
                channel.closeFuture.whenComplete { _ in connections.wrappingSubtract(1, ordering: .relaxed) }
                try accept?(channel)
            }
        } _: { cluster in
            let node = try #require(cluster.node(1))
            let engine = try #require(node.member.withLock { $0?.engines.engine })
            try await self.client(of: node, at: cluster.addresses, transport) { client in
                try await client.execute("CREATE TABLE t (n INTEGER)")
                try await client.execute("INSERT INTO t VALUES (1), (2), (3)")
                try await client.withConnection { connection in
                    try await self.cancelCalls(of: client, connection)
                    // The statements of canceled calls are closed, so their numbers are free again.
                    try await connection.execute("SELECT 1")
                    let statement = try await connection.prepare("SELECT n FROM t")
                    #expect(statement.statementID == 0)
                }
                let count = try await client.withTransaction { transaction in
                    try await transaction.value("SELECT count(*) FROM t", as: Int.self)
                }
                #expect(count == 3, "a canceled transaction was committed")
                // The client keeps some connections and sessions for later calls.
                try await Self.wait { connections.load(ordering: .relaxed) <= 16 && engine.openSessions.count <= 64 }
            }
            try await Self.wait { connections.load(ordering: .relaxed) == 0 && engine.openSessions.isEmpty }
        }
    }

    @Test(arguments: sampled(Transport.allCases))
    func fullQueueAcceptsTheCloseOfAStatement(_ transport: Transport) async throws {
        try await DqliteTestCluster.with(nodes: 1) { cluster in
            try await self.client(of: try #require(cluster.node(1)), at: cluster.addresses, transport) { client in
                try await client.withConnection { connection in
                    let (requester, database) = (connection.requester, connection.databaseID)
                    let statement = try await connection.prepare("SELECT 1")
                    let sql = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n"
                    let endless = try requester.send(
                        ExecSQLRequest(databaseID: UInt64(database), sql: sql), options: .defaults)
                    let filler = ExecSQLRequest(databaseID: UInt64(database), sql: "")
                    for _ in 0..<1100 { requester.post(filler) }
                    let refused = try requester.send(filler, options: .defaults)
                    await #expect(throws: DqliteError.self) { try await refused.end() }
                    let close = try requester.send(
                        FinalizeRequest(databaseID: database, statementID: statement.statementID), options: .defaults)
                    requester.link.cancel(endless.id)
                    try await close.end()
                    #expect(try await connection.prepare("SELECT 2").statementID == statement.statementID)
                }
            }
        }
    }

    private func client(
        of node: DqliteNode, at addresses: [DqliteAddress], _ transport: Transport,
        _ body: (DqliteClient) async throws -> Void
    ) async throws {
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        var configuration = DqliteClientConfiguration(seeds: addresses, database: "test")
        configuration.connection.encoding = transport == .dqlite ? .dqlite : .protobuf
        configuration.callTimeout = .seconds(60)
        configuration.livenessTimeout = .seconds(60)
        // The other cases share the event loops, and can keep them from reading for many seconds.
        configuration.connection.interruptTimeout = .seconds(60)
        let client =
            transport == .sameProcess
            ? DqliteClient(configuration: configuration, logger: logger) { _, limits, eventLoop in
                node.makeCaller(on: eventLoop).map { LocalTransport(caller: $0, limits: limits) }
            } : DqliteClient(configuration: configuration, logger: logger)
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { await client.run() }
            defer { group.cancelAll() }
            try await body(client)
        }
    }

    /// Runs 16 calls at a time, and cancels them in random order.
    private func cancelCalls(of client: DqliteClient, _ connection: DqliteConnection) async throws {
        var random = SeededRandom(seed: 16)
        var calls = (0..<16).map { self.begin($0, client, connection) }
        var canceled = 0
        for _ in 0..<sized(1000, full: 10_000) / Transport.allCases.count {
            let index = random.below(calls.count)
            calls[index].cancel()
            do {
                try await calls[index].value
            } catch let error as DqliteError {
                // A canceled call returns before the node has stopped it, so the node may have to catch up.
                let isAhead = error.code == .tooManyRequests || error.isBusy
                try #require(error.code == .cancelled || isAhead, "\(error)")
                if isAhead { try await Task.sleep(for: .milliseconds(10)) } else { canceled += 1 }
            }
            calls[index] = self.begin(random.below(6), client, connection)
        }
        for call in calls { _ = await call.result }
        #expect(canceled > sized(10, full: 100))
    }

    private func begin(
        _ number: Int, _ client: DqliteClient, _ connection: DqliteConnection
    ) -> Task<Void, any Error> {
        struct Undo: Error {}
        return Task {
            switch number % 6 {
            case 0: _ = try await client.value("SELECT n FROM t WHERE n = 2", as: Int.self)
            case 1: try await client.execute("UPDATE t SET n = n WHERE n = 2")
            case 2:
                do {
                    try await client.withTransaction { transaction in
                        try await transaction.execute("DELETE FROM t")
                        throw Undo()
                    }
                } catch is Undo {}
            case 3: for try await _ in try await client.query("SELECT n FROM t") { break }
            case 4:
                try await client.withConnection { connection in
                    try await connection.withPreparedStatement("SELECT ?") { _ = try await $0.query(1).collect() }
                }
            default:
                try await connection.withPreparedStatement("UPDATE t SET n = ? WHERE n = 3") { try await $0.execute(3) }
            }
        }
    }

    private static func wait(until condition: () -> Bool) async throws {
        while !condition() { try await Task.sleep(for: .milliseconds(5)) }
    }
}

import DqliteProtocol
import NIOCore
import TestSupport
import TestTraits
import Testing

@testable import DqliteClient

/// Cancels calls at exact points in simulated time.
@Suite(.exclusive, .timeLimit(.minutes(2))) struct CancellationTests {
    private struct Undo: Error {}

    /// Runs a call of each kind.
    private static func runCalls(_ client: DqliteClient, _ connection: DqliteConnection) async throws {
        for kind in 0..<6 { try await self.runCall(kind, client, connection) }
    }

    private static func runCall(_ kind: Int, _ client: DqliteClient, _ connection: DqliteConnection) async throws {
        switch kind {
        case 0: try await client.execute("DELETE FROM t")
        case 1: for try await _ in try await client.query("SELECT n FROM t") { break }
        case 2: try await client.withTransaction { try await $0.execute("DELETE FROM t") }
        case 3: _ = try await client.withConnection { try await $0.execute("DELETE FROM t") }
        case 4: _ = try await connection.withPreparedStatement("DELETE FROM t") { try await $0.execute() }
        default:
            do {
                try await client.withTransaction { _ in throw Undo() }
            } catch is Undo {}
        }
    }

    /// Runs a client and a connection that stays open while `body` uses them. Then checks that canceled calls have left
    /// nothing behind, and that the client still works.
    private static func run(
        _ cluster: FakeCluster, _ body: (DqliteClient, DqliteConnection) async throws -> Void
    ) async throws {
        cluster.simulation.latency = .milliseconds(1)
        try await cluster.client { client in
            try await client.withConnection { connection in
                try await body(client, connection)
                try await Self.runCalls(client, connection)
                // Let the last responses and requests arrive.
                await cluster.simulation.eventLoop.wait(for: .seconds(1))
                let sessions = cluster.connections.flatMap(\.sessions.values)
                #expect(sessions.allSatisfy { !$0.isInTransaction && $0.statements.isEmpty })
                // With the dqlite encoding, the client keeps some connections for later calls.
                #expect(sessions.count <= (cluster.encoding == .protobuf ? 2 : 17))
                #expect(cluster.connections.count <= (cluster.encoding == .protobuf ? 1 : 17))
            }
        }
        await cluster.simulation.eventLoop.wait(for: .seconds(1))
        #expect(cluster.connections.isEmpty)
    }

    /// These points cover every `await`: before a request is sent, while the task waits, and after the response.
    @Test(arguments: bothEncodings)
    func callsCanBeCanceledAtEachAwait(_ encoding: WireEncoding) async throws {
        func run(cancelingAt point: Int?) async throws -> Int {
            try await FakeCluster.with(encoding) { cluster in
                var count = 0
                try await Self.run(cluster) { client, connection in
                    let start = cluster.simulation.pointCount
                    let calls = cluster.simulation.task { try await Self.runCalls(client, connection) }
                    if let point { cluster.simulation.atPoint(point) { calls.cancel() } }
                    do {
                        try await calls.value
                    } catch let error as DqliteError {
                        #expect(error.code == .cancelled && point != nil, "\(error) at point \(point ?? 0)")
                    }
                    count = cluster.simulation.pointCount - start
                }
                return count
            }
        }
        for point in 1...(try await run(cancelingAt: nil)) { _ = try await run(cancelingAt: point) }
    }

    /// Cancels 10,000 calls.
    @Test(arguments: bothEncodings)
    func callsCanBeCanceledAtRandom(_ encoding: WireEncoding) async throws {
        try await FakeCluster.with(encoding) { cluster in
            try await Self.run(cluster) { client, connection in
                let canceled = try await withThrowingTaskGroup(of: Int.self) { group in
                    for seed in 0..<UInt64(sized(1, full: 4)) {
                        group.addTask {
                            var random = SeededRandom(seed: seed)
                            var canceled = 0
                            for _ in 0..<1250 {
                                let kind = random.below(6)
                                let call = cluster.simulation.task { try await Self.runCall(kind, client, connection) }
                                cluster.simulation.atPoint(1 + random.below(80)) { call.cancel() }
                                do {
                                    try await call.value
                                } catch let error as DqliteError {
                                    try #require(error.code == .cancelled, "\(error)")
                                    canceled += 1
                                }
                            }
                            return canceled
                        }
                    }
                    return try await group.reduce(0, +)
                }
                #expect(canceled > sized(50, full: 500), "most calls ended before they were canceled")
            }
        }
    }
}

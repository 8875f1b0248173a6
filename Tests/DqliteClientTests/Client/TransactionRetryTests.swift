import DqliteProtocol
import Synchronization
import TestTraits
import Testing

@testable import DqliteClient

@Suite(.exclusive) struct TransactionRetryTests {
    struct ClosureError: Error {}

    /// Runs a transaction in a cluster whose first leader loses leadership when it receives the given statement, and
    /// then responds with the given failure.
    ///
    /// - Parameter confirmsRollback: Whether the node stays the leader instead, so that ROLLBACK succeeds.
    private func run(
        repeatable: Bool, failing sql: String, _ response: Response.Body, confirmsRollback: Bool = false,
        _ body: @escaping @Sendable (DqliteTransaction) async throws -> Void = { try await $0.execute("DELETE FROM t") }
    ) async throws -> (result: Result<Void, any Error>, requests: [String]) {
        let outcome = Mutex<(Result<Void, any Error>, [String])?>(nil)
        try await FakeCluster.with(
            .protobuf,
            respond: { cluster, node, exchange in
                guard node == 0, exchange.sql == sql else { return try exchange.respond(done) }
                if !confirmsRollback { cluster.elect(1) }
                try exchange.respond(response)
            },
            { cluster in
                try await cluster.client { client in
                    do {
                        try await client.withTransaction(repeatable: repeatable) { try await body($0) }
                        outcome.withLock { $0 = (.success(()), cluster.requests) }
                    } catch {
                        outcome.withLock { $0 = (.failure(error), cluster.requests) }
                    }
                }
            })
        return try #require(outcome.withLock { $0 })
    }

    @Test func transactionRunsAgainIfNotCommitted() async throws {
        let second = ["1: BEGIN IMMEDIATE", "1: DELETE FROM t", "1: COMMIT"]
        for (sql, code) in [("DELETE FROM t", UInt64(10250)), ("DELETE FROM t", 516), ("COMMIT", 10506)] {
            let (result, requests) = try await self.run(
                repeatable: true, failing: sql, failure(code, "no", .notCommitted))
            #expect(throws: Never.self) { try result.get() }
            #expect(requests.suffix(3) == second[...])
            #expect(requests.contains("0: ROLLBACK"))
        }
    }

    @Test func transactionDoesNotRunAgainWithoutPermissionOrReason() async throws {
        for (repeatable, sql, response) in [
            (false, "DELETE FROM t", failure(10250, "not leader", .notCommitted)),
            (true, "COMMIT", failure(10506, "leadership lost", .unknown)),
            (true, "DELETE FROM t", failure(2067, "UNIQUE constraint failed", .notCommitted)),
        ] {
            let (result, requests) = try await self.run(
                repeatable: repeatable, failing: sql, response, confirmsRollback: repeatable && sql != "COMMIT")
            let error = #expect(throws: DqliteError.self) { try result.get() }
            #expect(error?.outcome == (sql == "COMMIT" ? .unknown : .notCommitted))
            #expect(requests.count { $0.contains("BEGIN") } == 1)
        }
    }

    @Test func errorOfClosureIsNotRetried() async throws {
        let (result, requests) = try await self.run(
            repeatable: true, failing: "DELETE FROM t", failure(10250, "not leader", .notCommitted),
            confirmsRollback: true
        ) { transaction in
            do { try await transaction.execute("DELETE FROM t") } catch { throw ClosureError() }
        }
        #expect(throws: ClosureError.self) { try result.get() }
        #expect(requests.count { $0.contains("BEGIN") } == 1)
    }

    /// If the client did not reject these calls, they would wait until their timeout of 60 seconds.
    @Test func clientRejectsItsOwnUseInsideTransaction() async throws {
        try await FakeCluster.with(.protobuf) { cluster in
            try await cluster.client { client in
                try await client.withTransaction { _ in
                    async let child: Void = {
                        let error = await #expect(throws: DqliteError.self) {
                            try await client.execute("DELETE FROM t")
                        }
                        #expect(error?.code == .transactionInProgress && error?.outcome == .notCommitted)
                    }()
                    await child
                    await #expect(throws: DqliteError.self) { try await client.withTransaction { _ in } }
                    // The closure can use another client.
                    try await cluster.client { other in try await other.execute("DELETE FROM u") }
                }
                try await client.execute("DELETE FROM v")
            }
            #expect(
                cluster.requests == ["0: BEGIN IMMEDIATE", "0: DELETE FROM u", "0: COMMIT", "0: DELETE FROM v"])
        }
    }

    /// Without monitoring, the statement would wait until its timeout of 60 seconds.
    @Test func silentLeaderIsNoticedInsideTransaction() async throws {
        try await FakeCluster.with(
            .protobuf,
            respond: { cluster, node, exchange in
                guard node == 0, exchange.sql == "DELETE FROM t" else { return try exchange.respond(done) }
                cluster.state.withLock {
                    $0.silent = [0]
                    $0.leader = 1
                }
            },
            { cluster in
                try await cluster.client {
                    $0.livenessTimeout = .milliseconds(20)
                    // Long enough for the other node to respond on a busy machine.
                    $0.probeTimeout = .seconds(2)
                } _: { client in
                    try await client.withTransaction(repeatable: true) { transaction in
                        _ = try await transaction.execute("DELETE FROM t")
                    }
                }
                #expect(cluster.requests.suffix(3) == ["1: BEGIN IMMEDIATE", "1: DELETE FROM t", "1: COMMIT"])
            })
    }
}

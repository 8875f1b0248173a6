import CoreMetrics
import DqliteTesting
import InMemoryTracing
import MetricsTestKit
import TestTraits
import Testing
import Tracing

@Suite(.exclusive, .timeLimit(.minutes(2)))
struct TelemetryTests {
    @Test func callsCreateSpansAndMetricsWithoutValues() async throws {
        let (tracer, metrics) = (InMemoryTracer(), TestMetrics())
        let secret = "correct horse"
        let address = try await withTracer(tracer) {
            try await withMetricsFactory(metrics) {
                try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([])) { cluster, database in
                    try await database.execute("CREATE TABLE t (text TEXT UNIQUE)")
                    tracer.clearFinishedSpans()
                    try await database.withTransaction { transaction in
                        try await transaction.execute("INSERT INTO t VALUES (\(secret))")
                    }
                    #expect(try await database.value("SELECT text FROM t", as: String.self) == secret)
                    _ = try? await database.execute("INSERT INTO t VALUES (\(secret))")
                    // SQLite's message quotes the parameter.
                    _ = try? await database.query("SELECT '{}' ->> \("$" + secret)")
                    return cluster.addresses[0]
                }
            }
        }
        let spans = tracer.finishedSpans
        try #require(
            spans.map(\.operationName) == [
                "dqlite.execute", "dqlite.transaction", "dqlite.query", "dqlite.execute", "dqlite.query",
            ])
        #expect(spans[0].parentSpanID == spans[1].spanID && spans[1].parentSpanID == nil)
        #expect(spans[0].attributes.get("db.query.text") == .string("INSERT INTO t VALUES (?)"))
        #expect(spans[0].attributes.get("db.namespace") == .string("test"))
        #expect(spans.map { $0.status?.code } == [nil, nil, nil, .error, .error])
        #expect(spans[3].attributes.get("error.type") == .string("SQLITE_CONSTRAINT_UNIQUE"))
        #expect(spans[3].attributes.get("db.response.status_code") == .string("2067"))
        for span in [spans[0], spans[1], spans[3]] {
            #expect(span.attributes.get("server.address") == address.host.map { .string($0) })
            #expect(span.attributes.get("server.port") == address.port.map { .int64(Int64($0)) })
        }
        let timers = ["query", "execute"].map { [("operation", $0)] }
        let statements = try timers.flatMap { try metrics.expectTimer("dqlite_client_call_duration", $0).values }
        let conventional = try metrics.expectTimer("db.client.operation.duration", [("db.system.name", "sqlite")])
        #expect(statements.count >= 5 && conventional.values.sorted() == statements.sorted())
        #expect(!String(reflecting: spans).contains(secret))

        #expect(try metrics.expectCounter("dqlite_client_calls", [("operation", "execute")]).totalValue == 3)
        #expect(
            try metrics.expectTimer("dqlite_client_call_duration", [("operation", "transaction")]).values.count == 1)
        let failed = [("operation", "execute"), ("error", "SQLITE_CONSTRAINT_UNIQUE")]
        #expect(try metrics.expectCounter("dqlite_client_calls_failed", failed).totalValue == 1)
    }

    @Test func queryThatFailsAfterItsFirstRowsCounts() async throws {
        let (tracer, metrics) = (InMemoryTracer(), TestMetrics())
        let query: DqliteQuery = """
            WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)
            SELECT zeroblob(100000), iif(i < 100, 0, json('{' || i)) FROM n
            """
        try await withTracer(tracer) {
            try await withMetricsFactory(metrics) {
                try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([])) { _, database in
                    tracer.clearFinishedSpans()
                    for try await _ in try await database.query(query) { break }
                    let rows = try await database.query(query)
                    await #expect(throws: DqliteError.self) { try await rows.collect() }
                }
            }
        }
        #expect(tracer.finishedSpans.map { $0.attributes.get("error.type") } == [nil, .string("SQLITE_ERROR")])
        let failed = [("operation", "query"), ("error", "SQLITE_ERROR")]
        #expect(try metrics.expectCounter("dqlite_client_calls_failed", failed).totalValue == 1)
    }
}

import DqliteClient
import DqliteNode
import DqliteTesting
import Logging
import TestTraits
import Testing

/// A planned stop lets transactions of up to two seconds finish, and is not delayed by others (rule 30).
@Suite(.exclusive, .serialized, .timeLimit(.minutes(3))) struct PlannedStopTests {
    private static let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    /// How long a slow transaction waits between its statements. A busy machine adds to it in real time.
    private static let pause = Duration.milliseconds(isTimeSimulated ? 1800 : 700)

    /// Runs `body` with three connections to the leader, and a function that stops it and returns how long that took.
    private static func withLeader(
        of nodes: Int = 3, shutdown: Duration = .seconds(10),
        _ body: (DqliteTestCluster, [DqliteConnection], @escaping @Sendable () async -> Duration) async throws -> Void
    ) async throws {
        let configure: @Sendable (inout DqliteNodeConfiguration) -> Void = { $0.timeouts.shutdown = shutdown }
        try await DqliteTestCluster.with(nodes: nodes, configure: configure) { cluster in
            let leader = try await cluster.leader()
            var connections: [DqliteConnection] = []
            for _ in 0..<3 {
                connections.append(
                    try await DqliteConnection.connect(
                        to: cluster.addresses[Int(leader) - 1], database: "test", logger: Self.logger))
            }
            try await connections[0].execute("CREATE TABLE t (a)")
            try await body(cluster, connections) { await ContinuousClock().measure { await cluster.stop(leader) } }
            for connection in connections { await connection.close() }
        }
    }

    private static func rows(in cluster: DqliteTestCluster) async throws -> [Int] {
        if cluster.ids.isEmpty { try await cluster.start(1) }
        let configuration = DqliteClientConfiguration(seeds: cluster.addresses, database: "test")
        return try await DqliteClient.withClient(configuration: configuration, logger: Self.logger) { client in
            var rows: [Int] = []
            for try await row in try await client.query("SELECT a FROM t") { rows.append(try row.decode(Int.self)) }
            return rows
        }
    }

    @Test(arguments: [1, 3], ["BEGIN", "BEGIN IMMEDIATE"])
    func slowTransactionCommitsAndNoOtherBegins(nodes: Int, begin: String) async throws {
        try await Self.withLeader(of: nodes) { cluster, connections, stop in
            try await connections[0].execute(DqliteQuery(unsafeSQL: begin))
            try await connections[0].execute("INSERT INTO t VALUES (1)")
            async let stopped = stop()
            try await Task.sleep(for: Self.pause / 2)
            async let late = connections[1].execute("BEGIN")
            try await Task.sleep(for: Self.pause / 2)
            try await connections[0].execute("INSERT INTO t VALUES (2); COMMIT")
            do {
                _ = try await late
                Issue.record("a transaction has begun that cannot commit")
            } catch let error as DqliteError {
                #expect(error.outcome == .notCommitted)
            }
            let duration = await stopped
            if isTimeSimulated { #expect(duration < .milliseconds(2800)) }
            #expect(try await Self.rows(in: cluster) == [1, 2])
        }
    }

    @Test func readerCanAwaitAWriterThatBeginsLate() async throws {
        try await Self.withLeader { cluster, connections, stop in
            try await connections[0].execute("BEGIN; SELECT * FROM t")
            async let stopped = stop()
            try await Task.sleep(for: Self.pause)
            try await connections[1].execute("BEGIN IMMEDIATE; INSERT INTO t VALUES (1)")
            try await connections[0].execute("COMMIT")
            try await Task.sleep(for: Self.pause)
            try await connections[1].execute("COMMIT")
            _ = await stopped
            #expect(try await Self.rows(in: cluster) == [1])
        }
    }

    @Test func scriptIsNotCutBetweenItsTransactions() async throws {
        try await Self.withLeader { cluster, connections, stop in
            try await connections[0].execute("BEGIN IMMEDIATE")
            async let stopped = stop()
            async let waiter = try? connections[1].execute("BEGIN IMMEDIATE")
            try await Task.sleep(for: Self.pause)
            try await connections[0].execute("COMMIT; INSERT INTO t VALUES (1); BEGIN; INSERT INTO t VALUES (2); END")
            _ = await (stopped, waiter)
            #expect(try await Self.rows(in: cluster) == [1, 2])
        }
    }

    @Test func idleTransactionsDelayNothing() async throws {
        try await Self.withLeader { cluster, connections, stop in
            try await connections[0].execute("BEGIN; SELECT * FROM t")
            try await connections[1].execute("BEGIN; INSERT INTO t VALUES (1)")
            try await Task.sleep(for: .milliseconds(2100))
            let duration = await stop()
            if isTimeSimulated { #expect(duration < .seconds(1)) }
            #expect(try await Self.rows(in: cluster) == [])
        }
    }

    @Test(arguments: [1, 10]) func endlessTransactionIsRolledBack(shutdown: Int) async throws {
        try await Self.withLeader(shutdown: .seconds(shutdown)) { cluster, connections, stop in
            try await connections[0].execute("BEGIN IMMEDIATE")
            async let stopped = stop()
            let error = await #expect(throws: DqliteError.self) {
                while true {
                    try await connections[0].execute("INSERT INTO t VALUES (1)")
                    try await Task.sleep(for: .milliseconds(50))
                }
            }
            #expect(error?.outcome == .notCommitted)
            let duration = await stopped
            if isTimeSimulated { #expect(duration < .seconds(min(shutdown, 4))) }
            #expect(try await Self.rows(in: cluster) == [])
        }
    }
}

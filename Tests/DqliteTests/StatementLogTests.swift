import Dqlite
import DqliteTesting
import InMemoryTracing
import Logging
import Synchronization
import TestTraits
import Testing
import Tracing

/// Records the lines about statements. Its level can change while loggers use it.
private final class StatementLines: LogHandler {
    private let level = Mutex(Logger.Level.info)
    private let lines = Mutex<[[String: String]]>([])

    var logLevel: Logger.Level {
        get { self.level.withLock { $0 } }
        set { self.level.withLock { $0 = newValue } }
    }
    var metadata: Logger.Metadata {
        get { [:] }
        set {}
    }
    subscript(metadataKey _: String) -> Logger.Metadata.Value? {
        get { nil }
        set {}
    }

    func log(event: LogEvent) {
        guard let metadata = event.metadata, metadata["dqlite.caller"] != nil else { return }
        let line: [String: String] = metadata.mapValues { "\($0)" }
        self.lines.withLock { $0.append(line) }
    }

    /// Returns the lines since the last call.
    func take() -> [[String: String]] {
        self.lines.withLock { lines in
            defer { lines = [] }
            return lines
        }
    }

    /// Checks that the lines since the last call have these statements, each with a duration and a caller in this file.
    @discardableResult
    func expect(_ statements: [String], sourceLocation: SourceLocation = #_sourceLocation) -> [[String: String]] {
        let lines: [[String: String]] = self.take()
        let logged: [String] = lines.map { $0["dqlite.statement", default: ""] }
        let expected: [String] = statements.map { "\"" + $0 + "\"" }
        #expect(logged == expected, sourceLocation: sourceLocation)
        let file: String = #fileID
        for line in lines {
            let (caller, time) = (line["dqlite.caller", default: ""], line["dqlite.microseconds", default: ""])
            let hasValue: Bool = line.values.contains { $0.contains("secret") }
            #expect(caller.hasPrefix(file) && Int(time) != nil && !hasValue, "\(line)", sourceLocation: sourceLocation)
        }
        return lines
    }
}

@Suite(.exclusive, .timeLimit(.minutes(2)))
struct StatementLogTests {
    private static let migrations = DqliteMigrations([
        DqliteMigration("0001_create_note", sql: "CREATE TABLE note (text TEXT CHECK (text <> 'bad secret'))")
    ])
    private static let insert = "INSERT INTO note VALUES (?)"
    private static let count = "SELECT count(*) FROM note"

    /// Runs `body` with a cluster whose log has the level `debug` from now on.
    private func withLog(
        nodes: Int = 1, _ body: (DqliteTestCluster, StatementLines) async throws -> Void
    ) async throws {
        let log = StatementLines()
        let logger = Logger(label: "test") { _ in log }
        try await DqliteTestCluster.withDatabases(nodes: nodes, migrations: Self.migrations, logger: logger) {
            cluster in
            try await cluster.database(1).execute("DELETE FROM note")
            log.expect([])
            log.logLevel = .debug
            try await body(cluster, log)
        }
    }

    private func checkCalls(of database: any DqliteQueryable, _ log: StatementLines) async throws {
        let secret = "secret"
        try await database.execute("INSERT INTO note VALUES (\(secret))")
        // Once the node has compiled a query, it runs it without a request.
        for _ in 0..<2 { _ = try await database.value("SELECT count(*) FROM note", as: Int.self) }
        log.expect([Self.insert, Self.count, Self.count])

        try await database.write { transaction in
            _ = try await transaction.execute("INSERT INTO note VALUES ('secret')")
        }
        _ = try await database.read { try await $0.value("SELECT count(*) FROM note", as: Int.self) }
        log.expect([Self.insert, Self.count])

        var batch = DqliteBatch()
        batch.add("INSERT INTO note VALUES (\(secret))", file: #fileID, line: 1)
        batch.add("DELETE FROM note", file: #fileID, line: 2)
        _ = try await database.execute(batch)
        let lines: [[String: String]] = log.expect([Self.insert, "DELETE FROM note"])
        let file: String = #fileID
        let callers: [String] = lines.compactMap { $0["dqlite.caller"] }
        let positions: [String] = lines.compactMap { $0["dqlite.batch"] }
        #expect(callers == ["\(file):1", "\(file):2"])
        #expect(positions == ["1/2", "2/2"])
    }

    @Test func leaderAndFollowerLogEachStatementOnce() async throws {
        try await self.withLog(nodes: 3) { cluster, log in
            for id in cluster.ids { try await self.checkCalls(of: cluster.database(id), log) }
        }
    }

    @Test(arguments: [false, true])
    func clientAndConnectionLogEachStatementOnce(usesDqliteEncoding: Bool) async throws {
        try await self.withLog { cluster, log in
            var configuration = DqliteClientConfiguration(
                seeds: cluster.addresses, database: try cluster.database(1).name)
            configuration.connection.encoding = usesDqliteEncoding ? .dqlite : .protobuf
            let logger = Logger(label: "test") { _ in log }
            try await DqliteClient.withClient(configuration: configuration, logger: logger) { client in
                try await self.checkCalls(of: client, log)
                try await client.withConnection { connection in
                    try await self.checkCalls(of: connection, log)
                    let statement = try await connection.prepare(Self.insert)
                    try await statement.execute("secret")
                    try await statement.close()
                }
            }
            log.expect([Self.insert])
        }
    }

    @Test func spansDoNotChangeTheLog() async throws {
        let tracer = InMemoryTracer()
        try await withTracer(tracer) {
            try await self.withLog { cluster, log in
                let database = try cluster.database(1)
                try await self.checkCalls(of: database, log)
                _ = try await database.withOptimisticTransaction(repeatable: true) { snapshot, batch in
                    let count = try await snapshot.value("SELECT count(*) FROM note", as: Int.self)
                    batch.add("INSERT INTO note VALUES (\(count))")
                }
                log.expect([Self.count, Self.insert])
            }
        }
        let names: [String] = tracer.finishedSpans.map(\.operationName)
        #expect(names.contains("dqlite.query"))
    }

    @Test func liveQueryIsLoggedWithoutProbes() async throws {
        try await self.withLog { cluster, log in
            let database = try cluster.database(1)
            let isReady: Bool = await database.isReady
            #expect(isReady)
            let counts = database.observe { try await $0.value("SELECT count(*) FROM note", as: Int.self) }
            for try await _ in counts { break }
            log.expect([Self.count])
        }
    }

    @Test func failuresShowTheirCodesWithoutValues() async throws {
        try await self.withLog { cluster, log in
            let database = try cluster.database(1)
            _ = try? await database.execute("INSERT INTO note VALUES ('bad secret')")
            _ = try? await database.execute("INSERT INTO note VALUES ('it's secret')")
            var batch = DqliteBatch()
            batch.add("DELETE FROM note")
            batch.add("INSERT INTO note VALUES ('bad secret')")
            _ = try? await database.execute(batch)
            let codes: [String] = log.expect([Self.insert, "INSERT …", Self.insert]).compactMap { $0["error"] }
            #expect(codes == ["SQLITE_CONSTRAINT_CHECK", "SQLITE_ERROR", "SQLITE_CONSTRAINT_CHECK"])

            let failsLate: DqliteQuery = """
                WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)
                SELECT zeroblob(100000), iif(i < 100, 0, json('{' || i)) FROM n
                """
            let rows = try await database.query(failsLate)
            _ = try? await rows.collect()
            let late: [String] = log.take().map { $0["error", default: ""] }
            #expect(late == ["SQLITE_ERROR"])
        }
    }

    @Test func textIsEscapedAndBounded() async throws {
        try await self.withLog { cluster, log in
            let database = try cluster.database(1)
            let name = String(repeating: "a", count: 2000)
            _ = try await database.value(DqliteQuery(unsafeSQL: "SELECT 1 AS " + name), as: Int.self)
            _ = try await database.value("SELECT 1 AS [a\nb] -- secret", as: Int.self)
            try await database.execute("DELETE FROM note; INSERT INTO note VALUES ('secret')")
            let cut: String = "SELECT ? AS " + String(name.prefix(1012)) + " …"
            log.expect([cut, #"SELECT ? AS [a\nb]"#, "DELETE FROM note; …"])
        }
    }
}

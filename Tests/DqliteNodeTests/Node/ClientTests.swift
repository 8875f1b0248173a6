import DqliteClient
import DqliteNode
import Foundation
import Logging
import TestSupport
import TestTraits
import Testing

/// Tests `DqliteClient` with real servers.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct ClientTests {
    #if os(Linux)
        /// Runs each test that has a server as its argument.
        @Test(.realTime("a node of C dqlite"), TestServer.needsCDqlite)
        func nodeOfCDqliteBehavesTheSame() async throws {
            try await self.clientRunsStatementsAndTransactions(.cDqlite)
            try await self.valuesAndErrorsAreTheSame(.cDqlite)
            try await self.manyParametersHaveCorrectValues(.cDqlite)
            try await self.writeReturnsRowsOrFails(.cDqlite)
            try await self.unfinishedTransactionIsRolledBack(.cDqlite)
            try await self.concurrentTransactionsLoseNoUpdate(.cDqlite)
            try await self.connectionStaysUsableAfterUnreadResult(.cDqlite)
            try await self.serverDescribesCluster(.cDqlite)
            try await self.clientReconnectsToRestartedServer(.cDqlite)
        }
    #endif

    @Test(arguments: TestServer.ours)
    func clientRunsStatementsAndTransactions(_ server: TestServer) async throws {
        try await server.client { client in
            try await client.execute("CREATE TABLE t (n INTEGER)")
            try await client.withTransaction { transaction in
                for number in 0..<3 { try await transaction.execute("INSERT INTO t VALUES (\(number))") }
            }
            var sum = 0
            for try await number in try await client.query("SELECT n FROM t").decode(Int.self) {
                sum += number
                let result = try await client.execute("UPDATE t SET n = n WHERE n = \(number)")
                #expect(result.changes == 1)
            }
            #expect(sum == 3)
            try await client.withConnection { connection in
                try await connection.execute("CREATE TEMP TABLE mine (n)")
                #expect(try await connection.query("SELECT * FROM mine").collect().isEmpty)
            }
            let error = await #expect(throws: DqliteError.self) { try await client.query("SELECT * FROM mine") }
            #expect(error?.code == .sqlite)
        }
    }

    @Test(arguments: TestServer.ours)
    func valuesAndErrorsAreTheSame(_ server: TestServer) async throws {
        try await server.client { client in
            try await client.execute(
                "CREATE TABLE t (a INTEGER UNIQUE, b REAL, c TEXT, d BLOB CHECK (length(d) < 9), e)")
            let blob: [UInt8] = [0, 1, 255]
            try await client.execute(
                "INSERT INTO t VALUES (\(Int.min), \(0.1), \("a😀"), \(blob), \(Int?.none)), (NULL, NULL, '', x'', 1)")
            let rows = try await client.query("SELECT * FROM t ORDER BY e").decode(
                (Int?, Double?, String, [UInt8], Int?).self
            ).collect()
            #expect(rows.map(\.0) == [.min, nil] && rows.map(\.1) == [0.1, nil] && rows.map(\.2) == ["a😀", ""])
            #expect(rows.map(\.3) == [blob, []] && rows.map(\.4) == [nil, 1])
            let unique = await #expect(throws: DqliteError.self) {
                try await client.execute("INSERT INTO t (a) VALUES (\(Int.min))")
            }
            #expect(unique?.isUniqueViolation == true && unique?.outcome == .notCommitted)
            let check = await #expect(throws: DqliteError.self) {
                try await client.execute("UPDATE t SET d = zeroblob(9)")
            }
            #expect(check?.isCheckViolation == true && check?.outcome == .notCommitted)
            let syntax = await #expect(throws: DqliteError.self) { try await client.query("SELEC 1") }
            #expect(syntax?.server?.extendedResultCode == 1 && syntax?.message == #"near "SELEC": syntax error"#)
            // The error follows rows that the server has already sent or prepared.
            let late = await #expect(throws: DqliteError.self) {
                try await client.query("SELECT abs(a) FROM (SELECT 1 AS a UNION ALL SELECT a FROM t)").collect()
            }
            #expect(late?.message == "integer overflow")
        }
    }

    /// C dqlite 1.11 would store wrong values if a statement had more than 255 parameters.
    @Test(arguments: TestServer.ours)
    func manyParametersHaveCorrectValues(_ server: TestServer) async throws {
        try await server.client { client in
            try await client.execute("CREATE TABLE t (a INTEGER, b TEXT)")
            try await client.withTransaction { transaction in
                try await transaction.insert(into: "t", columns: ["a", "b"], rows: (1...1000).map { ($0, "\($0)") })
            }
            let sums = try await client.query("SELECT sum(a), sum(b) FROM t").decode((Int, Double).self).collect()
            #expect(sums.count == 1 && sums[0] == (500_500, 500_500))
            do {
                try await client.execute("INSERT INTO t (a, b) \(rows: (1...150).map { ($0, "x") })")
                #expect(try await client.value("SELECT sum(a) FROM t WHERE b = 'x'", as: Int.self) == 11_325)
            } catch let error as DqliteError {
                #expect(error.code == .invalidQuery && server.encoding == .dqlite, "\(error)")
                #expect(try await client.value("SELECT count(*) FROM t", as: Int.self) == 1000)
            }
        }
    }

    /// C dqlite 1.11 would not commit such a write, and would crash at the next one.
    @Test(arguments: TestServer.ours)
    func writeReturnsRowsOrFails(_ server: TestServer) async throws {
        try await server.client { client in
            try await client.execute("CREATE TABLE t (n INTEGER)")
            do {
                #expect(try await client.value("INSERT INTO t VALUES (7) RETURNING n", as: Int.self) == 7)
            } catch let error as DqliteError {
                #expect(error.code == .invalidQuery && server.encoding == .dqlite, "\(error)")
                try await client.execute("INSERT INTO t VALUES (7)")
            }
            #expect(try await client.values("SELECT n FROM t", as: Int.self).collect() == [7])
        }
    }

    /// A closure that throws, and a canceled task, must leave neither changes nor the write lock behind.
    @Test(arguments: TestServer.ours)
    func unfinishedTransactionIsRolledBack(_ server: TestServer) async throws {
        struct Undo: Error {}
        try await server.client { client in
            try await client.execute("CREATE TABLE t (n INTEGER)")
            await #expect(throws: Undo.self) {
                try await client.withTransaction { transaction in
                    try await transaction.execute("INSERT INTO t VALUES (1)")
                    throw Undo()
                }
            }
            let (started, start) = AsyncStream.makeStream(of: Void.self)
            let task = Task {
                try await client.withTransaction { transaction in
                    try await transaction.execute("INSERT INTO t VALUES (2)")
                    start.finish()
                    try await Task.sleep(for: .seconds(60))
                }
            }
            for await _ in started {}
            task.cancel()
            await #expect(throws: CancellationError.self) { try await task.value }
            try await client.withTransaction { transaction in
                try await transaction.execute("INSERT INTO t VALUES (3)")
                try? await transaction.withTransaction { nested in
                    try await nested.execute("INSERT INTO t VALUES (4)")
                    throw Undo()
                }
            }
            #expect(try await client.values("SELECT n FROM t", as: Int.self).collect() == [3])
        }
    }

    /// C dqlite rejects a second writer immediately, so the client has to retry.
    @Test(arguments: TestServer.ours)
    func concurrentTransactionsLoseNoUpdate(_ server: TestServer) async throws {
        try await server.client { client in
            try await client.execute("CREATE TABLE t (n INTEGER)")
            try await client.execute("INSERT INTO t VALUES (0)")
            try await withThrowingTaskGroup(of: Void.self) { group in
                for _ in 0..<4 {
                    group.addTask {
                        for _ in 0..<5 {
                            try await client.withTransaction(repeatable: true) { transaction in
                                let number = try await transaction.value("SELECT n FROM t", as: Int.self)
                                try await transaction.execute("UPDATE t SET n = \(number + 1)")
                            }
                        }
                    }
                }
                try await group.waitForAll()
            }
            #expect(try await client.value("SELECT n FROM t", as: Int.self) == 20)
        }
    }

    /// The result is larger than the client's window, so the client reads it in parts.
    @Test(arguments: TestServer.ours)
    func connectionStaysUsableAfterUnreadResult(_ server: TestServer) async throws {
        try await server.connection { connection in
            let numbers: DqliteQuery = """
                WITH n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 20000)
                SELECT i, 'some more text' FROM n
                """
            #expect(try await connection.query(numbers).decode((Int, String).self).collect().count == 20_000)
            for try await _ in try await connection.query(numbers) { break }
            let sum = try await connection.withPreparedStatement("SELECT ? + ?") { statement in
                #expect(statement.parameterCount == 2)
                return try await statement.query(1, 2).decode(Int.self).collect()
            }
            #expect(sum == [3])
        }
    }

    @Test(arguments: TestServer.ours)
    func serverDescribesCluster(_ server: TestServer) async throws {
        try await server.connection { connection in
            let leader = try #require(await connection.leader())
            #expect(leader.id == 1 && leader.role == .voter)
            #expect(try await connection.cluster() == [leader])
            #expect(try await connection.describe().failureDomain == 0)
            try await connection.execute("CREATE TABLE t (n INTEGER)")
            #expect(try await connection.dump().map(\.name) == ["test", "test-wal"])
        }
    }

    /// A program that imports both modules can pass servers between client and node without converting them.
    @Test func clientAndNodeShareServerType() async throws {
        try await withNode { running in
            let server: DqliteServer = try #require(running.node.status?.servers.first)
            try await DqliteConnection.withConnection(
                to: server.address, database: "test", logger: Logger(label: "test")
            ) { connection in
                #expect(try await connection.leader() == server)
                let servers: [DqliteServer] = try await connection.cluster()
                #expect(servers == [server])
                let configuration = DqliteNodeConfiguration(
                    address: server.address, dataDirectory: running.dataDirectory + "-2")
                let second = DqliteNode(configuration: configuration, logger: Logger(label: "test"))
                try second.bootstrap(servers: servers)
            }
        }
    }

    @Test(arguments: TestServer.ours)
    func clientReconnectsToRestartedServer(_ server: TestServer) async throws {
        try await withTemporaryDirectoryAsync { path in
            let address = DqliteAddress.hostname("127.0.0.1", port: LoopbackPort.unassigned())
            try await server.client(of: address) { client in
                try await server.run(in: path, at: address) { _ in
                    try await client.execute("CREATE TABLE t (n INTEGER)")
                    try await client.execute("INSERT INTO t VALUES (7)")
                }
                // The client retries the query until the server has restarted.
                let numbers = Task { try await client.query("SELECT n FROM t").decode(Int.self).collect() }
                try await server.run(in: path, at: address) { _ in
                    let numbers = try await numbers.value
                    #expect(numbers == [7])
                }
            }
        }
    }
}

import DqliteEngine
import DqliteProtocol
import TestTraits
import Testing

/// Callers in the same process run short reads on their own thread.
@Suite(.exclusive, .realTime("threads that race")) struct ImmediateReadTests {
    @Test func compiledReadRunsOnCallingThread() throws {
        let sql = "SELECT a, b, 2.5, NULL FROM t WHERE a >= ? AND ? = 'é' ORDER BY a"
        let database = try TestDatabase(compiling: sql, [.integer(1), .text("é")])
        #expect(
            try database.run(sql, [.integer(1), .text("é")]) == [
                [.integer(1), .text("é"), .real(2.5), .null], [.integer(2), .blob([0, 0xff]), .real(2.5), .null],
            ])
        #expect(try database.run(sql, [.integer(3), .text("é")]) == [])
        // The session reports the error.
        #expect(try database.run(sql, [.integer(1), .text("é"), .null]) == nil)
        #expect(try database.run(sql, [.integer(1)]) == nil)
    }

    @Test func readSeesAcknowledgedWritesAndNewColumns() throws {
        let sql = "SELECT * FROM t WHERE a = 1"
        let database = try TestDatabase(compiling: sql)
        try database.session.exec("UPDATE t SET b = 'new' WHERE a = 1")
        #expect(try database.run(sql) == [[.integer(1), .text("new")]])
        try database.session.exec("ALTER TABLE t ADD COLUMN c DEFAULT 3")
        #expect(try database.run(sql) == nil, "SQLite has to compile the statement again")
        try database.compile(sql)
        #expect(try database.run(sql) == [[.integer(1), .text("new"), .integer(3)]])
    }

    @Test func readWithDateRunsOnCallingThreadOnlyIfTheDateIsAllowed() throws {
        let (sql, date) = ("SELECT a FROM t WHERE a > ? AND b < ?", Value.iso8601("2027-01-01 00:00:00"))
        let database = try TestDatabase(compiling: sql, [.integer(0), .null])
        #expect(try database.run(sql, [.integer(0), date]) == nil, "the statement is not judged yet")
        try database.compile(sql, [.integer(0), date])
        #expect(try database.run(sql, [.integer(0), date]) == [])
        #expect(try database.run(sql, [date, date]) == nil)
        try database.session.exec("DROP TABLE t; CREATE TABLE t (a INTEGER PRIMARY KEY, b INTEGER)")
        try database.compile(sql, [.integer(0), .null])
        #expect(try database.run(sql, [.integer(0), .null]) == [])
        #expect(try database.run(sql, [.integer(0), date]) == nil)
    }

    @Test func readNeedsLease() throws {
        let sql = "SELECT b FROM t WHERE a = 1"
        let database = try TestDatabase(compiling: sql)
        database.engine.log.change { $0.holdsLease = false }
        #expect(try database.run(sql) == nil)
        database.engine.log.change { $0.holdsLease = true }
        #expect(try database.run(sql) == [[.text("é")]])
    }

    @Test func otherStatementsRunInSession() throws {
        let large = "SELECT b FROM t ORDER BY a"
        let database = try TestDatabase(compiling: large)
        #expect(try database.run(large, sizeLimit: 7) == nil)
        let counts = try (0..<20).map { _ in try database.run(large)?.count ?? -1 }
        #expect(counts.first == -1 && counts.last == 2, "the statement is tried again later")
        // Only the session knows that this statement has to fail.
        for _ in 0..<3 { #expect(failure { try database.session.query("SELECT changes()") } != nil) }
        #expect(try database.run("SELECT changes()") == nil)
        for sql in ["INSERT INTO t (b) VALUES (1) RETURNING a", "SELECT count(*) FROM t"] {
            try database.compile(sql)
            #expect(try database.run(sql) == nil, "\(sql)")
        }
        #expect(try database.session.query("SELECT count(*) FROM t").rows == [[.integer(5)]])
    }

    @Test(arguments: [WireEncoding.dqlite, .protobuf])
    func responseEqualsThatOfSession(encoding: WireEncoding) throws {
        let engine = try TestEngine()
        let session = try engine.session("test", encoding)
        try session.exec(
            """
            CREATE TABLE t (a INTEGER PRIMARY KEY, b, time DATETIME, flag BOOLEAN);
            INSERT INTO t VALUES (1, 'é', 1700000000, 1), (2, x'00ff', '2026-01-01 10:00:00', 0), (3, 2.5, NULL, NULL)
            """)
        let queries: [(String, [Value])] = [
            ("SELECT * FROM t ORDER BY a", []),
            ("SELECT b, b AS \"\" FROM t WHERE a = ? OR b = ?", [.integer(2), .text("é")]),
            ("SELECT a FROM t WHERE a > ?", [.integer(3)]), ("SELECT 1 WHERE ? IS NULL", [.null]),
        ]
        for (sql, parameters) in queries {
            // The last run examines the program.
            for _ in 0..<3 { _ = try session.query(sql, parameters) }
            let request = QuerySQLRequest(sql: sql, parameters: parameters)
            let expected = try session.start(request, immediately: false)
            _ = expected.waitForEnd()
            #expect(try session.runImmediately(request).map { [$0] } == expected.now.parts, "\(sql)")

            let statement = try session.prepare(sql).statementID
            for _ in 0..<3 { _ = try session.query(statement, parameters) }
            let prepared = QueryRequest(statementID: statement, parameters: parameters)
            #expect(try session.runImmediately(prepared).map { [$0] } == expected.now.parts, "prepared: \(sql)")
        }
    }

    @Test func sessionRunsReadsThatDependOnIt() throws {
        let sql = "SELECT b FROM t WHERE a = 1"
        let database = try TestDatabase(compiling: sql)
        let request = QuerySQLRequest(sql: sql)
        #expect(try database.session.runImmediately(request) != nil)
        #expect(try database.session.runImmediately(QuerySQLRequest(sql: sql, parameters: [.null])) == nil)
        #expect(try database.session.runImmediately(QueryRequest(statementID: 7)) == nil)
        let writer = try database.engine.session("test", .protobuf)
        #expect(try writer.runImmediately(request) != nil)
        try writer.exec("BEGIN; UPDATE t SET b = 'new' WHERE a = 1")
        #expect(try writer.runImmediately(request) == nil, "the transaction sees its own changes")
        try writer.exec("ROLLBACK")
        #expect(try writer.runImmediately(request) != nil)
        #expect(try writer.runImmediately(request, sizeLimit: 5) == nil)
        writer.close()
        #expect(try writer.runImmediately(request) == nil)
    }
}

extension TestSession {
    /// Returns the body of the response, or `nil` if the request has to run in another way.
    fileprivate func runImmediately<Message: RequestMessage>(
        _ message: Message, sizeLimit: Int = 1000
    ) throws -> [UInt8]? {
        if !self.session.isOver { self.waitUntilIdle() }
        var response: [UInt8] = []
        let isComplete = try self.bytes(message).bytes.withUnsafeBytes { bytes in
            self.session.run(Message.kind, revision: 0, request: bytes, sizeLimit: sizeLimit, isCurrent: false) {
                capacity, body in
                var part = [UInt8](repeating: 0, count: capacity)
                let count = part.withUnsafeMutableBytes(body)
                response += part.prefix(count)
            }
        }
        return isComplete ? response : nil
    }
}

/// A database with a single read connection.
private struct TestDatabase {
    let engine: TestEngine
    let session: TestSession

    /// Creates a table, and runs a query until it can run on the calling thread.
    init(compiling sql: String, _ parameters: [Value] = []) throws {
        self.engine = try TestEngine()
        self.session = try self.engine.session("test", .protobuf, isStateless: true)
        try self.session.exec(
            "CREATE TABLE t (a INTEGER PRIMARY KEY, b); INSERT INTO t VALUES (1, 'é'), (2, x'00ff')")
        #expect(try self.run(sql, parameters) == nil, "the statement is not compiled yet")
        try self.compile(sql, parameters)
    }

    /// If the columns have changed, the second run compiles the statement again. The run after that examines its
    /// program.
    func compile(_ sql: String, _ parameters: [Value] = []) throws {
        for _ in 0..<3 { _ = try self.session.query(sql, parameters) }
    }

    /// Returns the rows, or `nil` if the query cannot run on this thread.
    func run(_ sql: String, _ parameters: [Value] = [], sizeLimit: Int = 1000) throws -> [[Value]]? {
        self.session.waitUntilIdle()
        let read = TestRead(sql: sql, parameters: parameters, sizeLimit: sizeLimit)
        return self.session.session.run(read, isCurrent: false)
    }
}

private struct TestRead: ImmediateRead {
    final class Columns {
        let names: [String]
        init(names: [String]) { self.names = names }
    }

    let sql: String
    let parameters: [Value]
    let sizeLimit: Int

    func withSQL<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        Array(self.sql.utf8).withUnsafeBytes(body)
    }

    func bindParameters(_ bind: (ValueView) -> Void) {
        for value in self.parameters {
            switch value {
            case .integer(let value): bind(.integer(value))
            case .text(let text): Array(text.utf8).withUnsafeBytes { bind(.text($0)) }
            case .iso8601(let text): Array(text.utf8).withUnsafeBytes { bind(.iso8601($0)) }
            default: bind(.null)
            }
        }
    }

    func columns(named names: [String]) -> AnyObject { Columns(names: names) }

    func copy(_ rows: UnsafeRawBufferPointer, columns: AnyObject) -> [[Value]] {
        let width = (columns as? Columns)?.names.count ?? 0
        var result: [[Value]] = []
        var offset = 0
        while offset < rows.count {
            let row = CellRow(at: rows.baseAddress! + offset)
            result.append(
                (0..<width).map { column in
                    switch row.value(in: column) {
                    case .integer(let value): .integer(value)
                    case .real(let value): .real(value)
                    case .text(let bytes): .text(String(decoding: bytes, as: UTF8.self))
                    case .blob(let bytes): .blob(Array(bytes))
                    default: .null
                    }
                })
            offset += row.size
        }
        return result
    }
}

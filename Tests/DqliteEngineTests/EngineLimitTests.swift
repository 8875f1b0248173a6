import DqliteProtocol
import Foundation
import TestTraits
import Testing

@testable import DqliteEngine

@Suite("Limits of sessions", .exclusive)
struct EngineLimitTests {
    @Test(
        "unsafe SQL functions and virtual table modules are rejected",
        arguments: [
            "SELECT fts3_tokenizer('simple')", "SELECT hex(FTS3_Tokenizer('simple'))",
            "SELECT \"fts3_tokenizer\"('evil', x'4141414141414141')", "SELECT sqlite_log(1, 'x')",
            "SELECT * FROM sqlite_stmt", "SELECT count(*) FROM sqlite_stmt",
            "CREATE TABLE c AS SELECT sql FROM sqlite_stmt",
            "CREATE VIRTUAL TABLE d USING sqlite_dbpage", "CREATE VIRTUAL TABLE d USING CSV(filename='/etc/passwd')",
            "UPDATE t SET a = fts3_tokenizer('simple')", "DELETE FROM t WHERE fts3_tokenizer('simple') IS NULL",
            "CREATE INDEX i ON t (fts3_tokenizer(a))", "INSERT INTO u VALUES (1)",
        ])
    func rejectedFunctions(sql: String) throws {
        let engine = try TestEngine()
        let session = try engine.session()
        try session.exec("CREATE TABLE t (a); CREATE TABLE u (a); CREATE TABLE csv (a); SELECT 1 FROM csv WHERE 0")
        try session.exec("CREATE TRIGGER r AFTER INSERT ON u BEGIN SELECT fts3_tokenizer('simple', x'41'); END")
        // SQLite itself rejects the function in a view.
        try session.exec("CREATE VIEW v AS SELECT fts3_tokenizer('simple')")
        #expect(failure { try session.query("SELECT * FROM v") } != nil)
        for error in [failure { try session.exec(sql) }, failure { try session.query(sql) }] {
            // Some builds of SQLite lack this module.
            if error?.message == "no such table: sqlite_stmt" { continue }
            #expect(error?.code == 23)
            #expect(error?.message.contains("is not allowed") ?? false, "\(error?.message ?? "")")
        }
    }

    @Test("a tokenizer address in a parameter is rejected", arguments: [WireEncoding.dqlite, .protobuf])
    func tokenizerAddress(encoding: WireEncoding) throws {
        let engine = try TestEngine()
        for isStateless in [false, true] where encoding == .protobuf || !isStateless {
            let session = try engine.session("test", encoding, isStateless: isStateless)
            try session.exec("CREATE TABLE IF NOT EXISTS t (a)")
            let address = Value.blob(Array(repeating: 0x41, count: 8))
            #expect(failure { try session.query("SELECT fts3_tokenizer('evil', ?)", [address]) }?.code == 23)
            #expect(failure { try session.exec("CREATE VIRTUAL TABLE f USING fts3(a, tokenize=evil)") }?.code == 1)
        }
    }

    @Test("names with different bytes refer to different databases, even if they look the same")
    func namesDifferByBytes() throws {
        let engine = try TestEngine()
        let (one, two) = (try engine.session("\u{e9}"), try engine.session("e\u{301}"))
        try one.exec("CREATE TABLE one (a)")
        try two.exec("CREATE TABLE two (a)")
        #expect(try one.query("SELECT name FROM sqlite_schema").rows == [[.text("one")]])
        #expect(try two.query("SELECT name FROM sqlite_schema").rows == [[.text("two")]])
        #expect(one.session.database !== two.session.database)
    }

    @Test("sessions can read and write a database while another session creates it")
    func concurrentCreation() throws {
        let engine = try TestEngine()
        for index in 0..<40 {
            let sessions = try (0..<5).map { _ in try engine.session("new-\(index)") }
            var sinks: [CollectingSink] = []
            for (number, session) in sessions.enumerated() {
                sinks.append(
                    number < 2
                        ? try session.startExec("CREATE TABLE IF NOT EXISTS t (a)")
                        : try session.startQuery("SELECT 1"))
            }
            for (number, sink) in sinks.enumerated() {
                if case .failure(let error) = sink.waitForEnd() { Issue.record("\(number): \(error)") }
            }
            for session in sessions { session.close() }
        }
        engine.engine.close()
        let files = try FileManager.default.contentsOfDirectory(atPath: engine.directory)
        #expect(Set(files) == Set((0..<40).map { "new-\($0)" }))
    }

    @Test("values and SQL strings have a maximum size")
    func maximumSizes() throws {
        let engine = try TestEngine { $0.maximumSQLSize = 1 << 20 }
        let session = try engine.session()
        for sql in [
            "SELECT length(zeroblob(100000000))", "SELECT length(hex(randomblob(50000000)))",
            "SELECT 1 /*\(String(repeating: "x", count: 2 << 20))*/",
        ] {
            #expect(failure { try session.query(sql) }?.code == 18)
        }
        #expect(
            failure { try session.query("SELECT 'a' LIKE ?", [.text(String(repeating: "%", count: 5000))]) }?.code == 1)
        #expect(try session.query("SELECT length(zeroblob(60000000))").rows == [[.integer(60_000_000)]])
    }

    @Test("the more instructions a statement has, the smaller its values must be", .fullSizeOnly)
    func longStatements() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        let lengths = "max(\(Array(repeating: "length(x)", count: 100).joined(separator: ",")))"
        // Without the limit, this takes more than an hour and cannot be interrupted.
        let columns = Array(repeating: lengths, count: 1900).joined(separator: ",")
        func sql(_ size: Int) -> String { "SELECT \(columns) FROM (SELECT hex(zeroblob(\(size))) AS x)" }
        #expect(failure { try session.query(sql(25_000_000)) }?.code == 18)
        #expect(try session.query(sql(1000)).rows[0].last == .integer(2000))
        #expect(try session.query("SELECT length(hex(zeroblob(25000000)))").rows == [[.integer(50_000_000)]])
        let literal = String(repeating: "x", count: 10_000_000)
        #expect(try session.query("SELECT length('\(literal)')").rows == [[.integer(10_000_000)]])
    }

    @Test("the SQL of prepared statements has a maximum total size")
    func maximumStatementBytes() throws {
        let engine = try TestEngine { $0.maximumStatementBytesPerSession = 10_000 }
        let session = try engine.session()
        let sql = "SELECT 1 /*\(String(repeating: "x", count: 4000))*/"
        let first = try session.prepare(sql).statementID
        _ = try session.prepare(sql)
        let error = failure { try session.prepare(sql) }
        #expect(error?.code == 13)
        #expect(error?.message.contains("finalize some") ?? false)
        try session.finalize(first)
        _ = try session.prepare(sql)
    }

    @Test("prepared statements and held results of all sessions have a maximum total size")
    func sessionMemory() throws {
        let engine = try TestEngine { $0.maximumSessionMemory = 100_000 }
        let (one, two) = (try engine.session(), try engine.session())
        try one.exec("CREATE TABLE t (a)")
        func sql(_ size: Int) -> String { "SELECT 1 /*\(String(repeating: "x", count: size))*/" }
        let insert = "INSERT INTO t VALUES (1) RETURNING zeroblob(50000)"
        let statement = try one.prepare(sql(90_000)).statementID
        #expect(failure { try two.prepare(sql(50_000)) }?.code == 13)
        #expect(failure { try two.query(insert) }?.code == 18)
        _ = try two.prepare(sql(5000))
        #expect(try two.query("INSERT INTO t VALUES (2) RETURNING a").rows == [[.integer(2)]])
        try one.finalize(statement)
        _ = try two.prepare(sql(30_000))
        #expect(try two.query(insert).rows.count == 1)
        #expect(try one.query("SELECT a FROM t").rows == [[.integer(2)], [.integer(1)]])
    }

    @Test("requests without a session do not see each other's state")
    func statelessRequests() throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf, isStateless: true)
        try session.exec("CREATE TABLE t (a)")
        for sql in [
            "CREATE VIRTUAL TABLE temp.s USING dbstat(main)",
            "CREATE VIRTUAL TABLE temp.k USING fts3tokenize('simple')",
        ] {
            #expect(failure { try session.exec(sql) }?.code == 23)
        }
        #expect(try session.query("SELECT name FROM sqlite_temp_schema").rows.isEmpty)
        let inserted = try session.exec("INSERT INTO t VALUES (1), (2)")
        #expect(inserted == ResultResponse(lastInsertRowID: 2, rowsAffected: 2))
        #expect(try session.exec("CREATE TABLE IF NOT EXISTS u (a)") == ResultResponse())
        // Within one request, a statement sees the rowid that the previous statement inserted.
        let two = try session.exec("INSERT INTO t VALUES (3); INSERT INTO t VALUES (last_insert_rowid())")
        #expect(two == ResultResponse(lastInsertRowID: 4, rowsAffected: 1))
        #expect(try session.query("SELECT a FROM t WHERE rowid = 4").rows == [[.integer(3)]])
    }

    @Test(
        "a request without a session cannot ask what an earlier one has done",
        arguments: [
            "SELECT last_insert_rowid()", "INSERT INTO line (a) VALUES (last_insert_rowid())", "SELECT * FROM latest",
            "INSERT INTO line (a) VALUES (1), (2) RETURNING changes()", "SELECT changes()", "SELECT total_changes()",
            "INSERT OR IGNORE INTO t VALUES (41); INSERT INTO line (a) VALUES (last_insert_rowid())",
            "INSERT INTO line DEFAULT VALUES",
        ])
    func resultsOfEarlierRequests(sql: String) throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf, isStateless: true)
        try session.exec(
            """
            CREATE TABLE t (id INTEGER PRIMARY KEY); CREATE TABLE line (a DEFAULT (last_insert_rowid()));
            CREATE VIEW latest AS SELECT last_insert_rowid(); INSERT INTO t VALUES (41)
            """)
        // The second run uses the compiled statement of the first.
        for _ in 0..<2 { #expect(failure { try session.exec(sql) }?.message.contains("RETURNING") == true) }
        #expect(try session.query("SELECT * FROM line").rows.isEmpty)
    }

    @Test("a request without a session can ask what it has done itself")
    func resultsOfSameRequest() throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf, isStateless: true)
        try session.exec(
            """
            CREATE TABLE t (id INTEGER PRIMARY KEY); CREATE TABLE line (a);
            CREATE TRIGGER r AFTER DELETE ON t
            BEGIN UPDATE line SET a = a WHERE 0; INSERT INTO line SELECT changes(); END
            """)
        try session.exec("INSERT INTO t VALUES (0); INSERT INTO line VALUES (last_insert_rowid()), (changes())")
        #expect(try session.exec("DELETE FROM t") == ResultResponse(lastInsertRowID: 0, rowsAffected: 1))
        #expect(try session.query("SELECT a FROM line").rows == [[.integer(0)], [.integer(1)], [.integer(0)]])
        #expect(try session.query("INSERT INTO t VALUES (7) RETURNING last_insert_rowid()").rows == [[.integer(7)]])
    }
}

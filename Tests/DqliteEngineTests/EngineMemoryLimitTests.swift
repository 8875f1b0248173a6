import DqliteProtocol
import Foundation
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine

@Suite("Limits for memory and temporary files", .exclusive)
struct EngineMemoryLimitTests {
    /// Returns a query that reads a table through `levels` common table expressions. Each doubles the work of SQLite's
    /// compiler.
    static func nestedQuery(levels: Int) -> String {
        var sql = "WITH a0 AS (SELECT x FROM t)"
        for level in 1...levels {
            sql += ", a\(level) AS (SELECT x FROM a\(level - 1) UNION ALL SELECT x FROM a\(level - 1))"
        }
        return sql + " SELECT x FROM a\(levels)"
    }

    // The tests that call `limitMemory(to:)` run in their own processes, because SQLite's allocator can be replaced
    // only before SQLite is used.

    @Test("a statement that needs too much memory fails, and others continue", .realTime("an exit test"))
    func maximumStatementMemory() async {
        await #expect(processExitsWith: .success) {
            #expect(Engine.limitMemory(to: 1 << 30))
            let engine = try TestEngine { $0.maximumStatementMemory = 32 << 20 }
            let session = try engine.session()
            try session.exec("CREATE TABLE t (x); INSERT INTO t VALUES (1)")
            typealias Queries = EngineMemoryLimitTests
            let blobs = Array(repeating: "randomblob(10000000)", count: 40).joined(separator: ", ")
            // SQLite would allocate 5 GB to compile the first statement, and even more for the second one.
            let statements = [Queries.nestedQuery(levels: 23), Queries.nestedSums(levels: 5), "SELECT " + blobs]
            for sql in statements {
                let error = failure { try session.query(sql) }
                // From 3.54 on, SQLite refuses the first statement itself.
                if sql == statements[0], error?.message.contains(/nested too deep|too many CTEs/) == true { continue }
                #expect(error?.code == 7)
                #expect(error?.message.contains("--maximum-statement-memory") ?? false, "\(error?.message ?? "")")
                #expect(failure { try session.exec("INSERT INTO t \(sql)") } != nil)
                #expect(try session.query("SELECT x FROM t").rows == [[.integer(1)]])
            }
            try session.exec("INSERT INTO t VALUES (zeroblob(6000000))")
            #expect(try session.query("SELECT length(x) FROM t").rows == [[.integer(1)], [.integer(6_000_000)]])
        }
    }

    /// Returns a query in which each level repeats the expression of the previous one 30 times.
    static func nestedSums(levels: Int) -> String {
        let sum = Array(repeating: "x", count: 30).joined(separator: " + ")
        var sql = "WITH a0 AS (SELECT x FROM t)"
        for level in 1...levels { sql += ", a\(level) AS (SELECT \(sum) AS x FROM a\(level - 1))" }
        return sql + " SELECT x FROM a\(levels)"
    }

    @Test("above the limit for all statements, only large ones fail", .realTime("an exit test"))
    func maximumMemory() async {
        await #expect(processExitsWith: .success) {
            #expect(Engine.limitMemory(to: 8 << 20))
            let engine = try TestEngine()
            let (one, two) = (try engine.session(), try engine.session())
            try one.exec("CREATE TABLE t (x)")
            let error = failure { try one.query("SELECT randomblob(10000000)") }
            #expect(error?.code == 7)
            #expect(error?.message.contains("--maximum-sql-memory") ?? false, "\(error?.message ?? "")")
            try two.exec("INSERT INTO t VALUES (randomblob(100000))")
        }
    }

    @Test("SQLite can be interrupted while it compiles a statement", .realTime("an exit test"))
    func interruptedCompilation() async {
        await #expect(processExitsWith: .success) {
            #expect(Engine.limitMemory(to: 1 << 30))
            let engine = try TestEngine { $0.maximumStatementMemory = 1 << 30 }
            let session = try engine.session()
            // Compiling the query takes more than a minute.
            let columns = (0..<2000).map { "c\($0)" }.joined(separator: ", ")
            try session.exec("CREATE TABLE v0 (\(columns))")
            for level in 1...120 { try session.exec("CREATE VIEW v\(level) AS SELECT * FROM v\(level - 1)") }
            for sql in ["SELECT 1 FROM v120", "INSERT INTO v0 (c1) SELECT 1 FROM v120"] {
                let error = failure { try session.exec(sql, timeout: .milliseconds(100)) }
                #expect(error?.message.contains("longer than its timeout") ?? false, "\(error?.message ?? "")")
                #expect(failure { try session.query(sql, timeout: .milliseconds(100)) }?.code == 9)
            }
            try session.exec("INSERT INTO v0 (c1) VALUES (1)")
            #expect(try session.query("SELECT c1 FROM v1").rows == [[.integer(1)]])
        }
    }

    @Test("the larger the values of a statement are, the shorter its patterns must be", .realTime("an exit test"))
    func patternsForLargeValues() async {
        await #expect(processExitsWith: .success) {
            #expect(Engine.limitMemory(to: 1 << 30))
            let engine = try TestEngine()
            let session = try engine.session()
            let (short, long) = (Value.text("%a_b%"), Value.text("%" + String(repeating: "a", count: 900) + "b"))
            let large = Value.text(String(repeating: "a", count: 6_000_000))
            let statement = try session.prepare("SELECT ?1 LIKE ?2").statementID
            let sql = "SELECT replace(hex(zeroblob(3000000)), '0', 'a') GLOB ?"
            for _ in 0..<2 {
                #expect(try session.query("SELECT ? LIKE ?", [.text("a"), long]).rows == [[.integer(0)]])
                #expect(try session.query(statement, [large, short]).rows == [[.integer(0)]])
                #expect(try session.query(sql, [short]).rows == [[.integer(0)]])
                let errors = [
                    failure { try session.query(statement, [large, long]) }, failure { try session.query(sql, [long]) },
                ]
                for error in errors { #expect(error?.message == "LIKE or GLOB pattern too complex") }
            }
        }
    }

    @Test("temporary files have a maximum total size")
    func maximumTemporarySize() throws {
        let engine = try TestEngine { $0.maximumTemporarySize = 8 << 20 }
        let session = try engine.session()
        try session.exec("CREATE TABLE t (x); INSERT INTO t VALUES (1)")
        func sort(_ count: Int) -> String {
            "WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c LIMIT \(count)) "
                + "SELECT length(b) FROM (SELECT randomblob(100000) AS b FROM c ORDER BY b) LIMIT 1"
        }
        #expect(try session.query(sort(50)).rows == [[.integer(100_000)]])
        let error = failure { try session.query(sort(300)) }
        #expect(error?.code == 13)
        #expect(error?.message.contains("--maximum-temporary-size") ?? false, "\(error?.message ?? "")")
        #expect(session.session.database.parts.temporaryFiles.size == 0)
        #expect(try session.query(sort(50)).rows == [[.integer(100_000)]])
    }

    @Test("a statement that occupies much memory is not cached, although its SQL is short")
    func largeStatementsAreNotCached() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        try session.exec("CREATE TABLE t (x)")
        #expect(try session.query("SELECT x FROM t").rows.isEmpty)
        #expect(try session.query(Self.nestedSums(levels: 3)).rows.isEmpty)
        let reader = try #require(session.session.database.takeReader())
        #expect(reader.statements.count == 1)
    }

    @Test("write connections of idle sessions are closed if they use too much memory")
    func idleWriterMemory() throws {
        let engine = try TestEngine { $0.maximumIdleWriterMemory = 2 << 20 }
        let first = try engine.session()
        for number in 0..<500 { try first.exec("CREATE TABLE t\(number) (a, b, c, d, e, f, g, h)") }
        let sessions = try (0..<20).map { _ in try engine.session() }
        for session in sessions { try session.exec("INSERT INTO t0 (a) VALUES (1)") }
        let database = first.session.database
        let limit = ContinuousClock.now + .seconds(30)
        while database.state.withLock({ $0.overlayMemory }) > 2 << 20, ContinuousClock.now < limit { sched_yield() }
        let (count, memory) = database.state.withLock { ($0.overlaySessions.count, $0.overlayMemory) }
        #expect(count > 0 && count < 20)
        #expect(memory <= 2 << 20)
        for session in sessions { try session.exec("INSERT INTO t0 (a) VALUES (1)") }
        #expect(try first.query("SELECT count(*) FROM t0").rows == [[.integer(40)]])
    }
}

import CDqliteSQLite
import DqliteProtocol
import Foundation
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine

/// A session that gets the connection of an earlier one must behave as on a new connection (rule 12).
@Suite(.exclusive) struct SpareWriterTests {
    private static let schema = [
        "CREATE TABLE p (a INTEGER PRIMARY KEY, previous DEFAULT (last_insert_rowid()), n)",
        "CREATE TABLE c (a REFERENCES p)",
        "CREATE TABLE log (n, total)",
        "CREATE TRIGGER logs BEFORE INSERT ON p BEGIN INSERT INTO log VALUES (changes(), total_changes()); END",
        "CREATE TABLE plain (a)",
    ]

    /// Statements of the earlier session, and whether its connection remains usable.
    private static let histories: [([String], Bool)] = [
        (["BEGIN IMMEDIATE", "INSERT INTO plain VALUES (1), (2), (3)", "COMMIT"], true),
        (["INSERT INTO p (a) VALUES (70)", "UPDATE p SET n = 1"], true),
        (["BEGIN", "INSERT INTO p (a) VALUES (70)", "SAVEPOINT s"], true),
        (["INSERT INTO plain VALUES (1)", "INSERT INTO c VALUES (9)"], true),
        (["INSERT INTO plain VALUES (1)", "BEGIN", "PRAGMA query_only = ON", "SELECT * FROM p", "COMMIT"], true),
        (["PRAGMA busy_timeout = 7", "ALTER TABLE plain ADD b", "VACUUM"], true),
        (["CREATE TABLE gone (a)", "INSERT INTO gone VALUES (1)", "DROP TABLE gone"], true),
        (["PRAGMA foreign_keys = OFF"], false),
        (["PRAGMA case_sensitive_like = ON"], false),
        (["PRAGMA recursive_triggers(1) nonsense"], false),
        (["PRAGMA writable_schema = ON"], false),
        (["CREATE TEMP TABLE p (a)"], false),
        (["CREATE TABLE temp.plain (z)"], false),
        (["PRAGMA temp.user_version = 42"], false),
        (["CREATE TRIGGER temp.t AFTER INSERT ON p BEGIN DELETE FROM log; END"], false),
        (["CREATE TEMP TRIGGER t AFTER INSERT ON p BEGIN DELETE FROM log; END"], false),
    ]

    private static let probes = [
        "BEGIN IMMEDIATE", "SELECT last_insert_rowid(), changes(), total_changes()",
        "INSERT INTO p (a, n) VALUES (100, changes()), (101, changes())", "SELECT * FROM p", "SELECT * FROM log",
        "SELECT last_insert_rowid(), changes(), total_changes()", "INSERT INTO c VALUES (8)", "SELECT 'a' LIKE 'A'",
        "SELECT * FROM plain", "PRAGMA query_only", "PRAGMA recursive_triggers", "PRAGMA writable_schema",
        "SELECT count(*) FROM sqlite_temp_schema", "PRAGMA temp.user_version", "RELEASE s", "COMMIT",
    ]

    private func spares(of session: TestSession) -> [Writer] {
        session.session.database.spareWriters.withLock { $0.all }
    }

    private func outcome(of sql: String, on session: TestSession) -> StatementOutcome {
        do {
            return .rows(Rows(rows: try session.query(sql).rows))
        } catch {
            let error = error as? EngineError
            return .failure(code: error?.code ?? 0, message: error?.message ?? "")
        }
    }

    private func outcome(of sql: String, on connection: PlainConnection) -> StatementOutcome {
        let outcome = connection.run(RandomStatement(sql: sql, returnsRows: true))
        guard case .rows(let result) = outcome else { return outcome }
        return .rows(Rows(rows: result.rows))
    }

    @Test(arguments: histories) func nextSessionIsLikeANewConnection(history: [String], isReused: Bool) throws {
        let engine = try TestEngine()
        let path = engine.directory + ".plain"
        defer { for suffix in ["", "-wal", "-shm"] { try? FileManager.default.removeItem(atPath: path + suffix) } }
        let first = try engine.session("test", .protobuf)
        do {
            let plain = try PlainConnection(path: path)
            for sql in Self.schema + history {
                _ = (self.outcome(of: sql, on: first), self.outcome(of: sql, on: plain))
            }
        }
        first.close()
        #expect(self.spares(of: first).count == (isReused ? 1 : 0))

        let (next, plain) = (try engine.session("test", .protobuf), try PlainConnection(path: path))
        for sql in Self.probes {
            #expect(self.outcome(of: sql, on: next) == self.outcome(of: sql, on: plain), "\(sql)")
        }
        #expect(self.spares(of: next).isEmpty)
        #expect(try next.query("PRAGMA busy_timeout").rows == [[.integer(5000)]])
    }

    @Test func transactionsOfManySessionsShareOneConnectionAndItsStatements() throws {
        let engine = try TestEngine()
        var seen: [(writer: Writer, insert: Statement?)] = []
        let insert = "INSERT INTO t VALUES (1)"
        for round in 0..<6 {
            let session = try engine.session()
            if round == 0 { try session.exec("CREATE TABLE t (a)") }
            try session.exec("BEGIN IMMEDIATE")
            #expect(try session.exec(insert) == ResultResponse(lastInsertRowID: Int64(round + 1), rowsAffected: 1))
            try session.exec("COMMIT")
            session.close()
            let writer = try #require(self.spares(of: session).first)
            seen.append((writer, Array(insert.utf8).withUnsafeBytes { writer.statements.statement(for: $0) }))
        }
        #expect(seen.allSatisfy { $0.writer === seen[0].writer })
        // The first reuse replaces the functions for counts, after which the statement is compiled again.
        #expect(seen[2...].allSatisfy { $0.insert != nil && $0.insert === seen[2].insert })
    }

    @Test func readOnlyTransactionsKeepTheStatementsCompiled() throws {
        let engine = try TestEngine()
        let (insert, select) = ("INSERT INTO t VALUES (1)", "SELECT count(*) FROM t")
        var recompilations: [Int32] = []
        for round in 0..<6 {
            let session = try engine.session()
            if round == 0 { try session.exec("CREATE TABLE t (a)") }
            try session.exec(insert)
            for sql in ["BEGIN", "PRAGMA query_only = ON"] { try session.exec(sql) }
            #expect(try session.query(select).rows == [[.integer(Int64(round + 1))]])
            #expect(failure { try session.exec(insert) }?.code == FailureCode.readOnly)
            session.close()
            let writer = try #require(self.spares(of: session).first)
            let statement = try #require(Array(select.utf8).withUnsafeBytes { writer.statements.statement(for: $0) })
            recompilations.append(sqlite3_stmt_status(statement.handle, SQLITE_STMTSTATUS_REPREPARE, 0))
        }
        #expect(recompilations[5] == recompilations[2])
    }

    @Test func specialSessionsNeitherTakeNorLeaveConnections() throws {
        let engine = try TestEngine()
        let first = try engine.session()
        try first.exec("CREATE TABLE t (a)")
        first.close()
        for session in [try engine.session("file:test?mode=ro"), try engine.session(isStateless: true)] {
            try session.exec("SELECT 1 FROM t")
            #expect(self.spares(of: first).count == 1)
            session.close()
            #expect(self.spares(of: first).count == 1)
        }
    }

    @Test func spareConnectionsAreLimitedAndEndWithTheOverlay() throws {
        let engine = try TestEngine()
        let sessions = try (0..<Database.maximumSpareWriters + 5).map { _ in try engine.session() }
        for session in sessions { try session.exec("CREATE TABLE IF NOT EXISTS t (a); INSERT INTO t VALUES (1)") }
        for session in sessions { session.close() }
        #expect(self.spares(of: sessions[0]).count == Database.maximumSpareWriters)
        engine.engine.stepDown()
        #expect(self.spares(of: sessions[0]).isEmpty)
        #expect(failure { try engine.session().exec("INSERT INTO t VALUES (1)") }?.code == FailureCode.notLeader)
    }

    @Test func requestWithoutASessionCountsOnlyItsOwnChanges() throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf, isStateless: true)
        try session.exec("CREATE TABLE t (a)")
        let script = "INSERT INTO t VALUES (0), (0); INSERT INTO t VALUES (total_changes()); "
        for _ in 1...3 { try session.exec(script + "INSERT INTO t VALUES (10 * total_changes() + changes())") }
        #expect(try session.query("SELECT DISTINCT a FROM t").rows == [[.integer(0)], [.integer(2)], [.integer(31)]])
    }
}

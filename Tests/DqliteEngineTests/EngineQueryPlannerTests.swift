import CDqliteSQLite
import Foundation
import TestTraits
import Testing

@testable import DqliteEngine

/// The first test can fail only with a library that has STAT4, as in `scripts/with-sqlite`.
@Suite("The query planner", .exclusive)
struct EngineQueryPlannerTests {
    /// Runs a query with three parameters on an analyzed table, and returns one of its counters.
    private func counter(_ counter: Int32, of sql: String) throws -> Int32 {
        let path = FileManager.default.temporaryDirectory.appendingPathComponent("planner-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: path) }
        var plain: OpaquePointer?
        try #require(sqlite3_open(path, &plain) == SQLITE_OK)
        let schema = """
            PRAGMA journal_mode = WAL; CREATE TABLE t (id INTEGER PRIMARY KEY, k TEXT COLLATE NOCASE, v);
            WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 1000)
            INSERT INTO t (k) SELECT 'key' || (x % 500) FROM c; CREATE INDEX i ON t (k); ANALYZE
            """
        #expect(sqlite3_exec(plain, schema, nil, nil, nil) == SQLITE_OK)
        sqlite3_close(plain)
        let pager = try Pager(path: path, maximumTransactionPages: 16)
        defer { _ = pager.close() }
        let authorizer = Authorizer(isStateless: true, isReadOnly: true, maximumCacheSize: 0, view: .committed)
        let connection = try Connection(
            .committed, of: pager, authorizer: authorizer, stopFlag: StopFlag(), limits: nil)
        var statement: OpaquePointer?
        try #require(sqlite3_prepare_v2(connection.handle, sql, -1, &statement, nil) == SQLITE_OK)
        defer { sqlite3_finalize(statement) }
        for key in ["key1", "key2", "key3"] {
            key.withCString { text in
                sqlite3_bind_text(statement, 1, text, -1, nil)
                var rows = 0
                while sqlite3_step(statement) == SQLITE_ROW { rows += 1 }
                #expect(rows == 2)
                sqlite3_reset(statement)
            }
        }
        return withExtendedLifetime(connection) { sqlite3_stmt_status(statement, counter, 0) }
    }

    @Test("a new parameter does not compile a lookup again")
    func lookup() throws {
        #expect(try self.counter(SQLITE_STMTSTATUS_REPREPARE, of: "SELECT v FROM t WHERE k = ?") == 0)
    }

    @Test("LIKE with a parameter uses an index")
    func like() throws {
        #expect(try self.counter(SQLITE_STMTSTATUS_FULLSCAN_STEP, of: "SELECT v FROM t WHERE k LIKE ?") == 0)
    }
}

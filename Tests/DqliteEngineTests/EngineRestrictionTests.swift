import DqliteEngine
import DqliteProtocol
import TestTraits
import Testing

@Suite("Rejected statements", .exclusive)
struct EngineRestrictionTests {
    @Test(
        "statements that reach beyond the database or change its storage are rejected with a reason",
        arguments: [
            ("ATTACH 'other' AS o", "ATTACH is not allowed"),
            ("ATTACH '' AS o", "ATTACH is not allowed"),
            ("ATTACH ':memory:' AS o", "ATTACH is not allowed"),
            ("ATTACH ? AS o", "ATTACH is not allowed"),
            ("DETACH main", "DETACH is not allowed"),
            ("VACUUM INTO 'copy'", "VACUUM INTO is not allowed"),
            ("SELECT load_extension('x')", "load_extension is not allowed"),
            ("PRAGMA locking_mode = EXCLUSIVE", "PRAGMA locking_mode cannot be set"),
            ("PRAGMA encoding = 'UTF-16'", "PRAGMA encoding cannot be set"),
            ("PRAGMA max_page_count = 7", "PRAGMA max_page_count cannot be set"),
            ("PRAGMA schema_version = 7", "PRAGMA schema_version cannot be set"),
            ("PRAGMA temp_store_directory = '/tmp'", "PRAGMA temp_store_directory is not allowed"),
            ("PRAGMA delete_database", "PRAGMA delete_database is not allowed"),
            ("PRAGMA hard_heap_limit = 1", "PRAGMA hard_heap_limit is not allowed"),
            ("PRAGMA count_changes = 1", "PRAGMA count_changes cannot be set"),
            ("PRAGMA short_column_names = 0", "PRAGMA short_column_names cannot be set"),
            ("SELECT * FROM pragma_journal_mode('x'), (SELECT 1)", ""),
        ])
    func rejectedStatements(sql: String, reason: String) throws {
        let engine = try TestEngine()
        let session = try engine.session()
        try session.exec("CREATE TABLE t (a)")
        for error in [failure { try session.exec(sql) }, failure { try session.query(sql) }] {
            if reason.isEmpty {
                #expect(error != nil)
                continue
            }
            #expect(error?.code == 23)
            #expect(error?.message.hasPrefix(reason) ?? false, "\(error?.message ?? "")")
        }
        // The statement had no effect.
        #expect(try session.query("PRAGMA journal_mode").rows == [[.text("wal")]])
        #expect(try session.query("PRAGMA synchronous").rows == [[.integer(2)]])
        #expect(!engine.hasFile("copy") && !engine.hasFile("other"))
        try session.exec("INSERT INTO t VALUES (1)")
    }

    @Test("the schema tables are read-only")
    func readOnlySchema() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        try session.exec("CREATE TABLE t (a)")
        #expect(failure { try session.exec("UPDATE sqlite_schema SET sql = 'x'") }?.code == 1)
        #expect(failure { try session.exec("DELETE FROM sqlite_schema") }?.code == 1)
        // This setting only allows the INSERT statements of a dump.
        try session.exec("PRAGMA writable_schema = ON")
        let insertion = "INSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql)VALUES('table',"
        for sql in [
            "UPDATE sqlite_schema SET sql = 'x'", "DELETE FROM sqlite_schema",
            "\(insertion)'u','u',0,'CREATE TABLE u (a)')",
            "\(insertion)'u','u',2,'CREATE VIRTUAL TABLE u USING fts5(a)')",
            "\(insertion)'u','u',0,'CREATE VIRTUAL TABLE u USING sqlite_dbpage')",
            "CREATE TRIGGER r AFTER INSERT ON t BEGIN DELETE FROM sqlite_schema; END; INSERT INTO t VALUES (1)",
        ] {
            #expect(failure { try session.exec(sql) } != nil, "\(sql)")
        }
        #expect(try session.query("SELECT count(*) FROM sqlite_schema WHERE name <> 'r'").rows == [[.integer(1)]])
    }

    @Test("allowed PRAGMAs take effect")
    func allowedPragmas() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        #expect(try session.query("PRAGMA foreign_keys").rows == [[.integer(1)]])
        // Exec accepts a PRAGMA even if the PRAGMA returns rows.
        try session.exec("PRAGMA foreign_keys; PRAGMA foreign_keys = OFF; PRAGMA table_list")
        #expect(try session.query("PRAGMA foreign_keys").rows == [[.integer(0)]])
        for _ in 0..<2 {
            try session.exec("PRAGMA foreign_keys = ON")
            #expect(try session.query("PRAGMA foreign_keys").rows == [[.integer(1)]])
            try session.exec("PRAGMA foreign_keys = OFF")
            #expect(try session.query("PRAGMA foreign_keys").rows == [[.integer(0)]])
        }
        try session.exec("PRAGMA user_version = 7; PRAGMA application_id = 8; PRAGMA cache_size = -1000")
        #expect(try session.query("PRAGMA user_version").rows == [[.integer(7)]])
        for size in ["100000", "-65537", "10000000000", "many"] { try session.exec("PRAGMA cache_size = \(size)") }
        #expect(try session.query("PRAGMA cache_size").rows == [[.integer(-1000)]])
        #expect(try session.query("SELECT name FROM pragma_table_info('sqlite_schema')").rows.count == 5)
        #expect(try session.query("PRAGMA page_size").rows == [[.integer(4096)]])
        let statement = try session.prepare("PRAGMA user_version").statementID
        #expect(try session.query(statement).rows == [[.integer(7)]])
    }

    @Test("without a session, statements that leave state on the connection are rejected")
    func statelessRequests() throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf, isStateless: true)
        try session.exec("CREATE TABLE t (a); INSERT INTO t VALUES (1)")
        for sql in [
            "BEGIN", "BEGIN IMMEDIATE", "SAVEPOINT s", "COMMIT", "ROLLBACK", "PRAGMA foreign_keys = OFF",
            "PRAGMA cache_size = 10", "CREATE TEMP TABLE x (a)", "CREATE TEMP VIEW v AS SELECT 1",
            "CREATE TEMP TRIGGER r AFTER INSERT ON t BEGIN SELECT 1; END",
            "CREATE TABLE temp.t (a)", "CREATE TABLE \"TEMP\".t AS SELECT 1", "CREATE VIEW temp.t AS SELECT 1",
            "CREATE TRIGGER temp.r AFTER INSERT ON t BEGIN SELECT 1; END", "PRAGMA temp.user_version = 42",
        ] {
            let error = failure { try session.exec(sql) }
            #expect(error?.code == 23, "\(sql)")
            #expect(error?.message.contains("session") ?? false, "\(sql): \(error?.message ?? "")")
        }
        #expect(failure { try session.prepare("SELECT 1") }?.code == 23)
        #expect(try session.query("PRAGMA foreign_keys").rows == [[.integer(1)]])
        try session.exec("PRAGMA user_version = 3")
        #expect(try session.query("SELECT a FROM t").rows == [[.integer(1)]])
    }

    @Test("a transaction that writes only to TEMP tables does not block other sessions")
    func temporaryTransaction() throws {
        let engine = try TestEngine()
        let (one, two) = (try engine.session(), try engine.session())
        try one.exec("CREATE TEMP TABLE x (a); INSERT INTO x VALUES (1)")
        #expect(try one.query("SELECT a FROM x").rows == [[.integer(1)]])
        #expect(failure { try two.query("SELECT a FROM x") }?.message == "no such table: x")
        try one.exec("BEGIN; INSERT INTO x VALUES (2)")
        try two.exec("CREATE TABLE t (a)")
        try one.exec("COMMIT")
    }

    @Test("a database opened with mode=ro is read-only")
    func readOnly() throws {
        let engine = try TestEngine()
        try engine.session().exec("CREATE TABLE t (a); INSERT INTO t VALUES (1)")
        let session = try engine.session("file:test?mode=ro")
        #expect(try session.query("SELECT a FROM t").rows == [[.integer(1)]])
        for sql in [
            "INSERT INTO t VALUES (2)", "BEGIN IMMEDIATE", "VACUUM", "PRAGMA user_version = 1", "PRAGMA optimize",
        ] {
            #expect(failure { try session.exec(sql) }?.code == 8, "\(sql)")
        }
        try session.exec("BEGIN; SELECT 1 WHERE 0; COMMIT")
    }
}

import CDqliteSQLite
import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteEngine

/// The version and the build of SQLite change no result (rule 19).
@Suite(.exclusive, .timeLimit(.minutes(1))) struct BuildOptionTests {
    @Test func joinFindsEqualTextsOfDifferentLengths() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        try session.exec(
            """
            CREATE TABLE country (code TEXT COLLATE RTRIM); CREATE TABLE customer (country TEXT COLLATE RTRIM);
            INSERT INTO country VALUES ('US'), ('DE'); INSERT INTO customer VALUES ('US '), ('DE '), ('US')
            """)
        let join = "SELECT count(*) FROM customer JOIN country ON code = country"
        #expect(try session.query(join).rows == [[.integer(3)]])
        try session.exec("CREATE TABLE result AS " + join)
        #expect(try session.query("SELECT * FROM result").rows == [[.integer(3)]])
    }

    @Test func inFindsTheRowsOfEachPartOfAUnion() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        try session.exec("CREATE TABLE t (a); INSERT INTO t VALUES (1); CREATE TABLE u (b); INSERT INTO u VALUES (2)")
        let query = "SELECT b FROM u WHERE b IN (SELECT a FROM (SELECT a FROM t ORDER BY 1) UNION ALL SELECT 2)"
        #expect(try session.query(query).rows == [[.integer(2)]])
    }

    @Test func digestCountsOnlyOptionsThatCanChangeResults() {
        let options = ["COMPILER=gcc-12.2.0", "ENABLE_FTS5", "MAX_MMAP_SIZE=0x7fff0000"]
        let digest: UInt64 = SQLiteVersion.digest(ofOptions: options)
        #expect(SQLiteVersion.digest(ofOptions: ["COMPILER=clang-17.0.0", "ENABLE_FTS5"]) == digest)
        for option in ["ENABLE_ICU", "CASE_SENSITIVE_LIKE", "LIKE_DOESNT_MATCH_BLOBS", "SOMETHING_NEW"] {
            #expect(SQLiteVersion.digest(ofOptions: options + [option]) != digest, "\(option)")
        }
    }

    // The SQLite of macOS has no automatic extensions.
    #if os(Linux)
        /// Runs a closure in which new connections start as in a build with other defaults.
        private func withOtherDefaults(_ body: () throws -> Void) rethrows {
            let change: @convention(c) (OpaquePointer?, OpaquePointer?, OpaquePointer?) -> Int32 = { handle, _, _ in
                for option in [SQLITE_DBCONFIG_DQS_DDL, SQLITE_DBCONFIG_DQS_DML, SQLITE_DBCONFIG_TRUSTED_SCHEMA] {
                    _ = dqlite_sqlite3_set(handle, option, 0)
                }
                let sql = """
                    PRAGMA legacy_alter_table = 1; PRAGMA recursive_triggers = 1; PRAGMA reverse_unordered_selects = 1;
                    PRAGMA automatic_index = 0
                    """
                return sqlite3_exec(handle, sql, nil, nil, nil)
            }
            let entry = unsafeBitCast(change, to: (@convention(c) () -> Void).self)
            sqlite3_auto_extension(entry)
            defer { sqlite3_cancel_auto_extension(entry) }
            try body()
        }

        @Test func otherDefaultsChangeNoResult() throws {
            let statements = [
                "CREATE TABLE customer (id INTEGER PRIMARY KEY, kind CHECK (kind <> \"none\"))",
                "CREATE TABLE visit (customer REFERENCES customer)", "CREATE VIEW kinds AS SELECT kind FROM customer",
                "CREATE TRIGGER again AFTER INSERT ON visit BEGIN INSERT INTO visit VALUES (new.customer); END",
                "ALTER TABLE customer RENAME TO client", "INSERT INTO client VALUES (1, \"a\"), (2, 'b')",
                "INSERT INTO visit VALUES (1)",
            ]
            let query = """
                SELECT (SELECT group_concat(kind) FROM kinds) || (SELECT count(*) FROM visit)
                    || (SELECT * FROM pragma_automatic_index) || (SELECT * FROM pragma_trusted_schema)
                """
            try self.withOtherDefaults {
                let engine = try TestEngine()
                let (session, plain) = (try engine.session(), try PlainDatabase.inMemory())
                for sql in statements {
                    try session.exec(sql)
                    try plain.run(sql)
                }
                let (rows, plainRows) = (try session.query(query).rows, try plain.run(query))
                #expect(rows == [[.text("a,b211")]] && plainRows == ["a,b211"])
                let kinds: [[Value]] = try session.query("SELECT * FROM kinds").rows
                #expect(kinds == [[.text("a")], [.text("b")]])
            }
        }
    #endif
}

import CDqliteSQLite
import DqliteProtocol
import DqliteWire
import TestTraits
import Testing

@testable import DqliteEngine

/// SQLite ignores `PRAGMA foreign_keys = OFF` in a transaction, which must cost no row.
@Suite(.exclusive, .timeLimit(.minutes(3))) struct IgnoredForeignKeysTests {
    /// Author 1 has a book, and author 2 has none. Triggers log the changes of authors, and run an order to retire one.
    private static func schema(action: String, layout: String = "") -> String {
        """
        CREATE TABLE author (id INTEGER PRIMARY KEY, name UNIQUE);
        CREATE TABLE book (
            id INTEGER PRIMARY KEY, author DEFAULT 3 REFERENCES author ON DELETE \(action) ON UPDATE \(action)
        ) \(layout);
        CREATE TABLE log (id INTEGER PRIMARY KEY, note); CREATE TABLE retired (author);
        CREATE TRIGGER b BEFORE DELETE ON author BEGIN INSERT INTO log (note) VALUES (last_insert_rowid()); END;
        CREATE TRIGGER a AFTER DELETE ON author BEGIN INSERT INTO log (note) VALUES (last_insert_rowid()); END;
        CREATE TRIGGER r AFTER INSERT ON retired BEGIN DELETE FROM author WHERE id = new.author; END;
        INSERT INTO author VALUES (1, 'a'), (2, 'b'), (3, 'c'); INSERT INTO book VALUES (10, 1)
        """
    }

    private static let earlierWrite = "INSERT INTO log VALUES (40, 'earlier')"
    private static let content = """
        SELECT id, name FROM author UNION ALL SELECT id, author FROM book UNION ALL SELECT id, note FROM log
        UNION ALL SELECT 0, author FROM retired
        """

    private static func statements(author id: Int) -> [String] {
        [
            "DELETE FROM author WHERE id = \(id)", "DELETE FROM author WHERE id = \(id) RETURNING name",
            "UPDATE author SET id = 7 WHERE id = \(id)", "REPLACE INTO author VALUES (\(id), 'z')",
            "INSERT INTO author VALUES (\(id), 'z') ON CONFLICT (id) DO UPDATE SET id = 8",
            "UPDATE author SET id = id, name = 'y' WHERE id = \(id)", "INSERT INTO retired VALUES (\(id))",
            "DELETE FROM book WHERE author = \(id)",
        ]
    }

    private func isRefusal(_ error: EngineError?) -> Bool {
        error?.code == 787 && error?.message.contains("before BEGIN") == true && error?.outcome == .notCommitted
    }

    /// Returns the content after a statement in plain SQLite.
    private func plain(_ schema: String, _ sql: String, keys: String) throws -> [[Value]] {
        let connection = try PlainConnection(path: ":memory:")
        let definitions = schema.split(separator: /;\s+(?=CREATE|INSERT INTO (?:author|book))/).map(String.init)
        for sql in definitions + ["PRAGMA foreign_keys = \(keys)", Self.earlierWrite, sql] {
            _ = connection.run(RandomStatement(sql: sql, returnsRows: true))
        }
        guard case .rows(let rows) = connection.run(RandomStatement(sql: Self.content, returnsRows: true)) else {
            throw EngineError(code: 999, message: "no content")
        }
        return rows.rows
    }

    private static let layouts =
        sqlite3_compileoption_used("ENABLE_PREUPDATE_HOOK") != 0 ? ["", "WITHOUT ROWID"] : [""]

    @Test(arguments: ["CASCADE", "SET NULL", "SET DEFAULT"], Self.layouts)
    func statementFailsOnlyIfKeysChangeItsResult(action: String, layout: String) throws {
        let schema = Self.schema(action: action, layout: layout)
        let engine = try TestEngine()
        let session = try engine.session("test", layout.isEmpty ? .dqlite : .protobuf)
        try session.exec(schema)
        let before = try self.plain(schema, "SELECT 1", keys: "ON")
        var refusals = 0
        for sql in Self.statements(author: 1) + Self.statements(author: 2) {
            let expected = try self.plain(schema, sql, keys: "OFF")
            let isHarmful = try self.plain(schema, sql, keys: "ON") != expected
            try session.exec("BEGIN; PRAGMA foreign_keys = OFF; \(Self.earlierWrite)")
            if isHarmful {
                refusals += 1
                #expect(self.isRefusal(failure { try session.query(sql) }), "\(sql)")
                #expect(self.isRefusal(failure { try session.exec(sql) }), "\(sql)")
                #expect(try session.query("SELECT changes()").rows == [[.integer(0)]])
            } else {
                _ = try session.query(sql)
            }
            #expect(try session.query(Self.content).rows == (isHarmful ? before : expected), "\(sql)")
            try session.exec("ROLLBACK")
        }
        #expect(refusals == 6)
    }

    @Test(arguments: ["= OFF", "(0)", "= 'no'", "= false", "= typo", "= 2", "= -1", "= 0x10", "= 256", "= \"Yes\""])
    func valueMeansWhatItMeansInSQLite(value: String) throws {
        let schema = Self.schema(action: "CASCADE")
        let connection = try PlainConnection(path: ":memory:")
        _ = connection.run(RandomStatement(sql: "PRAGMA foreign_keys \(value)", returnsRows: false))
        let setting = connection.run(RandomStatement(sql: "PRAGMA foreign_keys", returnsRows: true))
        let engine = try TestEngine()
        let session = try engine.session()
        try session.exec(schema + "; SAVEPOINT s; PRAGMA foreign_keys = 0; pragma main.\"Foreign_Keys\" \(value)")
        if setting == .rows(Rows(columns: ["foreign_keys"], rows: [[.integer(0)]])) {
            #expect(self.isRefusal(failure { try session.exec("DROP TABLE author") }))
            #expect(try session.query("SELECT count(*) FROM book JOIN author").rows == [[.integer(3)]])
        } else {
            try session.exec("DROP TABLE author")
            #expect(try session.query("SELECT * FROM book").rows.isEmpty)
        }
    }

    @Test func statementsFromAnOlderSchemaAreWatched() throws {
        let engine = try TestEngine()
        let (session, other) = (try engine.session(), try engine.session())
        try session.exec("CREATE TABLE p (id INTEGER PRIMARY KEY); INSERT INTO p VALUES (1), (2)")
        let pragma = try session.prepare("PRAGMA foreign_keys = OFF").statementID
        let delete = try session.prepare("DELETE FROM p WHERE id = ?").statementID
        try session.exec("PRAGMA foreign_keys = ON; BEGIN")
        try session.exec(pragma)
        try other.exec("CREATE TABLE c (p REFERENCES p ON DELETE CASCADE); INSERT INTO c VALUES (1)")
        #expect(self.isRefusal(failure { try session.exec(delete, [.integer(1)]) }))
        try session.exec(delete, [.integer(9)])
        try session.exec(delete, [.integer(9)])
        try session.exec("CREATE TABLE d (p REFERENCES p ON DELETE CASCADE); INSERT INTO d VALUES (2)")
        #expect(self.isRefusal(failure { try session.exec(delete, [.integer(2)]) }))
        try session.exec("COMMIT")
        #expect(try other.query("SELECT count(*) FROM p, c, d").rows == [[.integer(2)]])
        // The next transaction has not asked.
        try session.exec("BEGIN; DELETE FROM p; COMMIT")
        #expect(try other.query("SELECT * FROM c").rows.isEmpty)
    }

    @Test func batchIsUndone() throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf)
        try session.exec(Self.schema(action: "CASCADE"))
        let before = try session.query(Self.content).rows
        let batch = AtomicBatchRequest(
            statements: ["DELETE FROM author WHERE id = 2", "PRAGMA foreign_keys = OFF", "DELETE FROM author"]
                .map { BatchStatement(sql: $0) })
        var context = RequestContext()
        context.isBatch = true
        let sink = CollectingSink()
        let request = Bytes(batch.protobufBytes())
        session.session.run(.querySQL, revision: 0, request: request, context: context, sink: sink)
        #expect(failure { try session.rows(of: sink) }?.message.contains("before BEGIN") == true)
        #expect(try session.query(Self.content).rows == before)
    }
}

import TestTraits
import Testing

@testable import QueryGeneration

/// A write gets a finding exactly if plain SQLite stores or returns something else than it seems to.
@Suite(.exclusive) struct WriteCheckTests {
    private func messages(_ schema: String, _ command: String, _ sql: String) -> [String] {
        QueryGeneration(
            migrations: [SourceFile(path: "1_schema.sql", text: schema)],
            queries: [SourceFile(path: "query.sql", text: "-- name: run \(command)\n-- scan: ok\n\(sql);\n")]
        ).diagnostics.filter { $0.severity == .error }.map(\.message)
    }

    /// Checks that a statement has one finding, which its line accepts, or none.
    private func expect(
        _ kind: String, if isWrong: Bool, _ schema: String, _ command: String, _ sql: String,
        sourceLocation: SourceLocation = #_sourceLocation
    ) {
        let messages: [String] = self.messages(schema, command, sql)
        #expect(
            messages.map { $0.hasSuffix("\"-- accept: \(kind)\"") } == (isWrong ? [true] : []), "\(messages)",
            sourceLocation: sourceLocation)
        guard isWrong else { return }
        #expect(self.messages(schema, command, "-- accept: \(kind)\n" + sql) == [], sourceLocation: sourceLocation)
    }

    private func rows(_ sql: String, in database: Database) throws -> [[String]] {
        var rows: [[String]] = []
        try database.rows(sql) { row in rows.append((0..<row.columnCount).map(row.text)) }
        return rows
    }

    // MARK: Keys

    private static let insert = "INSERT INTO t (name) VALUES ('a')"

    private static let keys: [(String, String)] = [
        ("id SERIAL PRIMARY KEY, name)", insert), ("id BIGINT PRIMARY KEY, name)", insert),
        ("id INT PRIMARY KEY, name)", "INSERT INTO t DEFAULT VALUES"),
        ("id TEXT PRIMARY KEY DEFAULT NULL, name)", "REPLACE INTO t AS n (name) SELECT 'a'"),
        ("id INTEGER PRIMARY KEY DESC, name)", insert), ("id INTEGER AUTO_INCREMENT PRIMARY KEY, name)", insert),
        ("id INTEGER, name, PRIMARY KEY (name, id))", insert), ("id BIGSERIAL UNIQUE, name)", insert),
        ("id INT PRIMARY KEY, name)", "INSERT INTO t VALUES (1, 'a'), (null, 'b')"),
        ("id INT PRIMARY KEY, name)", "INSERT INTO t SELECT NULL, 'a'"),
        ("id INT PRIMARY KEY, name UNIQUE)", insert + " ON CONFLICT (name) DO UPDATE SET id = id + 1"),
        ("id INT PRIMARY KEY, name); INSERT INTO t VALUES (1, 'a')", "UPDATE t SET name = 'b', id = NULL"),
        ("id INT PRIMARY KEY, name); INSERT INTO t VALUES (1, 'a')", "UPDATE t SET name = NULL WHERE id IS NULL"),
        ("id INTEGER PRIMARY KEY, name)", insert), ("id INTEGER, name, PRIMARY KEY (id))", insert),
        ("id INTEGER PRIMARY KEY, name)", "INSERT INTO t VALUES (NULL, 'a')"),
        ("id TEXT PRIMARY KEY DEFAULT (hex(randomblob(8))), name)", insert),
        ("id INT PRIMARY KEY, name)", "INSERT INTO t (name, \"ID\") VALUES (NULL, 5)"),
        ("id INT PRIMARY KEY, name)", "INSERT INTO t VALUES ((SELECT coalesce(max(id), 0) + 1 FROM t), 'a')"),
        (
            "id INT PRIMARY KEY, name); CREATE TRIGGER g AFTER INSERT ON t BEGIN UPDATE t SET id = rowid; END",
            insert
        ),
    ]

    @Test(arguments: keys)
    func keyThatStaysNullStopsTheBuild(table: String, sql: String) throws {
        let (schema, database) = ("CREATE TABLE t (\(table);", Database())
        try database.replay(schema + sql)
        self.expect("null", if: database.literal(of: "(SELECT 1 FROM t WHERE id IS NULL)") != nil, schema, ":exec", sql)
    }

    @Test(arguments: [("SERIAL PRIMARY KEY", true), ("INT NOT NULL PRIMARY KEY", true), ("TEXT PRIMARY KEY", false)])
    func adviceForANumberIsARebuild(key: String, isNumber: Bool) {
        let messages: [String] = self.messages("CREATE TABLE t (id \(key), name)", ":lastid", Self.insert)
        #expect(messages.map { $0.contains("\"id INTEGER PRIMARY KEY\" in a new migration") } == [isNumber])
    }

    @Test(arguments: [
        "BIGINT PRIMARY KEY, name", "SERIAL PRIMARY KEY, name", "INTEGER, name, PRIMARY KEY (id, name)",
        "INTEGER PRIMARY KEY, name",
    ])
    func lastIDMustBeTheKey(columns: String) throws {
        let (schema, sql, database) = ("CREATE TABLE t (id \(columns));", "INSERT INTO t VALUES (7, 'a')", Database())
        try database.replay(schema + sql)
        self.expect("lastid", if: database.literal(of: "last_insert_rowid()") != "7", schema, ":lastid", sql)
    }

    @Test(arguments: ["id TEXT PRIMARY KEY", "id INTEGER"])
    func lastIDCanBeARowIDThatNoKeyResembles(column: String) {
        #expect(self.messages("CREATE TABLE t (\(column))", ":lastid", "INSERT INTO t VALUES (:id)") == [])
    }

    // MARK: RETURNING

    private static let touch = "BEGIN UPDATE t SET seen = 'now' WHERE id = new.id; END"
    private static let rename = "UPDATE t SET name = 'x' WHERE id = 2 RETURNING *"
    private static let add = "INSERT INTO t (name, parent) VALUES ('x', 1) RETURNING *"

    private static let triggers: [(String, String)] = [
        ("AFTER UPDATE ON t " + touch, rename), ("AFTER INSERT ON t " + touch, add),
        ("AFTER UPDATE ON t " + touch, add), ("BEFORE UPDATE ON t " + touch, rename),
        ("AFTER UPDATE OF parent ON t " + touch, rename), ("AFTER UPDATE OF name ON t " + touch, rename),
        ("AFTER UPDATE ON t WHEN new.name <> old.name " + touch, rename),
        ("AFTER UPDATE ON t WHEN (new.parent IS NOT old.parent OR old.n < new.n) AND 1 " + touch, rename),
        ("AFTER UPDATE ON t WHEN new.seen IS old.seen " + touch, rename),
        ("AFTER UPDATE ON t WHEN new.seen IS old.seen " + touch, "UPDATE t SET seen = 'x' WHERE id = 2 RETURNING *"),
        ("AFTER INSERT ON t WHEN new.seen IS NULL " + touch, "INSERT INTO t (seen) VALUES (NULL) RETURNING *"),
        ("AFTER INSERT ON t WHEN new.seen IS NULL " + touch, "INSERT INTO t (seen) VALUES ('x') RETURNING *"),
        ("AFTER UPDATE ON t " + touch, "UPDATE t SET seen = 'x' WHERE id = 2 RETURNING id, seen"),
        ("AFTER UPDATE ON t " + touch, "UPDATE t SET seen = lower('NOW') WHERE id = 2 RETURNING *"),
        ("AFTER UPDATE ON t " + touch, "UPDATE t SET n = 1 WHERE id = 2 RETURNING id, name AS seen"),
        ("AFTER UPDATE ON t " + touch, "UPDATE t SET n = 1 WHERE id = 2 RETURNING id, upper(seen) AS s"),
        ("AFTER UPDATE ON t " + touch, "INSERT INTO t (id) VALUES (2) ON CONFLICT DO UPDATE SET n = 1 RETURNING *"),
        ("AFTER UPDATE ON t BEGIN UPDATE t SET (n, seen) = (1, 'x') WHERE rowid = old.id; END", rename),
        (
            "AFTER UPDATE ON t BEGIN UPDATE t SET n = n + 1 WHERE new.id = t.id; END",
            "UPDATE t SET n = n + 1 WHERE id = 2 RETURNING *"
        ),
        ("AFTER INSERT ON t BEGIN UPDATE t SET n = n + 1 WHERE id = new.parent; END", add),
        ("AFTER INSERT ON t BEGIN UPDATE t SET n = 1 WHERE parent = new.parent AND id <> new.id; END", add),
        ("AFTER INSERT ON t BEGIN UPDATE t SET n = 1 WHERE parent = new.parent; END", add),
        ("AFTER INSERT ON t BEGIN UPDATE t SET n = 0 WHERE id = new.id; END", add),
        ("AFTER INSERT ON t BEGIN UPDATE other SET seen = 'x' WHERE id = new.id; END", add),
        (
            "AFTER INSERT ON t BEGIN UPDATE t SET n = 1 WHERE id = new.parent; END; CREATE TRIGGER h AFTER UPDATE ON t "
                + touch, add
        ),
        (
            "AFTER INSERT ON t BEGIN UPDATE t SET n = 1 WHERE id = new.id; END; CREATE TRIGGER h AFTER UPDATE ON t "
                + touch, "INSERT INTO t DEFAULT VALUES RETURNING id, seen"
        ),
    ]

    @Test(arguments: triggers)
    func returnedRowMustBeTheStoredOne(trigger: String, sql: String) throws {
        let schema = """
            CREATE TABLE t (id INTEGER PRIMARY KEY, parent INTEGER, name TEXT, n INTEGER DEFAULT 0, seen TEXT);
            CREATE TABLE other (id INTEGER PRIMARY KEY, seen TEXT);
            INSERT INTO t (parent, name) VALUES (NULL, 'a'), (1, 'b');
            CREATE TRIGGER g \(trigger);
            """
        let database = Database()
        try database.replay(schema)
        let returned: [[String]] = try self.rows(sql, in: database)
        let columns = try #require(sql.split(separator: "RETURNING").last)
        let stored: [[String]] = try self.rows("SELECT \(columns) FROM t WHERE id = \(returned[0][0])", in: database)
        self.expect("returning", if: returned != stored, schema, ":one", sql)
    }

    @Test(arguments: ["String?", "String!"])
    func triggerCanReplaceAnOptionalArgument(type: String) {
        let schema = """
            CREATE TABLE t (id INTEGER PRIMARY KEY, seen TEXT);
            CREATE TRIGGER g AFTER INSERT ON t WHEN new.seen IS NULL \(Self.touch);
            """
        let sql = "-- param: seen \(type)\nINSERT INTO t (seen) VALUES (:seen) RETURNING seen"
        self.expect("returning", if: type == "String?", schema, ":one", sql)
    }

    @Test func adviceForTheClockSettlesTheFinding() {
        let schema = """
            CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT, updated DATETIME);
            CREATE TRIGGER g AFTER UPDATE ON t BEGIN UPDATE t SET updated = CURRENT_TIMESTAMP WHERE id = new.id; END;
            """
        let messages: [String] = self.messages(schema, ":many", "UPDATE t SET name = :name RETURNING *")
        #expect(messages.map { $0.contains("set it to CURRENT_TIMESTAMP in this statement too") } == [true])
        #expect(self.messages(schema, ":many", "UPDATE t SET updated = datetime('now') RETURNING *") == [])
    }

    // MARK: Many rows

    @Test(arguments: [
        "(SELECT coalesce(max(position), 0) + 1 FROM card WHERE board = 1)", "(SELECT count(*) FROM card)",
        "(SELECT total FROM totals)", "1 IN (SELECT board FROM card)", "(SELECT cards FROM board)",
        "(SELECT id FROM board)", "(SELECT 5)",
    ])
    func subqueryMustSeeWhatSingleRowsWould(value: String) throws {
        let schema = """
            CREATE TABLE board (id INTEGER PRIMARY KEY, cards INTEGER);
            CREATE TABLE card (board INTEGER, position INTEGER);
            CREATE VIEW totals AS SELECT count(*) AS total FROM card;
            CREATE TRIGGER g AFTER INSERT ON card BEGIN UPDATE board SET cards = cards + 1; END;
            INSERT INTO board VALUES (1, 0);
            """
        let insert = "INSERT INTO card VALUES (1, \(value))"
        let results: [[[String]]] = try ["\(insert), (1, \(value))", "\(insert); \(insert)"].map { script in
            let database = Database()
            try database.replay(schema + script)
            return try self.rows("SELECT position FROM card", in: database)
        }
        let sql = "INSERT INTO card VALUES (:board, \(value))"
        self.expect("subquery", if: results[0] != results[1], schema, ":exec", "-- values: many\n" + sql)
        #expect(self.messages(schema, ":exec", sql) == [])
    }
}

import CDqliteSQLite
import TestTraits
import Testing

@testable import QueryGeneration

/// Checks which terms a function can omit, and what that saves. `make compare-queries` compares the results.
@Suite(.exclusive) struct FilterTermTests {
    private static let schema = """
        CREATE TABLE post (id INTEGER PRIMARY KEY, author INTEGER NOT NULL, created INTEGER NOT NULL, text TEXT);
        CREATE INDEX post_created ON post (created);
        CREATE INDEX post_author ON post (author, created);
        """

    private func text(_ function: QueryFunction, isSet: Bool) throws -> String {
        let pieces: [QueryFunction.Piece] = OptionalFilters.pieces(of: function.parts) { _ in isSet }
        return try #require(RewriteCheck.sent(pieces)).numbered()
    }

    private func generate(_ sql: String) -> (code: String, messages: [String]) {
        let result = QueryGeneration(
            migrations: [SourceFile(path: "1_schema.sql", text: Self.schema)],
            queries: [SourceFile(path: "query.sql", text: "-- name: run :many\n\(sql);\n")])
        return (result.files.first?.text ?? "", result.diagnostics.map(\.description))
    }

    @Test(arguments: [
        (":a IS NULL OR id = :a", "(id = ?1)", "(1)"),
        ("(id = ?2 OR ?2 ISNULL) AND author = ?1", "(id = ?2) AND author = ?1", "(1) AND author = ?1"),
        ("((:a IS NULL) OR (id = :a))", "((id = ?1))", "(1)"),
        ("CAST(sqlc.narg(a) AS TEXT) IS NULL OR title = CAST(:a AS TEXT)", "(title = CAST(?1 AS TEXT))", "(1)"),
        ("(NOT :f OR author IS :a)", "(author IS ?2)", "(1)"), ("(id > 1 OR :f)", "(id > 1)", "(1)"),
        ("(:s <> 'x' OR :a IS NULL OR id = :a)", "(id = ?2)", "(1)"),
        ("(:a IS NULL OR :a OR title = :a)", "(?1 OR title = ?1)", "(1)"),
        ("(? IS NULL OR id = ?) LIMIT ?", "(id = ?2) LIMIT ?3", "(1) LIMIT ?3"),
        ("(:a IS NULL OR id = :a OR id = 1) LIMIT :a", "(id = ?1 OR id = 1) LIMIT ?1", "(1) LIMIT ?1"),
        ("(id > 0 AND ((:a IS NULL OR id IN (:a))))", "(id > 0 AND (id IN (?1)))", "(id > 0 AND (1))"),
        (
            "EXISTS (SELECT 1 FROM stock s WHERE s.id = book.id AND (:a IS NULL OR amount = :a))",
            "EXISTS (SELECT 1 FROM stock s WHERE s.id = book.id AND (amount = ?1))",
            "EXISTS (SELECT 1 FROM stock s WHERE s.id = book.id AND (1))"
        ),
    ])
    func functionSendsOnlyTheTest(_ clause: String, _ set: String, _ unset: String) throws {
        let select = "SELECT id FROM book WHERE "
        let function: QueryFunction = try SampleSchema().function(select + clause)
        #expect(try self.text(function, isSet: true) == select + set)
        #expect(try self.text(function, isSet: false) == select + unset)
    }

    @Test(arguments: [
        "id BETWEEN 0 AND (:a IS NULL OR id = :a)", "id > 1 AND (:a IS NULL OR id = :a) OR id = 1",
        "NOT (:a IS NULL OR id = :a)", "(:a IS NULL OR id = :a) IS NULL", "(:a IS NULL + 1 OR id = :a)",
        "CASE WHEN 1 AND (:a IS NULL OR id = :a) AND 1 THEN 0 ELSE 1 END",
        // The tokens suggest that CASE ends at the column, and only SQLite knows better.
        "CASE WHEN end AND (:a IS NULL OR id = :a) AND 1 THEN 0 ELSE 1 END",
        // Without the term, SQLite would choose one row for all books.
        "id = (SELECT s.id FROM stock s WHERE (:a IS NULL OR s.amount > author) ORDER BY random())",
    ])
    func otherShapesStay(_ clause: String) throws {
        let sql = "SELECT id FROM (SELECT id, author, id AS end FROM book) WHERE " + clause
        #expect(try SampleSchema().function(sql).parts.isEmpty)
    }

    /// The last value says whether the function can omit the filter. SQLite rejects MATCH inside OR.
    @Test(arguments: [
        ("SELECT body FROM f WHERE (:a IS NULL OR f = :a)", "'a'", false),
        ("SELECT body FROM v WHERE (:a IS NULL OR words = :a)", "'a'", false),
        // With a literal instead of a parameter, SQLite 3.54 would itself remove the OR.
        ("SELECT body FROM f('a') WHERE (:a IS NULL OR rank = :a)", "-abs(1)", false),
        ("SELECT body FROM (SELECT body, rank AS r FROM f('a')) WHERE (r = :a OR :a IS NULL)", "-abs(1)", false),
        ("SELECT 1 FROM json_each('{\"a\": [1]}') WHERE (:a IS NULL OR root = :a)", "'$.a'", false),
        ("SELECT 1 FROM pragma_table_info WHERE (:a IS NULL OR arg = :a)", "'book'", false),
        ("SELECT body FROM f('a') WHERE (:a IS NULL OR rank > :a) ORDER BY rank", "-1", true),
        ("SELECT body FROM f('a') WHERE (:a IS NULL OR rowid = :a) ORDER BY rank", "1", true),
        ("SELECT id FROM box WHERE (:a IS NULL OR x0 > :a)", "0", true),
        ("SELECT id FROM book WHERE (:a IS NULL OR id IN (SELECT rowid FROM f WHERE f MATCH :a))", "'a'", true),
    ])
    func comparisonBecomesNoArgumentOfAVirtualTable(_ sql: String, _ value: String, _ isOmitted: Bool) throws {
        let (sample, function) = try self.search(sql)
        let text: String = function.parts.isEmpty ? sql : try self.text(function, isSet: true)
        let rows: [[String?]] = try sample.rows(text.replacing("?1", with: value).replacing(":a", with: value))
        #expect(try sample.rows(sql.replacing(":a", with: value)) == rows)
        #expect(function.parts.isEmpty != isOmitted)
    }

    @Test func searchCanBeOptional() throws {
        let (sample, function) = try self.search("SELECT body FROM f WHERE (:a IS NULL OR f MATCH :a) ORDER BY rank")
        #expect(try sample.rows(self.text(function, isSet: true).replacing("?1", with: "'b'")) == [["a b"]])
        #expect(try sample.rows(self.text(function, isSet: false)).count == 2)
    }

    @Test func optionalSearchTakesText() throws {
        let sql = "SELECT 1 AS one FROM note WHERE (:words IS NULL OR note MATCH :words)"
        #expect(try SampleSchema().signature(sql) == "(words: String?) one: Int")
    }

    /// Generates a function beside a table for full-text search.
    private func search(_ sql: String) throws -> (SampleSchema, QueryFunction) {
        let sample = try SampleSchema()
        try sample.database.run("CREATE VIRTUAL TABLE f USING fts5 (body)")
        try sample.database.run("CREATE VIEW v AS SELECT body, f AS words FROM f")
        try sample.database.run("INSERT INTO f VALUES ('a b'), ('c')")
        var log = Diagnostics()
        let function: QueryFunction = try QueryAnalyzer(
            database: sample.database, schema: Schema(sample.database, types: TypeMap())
        )
        .function(for: sample.query("-- param: a DqliteValue\n" + sql), &log)
        return (sample, function)
    }

    @Test(arguments: [
        "NOT (:a IS NULL OR id IN (:a))", "(:a IS NULL OR id IN (:a)) AND author IN (:a)",
        "(:b IS NULL OR id IN (:a)) AND (:a IS NULL OR id = :b)",
    ])
    func optionalListOutsideOfItsFilterIsAnError(_ clause: String) {
        let messages: [String] = self.generate("SELECT id FROM post WHERE " + clause).messages
        #expect(messages.count == 1 && messages.allSatisfy { $0.contains("error: the list a can be nil only in") })
    }

    @Test func resultCanBeNullWithoutItsList() throws {
        let sql = "SELECT parent FROM node WHERE (:a IS NULL OR parent IN (:a))"
        #expect(try SampleSchema().function(sql).columns[0].type.isOptional)
    }

    @Test func warningNamesTheFilterWithoutAnIndex() {
        let sql = "SELECT id FROM post WHERE (:a IS NULL OR author = :a) AND (:b IS NULL OR @) ORDER BY created"
        #expect(self.generate(sql.replacing("@", with: "(created, id) > (:b, :c)")).messages == [])
        let messages: [String] = self.generate(sql.replacing("@", with: "text = :b")).messages
        let expected = "warning: with only the filter b, this statement reads all rows of post"
        #expect(messages.count == 1 && messages.allSatisfy { $0.contains(expected) }, "\(messages)")
    }

    @Test func codeGrowsWithTheNumberOfFilters() {
        let lines: [Int] = [1, 2, 10].map { count in
            let terms: [String] = (0..<count).map { "(:p\($0) IS NULL OR author = :p\($0))" }
            return self.generate("SELECT id FROM post WHERE " + terms.joined(separator: " AND ")).code
                .count { $0 == "\n" }
        }
        #expect(lines[0] < lines[1] && lines[2] <= lines[0] + 10 * (lines[1] - lines[0]), "\(lines)")
    }

    @Test func rareAuthorTakesTheStepsOfThePlainStatement() throws {
        let database = Database()
        for sql in Self.schema.split(separator: ";") { try database.run(String(sql)) }
        let select = "SELECT id, text FROM post WHERE @ ORDER BY created DESC LIMIT 20"
        let filters = "(:author IS NULL OR author = :author) AND (:text IS NULL OR text LIKE :text)"
        var log = Diagnostics()
        let function: QueryFunction = try QueryAnalyzer(
            database: database, schema: Schema(database, types: TypeMap())
        )
        .function(for: SampleSchema().query(select.replacing("@", with: filters)), &log)
        try database.run(
            """
            WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200000)
            INSERT INTO post SELECT i, iif(i <= 25, 7, 1), i, '' FROM n
            """)
        func run(_ sql: String) -> (ids: [Int64], steps: Int) {
            var (statement, ids): (OpaquePointer?, [Int64]) = (nil, [])
            sqlite3_prepare_v2(database.connection, sql, -1, &statement, nil)
            defer { sqlite3_finalize(statement) }
            sqlite3_bind_int(statement, 1, 7)
            while sqlite3_step(statement) == SQLITE_ROW { ids.append(sqlite3_column_int64(statement, 0)) }
            return (ids, Int(sqlite3_stmt_status(statement, SQLITE_STMTSTATUS_VM_STEP, 0)))
        }
        let pieces: [QueryFunction.Piece] = OptionalFilters.pieces(of: function.parts) {
            function.parts[$0].switches.map(\.parameter) == [0]
        }
        let sent = run(try #require(RewriteCheck.sent(pieces)).numbered())
        let plain = run(select.replacing("@", with: "author = ?"))
        let unchanged = run(select.replacing("@", with: filters))
        #expect(sent.ids == unchanged.ids && sent.ids.count == 20)
        #expect(sent.steps * 10 <= plain.steps * 12 && unchanged.steps > 200_000)
    }
}

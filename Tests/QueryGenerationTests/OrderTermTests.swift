import CDqliteSQLite
import TestTraits
import Testing

@testable import QueryGeneration

/// Checks what a function sends for a chosen order, and what that saves. `make compare-queries` compares the results.
@Suite(.exclusive) struct OrderTermTests {
    private static let schema = """
        CREATE TABLE task (
            id INTEGER PRIMARY KEY, owner INTEGER NOT NULL, created INTEGER NOT NULL, due INTEGER NOT NULL,
            name TEXT COLLATE NOCASE, note TEXT
        );
        CREATE INDEX task_created ON task (created);
        CREATE INDEX task_due ON task (due);
        CREATE INDEX task_name ON task (name);
        CREATE INDEX task_owner ON task (owner, created);
        """
    private static let choice = "CASE WHEN :sort = 'new' THEN created END DESC, CASE WHEN :sort = 'due' THEN due END"

    private let database = Database()

    init() throws {
        for sql in Self.schema.split(separator: ";") { try self.database.run(String(sql)) }
    }

    private func function(_ sql: String) throws -> QueryFunction {
        var log = Diagnostics()
        return try QueryAnalyzer(database: self.database, schema: Schema(self.database, types: TypeMap()))
            .function(for: SampleSchema().query(sql), &log)
    }

    /// Returns what a function sends if each of its conditions tests the same argument.
    private func text(_ function: QueryFunction, _ argument: ArgumentCondition.Argument) throws -> String {
        let pieces = OptionalFilters.pieces(of: function.parts) { function.parts[$0].switches[0].holds(for: argument) }
        return try #require(RewriteCheck.sent(pieces)).numbered()
    }

    private func warnings(_ sql: String) -> [String] {
        QueryGeneration(
            migrations: [SourceFile(path: "1_schema.sql", text: Self.schema)],
            queries: [SourceFile(path: "query.sql", text: "-- name: run :many\n\(sql);\n")]
        )
        .diagnostics.map { String($0.description.split(separator: "warning: ").last!.prefix { $0 != ";" }) }
    }

    @Test(arguments: [
        ("id", "due", " DESC NULLS FIRST", "due DESC NULLS FIRST"),
        ("id", "(due + :a)", " COLLATE NOCASE", "(due + ?2) COLLATE NOCASE"),
        ("id", "max(due, 1)", "", "max(due, 1)"),
        ("id", "(SELECT max(id) FROM task)", "", "(SELECT max(id) FROM task)"),
        ("id", "name", "", "name COLLATE BINARY"), ("id", "+name", "", "(+name) COLLATE BINARY"),
        ("id", "name COLLATE NOCASE", "", "name COLLATE NOCASE"),
        ("id", "name", " COLLATE NOCASE", "name COLLATE NOCASE"),
        ("-due AS due", "due", "", "task.due"), ("-due due", "(due)", "", "task.due"),
        ("due AS due", "due", "", "due"), ("due AS day", "day", "", "day"),
        ("name AS title", "title", "", "title COLLATE BINARY"),
        ("id", "1", "", "CASE WHEN ?1 THEN 1 END"), ("id", "-(1)", " DESC", "CASE WHEN ?1 THEN -(1) END DESC"),
        ("id", "due AND 0", "", "CASE WHEN ?1 THEN due AND 0 END"),
    ])
    func functionSendsOnlyTheExpression(_ item: String, _ expression: String, _ suffix: String, _ sent: String) throws {
        let select = "SELECT \(item) FROM task"
        let function = try self.function("\(select) ORDER BY CASE WHEN :f THEN \(expression) END\(suffix) LIMIT 5")
        #expect(try self.text(function, .flag(true)) == "\(select) ORDER BY \(sent) LIMIT 5")
        #expect(try self.text(function, .flag(false)) == "\(select) LIMIT 5")
    }

    @Test(arguments: [
        "SELECT id FROM task ORDER BY CASE WHEN :f THEN due ELSE created END",
        "SELECT id FROM task ORDER BY CASE WHEN :f THEN due WHEN :g THEN created END",
        "SELECT id FROM task ORDER BY CASE WHEN :f AND :g OR :h THEN due END",
        "SELECT id FROM task ORDER BY CASE WHEN :f AND owner THEN due END",
        "SELECT id FROM task ORDER BY CASE WHEN NOT (:f AND :g) THEN due END",
        "SELECT id FROM task ORDER BY CASE WHEN :f THEN due END IS CASE WHEN :g THEN id END",
        "-- param: f String\nSELECT id FROM task ORDER BY CASE WHEN :f THEN due END",
        "-- param: f Int\nSELECT id FROM task ORDER BY CASE WHEN CAST(:f AS TEXT) = '1' THEN due END",
        "SELECT CASE WHEN :f THEN due END FROM task UNION SELECT 1 FROM task ORDER BY CASE WHEN :f THEN due END",
        "SELECT rank() OVER (ORDER BY CASE WHEN :f THEN due END) FROM task",
        "SELECT DISTINCT owner FROM task ORDER BY CASE WHEN :f THEN due END",
        "SELECT name FROM task GROUP BY owner ORDER BY CASE WHEN :f THEN max(due) END",
        "SELECT name, count(*) FROM task ORDER BY CASE WHEN :f THEN max(due) END",
    ])
    func otherShapesStay(_ sql: String) throws { #expect(try self.function(sql).parts.isEmpty) }

    @Test func warningNamesTheOrderWithoutAnIndex() {
        let select = "SELECT id FROM task"
        #expect(self.warnings("\(select) ORDER BY \(Self.choice) LIMIT 20") == [])
        #expect(
            self.warnings("\(select) ORDER BY \(Self.choice), CASE WHEN :sort = 'note' THEN note END LIMIT 20")
                == ["with sort = 'note', this statement reads all rows of task, and sorts without an index"])
        #expect(
            self.warnings("\(select) WHERE (:owner IS NULL OR owner = :owner) ORDER BY \(Self.choice) LIMIT 20")
                == ["with sort = 'due' and only the filter owner, this statement sorts without an index"])
        #expect(
            self.warnings("\(select) WHERE name = :name ORDER BY \(Self.choice) LIMIT 20")
                == ["new", "due"].map { "with sort = '\($0)', this statement sorts without an index" })
        let directions = ["due", "note"].map {
            "CASE WHEN :sort = '\($0)' AND :up THEN \($0) END, CASE WHEN :sort = '\($0)' AND NOT :up THEN due END DESC"
        }
        #expect(
            self.warnings("\(select) ORDER BY \(directions.joined(separator: ", ")) LIMIT 20") == [
                "with sort = 'note' and up = true, this statement reads all rows of task, and sorts without an index"
            ])
        let flags = "CASE WHEN :byDue THEN due END, CASE WHEN :byAge THEN created END, id"
        #expect(self.warnings("\(select) ORDER BY \(flags) LIMIT 20") == [])
    }

    @Test(arguments: [
        "(:a IS NULL OR (created, id) < (:a, :id)) AND (:b IS NULL OR (due, id) > (:b, :id))",
        "(:sort <> 'new' OR :a IS NULL OR :a > created) AND (:sort <> 'due' OR :b IS NULL OR :b < due)",
    ])
    func startOfAPageIsCheckedOnlyWithItsOrder(_ filters: String) {
        #expect(self.warnings("SELECT id FROM task WHERE \(filters) ORDER BY \(Self.choice) LIMIT 20") == [])
    }

    @Test func checkOfPlansHasALimit() {
        let terms = (0..<20).map { "CASE WHEN :p\($0) = 'id' THEN id END" }.joined(separator: ", ")
        #expect(
            self.warnings("SELECT id FROM task ORDER BY \(terms), id LIMIT 20")
                == ["the build checks the plans of only 64 orders, and this statement has more"])
    }

    @Test(arguments: [
        ("new", "created DESC, id DESC"), ("due", "due, id"), ("name", "name, id"), ("other", "id"),
    ])
    func chosenOrderTakesTheStepsOfThePlainStatement(_ sort: String, _ plain: String) throws {
        let select = "SELECT id, note FROM task ORDER BY @ LIMIT 20"
        let terms = """
            \(Self.choice), CASE WHEN :sort = 'new' THEN id END DESC,
            CASE WHEN :sort = 'name' THEN name COLLATE NOCASE END, id
            """
        let function = try self.function(select.replacing("@", with: terms))
        try self.database.run(
            """
            WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 10000)
            INSERT INTO task SELECT i, 1, i % 101, i % 103, char(65 + i % 50), '' FROM n
            """)
        func run(_ sql: String) -> (ids: [Int64], steps: Int32) {
            var (statement, ids): (OpaquePointer?, [Int64]) = (nil, [])
            sqlite3_prepare_v2(self.database.connection, sql, -1, &statement, nil)
            defer { sqlite3_finalize(statement) }
            while sqlite3_step(statement) == SQLITE_ROW { ids.append(sqlite3_column_int64(statement, 0)) }
            return (ids, sqlite3_stmt_status(statement, SQLITE_STMTSTATUS_VM_STEP, 0))
        }
        // The last `id` is redundant after `id DESC`, and must cost nothing.
        let sent = run(try self.text(function, .text(Array(sort.utf8))))
        let unchanged = run(select.replacing("@", with: terms.replacing(":sort", with: "'\(sort)'")))
        #expect(sent.ids == unchanged.ids && sent.ids.count == 20)
        #expect(sent.steps == run(select.replacing("@", with: plain)).steps && unchanged.steps > 100 * sent.steps)
    }
}

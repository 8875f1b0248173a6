import TestTraits
import Testing

@testable import QueryGeneration

/// The statements that return a whole table share its struct.
@Suite(.exclusive) struct TableRowTests {
    private static let schema = """
        CREATE TABLE task (id INTEGER PRIMARY KEY, name TEXT NOT NULL, due DATE);
        CREATE TABLE old_task (id INTEGER PRIMARY KEY, name TEXT NOT NULL, due DATE);
        CREATE TABLE data (key TEXT PRIMARY KEY, task INTEGER);
        CREATE TABLE box (side INTEGER NOT NULL PRIMARY KEY, x, area INTEGER AS (side * side)) WITHOUT ROWID;
        CREATE VIEW urgent AS SELECT * FROM task WHERE due NOTNULL;
        CREATE VIEW load AS SELECT due, count(*) AS tasks FROM task GROUP BY due
        """
    private static let results: [(String, String)] = [
        ("TaskRecord", "SELECT * FROM task WHERE due > :day ORDER BY name"),
        ("TaskRecord", "SELECT due, name, id FROM task"),
        ("TaskRecord", "SELECT t.* FROM old_task JOIN task t USING (name) GROUP BY t.id"),
        ("TaskRecord", "WITH c AS MATERIALIZED (SELECT * FROM task) SELECT * FROM c"),
        ("TaskRecord", "INSERT INTO task (name) VALUES ('a') RETURNING *"),
        ("TaskRecord", "INSERT INTO task VALUES (?, ?, ?) ON CONFLICT DO UPDATE SET name = 'b' RETURNING *"),
        ("TaskRecord", "INSERT INTO task SELECT * FROM old_task RETURNING *"),
        ("TaskRecord", "UPDATE task SET due = NULL, name = upper(name) RETURNING *"),
        ("TaskRecord", "DELETE FROM task RETURNING *"),
        ("TaskRecord", "-- row: TaskRecord\nSELECT * FROM task"),
        ("OldTaskRecord", "SELECT * FROM old_task"),
        ("UrgentRecord", "SELECT * FROM urgent"),
        ("LoadRecord", "SELECT * FROM load WHERE tasks > 1 ORDER BY tasks"),
        ("BoxRecord", "INSERT INTO box VALUES (?, 1) RETURNING *"),
        ("BoxRecord", "UPDATE box SET x = 2 RETURNING *"),
        ("Own", "-- row: Own\nSELECT * FROM task"),
        ("RunRow", "SELECT id, name FROM task"),
        ("RunRow", "SELECT id, upper(name) AS name, due FROM task"),
        ("RunRow", "SELECT task.* FROM data LEFT JOIN task ON id = task"),
        ("RunRow", "-- column: name URL\nSELECT * FROM task"),
        ("RunRow", "SELECT id, name, due AS \"due!\" FROM task"),
    ]
    private static let embedded: [(String, String)] = [
        ("task: TaskRecord", "SELECT sqlc.embed(task), key FROM task LEFT JOIN data ON task = id"),
        ("t: TaskRecord?", "SELECT key, sqlc.embed(t) FROM data LEFT JOIN task t ON task = id ORDER BY name"),
        ("data: DataRecord?", "SELECT id, sqlc.embed(data) FROM task LEFT JOIN data ON task = id"),
        ("data: DataRecord", "SELECT id, sqlc.embed(data) FROM task JOIN data ON task = id"),
        ("task: TaskRecord?", "SELECT key, sqlc.embed(task) FROM task RIGHT JOIN data ON task = id"),
        ("load: LoadRecord?", "SELECT id, sqlc.embed(load) FROM task LEFT JOIN load ON load.due = task.due"),
    ]

    private func generate(_ sql: String, _ settings: String = "") -> (code: String, messages: [String]) {
        SampleSchema.generate(sql, settings: settings, schema: Self.schema)
    }

    @Test(arguments: results)
    func resultHasType(_ type: String, _ sql: String) {
        let (code, messages): (String, [String]) = self.generate(sql)
        #expect(code.contains("Sequence<\(type)>") && messages == [], "\(messages)")
        #expect(code.contains("struct ") != type.hasSuffix("Record"))
    }

    @Test(arguments: embedded)
    func embeddedTableIsOptionalAsAWhole(_ property: String, _ sql: String) {
        #expect(self.generate(sql).code.contains("var \(property)\n"))
    }

    /// The last value is the struct that the generator must declare for the table, if any.
    @Test(arguments: [
        ("DqliteChildren<DataRecord>", "", "DataRecord"), ("DqliteChildren<Entry>", "table: data Entry", "Entry"),
        ("[Entry] json", "table: data Entry", "Entry"), ("DataRecord json", "", nil),
        ("DqliteChildren<DataRecord>", "-- name: own :many\n-- row: DataRecord\nSELECT 1 AS key, 2 AS task;", nil),
    ])
    func annotationCanNameTheStructOfATable(_ type: String, _ other: String, _ declared: String?) {
        let sql = """
            -- column: list \(type)
            SELECT json_group_array(json_object('key', key, 'task', task)) AS list FROM data
            """
        let isSetting = other.hasPrefix("table")
        let result = QueryGeneration(
            migrations: [SourceFile(path: "1_schema.sql", text: Self.schema)],
            queries: [SampleSchema.file(sql), SourceFile(path: "z.sql", text: isSetting ? "" : other)],
            configuration: SourceFile(path: "queries.conf", text: isSetting ? other : ""))
        #expect(!result.hasErrors, "\(result.diagnostics)")
        #expect(result.files.last?.text.contains("struct \(declared ?? "DataRecord"):") == (declared != nil))
    }

    @Test func viewWithAnAnnotatedAmountHasAStruct() {
        let code: String = SampleSchema.generate(
            "-- column: total DqliteMoney\nSELECT * FROM bill", settings: "type: MONEY DqliteMoney",
            schema: "CREATE TABLE t (a MONEY, n INTEGER); CREATE VIEW bill AS SELECT n, a * n AS total FROM t"
        ).code
        #expect(code.contains("Sequence<BillRecord>"))
    }

    @Test func dateColumnIsADayUnlessALineSaysOtherwise() {
        #expect(self.generate("SELECT due FROM task").code.contains("Sequence<DqliteDay?>"))
        #expect(self.generate("SELECT due FROM task", "type: DATE Date").code.contains("Sequence<Date?>"))
    }

    @Test(arguments: [("String", "error:"), ("Error", "warning:"), ("Data", "warning:"), ("Task", "warning:")])
    func nameOfASwiftTypeIsReported(_ name: String, _ severity: String) {
        let messages: [String] = self.generate("SELECT * FROM box", "table: box " + name).messages
        #expect(messages.map { $0.contains(severity) && $0.contains(name) } == [true], "\(messages)")
    }

    @Test func settingRulesOutNull() {
        #expect(self.generate("SELECT key FROM data").code.contains("Sequence<String?>"))
        #expect(self.generate("SELECT key FROM data", "column: data.key String!").code.contains("Sequence<String>"))
    }

    @Test(arguments: [
        ("table: tsk Job", "no such table"),
        ("table: task DataRecord", "also another type"),
        ("table: task RunRow", "also another type"),
        ("table: task String", "also another type"),
    ])
    func wrongNameIsRejected(_ settings: String, _ message: String) {
        let messages: [String] = self.generate("SELECT sqlc.embed(task), sqlc.embed(data) FROM task, data", settings)
            .messages
        #expect(messages.map { $0.contains("error:") && $0.contains(message) } == [true], "\(messages)")
    }
}

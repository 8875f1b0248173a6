import Testing

@testable import QueryGeneration

/// Tables with rows, on which tests generate single functions.
struct SampleSchema {
    static let definitions = """
        CREATE TABLE author (id INTEGER PRIMARY KEY, name TEXT NOT NULL);
        CREATE TABLE book (id INTEGER PRIMARY KEY, author INTEGER NOT NULL, title TEXT NOT NULL);
        CREATE TABLE stock (id INTEGER PRIMARY KEY, amount INTEGER NOT NULL);
        CREATE TABLE node (id INTEGER PRIMARY KEY, parent INTEGER);
        CREATE TABLE s (id INTEGER PRIMARY KEY, k TEXT NOT NULL, x REAL NOT NULL, n INTEGER NOT NULL);
        CREATE INDEX i ON s (k);
        CREATE TABLE t (id TEXT PRIMARY KEY, k TEXT, r TEXT NOT NULL, last_seen DATETIME);
        CREATE INDEX j ON t (r);
        CREATE TABLE computed (id INTEGER PRIMARY KEY, next INTEGER AS (id + 1), label TEXT) STRICT;
        CREATE VIRTUAL TABLE box USING rtree (id, x0, x1, +label);
        CREATE VIRTUAL TABLE note USING fts4 (text);
        CREATE VIEW first_book AS SELECT * FROM book ORDER BY title LIMIT 2;
        INSERT INTO author VALUES (1, 'Austen'), (2, 'Borges'), (3, 'Carroll');
        INSERT INTO book VALUES (1, 1, 'Emma'), (2, 2, 'Aleph'), (4, 1, 'Persuasion');
        INSERT INTO stock VALUES (2, 20), (3, 30);
        INSERT INTO node VALUES (1, NULL), (2, 1), (3, 2), (4, NULL);
        """

    let database = Database()
    let schema: Schema

    init() throws {
        for sql in Self.definitions.split(separator: ";") { try self.database.run(String(sql)) }
        FunctionCall.declareVariadic(in: self.database)
        self.schema = try Schema(self.database, types: TypeMap())
    }

    /// Returns a file whose statement begins in line 3.
    static func file(_ sql: String) -> SourceFile {
        SourceFile(path: "query.sql", text: "-- name: run :many\n-- scan: ok\n\(sql);\n")
    }

    /// Runs the whole generator.
    static func generate(
        _ sql: String, settings: String = "", schema: String = Self.definitions
    ) -> (code: String, messages: [String]) {
        let result = QueryGeneration(
            migrations: [SourceFile(path: "1_schema.sql", text: schema)], queries: [self.file(sql)],
            configuration: SourceFile(path: "queries.conf", text: settings))
        return (result.files.first?.text ?? "", result.diagnostics.map(\.description))
    }

    func query(_ sql: String) throws -> Query {
        var (parser, diagnostics) = (QueryFileParser(Self.file(sql)), Diagnostics())
        return try #require(parser.parse(&diagnostics).first)
    }

    func function(_ sql: String) throws -> QueryFunction {
        var diagnostics = Diagnostics()
        return try QueryAnalyzer(database: self.database, schema: self.schema)
            .function(for: try self.query(sql), &diagnostics)
    }

    /// Returns the parameters and the columns of a function, as in `(id: Int) title: String`.
    func signature(_ sql: String) throws -> String {
        let function = try self.function(sql)
        let parameters = function.parameters.map { "\($0.name): \($0.type.spelled)" }.joined(separator: ", ")
        return "(\(parameters)) " + function.columns.map { "\($0.name): \($0.type.spelled)" }.joined(separator: ", ")
    }

    /// Returns the rows of a statement in plain SQLite, and undoes its changes.
    func rows(_ sql: String) throws -> [[String?]] {
        try self.database.run("BEGIN")
        defer { try? self.database.run("ROLLBACK") }
        var rows: [[String?]] = []
        try self.database.rows(sql) { row in
            rows.append((0..<row.columnCount).map { row.isNull($0) ? nil : row.text($0) })
        }
        return rows
    }
}

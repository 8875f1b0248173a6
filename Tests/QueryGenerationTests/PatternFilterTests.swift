import CDqliteSQLite
import TestTraits
import Testing

@testable import QueryGeneration

/// An optional filter with LIKE or GLOB returns the rows of its SQL, although a trigram table searches for patterns.
@Suite(.exclusive) struct PatternFilterTests {
    private static let schema = """
        CREATE VIRTUAL TABLE place USING fts5 (name, tokenize = trigram);
        CREATE VIEW shown AS SELECT name, name LIKE '%Kö%' AS fits FROM place;
        CREATE TABLE city (name TEXT);
        INSERT INTO place VALUES ('東京タワー'), ('Köln'), ('Kölner Dom');
        INSERT INTO city SELECT name FROM place;
        """

    /// Returns the SQL that the function sends if all filters are set.
    private func sent(_ sql: String, in database: Database) throws -> String {
        try database.replay(Self.schema)
        var log = Diagnostics()
        let function = try QueryAnalyzer(database: database, schema: Schema(database, types: TypeMap()))
            .function(for: SampleSchema().query("-- param: a String?\n" + sql), &log)
        return try #require(RewriteCheck.sent(OptionalFilters.pieces(of: function.parts) { _ in true })).numbered()
    }

    private func names(_ sql: String, _ argument: String, in database: Database) -> [String] {
        var (statement, names): (OpaquePointer?, [String]) = (nil, [])
        sqlite3_prepare_v2(database.connection, sql, -1, &statement, nil)
        defer { sqlite3_finalize(statement) }
        sqlite3_bind_text(statement, 1, argument, -1, unsafeBitCast(-1, to: sqlite3_destructor_type.self))
        while sqlite3_step(statement) == SQLITE_ROW { names.append(String(cString: sqlite3_column_text(statement, 0))) }
        return names.sorted()
    }

    @Test(
        arguments: [
            "place WHERE (:a IS NULL OR name LIKE '%' || :a || '%')",
            "place WHERE (name GLOB '*' || :a || '*' OR :a IS NULL)",
            "place WHERE (:a IS NULL OR like('%' || :a || '%', name) AND rowid > 0)",
            "shown WHERE (:a IS NULL OR name LIKE '%' || :a || '%')", "shown WHERE (:a IS NULL OR fits)",
        ], ["Kö", "東京", "Köln"])
    func filterReturnsTheRowsOfItsSQL(_ source: String, _ argument: String) throws {
        let (database, sql) = (Database(), "SELECT name FROM " + source)
        let sent = try self.sent(sql, in: database)
        let expected = self.names(sql, argument, in: database)
        #expect(self.names(sent, argument, in: database) == expected && !expected.isEmpty, "\(sent)")
        // The nodes can have an older SQLite than this test, so the table must get no pattern in any version.
        #expect(database.program(of: sent)?.contains { $0[0] == "VFilter" && $0[4].contains(/[LG]/) } == false)
    }

    @Test(arguments: [
        "city WHERE (:a IS NULL OR name LIKE :a)", "place WHERE name LIKE 'K%' AND (:a IS NULL OR rowid < length(:a))",
        "city WHERE (:a IS NULL OR rowid IN (SELECT rowid FROM place WHERE name LIKE :a))",
        "place WHERE (:a IS NULL OR name MATCH :a AND name LIKE 'Köln%')",
    ])
    func otherFilterCanUseAnIndex(_ source: String) throws {
        let database = Database()
        let sent = try self.sent("SELECT name FROM " + source, in: database)
        #expect(!sent.contains("+(") && !self.names(sent, "Köln", in: database).isEmpty, "\(sent)")
    }
}

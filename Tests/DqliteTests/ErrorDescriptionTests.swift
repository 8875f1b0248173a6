import Dqlite
import DqliteTesting
import Foundation
import TestTraits
import Testing

/// The description of an error has the words of the library, and neither values nor SQL.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct ErrorDescriptionTests {
    private struct Leak: Error, CustomStringConvertible { let description = "leaks 4711" }

    private struct Unencodable: DqliteEncodable {
        func encode(into bindings: inout DqliteBindings) { bindings.appendUnencodable("it is 4711") }
    }

    private struct Failing: Codable {
        func encode(to encoder: any Encoder) throws { throw Leak() }
    }

    private static let schema = """
        CREATE TABLE t (id INTEGER PRIMARY KEY, a UNIQUE, b);
        CREATE TABLE child (id INTEGER PRIMARY KEY, parent REFERENCES t);
        CREATE TRIGGER r BEFORE DELETE ON t BEGIN SELECT RAISE(ROLLBACK, 'keep 4711'); END;
        CREATE VIRTUAL TABLE search USING fts5 (text);
        INSERT INTO t VALUES (1, 4711, 1);
        """

    /// Each statement has 4711 in its SQL, in a value, or in an error of the program, and the words to expect.
    private static let cases: [(DqliteQuery, String)] = [
        ("SELECT 1 4711", "String(reflecting:)"), ("SELECT 'a4711", "String(reflecting:)"),
        ("SELECT json_extract('{}', \("x4711"))", "String(reflecting:)"),
        ("SELECT * FROM search WHERE search MATCH \("\"4711\" 4711(")", "String(reflecting:)"),
        ("SELECT leak(1)", "String(reflecting:)"), ("SELECT unencodable(1)", "String(reflecting:)"),
        ("DELETE FROM t", "SQLITE_CONSTRAINT_TRIGGER"),
        ("INSERT INTO t VALUES (2, \(4711), 1)", "UNIQUE constraint failed: t.a"),
        ("INSERT INTO t VALUES (\("a4711"), 1, 1)", "datatype mismatch"),
        ("SELECT leak(\("a4711"))", "leak: argument 1 is TEXT, not Int"),
        ("ATTACH 'file4711' AS other", "ATTACH is not allowed"),
        ("SELECT unixepoch() < \(Date(timeIntervalSince1970: 4711)), 4711", "a date is text"),
        ("SELECT \(UInt64(10_000_000_000_000_004_711))", "parameter 1: the number does not fit"),
        ("SELECT 1 IN \(list: [UInt64(10_000_000_000_000_004_711)])", "the number does not fit"),
        ("SELECT \(Unencodable())", "parameter 1: its type cannot encode the value"),
        ("SELECT \(DqliteJSON(Failing()))", "cannot be encoded as JSON"),
        ("SELECT \("a4711") AS n", "\"n\" contains TEXT, not Int"),
        ("SELECT 4711 UNION SELECT 1", "the statement returned more than one row"),
    ]

    private static func check(_ error: DqliteError?, has words: String) {
        #expect(error?.description.contains(words) == true, "\(String(reflecting: error))")
        #expect(error?.description.contains("4711") == false, "\(String(describing: error))")
    }

    @Test func descriptionHasOnlyTheWordsOfTheLibrary() async throws {
        let first = DqliteMigration("1", sql: Self.schema)
        try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([first])) { configuration in
            configuration.functions = [
                DqliteFunction("leak") { (_: Int) throws -> Int in throw Leak() },
                DqliteFunction("unencodable") { (_: Int) in Unencodable() },
            ]
        } _: { _, database in
            for (query, words) in Self.cases {
                let alone = await #expect(throws: DqliteError.self) { try await database.value(query, as: Int.self) }
                Self.check(alone, has: words)
                // The error of a later statement can repeat the one that has ended the transaction.
                let later = await #expect(throws: DqliteError.self) {
                    try await database.withTransaction { transaction in
                        _ = try? await transaction.value(query, as: Int.self)
                        _ = try await transaction.value(query, as: Int.self)
                    }
                }
                Self.check(later, has: "DqliteError(")
            }
            let rowID = await #expect(throws: DqliteError.self) {
                try await database.value("SELECT last_insert_rowid() + 4711", as: Int.self)
            }
            Self.check(rowID, has: "last_insert_rowid() has no value")
            let migrations = [
                (
                    "INSERT INTO child VALUES (4711, 4711)",
                    "migration 2 failed: a row of child would refer to a missing"
                ),
                ("SELECT 1 4711", "migration 2 failed at"),
            ]
            for (sql, words) in migrations {
                let error = await #expect(throws: DqliteError.self) {
                    try await database.migrate(DqliteMigrations([first, DqliteMigration("2", sql: sql)]))
                }
                Self.check(error, has: words)
                #expect(error?.debugDescription.contains("4711") == true)
            }
        }
    }
}

import Dqlite
import DqliteTesting
import Foundation
import TestTraits
import Testing

/// The description of an error says what is wrong, and has no values.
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
        CREATE TABLE strict (n INTEGER) STRICT;
        CREATE VIEW v AS SELECT 1 AS n;
        CREATE TRIGGER s INSTEAD OF INSERT ON v BEGIN SELECT RAISE(ABORT, 'my constraint failed: 4711'); END;
        CREATE TRIGGER u INSTEAD OF DELETE ON v BEGIN SELECT RAISE(ABORT, 'no such table: a4711'); END;
        CREATE TRIGGER w INSTEAD OF UPDATE ON v BEGIN SELECT new.missing; END;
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

    /// Ordinary mistakes, with the words of SQLite.
    private static let mistakes: [(DqliteQuery, String)] = [
        ("INSERT INTO t (a) VALUE (4711)", #"near "VALUE": syntax error at"#),
        ("SELECT a, FROM t WHERE b = 'a4711'", #"near "FROM": syntax error at"#),
        ("SELECT (1, 4711))", #"near ")": syntax error at"#), ("SELECT (4711", "incomplete input"),
        ("SELECT id FROM t, child", "ambiguous column name: id"), ("SELECT t.c FROM t", "no such column: t.c at"),
        ("SELECT \(identifier: "a.b c") FROM t", "no such column: a.b c at"),
        ("UPDATE v SET n = 4711", "no such column: new.missing"), ("SELECT now()", "no such function: now"),
        ("INSERT INTO t (c) VALUES (4711)", "table t has no column named c"),
        ("INSERT INTO t (a, b) VALUES (4711)", "1 values for 2 columns"),
        ("INSERT INTO t VALUES (4711)", "table t has 3 columns but 1 values were supplied"),
        ("INSERT INTO t (b) VALUES (4711) ON CONFLICT (b) DO NOTHING", "ON CONFLICT clause does not match any"),
        ("INSERT INTO child VALUES (4711, \(4711))", "FOREIGN KEY constraint failed"),
        ("INSERT INTO strict VALUES (\("a4711"))", "cannot store TEXT value in INTEGER column strict.n"),
        ("SELECT a FROM t WHERE count(*) > 4711", "misuse of aggregate"), ("SELECT abs(1, 4711)", "to function abs()"),
        ("SELECT 1 UNION SELECT 1, 4711", "do not have the same number of result columns"),
        ("SELECT 1 IN (SELECT 1, 4711)", "sub-select returns 2 columns - expected 1"),
        ("SELECT 4711 ORDER BY 2", "1st ORDER BY term out of range"), ("SELECT json(\("a4711"))", "malformed JSON"),
        ("CREATE TABLE t (a DEFAULT 4711)", "table t already exists"),
        ("ALTER TABLE t ADD COLUMN b DEFAULT 4711", "duplicate column name: b"),
        ("ALTER TABLE t DROP COLUMN c", #"no such column: "c" at"#),
        ("ALTER TABLE t ADD COLUMN c NOT NULL", "Cannot add a NOT NULL column with default value NULL"),
    ]

    /// SQLite quotes a value in the message for each of these statements.
    private static let quotes: [DqliteQuery] = [
        "SELECT 1 a 'a4711'", "SELECT 1 a \"a4711\"", "SELECT 1 a x'4711'", "SELECT 4711a", "SELECT 'it's a4711'",
        "SELECT 0x47110000000000000", "SELECT 1 IN 'a4711'", "INSERT INTO t ('a4711') VALUES (1)",
        "INSERT INTO v VALUES (1)", "DELETE FROM v", "SELECT * FROM search WHERE search MATCH \("e-mail4711")",
        "SELECT * FROM search(\("a4711: b"))", "SELECT * FROM search WHERE search = '\"new.a 4711\": b'",
        "SELECT * FROM search(\("*a4711 values for 2 columns"))", "SELECT json_set('{}', \("4711"), 1)",
    ]

    @Test(arguments: [Route.ownNode, .dqliteEncoding])
    func descriptionShowsMistakesButNoValues(route: Route) async throws {
        try await route.with { client, _ in
            try await client.execute(DqliteQuery(unsafeSQL: "DROP TABLE t;" + Self.schema))
            for (query, words) in Self.mistakes {
                let error = await #expect(throws: DqliteError.self) { try await client.execute(query) }
                Self.check(error, has: words)
                var batch = DqliteBatch()
                batch.add("SELECT 1")
                batch.add(query)
                Self.check(await #expect(throws: DqliteError.self) { try await client.execute(batch) }, has: words)
            }
            for query in Self.quotes {
                let error = await #expect(throws: DqliteError.self) { try await client.execute(query) }
                #expect(error?.server?.message.contains("4711") == true, "\(query.sql)")
                Self.check(error, has: "String(reflecting:)")
            }
        }
    }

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
                ("SELECT 1 4711", #"migration 2 failed: near "…": syntax error"#),
                ("ALTER TABLE t ADD b DEFAULT 4711", "migration 2 failed: duplicate column name: b"),
                ("INSERT INTO v VALUES (1)", "migration 2 failed: String(reflecting:) shows the message"),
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

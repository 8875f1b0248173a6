import DqliteClient
import DqliteTesting
import Foundation
import TestSupport
import TestTraits
import Testing

/// Checks stored forms, identifiers, and search patterns against SQLite's own functions.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct SQLiteValueTests {
    private static func withClient(_ body: (DqliteClient) async throws -> Void) async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([])) { _, client in
            try await body(client)
        }
    }

    @Test func formsMatchDateFunctions() async throws {
        try await Self.withClient { client in
            func check<Form: DqliteStoredForm>(_: Form.Type, _ date: Date, _ expression: DqliteQuery) async throws
            where Form.Value == Date {
                let row = try await client.value("SELECT \(expression)", as: DqliteStored<Form>.self)
                let matches: DqliteQuery =
                    "SELECT \(expression) = \(DqliteStored<Form>(date)) AND \(expression) = \(row)"
                #expect(try await client.value(matches, as: Bool.self), "\(Form.self) \(matches.bindings.values)")
            }
            var random = SeededRandom(seed: 1)
            for _ in 0..<100 {
                let date = Date(timeIntervalSinceReferenceDate: Double(random.below(1 << 43) - 1 << 41) / 1000)
                try await check(DqliteForm.DateMilliseconds.self, date, "strftime('%Y-%m-%d %H:%M:%f', \(date))")
                try await check(DqliteForm.DateISO8601.self, date, "strftime('%Y-%m-%dT%H:%M:%SZ', \(date))")
                try await check(
                    DqliteForm.DateISO8601Milliseconds.self, date, "strftime('%Y-%m-%dT%H:%M:%fZ', \(date))")
                try await check(DqliteForm.DateDay.self, date, "date(\(date))")
                try await check(DqliteForm.UnixSeconds.self, date, "unixepoch(\(date))")
                try await check(DqliteForm.JulianDay.self, date, "julianday(\(date))")
                #expect(try await client.value("SELECT date(\(date))", as: DqliteDay.self) == DqliteDay(date))
            }
        }
    }

    @Test func identifierNeverBecomesOtherSQL() async throws {
        try await Self.withClient { client in
            for name in ["order", "a b", "a`; DROP TABLE t; --", "`\u{301}", "\"", "?", "'"] {
                try await client.execute("CREATE TABLE t (\(identifier: name) DEFAULT 7); INSERT INTO t DEFAULT VALUES")
                #expect(try await client.value("SELECT name FROM pragma_table_info('t')", as: String.self) == name)
                #expect(try await client.value("SELECT \(identifier: name) + \(1) FROM t", as: Int.self) == 8)
                let error = await #expect(throws: DqliteError.self) {
                    try await client.execute("DELETE FROM t WHERE \(identifier: "misspelled") IS NOT NULL")
                }
                #expect(error?.server?.message.contains("no such column") == true)
                try await client.execute("DROP TABLE t")
            }
        }
    }

    @Test func anyTextIsSearchPattern() async throws {
        try await Self.withClient { client in
            let texts = [
                "Flann O'Brien", "send e-mail to a@b.org", "this OR that", "Brien Flann", "Ünïcode \"quoted\"",
            ]
            try await client.execute("CREATE VIRTUAL TABLE search USING fts5 (body)")
            try await client.execute("INSERT INTO search (rowid, body) \(rows: texts.enumerated().map { ($0, $1) })")
            func rows(_ pattern: DqliteSearchPattern) async throws -> [Int] {
                try await client.values("SELECT rowid FROM search WHERE search MATCH \(pattern) ORDER BY 1").collect()
            }
            let cases: [(DqliteSearchPattern, [Int])] = [
                (.init(allWordsIn: "o'brien"), [0]), (.init(allWordsIn: "a@b.org  e-mail"), [1]),
                (.init(allWordsIn: "flann - brien"), [0, 3]), (.init(allWordsIn: "flann OR send"), []),
                (.init(allWordsIn: "brien\0flann"), [0, 3]), (.init(allWordsIn: "\"quoted"), [4]),
                (.init(allWordsIn: "fla*"), []), (.init(allWordsIn: "body:flann"), []),
                (.init(anyWordIn: "that & e-mail"), [1, 2]), (.init(anyWordIn: "NOT this"), [2]),
                (.init(phrase: "brien\nflann"), [3]), (.init(phrase: "flann brien"), []),
                (.init(allPrefixesIn: "fla o'b"), [0]), (.init(allPrefixesIn: "üni -"), [4]),
            ]
            for (pattern, expected) in cases { #expect(try await rows(pattern) == expected, "\(pattern.text)") }

            var random = SeededRandom(seed: 1)
            let pieces = ["\"", "'", "\0", "*", "(", ")", ":", "^", "-", "+", "{", " ", "\u{301}", "NEAR", "AND", "😀"]
            let noise = (0..<100).map { _ in (0..<random.below(8)).map { _ in pieces[random.below(16)] }.joined() }
            for text in noise + ["", (0..<1000).map { "w\($0)" }.joined(separator: " ")] {
                for pattern in [
                    DqliteSearchPattern(allWordsIn: text), .init(anyWordIn: text), .init(phrase: text),
                    .init(allPrefixesIn: text),
                ] {
                    #expect(try await rows(pattern) == [], "\(pattern.text)")
                }
            }
        }
    }
}

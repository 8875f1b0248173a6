import TestTraits
import Testing

@testable import QueryGeneration

@Suite(.exclusive) struct RebuildLossTests {
    private static let schema = """
        CREATE TABLE t (a, b);
        CREATE TABLE k (a UNIQUE, b, c, UNIQUE (b, c));
        CREATE UNIQUE INDEX one ON t (a);
        CREATE INDEX plain ON t (b);
        CREATE TRIGGER audit AFTER INSERT ON t BEGIN SELECT 1; END;
        """
    private static let cases: [([String], [String])] = [
        (["CREATE TABLE n (a, b); DROP TABLE t; ALTER TABLE n RENAME TO t;"], ["audit", "one"]),
        (["ALTER TABLE t RENAME TO o; CREATE TABLE t (a, b); DROP TABLE o;"], ["audit", "one"]),
        (["DROP TABLE t; CREATE TABLE t (a, b, UNIQUE (a, b));"], ["audit", "one"]),
        (["DROP TABLE t; CREATE TABLE t (a UNIQUE, b);"], ["audit"]),
        (["DROP TABLE t; CREATE TABLE t (a INTEGER PRIMARY KEY, b);"], ["audit"]),
        (
            ["CREATE TABLE n (a, b); DROP TABLE t; ALTER TABLE n RENAME TO t;", "CREATE UNIQUE INDEX two ON t (a);"],
            ["audit"]
        ),
        (["DROP TRIGGER audit; CREATE TABLE n (a, b); DROP TABLE t; ALTER TABLE n RENAME TO t;"], ["one"]),
        (["DROP TABLE k; CREATE TABLE k (a, b, c);"], ["\"k(a)\"", "\"k(b,c)\""]),
        (["DROP TABLE k; CREATE TABLE k (a, b, c, UNIQUE (c, b));"], ["\"k(a)\""]),
        (["DROP TABLE k; CREATE TABLE k (a PRIMARY KEY, b);"], []),
        (["ALTER TABLE k RENAME a TO d;", "DROP TABLE k;"], []),
        (["ALTER TABLE k RENAME a TO d; ALTER TABLE k ADD a;"], []),
        (["DROP TABLE t;"], []),
        (["ALTER TABLE t RENAME a TO c;", "ALTER TABLE t RENAME TO u;"], []),
    ]

    @Test(arguments: cases)
    func lostTriggerOrUniqueIndexStopsTheBuild(_ migrations: [String], _ lost: [String]) {
        func messages(_ settings: String) -> [String] {
            QueryGeneration(
                migrations: ([Self.schema] + migrations).enumerated().map {
                    SourceFile(path: "\($0 + 1)_a.sql", text: $1)
                },
                queries: [], configuration: SourceFile(path: "queries.conf", text: settings)
            ).diagnostics.map(\.description)
        }
        let (found, lines): ([String], [String]) = (messages(""), lost.map { "dropped: " + $0 })
        #expect(
            found.elementsEqual(lines) { $0.hasPrefix("2_a.sql") && $0.contains("error:") && $0.contains($1) },
            "\(found)")
        #expect(messages(lines.joined(separator: "\n")) == [])
    }
}

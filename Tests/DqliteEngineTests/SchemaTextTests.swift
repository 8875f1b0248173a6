import TestTraits
import Testing

@testable import DqliteEngine

@Suite(.exclusive) struct SchemaTextTests {
    @Test(arguments: [
        (
            "CREATE TABLE f (a VARCHAR(9) COLLATE 'De' REFERENCES g (a), b AS ([F] /* g( */ (a)))",
            "collation de, function f"
        ),
        (#"CREATE TABLE t (a DEFAULT ("x""y"()), b DEFAULT 'g(1) COLLATE c', regexp)"#, #"function x"y"#),
        ("CREATE TABLE t (a CHECK (a NOT REGEXP 'b' AND CAST(a AS CHAR(2)) > ''))", "function cast, function regexp"),
        ("CREATE UNIQUE INDEX i ON g (a COLLATE `c`, regexp) WHERE 1.+f--\n(a)", "collation c, function f"),
        (
            "CREATE VIEW g (a) AS WITH w (a) AS (SELECT 1), h (b) AS (SELECT f(1) AS x) SELECT 1 FROM w JOIN h ON k(a)",
            "function as, function f, function k"
        ),
        ("CREATE TRIGGER r AFTER INSERT ON t BEGIN INSERT INTO g (a) SELECT Ä(1); END", "function Ä"),
        (
            "CREATE TABLE t (like, a DEFAULT CURRENT_DATE CHECK (a ->> 'b' NOT GLOB 'c'))",
            "function ->>, function current_date, function glob"
        ),
        ("CREATE VIRTUAL TABLE v USING Vec0 (a float(3))", "module vec0"),
        ("CREATE VIRTUAL TABLE v USING fts4 (a, Compress=f, uncompress='G')", "function f, function g, module fts4"),
    ])
    func findsDefinitions(_ sql: String, _ expected: String) {
        let found = SchemaText(sql).definitions.sorted().map { "\($0.kind.rawValue) \($0.name)" }
        #expect(found.joined(separator: ", ") == expected)
    }
}

import TestTraits
import Testing

@testable import QueryGeneration

/// The mistakes and findings of `-- record:`, of a struct as an argument, and of `-- children:`.
@Suite(.exclusive) struct RecordMistakeTests {
    private static let schema = """
        CREATE TABLE flag (id INTEGER PRIMARY KEY, key TEXT NOT NULL);
        CREATE TABLE rule (id INTEGER PRIMARY KEY, flag INTEGER NOT NULL, weight REAL, salt BLOB);
        CREATE TABLE line (flag INTEGER NOT NULL, price INTEGER NOT NULL);
        CREATE TABLE loose (flag INTEGER, price INTEGER);
        CREATE VIEW keys AS SELECT key FROM flag;
        CREATE VIEW few AS SELECT id FROM rule LIMIT 2;
        CREATE VIRTUAL TABLE search USING fts5 (text);
        """

    private func generate(_ sql: String) -> QueryGeneration {
        QueryGeneration(
            migrations: [SourceFile(path: "0001_a.sql", text: Self.schema)],
            queries: [SourceFile(path: "Q.sql", text: sql)])
    }

    private static func join(_ annotation: String, _ rest: String) -> String {
        "-- name: all :many\n-- children: \(annotation)\n-- scan: ok\nSELECT \(rest)"
    }

    private static let rules = "sqlc.embed(flag), sqlc.embed(rule) FROM flag LEFT JOIN rule ON rule.flag = flag.id"

    private static func json(_ column: String) -> String {
        """
        -- name: all :many
        -- column: rules DqliteChildren<Own>
        -- scan: ok
        SELECT json_group_array(json_object('a', \(column))) AS rules FROM rule
        """
    }

    private static let cases: [(sql: String, start: String, words: String)] = [
        ("\n-- record: line", "2:12", "line has no primary key, by which a record could find its row; add one"),
        ("-- record: keys", "1:12", "keys is a view"), ("-- record: search", "1:12", "search is a virtual table"),
        ("-- record: flags", "1:12", "no such table: flags; did you mean flag?"),
        ("-- record: flag\n-- record: FLAG", "2:12", "already has a function named flag; remove one"),
        ("-- record: flag\n-- name: insertFlag :exec\nDELETE FROM flag", "2:10", #"as with "table: flag NAME""#),
        ("-- name: a :exec\n-- param: f FlagRecord\nDELETE FROM flag WHERE id = :other", "2:11", "as in :id"),
        ("-- name: a :exec\n-- param: f FlagRecord\nDELETE FROM flag WHERE id = :key", "2:11", "has the type Int"),
        ("-- name: a :exec\n-- param: f [FlagRecord]\nDELETE FROM flag WHERE id = :id", "2:11", "values: many"),
        (
            "-- name: a :exec\n-- param: f [FlagRecord]\n-- values: many\nINSERT INTO flag VALUES (:id, :kye)", "2:11",
            "no property kye for this value of each row; did you mean key?"
        ),
        (join("rule", rules + "\nLIMIT 10"), "5:1", "could cut the children of a parent"),
        (join("rule", rules + " AND rule.id IN (SELECT id FROM rule\nLIMIT 2)"), "5:1", "this LIMIT could cut"),
        (join("rule", rules + " AND rule.id IN\nfew"), "5:1", "a LIMIT in this view could cut"),
        (join("rule", rules + "\nGROUP BY flag.id"), "5:1", "only one child of each group"),
        (join("rule", "count(*) AS total, \(rules) ORDER BY flag.id"), "4:1", "an aggregate leaves only one row"),
        (join("line", rules.replacing("rule", with: "line") + " CROSS JOIN rule"), "2:14", "could repeat it"),
        ("-- record: flag, line", "1:18", "line has no primary key"),
        (join("rules", rules), "2:14", "needs one sqlc.embed(rules) for these children; did you mean rule?"),
        (join("rule AS flag", rules), "2:22", "another property flag"),
        (join("rule", rules.replacing("LEFT ", with: "")), "2:14", "write LEFT JOIN"),
        (join("rule", rules + " WHERE rule.weight > 0"), "2:14", "with all conditions on rule in its ON"),
        (join("rule", rules.replacing("sqlc.embed(flag)", with: "key")), "2:14", "the children need a parent"),
        (join("loose", rules.replacing("rule", with: "loose")), "2:14", "a row of NULLs looks like no child"),
        (
            join("rule, line", "sqlc.embed(line), \(rules) LEFT JOIN line ON line.flag = flag.id"), "2:20",
            "line has no primary key, and the join repeats it"
        ),
        (json("weight"), "4:25", #"rounds the REAL of 'a' to 15 digits; write a LEFT JOIN with sqlc.embed"#),
        (json("salt"), "4:25", "fails for the BLOB of 'a'"),
    ]

    @Test(arguments: cases) func mistakeHasItsPlaceAndARemedy(sql: String, start: String, words: String) {
        let messages = self.generate(sql).diagnostics.filter { $0.severity == .error }.map(\.description)
        #expect(
            messages.count == 1 && messages.allSatisfy { $0.hasPrefix("Q.sql:\(start): ") && $0.contains(words) },
            "\(messages)")
    }

    @Test(arguments: [
        "-- record: the newest flags\n-- name: a :exec\n-- children: are deleted too\n-- scan: ok\nDELETE FROM flag",
        json("id"), json("hex(salt)"), json("flag + 1"), join("line", rules.replacing("rule", with: "line")),
        join("rule", rules.replacing("FROM flag", with: "FROM (SELECT * FROM flag ORDER BY id LIMIT 2) AS flag")),
        join("rule", "(SELECT count(*) FROM line) AS total, \(rules)"),
    ])
    func otherFilesGetNoErrorAndNoRecord(sql: String) {
        let generation = self.generate(sql)
        #expect(generation.diagnostics == [])
        #expect(!generation.files.isEmpty && !generation.files.contains { $0.text.contains("DqliteTable") })
    }

    @Test func releaseCheckGetsEachStatement() {
        let names = self.generate("-- record: flag").statements.map(\.name)
        #expect(Set(names) == ["flag", "insertFlag", "updateFlag", "upsertFlag", "deleteFlag"])
    }
}

import QueryGeneration
import TestTraits
import Testing

/// Types that depend on more than the statement's own text.
@Suite(.exclusive) struct ResultTypeTests {
    private func generate(_ query: String, settings: String = "") -> (code: String, messages: String) {
        let schema = """
            CREATE TABLE p (id UUID PRIMARY KEY NOT NULL, day DATE);
            CREATE TABLE t (id INTEGER PRIMARY KEY, c TEXT, p UUID NOT NULL REFERENCES p,
                open TEXT CHECK (open IN ('a', 'b') OR open LIKE 'x%'),
                closed TEXT CHECK (closed IN ('a', 'b') OR closed IS NULL));
            """
        let result = QueryGeneration(
            migrations: [SourceFile(path: "0001_schema.sql", text: schema)],
            queries: [SourceFile(path: "query.sql", text: "-- name: run :many\n-- scan: ok\n" + query)],
            configuration: SourceFile(path: "queries.conf", text: settings))
        return (result.files.first?.text ?? "", result.diagnostics.map { "\($0)" }.joined())
    }

    /// In SQLite, `NULL NOT IN ()` is true, and `NULL IN ()` is false.
    @Test(arguments: [
        ("c NOT IN (:cs)", true), ("NOT c IN (sqlc.slice(cs))", true),
        ("id > :low AND c NOT IN (:cs) AND id < :high", true),
        ("c NOT IN (:a) AND c NOT IN (:b)", true), ("c IN (:cs)", false), ("c NOT IN (:cs) AND c > :low", false),
    ])
    func emptyListLetsNullThrough(_ condition: String, isOptional: Bool) {
        let (code, messages) = self.generate("SELECT id, c FROM t WHERE \(condition);")
        #expect(messages == "" && code.contains(isOptional ? " c: String?\n" : " c: String\n"))
    }

    @Test func referenceHasFormOfItsParent() {
        let (code, messages) = self.generate("SELECT id FROM t WHERE p <> :keep;", settings: "column: p.id UUID blob")
        #expect(messages == "" && code.contains("DqliteForm.UUIDBlob>(keep)"))
    }

    @Test func enumWithOtherValuesStopsTheBuild() {
        #expect(
            self.generate("SELECT id FROM t;", settings: "enum: t.open State").messages.contains("error: the CHECK"))
        #expect(self.generate("SELECT id FROM t;", settings: "enum: t.open State\naccept: t.open enum").messages == "")
        #expect(self.generate("SELECT id FROM t;", settings: "enum: t.closed State").messages == "")
    }

    @Test(arguments: ["Migrations", "DqliteDay"])
    func rowCannotHideTypeThatCodeNeeds(_ name: String) {
        #expect(self.generate("-- row: \(name)\nSELECT id, day FROM p;").messages.contains("query.sql:3:"))
    }
}

import QueryGeneration
import TestTraits
import Testing

/// The functions and collations of `queries.conf`.
@Suite(.exclusive) struct DeclaredFunctionTests {
    private func generate(_ query: String, settings: String = "", migration: String = "") -> (
        code: String, messages: String
    ) {
        let schema = """
            CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT NOT NULL COLLATE caseless CHECK (name REGEXP '.'),
                note TEXT, size INTEGER NOT NULL AS (score(name, 1)) STORED) STRICT;
            CREATE UNIQUE INDEX t_name ON t (fold(name));
            INSERT INTO t (name) VALUES ('a'), ('b');
            """
        let declarations = """
            function: fold(TEXT) TEXT
            function: regexp(TEXT, TEXT) INTEGER
            function: score ( text?, REAL ) INTEGER
            function: token() BLOB?
            aggregate: product(REAL) REAL
            collation: caseless

            """
        let result = QueryGeneration(
            migrations: [SourceFile(path: "0001_schema.sql", text: schema + migration)],
            queries: [SourceFile(path: "query.sql", text: "-- name: run :many\n-- scan: ok\n" + query)],
            configuration: SourceFile(path: "queries.conf", text: declarations + settings))
        return (result.files.map(\.text).joined(), result.diagnostics.map { "\($0)" }.joined())
    }

    @Test(arguments: [
        ("fold(name)", "String"), ("fold(note)", "String?"), ("score(note, id)", "Int"), ("token()", "[UInt8]?"),
        ("product(id)", "Double"),
    ])
    func resultHasDeclaredType(_ expression: String, _ type: String) {
        let (code, messages) = self.generate("SELECT 1 AS one, \(expression) AS value FROM t;")
        #expect(messages == "" && code.contains(" value: \(type)\n"), "\(messages)\(code)")
    }

    @Test func parametersHaveDeclaredTypes() {
        let (code, messages) = self.generate("SELECT score(:text, :weight) FROM t WHERE note REGEXP :pattern;")
        #expect(
            messages == "" && ["text: String", "weight: Double", "pattern: String"].allSatisfy { code.contains($0) })
    }

    @Test(arguments: [
        ("fold(id)", "query.sql:3:8: error: argument 1 of fold must be TEXT, but is INTEGER"),
        ("product(name)", "argument 1 of product must be REAL, but is TEXT"),
        ("score(name, fold(name))", "argument 2 of score must be REAL, but is TEXT"),
        ("fold(name, 1)", "wrong number of arguments"), ("flod(name)", "no such function: flod"),
        ("1 FROM t WHERE name = 'a' COLLATE other UNION SELECT 1", "no such collation sequence: other"),
    ])
    func wrongCallIsAnError(_ expression: String, _ message: String) {
        let messages = self.generate("SELECT \(expression) FROM t;").messages
        #expect(messages.contains(message), "\(messages)")
    }

    @Test(arguments: [
        ("Int", "fold(:x)", "must be TEXT, but is INTEGER"), ("String", "product(:x)", "must be REAL, but is TEXT"),
        ("Data", "note REGEXP :x", "but is BLOB"), ("Int", "product(:x)", ""), ("Title", "fold(:x)", ""),
    ])
    func annotatedParameterMustFit(_ type: String, _ expression: String, _ message: String) {
        let messages = self.generate("-- param: x \(type)\nSELECT \(expression) AS value FROM t;").messages
        #expect(message.isEmpty ? messages.isEmpty : messages.contains(message), "\(messages)")
    }

    @Test(arguments: [
        ("CREATE INDEX i ON t (fold(id))", "must be TEXT"), ("CREATE INDEX i ON t (id) WHERE fold(id) > ''", "must be"),
        ("CREATE TABLE u (n INTEGER, g AS (fold(n)))", "must be TEXT"),
        ("CREATE TABLE u (n INTEGER, g AS (fold(n)) STORED)", "must be TEXT"),
        ("CREATE TABLE u (n INTEGER CHECK (fold(n) > ''))", "must be TEXT"),
        ("CREATE TABLE u (n INTEGER, d TEXT DEFAULT (fold(1)))", "must be TEXT"),
        ("CREATE TABLE u (d TEXT DEFAULT (fold('a', 'b')))", "wrong number"),
        ("CREATE VIEW v AS SELECT fold(id) FROM t", "must be TEXT"),
        ("CREATE TRIGGER r AFTER UPDATE OF note ON t BEGIN SELECT fold(new.name, 1); END", "wrong number"),
    ])
    func wrongCallInSchemaIsAnError(_ migration: String, _ message: String) {
        let messages = self.generate("SELECT 1;", migration: migration).messages
        #expect(messages.contains("queries.conf:1:11: error: the ") && messages.contains(message), "\(messages)")
    }

    @Test(arguments: [
        ("collation:de_DE", "de_DE"), (#"collation: "de""#, "de"), ("collation: de-DE", "[de-DE]"),
        (#"collation: "two words""#, "[two words]"),
    ])
    func collationIsDeclaredAsTyped(_ line: String, _ name: String) {
        #expect(self.generate("SELECT id FROM t ORDER BY note COLLATE \(name);", settings: line).messages == "")
    }

    @Test(arguments: [
        ("function: f(STRING) TEXT", "instead of \"STRING\""), ("function: f(TEXT)", "instead of \"\""),
        ("function: f TEXT", "expected NAME("),
        ("extension: missing.so", "cannot load the extension ./missing.so"),
        ("extension: $NO_SUCH_EXTENSION", "set the variable NO_SUCH_EXTENSION"),
    ])
    func wrongDeclarationIsAnError(_ line: String, _ message: String) {
        let messages = self.generate("SELECT 1;", settings: line).messages
        #expect(messages.contains("queries.conf:7:") && messages.contains(message), "\(messages)")
    }

    @Test func declarationReplacesFunctionOfSQLite() {
        let (code, messages) = self.generate(
            "SELECT 1 AS one, lower(id) AS value FROM t;", settings: "function: lower(INTEGER) REAL")
        #expect(messages == "" && code.contains(" value: Double\n"), "\(messages)\(code)")
    }

    @Test func migrationsCarryTheDeclarations() {
        let code = self.generate("SELECT 1;").code
        for line in [
            #".function("fold", ["TEXT"], "TEXT", isInIndex: true),"#, #".function("token", [], "BLOB?"),"#,
            #".function("regexp", ["TEXT", "TEXT"], "INTEGER"),"#, #".aggregate("product", ["REAL"], "REAL"),"#,
            #".function("score", ["TEXT?", "REAL"], "INTEGER", isInIndex: true),"#, #".collation("caseless"),"#,
        ] { #expect(code.contains(line)) }
    }

    @Test func migrationCanChangeRowsForNewVersion() {
        let repair = #"PRAGMA defer_reindex; DELETE FROM t WHERE name = 'a' COLLATE "new caseless"; REINDEX;"#
        let (code, messages) = self.generate("SELECT 1;", migration: repair)
        #expect(messages == "" && code.contains("PRAGMA defer_reindex;"), "\(messages)")
    }

    private func messages(about migration: String) -> String {
        let settings = "function: regexp(TEXT, TEXT) INTEGER\nfunction: tags(TEXT) TEXT\ncollation: caseless"
        let parent =
            "CREATE TABLE p (id INTEGER PRIMARY KEY, n TEXT COLLATE caseless UNIQUE); INSERT INTO p VALUES (1, 'Abc');"
        return QueryGeneration(
            migrations: [SourceFile(path: "0001.sql", text: parent), SourceFile(path: "0002.sql", text: migration)],
            queries: [], configuration: SourceFile(path: "queries.conf", text: settings)
        ).diagnostics.map { "\($0)" }.joined()
    }

    @Test(arguments: [
        #"CREATE TABLE c (n CHECK (n NOT REGEXP '\s')); INSERT INTO c VALUES ('abc');"#,
        "CREATE TABLE c (n REFERENCES p (n)); INSERT INTO c VALUES ('abc');",
        "CREATE TABLE c (p NOT NULL); INSERT OR ROLLBACK INTO c VALUES ((SELECT id FROM p WHERE n = 'abc'));",
        "CREATE TABLE c (v); INSERT INTO c SELECT value FROM p, json_each(tags(n));",
        "CREATE TABLE c (v); WITH r (v) AS (SELECT 'a' UNION ALL SELECT tags(v) FROM r "
            + "WHERE v IS NOT '') INSERT INTO c SELECT * FROM r;",
        "CREATE TABLE c AS SELECT 1 AS v UNION ALL SELECT 1; DELETE FROM c WHERE tags(rowid); "
            + "CREATE UNIQUE INDEX i ON c (v);",
        "CREATE TABLE c (v NOT NULL DEFAULT (tags('a'))); INSERT INTO c DEFAULT VALUES;",
        "SELECT json(coalesce(tags('a'), '{'));",
    ])
    func rowThatNeedsTheProgramIsNotJudged(_ migration: String) { #expect(self.messages(about: migration) == "") }

    @Test(arguments: [
        ("INSERT INTO p VALUES (2, 'Abc');", "UNIQUE constraint failed"),
        ("INSERT INTO p VALUES (1, NULL); UPDATE p SET n = tags(n);", "UNIQUE constraint failed"),
        ("UPDATE p SET n = tags(n); UPDATE p SET m = 1;", "no such column: m"),
    ])
    func otherMistakesOfRowsRemain(_ migration: String, _ message: String) {
        #expect(self.messages(about: migration).contains(message))
    }
}

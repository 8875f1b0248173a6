import TestTraits
import Testing

@testable import QueryGeneration

/// The types and labels of functions, and the checks of their comparisons.
@Suite(.exclusive) struct InferenceTests {
    @Test(arguments: [
        ("SELECT id, title FROM book WHERE id IN (:ids) ORDER BY title", "(ids: Int) id: Int, title: String"),
        (
            "SELECT author, count(*) AS n FROM book GROUP BY author ORDER BY n DESC LIMIT 5",
            "() author: Int, n: Int"
        ),
        ("SELECT id FROM box WHERE x0 <= :x", "(x: Double) id: Int?"),
        ("SELECT x1 FROM box WHERE id = :id", "(id: Int) x1: Double?"),
        (
            "SELECT docid FROM note WHERE text MATCH :text AND docid > :after",
            "(text: String, after: Int) docid: Int"
        ),
        (#"SELECT sum(amount) AS "amount!: i64" FROM stock"#, "() amount: Int"),
        (#"SELECT id AS "id?: Option<i64>" FROM stock"#, "() id: Int?"),
        ("SELECT r FROM t WHERE last_seen < datetime('now', ?)", "(modifier: String) r: String"),
        ("SELECT r FROM t WHERE k < strftime(?, ?, ?)", "(format: String, k: String, modifier: String) r: String"),
    ])
    func statementHasSignature(_ sql: String, _ signature: String) throws {
        #expect(try SampleSchema().signature(sql) == signature)
    }

    /// The clauses are in brackets.
    @Test(arguments: [
        ("SELECT title FROM book LEFT JOIN stock USING (id) [ORDER BY coalesce(amount, 0)] LIMIT 5", "title: String"),
        (
            "SELECT x FROM s JOIN (SELECT k FROM t WHERE r = 'r' [ORDER BY id] LIMIT 1) u ON s.k = u.k [ORDER BY n]",
            "x: Double"
        ),
        ("SELECT k FROM t WHERE k > 'a' UNION SELECT title FROM book [ORDER BY 1]", "k: String"),
        ("SELECT DISTINCT title FROM book WHERE id IN (1, 2, 4) [ORDER BY author DESC]", "title: String"),
        ("SELECT b.title FROM stock RIGHT JOIN first_book b USING (id) [ORDER BY amount]", "title: String"),
    ])
    func sortingKeepsTheTypes(_ sql: String, _ column: String) throws {
        let sample = try SampleSchema()
        #expect(try sample.signature(sql.replacing(/[\[\]]/, with: "")) == "() " + column)
        #expect(try sample.signature(sql.replacing(/\[.*?\]/, with: "")) == "() " + column)
    }

    @Test func typeDecodesAllValuesOfItsColumn() throws {
        let sample = try SampleSchema()
        let sorted = "SELECT coalesce(title, 0) AS x FROM stock RIGHT JOIN first_book ON amount = author"
        #expect(["() x: String", "() x: DqliteValue"].contains(try sample.signature(sorted)))
        let strict = "UPDATE computed SET id = 1, label = 'a' RETURNING id"
        #expect(try sample.signature(strict) == "() id: Int")
        let converted = "INSERT INTO computed (id, label) VALUES (1, 2) RETURNING label"
        #expect(try sample.signature(converted) == "() label: String")
        let selfJoin = """
            SELECT a, b FROM (SELECT x.parent AS a, y.parent AS b FROM node x, node y LIMIT 9)
            RIGHT JOIN stock ON 1 WHERE a > 0
            """
        #expect(try sample.signature(selfJoin) == "() a: Int, b: Int?")
    }

    @Test func lineForTheRulesHasNoEffect() {
        let (code, messages) = SampleSchema.generate("SELECT * FROM t", settings: "defaults: 5")
        #expect(messages == [] && code.contains("Sequence<TRecord>"))
        let bare = QueryGeneration(
            migrations: [SourceFile(path: "1_a.sql", text: SampleSchema.definitions)],
            queries: [SampleSchema.file("SELECT * FROM t")])
        #expect(bare.files.first?.text == code)
    }

    @Test(arguments: ["1", "4", "6", "five"]) func otherRulesAreAnErrorThatNamesTheStep(_ number: String) {
        let (code, messages) = SampleSchema.generate("SELECT 1", settings: "defaults: " + number)
        #expect(code.isEmpty && messages.count == 1)
        #expect(messages.allSatisfy { $0.hasPrefix("queries.conf:1:11: error:") && $0.contains("docs/upgrading.md") })
    }

    @Test func rowWithATypeOfTheProgramHasConformances() {
        #expect(
            SampleSchema.generate("SELECT id, title FROM book", settings: "column: book.title Title").code.contains(
                "Hashable"))
    }

    private static let plain =
        "CREATE TABLE u (id INTEGER PRIMARY KEY, email TEXT NOT NULL, isbn TEXT, at DATETIME NOT NULL);"
    private static let indexed =
        plain + "CREATE INDEX a ON u (lower(email)); CREATE UNIQUE INDEX b ON u (strftime('%Y', at));"

    @Test func indexChangesNeitherATypeNorACheck() {
        for schema in [Self.plain, Self.indexed] {
            let code = SampleSchema.generate("SELECT id FROM u WHERE lower(email) = :email", schema: schema).code
            #expect(code.contains("email: String"))
            let messages = SampleSchema.generate("SELECT id FROM u WHERE strftime('%Y', at) = 2026", schema: schema)
                .messages
            #expect(messages.map { $0.contains("error:") } == [true])
        }
    }

    @Test func sharedRowIsOptionalWhereAnyStatementIs() {
        let lookups = ["isbn = :isbn", "id = :id"].map { "-- row: Book\nSELECT id, isbn FROM u WHERE \($0)" }
        for (first, second) in [(lookups[0], lookups[1]), (lookups[1], lookups[0])] {
            let both = "\(first);\n-- name: other :many\n-- scan: ok\n\(second)"
            let (code, messages) = SampleSchema.generate(both, schema: Self.plain)
            #expect(messages == [] && code.contains("var isbn: String?") && !code.contains("var isbn: String\n"))
        }
    }

    /// No form of the parameter makes these right for all values.
    @Test(arguments: [
        ("Decimal", "price < :p * 2"), ("Decimal", "price = :p + 0.0"), ("Decimal", "price BETWEEN :p AND 20"),
        ("Decimal", "id IN (WITH a (x) AS (SELECT :p) SELECT id FROM o, a WHERE price > x)"),
        ("Date", "id IN (SELECT id FROM o, (SELECT :p AS x) WHERE data ->> 'due' < x)"),
        ("Decimal", "price > :p ORDER BY price"),
        ("Decimal", "(price, id) > (:p, 1) ORDER BY CAST(price AS NUMERIC), id"),
        ("Decimal", "(price, id) > (:p, 1) ORDER BY price + 0, id"),
        ("[UUID] json", "owner NOT IN (SELECT value FROM json_tree(:p))"), ("[UUID] json", "owner = :p ->> 0"),
    ])
    func comparisonThatOnlyTheSchemaShowsIsReported(_ type: String, _ condition: String) {
        let messages = SampleSchema.generate(
            "-- param: p \(type)\nSELECT id FROM o WHERE \(condition)",
            settings: "column: o.price Decimal",
            schema: "CREATE TABLE o (id INTEGER PRIMARY KEY, price TEXT NOT NULL, owner UUID NOT NULL, data TEXT)"
        ).messages
        #expect(messages.map { $0.contains("error:") && $0.hasSuffix("comparison\"") } == [true])
    }

    @Test func viewTypesItsParametersButCountsNoRows() {
        let schema = """
            CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT NOT NULL);
            CREATE VIEW v AS SELECT id, name FROM t;
            CREATE TRIGGER g INSTEAD OF UPDATE ON v BEGIN UPDATE t SET name = new.name WHERE id = old.id; END;
            """
        func generate(_ command: String) -> QueryGeneration {
            let text = "-- name: rename \(command)\n-- scan: ok\nUPDATE v SET name = :name WHERE id = :id;"
            return QueryGeneration(
                migrations: [SourceFile(path: "1_a.sql", text: schema)],
                queries: [SourceFile(path: "q.sql", text: text)])
        }
        let result = generate(":execrows")
        let code = generate(":exec").files.map(\.text).joined()
        #expect(result.diagnostics.map { $0.description.contains("error: SQLite counts no changed rows") } == [true])
        #expect(code.contains("name: String, id: Int") && !code.contains("requiringChanges"))
    }

    @Test func decimalsAsTextNeedACollationAndNoArithmetic() {
        func generate(_ sql: String) -> (code: String, messages: [String]) {
            SampleSchema.generate(
                "-- param: d Decimal\n" + sql, settings: "column: t.a Decimal\ncollation: decimal",
                schema: "CREATE TABLE t (id INTEGER PRIMARY KEY, a TEXT COLLATE decimal NOT NULL)")
        }
        let page = "SELECT id FROM t WHERE a > :d ORDER BY a"
        #expect(generate(page).messages == [] && generate(page).code.contains(page))
        let messages = generate("UPDATE t SET a = a - :d RETURNING id").messages
        #expect(messages.map { $0.contains("error: SQLite computes t.a") } == [true])
    }

    @Test func planIsThatOfTheSentSQL() {
        let schema = "CREATE TABLE j (id INTEGER PRIMARY KEY, data TEXT); CREATE INDEX due ON j (data ->> 'due')"
        func messages(_ annotation: String) -> [String] {
            let text =
                "-- name: due :many\n-- param: at Date\n\(annotation)SELECT id FROM j WHERE data ->> 'due' <= :at;"
            return QueryGeneration(
                migrations: [SourceFile(path: "1_a.sql", text: schema)],
                queries: [SourceFile(path: "q.sql", text: text)]
            ).diagnostics.map(\.description)
        }
        #expect(messages("").map { $0.contains("-- comparisons: unchanged") } == [true])
        #expect(messages("-- comparisons: unchanged\n") == [])
    }
}

import TestTraits
import Testing

@testable import QueryGeneration

/// A line `ignored:` gives the code that the program has after the column is dropped.
@Suite(.exclusive) struct IgnoredColumnTests {
    private static let schema = """
        CREATE TABLE customer (id INTEGER PRIMARY KEY, fax TEXT NOT NULL UNIQUE, name TEXT NOT NULL);
        CREATE TABLE office (customer INTEGER NOT NULL, fax TEXT);
        CREATE VIEW named AS SELECT * FROM customer WHERE name <> '';
        CREATE VIRTUAL TABLE note USING fts5 (text);
        """
    private static let index = "CREATE INDEX by_fax ON customer (name) WHERE fax <> ''"

    @Test(arguments: [
        "SELECT * FROM customer", "SELECT name, id FROM customer", "SELECT * FROM named",
        "UPDATE customer SET name = :name RETURNING *",
        "SELECT * FROM (SELECT rowid AS r, * FROM Customer) ORDER BY name",
        "WITH page AS (SELECT * FROM customer LIMIT :n) SELECT * FROM page JOIN office ON customer = id",
        "SELECT sqlc.embed(c), sqlc.embed(office) FROM office LEFT JOIN customer c ON customer = id",
        "SELECT customer.*, text FROM note JOIN customer ON id = note.rowid WHERE note MATCH :words",
    ])
    func codeIsThatOfTheSchemaWithoutTheColumn(_ sql: String) {
        func code(_ schema: String, _ line: String) -> [String] {
            let result = QueryGeneration(
                migrations: [SourceFile(path: "1_schema.sql", text: schema)], queries: [SampleSchema.file(sql)],
                configuration: SourceFile(path: "queries.conf", text: line))
            #expect(result.diagnostics == [])
            return result.files.map { String($0.text.split(separator: "schema: DqliteSchema(").last ?? "") }
        }
        #expect(
            code(Self.schema + Self.index, "ignored: Customer.\"FAX\"")
                == code(Self.schema.replacing("fax TEXT NOT NULL UNIQUE,", with: ""), ""))
    }

    @Test(
        arguments: [
            ("customer.fax", "INSERT INTO customer (fax, name) VALUES (:fax, :name) RETURNING *", nil),
            ("customer.fax", "INSERT INTO customer (name) VALUES (:name) RETURNING *", "NOT NULL, but gets no value"),
            ("customer.fax", "INSERT INTO customer VALUES (1, :fax, :name) RETURNING *", "list the columns to insert"),
            ("customer.fax", "SELECT \"fax\" FROM (SELECT * FROM customer)", "replace its *"),
            ("customer.fax", "SELECT 1 FROM office WHERE fax IN (SELECT fax FROM (SELECT * FROM customer))", "its *"),
            ("customer.fax", "WITH c AS (SELECT * FROM customer) SELECT id FROM office NATURAL JOIN c", "its *"),
            ("customer.fax", "SELECT * FROM customer UNION SELECT 1, 2, 3", "without the ignored columns"),
            ("customer.fax", "SELECT * FROM main.customer", "remove \"main.\""),
            ("customer.fxa", "SELECT 1", "did you mean fax?"), ("custmer.fax", "SELECT 1", "did you mean customer?"),
            ("customer.fax, office.fax", "SELECT 1", "expected one TABLE.COLUMN"), ("note.text", "SELECT 1", "virtual"),
        ] as [(String, String, String?)])
    func mistakeIsNamed(_ column: String, _ sql: String, _ message: String?) {
        let messages: [String] = SampleSchema.generate(
            sql, settings: "ignored: " + column, schema: Self.schema
        ).messages
        #expect(messages.map { $0.contains(message ?? "") } == (message == nil ? [] : [true]), "\(messages)")
    }
}

import TestTraits
import Testing

@testable import QueryGeneration

/// A migration has added `paid_at` to the struct of `line`, which the keys of a `json_object` may lack.
@Suite(.exclusive) struct ChildrenCheckTests {
    private static let schema = """
        CREATE TABLE invoice (id INTEGER PRIMARY KEY, price INTEGER);
        CREATE TABLE line (invoice INTEGER NOT NULL, price INTEGER NOT NULL);
        CREATE VIEW lists AS SELECT json_group_array(json_object('invoice', invoice, 'price', price)) AS list FROM line;
        ALTER TABLE line ADD paid_at TEXT;
        """
    private static let old = "json_object('invoice', invoice, 'price', price)"
    private static let children = "DqliteChildren<LineRecord>"
    private static let cases: [(String, String, [String])] = [
        ("Lines", "json_group_array(\(old)) AS lines FROM line", ["paid_at"]),
        (
            children, "id, (SELECT json_group_array(\(old)) FROM line WHERE invoice = id) lines FROM invoice",
            ["paid_at"]
        ),
        (children, "json_group_array(json(o)) AS lines FROM (SELECT \(old) o FROM line ORDER BY price)", ["paid_at"]),
        (children, "CASE WHEN price > 0 THEN \(old) END AS lines FROM line", ["paid_at"]),
        (children, "list AS lines FROM lists", ["paid_at"]),
        (children, "json_object('invoice', 1, 'cost', 2) AS lines", ["price", "paid_at"]),
        ("DqliteChildren<Part>", "json_object('price', 1) AS lines", ["paid_at"]),
        (children, "json_object('paid_at', paid_at, 'PRICE', price, 'invoice', invoice) AS lines FROM line", []),
        (
            children, "json_object('paidAt', paid_at, 'price', price, 'invoice', invoice) AS lines FROM line",
            ["paid_at"]
        ),
        (children, "json_object('invoice', invoice, 'price', price, paid_at, 1) AS lines FROM line", []),
        ("DqliteChildren<Own>", "\(old) AS lines FROM line", []),
        ("Lines\n-- accept: children", "\(old) AS lines FROM line", []),
        ("Lines json", "\(old) AS lines FROM line", []),
        ("Lines", "json_object('cost', price) AS lines FROM line", []),
        ("Lines", "json_object('price', price) AS lines FROM invoice", []),
    ]

    @Test(arguments: cases)
    func missingKeyStopsTheBuild(_ type: String, _ result: String, _ missing: [String]) {
        let sql = """
            -- column: lines \(type)
            SELECT \(result);
            -- name: lines :many
            -- scan: ok
            SELECT * FROM line;
            -- name: parts :many
            -- scan: ok
            -- row: Part
            SELECT price, paid_at FROM line
            """
        let messages = SampleSchema.generate(sql, schema: Self.schema).messages
        let keys = messages.map { $0.firstMatch(of: /error: .* lacks the key '(\w+)'/).map { String($0.1) } }
        #expect(keys == missing, "\(messages)")
    }
}

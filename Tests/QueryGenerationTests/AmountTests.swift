import TestTraits
import Testing

@testable import QueryGeneration

/// A number that is computed from cents keeps its unit, or needs an annotation. Each statement calls it `x`.
@Suite(.exclusive) struct AmountTests {
    private static let schema = """
        CREATE TABLE t (id INTEGER PRIMARY KEY, a INTEGER NOT NULL, b INTEGER, n INTEGER NOT NULL);
        CREATE VIEW v AS SELECT n, sum(a) AS total FROM t GROUP BY n
        """
    private static let sums: [String] = [
        "UPDATE t SET a = a + :x RETURNING id",
        "UPDATE t SET a = max(0, a - :x) RETURNING id",
        "UPDATE t SET a = coalesce(b, 0) + :x + 1 RETURNING id",
        "SELECT n FROM t GROUP BY n HAVING sum(a) > :x",
        "SELECT id FROM t WHERE a + b BETWEEN 0 AND :x",
        "SELECT n FROM v WHERE total > :x",
        "INSERT INTO t VALUES (1, 0, 0, 0) ON CONFLICT DO UPDATE SET a = a + :x RETURNING id",
        "SELECT id, a + b AS x FROM t",
        "SELECT id, -a AS x FROM t",
        "SELECT id, coalesce(b, 0) AS x FROM t",
        "SELECT id, coalesce(sum(a), 0) - min(b) AS x FROM t",
        "SELECT id, sum(iif(n, a, 0)) AS x FROM t",
        "SELECT id, sum(a) OVER (ORDER BY n) AS x FROM t",
        "SELECT id, (SELECT max(total) FROM v) AS x FROM t ORDER BY n",
        "UPDATE t SET a = 1 RETURNING id, a - b AS x",
    ]
    private static let unclear: [String] = [
        "SELECT id, a * n AS x FROM t",
        "SELECT id, a / 100 AS x FROM t",
        "SELECT id, avg(a) AS x FROM t",
        "SELECT id, a + n AS x FROM t",
        "SELECT id, CAST(sum(a) AS INTEGER) AS x FROM t",
        "SELECT id FROM t WHERE a * n > :x",
        "UPDATE t SET a = a + :x * n RETURNING id",
        "UPDATE t SET a = a + CAST(:x AS INTEGER) RETURNING id",
        "UPDATE t SET a = a + :x, n = :x RETURNING id",
    ]

    private func generate(_ sql: String, _ type: String = "DqliteMoney") -> (
        code: String, messages: [String]
    ) {
        SampleSchema.generate(
            sql, settings: "column: t.a \(type)\ncolumn: t.b \(type)", schema: Self.schema)
    }

    @Test(arguments: sums)
    func sumIsMoney(_ sql: String) {
        let (code, messages): (String, [String]) = self.generate(sql)
        #expect(code.contains("x: DqliteMoney") && messages == [], "\(messages)")
    }

    @Test(arguments: unclear)
    func otherNumberNeedsAnAnnotation(_ sql: String) {
        #expect(self.generate(sql).messages.map { $0.contains("error: t.a contains cents") } == [true])
        #expect(self.generate("-- \(sql.contains(":x") ? "param" : "column"): x Int\n" + sql).messages == [])
    }

    @Test(arguments: sums + unclear)
    func numberNeverBecomesADecimal(_ sql: String) {
        let messages: [String] = self.generate(sql, "Decimal cents").messages
        #expect(messages.map { $0.contains("error:") && $0.contains("x Decimal cents\" for an amount") } == [true])
    }

    @Test(arguments: [
        "SELECT id, count(a) AS x FROM t",
        "SELECT id, sum(a > 0) AS x FROM t",
        "SELECT id, iif(a > b, n, 0) AS x FROM t",
        "UPDATE t SET a = a * :x RETURNING id",
        "SELECT id FROM t WHERE a > 0 LIMIT :x",
    ])
    func countAndFactorStayIntegers(_ sql: String) {
        let (code, messages): (String, [String]) = self.generate(sql)
        #expect(code.contains("x: Int") && messages == [], "\(messages)")
    }

    @Test(arguments: [("a * n", true), ("a + 1", true), ("a > 0", false), ("n * 2", false)])
    func storedColumnFromCentsNeedsASetting(_ expression: String, _ isAmount: Bool) {
        func messages(_ line: String) -> [String] {
            SampleSchema.generate(
                "SELECT * FROM t WHERE x > :x", settings: "column: t.a DqliteMoney\n" + line,
                schema: "CREATE TABLE t (a INTEGER, n INTEGER, x INTEGER AS (\(expression)) STORED)"
            ).messages
        }
        #expect(messages("").map { $0.contains("\"column: t.x DqliteMoney\"") } == (isAmount ? [true] : []))
        #expect(messages("column: t.x DqliteMoney") == [] && messages("column: t.x Int") == [])
    }

    @Test func virtualColumnHasTheTypeOfItsSetting() {
        let (code, messages): (String, [String]) = SampleSchema.generate(
            "SELECT n, x FROM t", settings: "type: MONEY DqliteMoney",
            schema: "CREATE TABLE t (a MONEY, n INTEGER, x MONEY AS (a * n))")
        #expect(code.contains("x: DqliteMoney?") && messages == [], "\(messages)")
    }

    @Test func proposalForAFactorIsAnInteger() {
        let messages: [String] = self.generate("UPDATE t SET a = :quantity * :price RETURNING id").messages
        #expect(messages.map { $0.contains("\"-- param: quantity Int\" for the bare number") } == [true], "\(messages)")
    }
}

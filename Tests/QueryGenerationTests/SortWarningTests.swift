import TestTraits
import Testing

@testable import QueryGeneration

/// The generator warns about a sort only if it matters, and an index can save it.
@Suite(.exclusive) struct SortWarningTests {
    private static let schema = """
        CREATE TABLE sale (id INTEGER PRIMARY KEY, day INTEGER NOT NULL);
        CREATE TABLE line (
            sale INTEGER NOT NULL, number INTEGER NOT NULL, part INTEGER NOT NULL, amount INTEGER NOT NULL,
            PRIMARY KEY (sale, number));
        """

    private func warnings(_ sql: String, index: String = "") -> [String] {
        QueryGeneration(
            migrations: [SourceFile(path: "1_schema.sql", text: Self.schema + index)],
            queries: [SourceFile(path: "query.sql", text: "-- name: run :many\n\(sql);\n")]
        ).diagnostics.map { String($0.message.split(separator: ", or write")[0]) }
    }

    @Test(arguments: [
        "SELECT part FROM line WHERE sale = :sale ORDER BY amount",
        "SELECT count(DISTINCT part) FROM line WHERE sale = :sale",
        "SELECT id FROM sale WHERE id BETWEEN :first AND :last ORDER BY day LIMIT 5",
        "SELECT part, sum(amount) AS n FROM line WHERE sale = :sale GROUP BY part ORDER BY n DESC LIMIT 5",
        "SELECT part, count(*) FROM line WHERE sale = :sale GROUP BY part ORDER BY count(*) LIMIT 5",
        "SELECT part FROM line WHERE sale IN (:sales) ORDER BY amount LIMIT 5",
        "SELECT part FROM line WHERE sale = :sale ORDER BY abs(amount - :wanted) LIMIT 5",
        "SELECT part FROM line WHERE sale = :sale AND part IN (SELECT 1 LIMIT 1) ORDER BY amount",
    ])
    func needlessWarningIsLeftOut(_ sql: String) { #expect(self.warnings(sql) == []) }

    @Test(arguments: [
        ("SELECT part FROM line WHERE sale = :sale ORDER BY amount LIMIT 5", "line (sale, amount)"),
        (
            "SELECT l.part FROM line l WHERE l.sale = :sale ORDER BY l.amount DESC, l.part LIMIT 5",
            "line (sale, amount DESC, part)"
        ),
        (
            "SELECT (SELECT part FROM line WHERE sale = id ORDER BY abs(amount) LIMIT 1) FROM sale WHERE id = :id",
            "line (sale, abs(amount))"
        ),
    ])
    func advisedIndexEndsTheWarning(_ sql: String, _ index: String) {
        #expect(self.warnings(sql) == ["this statement sorts without an index; add an index on " + index])
        #expect(self.warnings(sql, index: "CREATE INDEX advised ON \(index);") == [])
    }

    @Test func scanNamesOnlyASortThatAnIndexSaves() {
        #expect(
            self.warnings("SELECT id FROM sale ORDER BY day")
                == ["this statement reads all rows of sale, and sorts without an index; add an index"])
        #expect(
            self.warnings("SELECT sale FROM line GROUP BY sale ORDER BY sum(amount)")
                == ["this statement reads all rows of line; add an index"])
    }
}

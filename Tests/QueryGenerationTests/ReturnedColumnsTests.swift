import TestTraits
import Testing

@testable import QueryGeneration

/// SQLite 3.40 gives all bare columns of RETURNING the affinity of the table's first column.
@Suite(.exclusive) struct ReturnedColumnsTests {
    private func code(_ columns: String, _ statement: String) -> String {
        let generation = QueryGeneration(
            migrations: [SourceFile(path: "0001_a.sql", text: "CREATE TABLE t (\(columns));")],
            queries: [SourceFile(path: "Q.sql", text: "-- name: change :many\n-- scan: ok\n\(statement)")])
        #expect(generation.diagnostics == [])
        return generation.files.map(\.text).joined()
    }

    @Test(
        arguments: ["INSERT INTO t (price, total) VALUES (:price, :total)", "UPDATE t SET price = 1", "DELETE FROM t"],
        ["total", "t.total", "(total)", "total AS sum", "total sum", "total COLLATE BINARY AS sum"])
    func integerKeepsItsTypeAfterARealColumn(statement: String, item: String) {
        let code = self.code("price REAL NOT NULL, total INTEGER NOT NULL", "\(statement) RETURNING \(item)")
        #expect(code.contains("RETURNING +\(item)"))
        #expect(code.contains("<Int>") && !code.contains("<Double>"), "\(code)")
    }

    @Test func starStillReturnsTheTablesStruct() {
        let code = self.code("price REAL NOT NULL, `order` INTEGER NOT NULL", "DELETE FROM t RETURNING *")
        #expect(code.contains("RETURNING price, +`order` AS `order`"))
        #expect(code.contains("<TRecord>") && code.contains("var order: Int"), "\(code)")
    }

    /// Only some builds of SQLite accept these clauses, so this needs no database.
    @Test func listEndsBeforeOrderAndLimit() {
        for end in ["LIMIT 1", "ORDER BY price, total DESC, id LIMIT 1"] {
            let returned = ReturnedColumns(SQLText("DELETE FROM t RETURNING id, total \(end)"))
            #expect(returned.items.map(\.name) == ["id", "total"])
        }
    }

    @Test func otherStatementsStayUnchanged() {
        #expect(self.code("total INTEGER, price REAL", "DELETE FROM t RETURNING total").contains("RETURNING total"))
        let condition = "RETURNING total ISNULL AS lacks"
        #expect(self.code("price REAL, total INTEGER", "DELETE FROM t \(condition)").contains(condition))
    }
}

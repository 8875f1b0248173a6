import DqliteSQL
import TestTraits
import Testing

/// In each statement, the name of a parameter says what it is: `:c` a condition, `:t` a term, and `?` neither.
@Suite(.exclusive) struct LoneParameterTests {
    private static let statements: [String] = [
        "DELETE FROM t WHERE :c", "DELETE FROM t where ((:c)) RETURNING a, ?;", "SELECT 1 FROM t WHERE :c ORDER BY :t",
        "SELECT 1 FROM t WHERE -- a =\n :c /* = b */ LIMIT ?, ?", "SELECT a FROM t GROUP BY :t, b, (:t2) HAVING :c",
        "SELECT 1 FROM t JOIN t u ON :c, t v LEFT JOIN t w ON (:c2) WHERE t.a = ?",
        "SELECT count(*) FILTER (WHERE :c), iif(:c2, ?, ?), :c3 AND a, (:c4) OR ? = a, abs(:c5 OR 1) FROM t",
        "SELECT 1 FROM t WHERE ((a = ?) AND (:c)) OR NOT :c2 OR (:c3 AND b = ?) AND NOT (:c4)",
        "SELECT CASE WHEN :c THEN ? WHEN (:c2) THEN :c3 OR a ELSE ? END FROM t",
        "SELECT 1 FROM t ORDER BY :t DESC, :t2 COLLATE NOCASE ASC NULLS LAST, coalesce(a, ?), a IN (?, ?), :t3 LIMIT ?",
        "SELECT sum(a) OVER (PARTITION BY :t ORDER BY b, :t2 ROWS BETWEEN ? PRECEDING AND ? FOLLOWING), ? FROM t",
        "UPDATE t SET a = :c AND b = ?", "UPDATE t SET a = ?, b = a = ? AND 1 WHERE a = ? AND b = ? OR :c",
        "INSERT INTO t (a, b) VALUES (?, ?), (?, ?) ON CONFLICT DO UPDATE SET a = ?, b = ? WHERE :c",
        // BETWEEN
        "SELECT 1 FROM t WHERE a BETWEEN ? AND ? AND :c", "SELECT 1 FROM t WHERE a NOT BETWEEN (?) AND (?) OR :c",
        "SELECT 1 FROM t WHERE ? BETWEEN a AND ? OR a BETWEEN b BETWEEN ? AND ? AND ?",
        "SELECT 1 FROM t WHERE a BETWEEN (a AND :c) AND ? AND a BETWEEN CASE WHEN a AND :c2 THEN b NOTNULL END AND ?",
        // CASE
        "SELECT CASE a WHEN ? THEN ? WHEN (?) THEN ? ELSE ? END, CASE ? WHEN ? THEN 1 END FROM t",
        "SELECT CASE a WHEN ? THEN CASE WHEN :c THEN 1 END WHEN ? THEN 2 END FROM t",
        "SELECT CASE WHEN a THEN CASE b WHEN end THEN t.end WHEN ? THEN end END WHEN :c THEN 2 END FROM t",
        // Operands
        "SELECT 1 FROM t WHERE ? = a AND ? IS NULL OR ? IN (a, ?) AND ? NOT LIKE ? ESCAPE ? AND NOT ? GLOB ?",
        "SELECT 1 FROM t WHERE a IS NOT ? AND a IS NOT (?) AND a IS NOT DISTINCT FROM ? AND a NOT IN (?) OR ? ISNULL",
        "SELECT 1 FROM t WHERE (?, ?) = (a, b) AND (?) || a AND ((?), ?) < (a, b) AND lower(?) AND a IN ((?)) OR 1",
        "SELECT 1 FROM t WHERE ? COLLATE NOCASE = a AND ? ->> ? AND CAST(? AS INT) AND EXISTS (SELECT ?) OR ? <> a",
        "SELECT 'WHERE ?', [ON], ? FROM t WHERE a = 'AND' || ? ORDER BY a = ?, ? || a, a IS DISTINCT FROM ?, :t",
        // The end of a list of terms
        "SELECT a, b FROM t GROUP BY a UNION SELECT a, ? FROM t GROUP BY a UNION VALUES (1, 2), (?, ?)",
        "SELECT (SELECT a FROM t ORDER BY a), ?, by, ? FROM t",
        "INSERT INTO t (a) SELECT a FROM t GROUP BY a RETURNING a, ?",
    ]

    @Test(arguments: statements) func parametersHaveTheirRoles(sql: String) {
        let plain = StatementTableTests.Plain(schema: "CREATE TABLE t (a UNIQUE, b, end, by, [ON])")
        let lone = LoneParameters(in: sql)
        #expect(plain.statements(of: sql).first?.valueCount == lone.valueCount)
        let names: [String] = SQLText.parameters(in: sql)
        let expected: [String] = names.enumerated().filter { $1 != "?" }.map { "\($0)\($1.prefix(2))" }
        #expect(lone.found.map { "\($0.index):\($0.role == .term ? "t" : "c")" } == expected)
        if !expected.isEmpty, SQLText.onlyReads(sql) { #expect(!LoneParameters.allAreCompared(in: sql)) }
    }

    @Test func valuesAreNumberedAsInSQLite() {
        let lone = LoneParameters(in: "SELECT :a, :b WHERE :a ORDER BY 1; SELECT 1, ?, ? WHERE ?2")
        #expect(lone.found.map(\.index) == [0, 3] && lone.valueCount == 4)
    }

    @Test func usualReadsNeedNoTokens() {
        #expect(LoneParameters.allAreCompared(in: "SELECT a FROM t WHERE a = ? AND b>=:b OR a <> ?3 ORDER BY b"))
    }
}

extension SelfTest {
    /// Checks what rule 94 assumes of SQLite's instructions. If a version differed, a node would accept wrong
    /// statements, or refuse right ones.
    ///
    /// - Returns: The assumption that does not hold, or `nil` if all do.
    static func wrongAssumptionAboutDates() throws(EngineError) -> String? {
        let database = try PlainDatabase.inMemory(.none)
        try database.run("CREATE TABLE t (at DATETIME, n INTEGER, r REAL)")
        try database.run("CREATE INDEX i ON t (at, r)")
        let cases: [(sql: String, columns: [Int: String])] = [
            ("INSERT INTO t VALUES (?, ?, 1), (?, 1, ?)", [2: "t.n", 4: "t.r"]),
            ("UPDATE t SET at = ?, n = coalesce(?, n), r = unixepoch(?) WHERE rowid = ?", [2: "t.n", 4: "t.rowid"]),
            ("SELECT 1 FROM t WHERE at = ? AND r > ? AND n < ?", [2: "t.r", 3: "t.n"]),
            ("SELECT at IN (?, ?, ?), n IN (SELECT +value FROM json_each(?)) FROM t", [4: "t.n"]),
            // Each kind of comparison, and values that are no longer the parameter.
            (
                "SELECT n = ?, n <> ?, n < ?, n <= ?, n > ?, n >= ?, at = ?, n = CAST(? AS INT), n = ? + 0 FROM t",
                [1: "t.n", 2: "t.n", 3: "t.n", 4: "t.n", 5: "t.n", 6: "t.n"]
            ),
            // The bounds of a search, in both directions.
            ("SELECT rowid = ? FROM t WHERE at = ? AND r >= ? AND r < ?", [1: "t.rowid", 3: "t.r", 4: "t.r"]),
            ("SELECT 1 FROM t WHERE at = ? AND r >= ? AND r <= ? ORDER BY r DESC", [2: "t.r", 3: "t.r"]),
            ("SELECT 1 FROM t WHERE at = ? AND r > ? AND r < ? ORDER BY r DESC", [2: "t.r", 3: "t.r"]),
            // Values that pass a sorter, an aggregate, or a temporary table with two cursors.
            ("INSERT INTO t SELECT ?, ?, r FROM t ORDER BY n", [2: "t.n"]), ("SELECT max(n) > ? FROM t", [1: "t.n"]),
            ("WITH c (x) AS MATERIALIZED (SELECT ?) SELECT n = b.x FROM t, c AS a, c AS b", [1: "t.n"]),
        ]
        for (sql, columns) in cases {
            guard try ExplainedProgram(of: sql, in: database).numberColumns(in: database) == columns else {
                return "its instructions do not show which columns meet the parameters of \(sql)"
            }
        }
        return nil
    }
}

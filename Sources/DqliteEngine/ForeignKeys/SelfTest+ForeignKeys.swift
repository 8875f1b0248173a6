internal import CDqliteSQLite

extension SelfTest {
    /// Checks what rules 91 and 92 assume of SQLite. If a version differed, rows would vanish silently.
    ///
    /// - Returns: The assumption that does not hold, or `nil` if all do.
    static func wrongAssumptionAboutKeys() throws(EngineError) -> String? {
        let database = try PlainDatabase.inMemory(.none)
        for sql in [
            "PRAGMA temp_store = MEMORY", "PRAGMA foreign_keys = ON", "CREATE TABLE a (id INTEGER PRIMARY KEY)",
            "CREATE TABLE b (id INTEGER PRIMARY KEY REFERENCES a ON DELETE CASCADE) WITHOUT ROWID",
            "CREATE TABLE c (id REFERENCES b ON DELETE SET NULL DEFERRABLE INITIALLY DEFERRED)",
            "INSERT INTO a VALUES (1)", "INSERT INTO b VALUES (1)", "BEGIN", "INSERT INTO c VALUES (2)",
        ] {
            try database.run(sql)
        }
        guard dqlite_sqlite3_has_deferred_violation(database.handle) != 0 else {
            return "it does not report the violation of a deferred foreign key"
        }
        try database.run("UPDATE c SET id = 1")
        let changes: [RowsAtRisk.Drop.Table: Bool] =
            try self.findings(of: "DROP TABLE a", in: database).drop?.changes ?? [:]
        let (b, c) = (
            RowsAtRisk.Drop.Table(schema: "main", name: Array("b".utf8)),
            RowsAtRisk.Drop.Table(schema: "main", name: Array("c".utf8))
        )
        guard changes == [b: true, c: false] else { return "it does not report the tables that DROP TABLE changes" }
        _ = dqlite_sqlite3_set(database.handle, SQLITE_DBCONFIG_ENABLE_FKEY, 0)
        for sql in ["SAVEPOINT s", "DROP TABLE a"] { try database.run(sql) }
        guard try database.number("SELECT count(*) FROM b") == 1 else {
            return "a transaction cannot turn foreign keys off"
        }
        _ = dqlite_sqlite3_set(database.handle, SQLITE_DBCONFIG_ENABLE_FKEY, 1)
        for sql in ["ROLLBACK TO s", "DROP TABLE a"] { try database.run(sql) }
        guard try database.number("SELECT count(id) FROM c") == 0 else {
            return "a transaction cannot turn foreign keys on"
        }
        return try self.wrongAssumptionAboutPrograms()
    }

    /// Has a case for each opcode of ``Bytecode/tables(of:in:)``.
    private static func wrongAssumptionAboutPrograms() throws(EngineError) -> String? {
        let database = try PlainDatabase.inMemory(.none)
        for sql in [
            "PRAGMA temp_store = MEMORY", "CREATE TABLE a (x, y)", "CREATE TEMP TABLE b (x, y)",
            "CREATE TABLE c (x, y)", "CREATE INDEX i ON c (x)", "CREATE TABLE d (x, y PRIMARY KEY) WITHOUT ROWID",
            "CREATE TRIGGER r AFTER INSERT ON c BEGIN SELECT raise(IGNORE) FROM a WHERE y; END",
        ] {
            try database.run(sql)
        }
        let cases = [
            // OpenRead and Column.
            ("SELECT y FROM a", "a read 1"), ("SELECT x FROM d", "d read 1"),
            // OpenWrite, and RowData or RowCell.
            ("INSERT INTO b SELECT * FROM a", "a read all, b written"),
            // OpenWrite with OPFLAG_P2ISREG.
            ("CREATE TABLE e AS SELECT x FROM b", "b read 0"),
            ("INSERT INTO c VALUES (1, 2)", "a read 1, c written all"),
            // ReopenIdx.
            ("SELECT y FROM c INDEXED BY i WHERE x = 1 AND y = 2 OR x > 3 AND x < 4", "c read all"),
            ("SELECT count(*) FROM c", "c"), ("SELECT * FROM pragma_table_info('a')", "virtual"),
        ]
        for (sql, expected) in cases {
            let tables = try Bytecode.tables(of: sql, in: database)
            let uses = tables.uses.values.map { use -> String in
                let fields: [String] = use.fields?.sorted().map { String($0) } ?? ["all"]
                let kinds: [String] = (use.isRead ? ["read"] : []) + (use.isWritten ? ["written"] : [])
                return ([use.table.name] + kinds + fields).joined(separator: " ")
            }
            let found = (uses.sorted() + (tables.hasVirtualTable ? ["virtual"] : [])).joined(separator: ", ")
            guard found == expected else { return "the program of \(sql) shows \(found) instead of \(expected)" }
        }
        return nil
    }

    private static func findings(of sql: String, in database: PlainDatabase) throws(EngineError) -> Authorizer.Findings
    {
        guard let handle = database.handle else { throw database.error }
        let authorizer = Authorizer(isStateless: false, isReadOnly: false, maximumCacheSize: 0, view: .overlay)
        authorizer.isCompiling = true
        authorizer.install(on: handle)
        defer { sqlite3_set_authorizer(handle, nil, nil) }
        _ = try PlainStatement(database, sql)
        return authorizer.findings
    }
}

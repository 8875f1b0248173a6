extension Database {
    /// Returns the statement that creates a table, followed by those of its indexes and triggers.
    func definitions(of table: String) -> [SQLText] {
        var definitions: [SQLText] = []
        let condition = "sql IS NOT NULL AND tbl_name = \(Schema.quoted(table)) COLLATE NOCASE"
        try? self.rows("SELECT sql FROM sqlite_schema WHERE \(condition) ORDER BY type <> 'table'") {
            definitions.append(SQLText($0.text(0)))
        }
        return definitions
    }

    /// Returns the statement that creates a table, a view, an index, or a trigger, or `nil` if there is none.
    func definition(named name: String) -> SQLText? {
        var definition: SQLText?
        // Callers may have the name in lowercase, which NOCASE would match only for ASCII.
        try? self.rows("SELECT name, sql FROM sqlite_schema WHERE sql NOTNULL") {
            if $0.text(0).lowercased() == name.lowercased() { definition = SQLText($0.text(1)) }
        }
        return definition
    }

    /// - Returns: Whether SQLite accepts the text, and whether it does so without reading a quoted name as a string.
    func compiles(_ text: String) -> (atAll: Bool, strictly: Bool) {
        func compiles() -> Bool { (try? self.prepare(text)) != nil }
        return (compiles(), self.withoutQuotedStrings(compiles))
    }

    /// Calls `body` while foreign keys are on, so that the programs of statements contain their actions.
    func withForeignKeys<Result>(_ body: () -> Result) -> Result {
        var wasOn = 0
        try? self.rows("PRAGMA foreign_keys") { wasOn = $0.integer(0) }
        try? self.run("PRAGMA foreign_keys = ON")
        defer { try? self.run("PRAGMA foreign_keys = \(wasOn)") }
        return body()
    }

    /// Returns the value of an expression as SQL, or `nil` if it is NULL or fails.
    func literal(of expression: String) -> String? {
        var literal: String?
        try? self.rows("SELECT quote(\(expression))") { literal = $0.text(0) }
        return literal == "NULL" ? nil : literal
    }

    /// Returns `true` if a virtual table keeps its content in a table with this name.
    func hasShadowTable(_ name: String) -> Bool {
        var exists = false
        try? self.rows("SELECT 1 FROM pragma_table_list(\(Schema.quoted(name))) WHERE type = 'shadow'") { _ in
            exists = true
        }
        return exists
    }
}

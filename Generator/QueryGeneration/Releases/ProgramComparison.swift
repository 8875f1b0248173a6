internal import CDqliteSQLite

/// Finds the statements that SQLite compiles to another program after a migration.
///
/// Both programs come from the old tables with the columns of both versions. A column that a version lacks has a name
/// that no statement knows. A new column also has another collation there, which shows only if a program compares it,
/// as with `DISTINCT *`. For a dropped column, a `*` reads NULL.
struct ProgramComparison {
    private typealias Program = [[String]]

    let old: SchemaVersion
    let new: SchemaVersion
    let settings: Configuration
    /// The statements that work in both versions.
    let statements: [DeployedStatement]

    func findings() throws(SQLError) -> [Finding] {
        let before: [Program?] = try self.programs(isMigrated: false, self.old.views)
        let after: [Program?] = try self.programs(isMigrated: true, self.new.views)
        let changed: [Int] = before.indices.filter { before[$0] == nil || before[$0] != after[$0] }
        guard !changed.isEmpty else { return [] }
        var findings: [Finding] = []
        // A view is the cause if its old definition gives another program.
        for name in self.new.schema.tables.map(\.name) where self.old.views[name] != self.new.views[name] {
            var views: [String: String] = self.new.views
            views[name] = self.old.views[name]
            let reverted: [Program?] = try self.programs(isMigrated: true, views)
            let users: [String] = changed.filter { reverted[$0] != after[$0] }.map { self.statements[$0].name }
            guard !users.isEmpty, self.old.schema.table(name) != nil else { continue }
            findings.append(Finding(.view, name.lowercased(), "\(name) changes, so it can have other rows", users))
        }
        let withOldViews: [Program?] = try self.programs(isMigrated: true, self.old.views)
        let withOldTables: [Program?] = try self.programs(isMigrated: false, self.new.views)
        for index in changed {
            let name: String = self.statements[index].name
            let isExplained: Bool = findings.contains { $0.statements.contains(name) }
            let keepsNames: Bool = withOldTables[index] != nil && withOldTables[index] == after[index]
            if isExplained, keepsNames || [nil, before[index]].contains(withOldViews[index]) { continue }
            findings.append(Finding(.meaning, name, "a name, a join, or a * now refers to other columns", [name]))
        }
        return findings
    }

    /// Returns the program of each statement, or `nil` for one that does not compile.
    private func programs(isMigrated: Bool, _ views: [String: String]) throws(SQLError) -> [Program?] {
        let database: Database = try self.tables(isMigrated: isMigrated)
        // A program has only the address of a virtual table, so this maps it to the definition.
        var definitions: [String: String] = [:]
        for (name, sql) in views.sorted(by: { $0.value < $1.value }) {
            try? database.replay("DROP TABLE IF EXISTS \(Schema.quoted(name)); \(Self.withAllColumns(sql))")
            guard sql.hasPrefix("CREATE VIRTUAL") else { continue }
            for step in database.program(of: "SELECT 1 FROM " + Schema.quoted(name)) ?? [] where step[0] == "VOpen" {
                definitions[step[4]] = SQLText(sql).words.joined(separator: " ")
            }
        }
        // A new or changed trigger has effects on purpose, but a write to a view needs one.
        let triggers: Set<[String]> = Set(self.new.triggers.values.map { SQLText($0).words })
        for (_, sql) in self.old.triggers.sorted(by: <) {
            let words: [String] = SQLText(sql).words
            if triggers.contains(words) || words.contains("instead") { try? database.run(sql) }
        }
        sqlite3_set_authorizer(
            database.connection,
            { _, _, _, column, _, _ in sqlite3_strnicmp("dqlite absent", column, 13) == 0 ? SQLITE_IGNORE : SQLITE_OK },
            nil)
        return self.statements.map { statement in
            // The omitted parts are the version of the schema, and messages with the names of columns.
            database.program(of: statement.sql)?.filter { $0[0] != "Transaction" }.map {
                $0[0].hasPrefix("Halt") || $0[4].hasPrefix("vtab:") ? $0[...3] + [definitions[$0[4]] ?? ""] : $0
            }
        }
    }

    /// Puts a view's query into a common table, in which no version of SQLite omits the unused columns.
    private static func withAllColumns(_ definition: String) -> String {
        let sql = SQLText(definition)
        guard let start = sql.first(from: 0, depth: 0, where: { sql.isWord($0, "AS") }) else { return definition }
        return "\(sql.text(0..<start)) AS WITH dqlite AS (\(sql.text(start + 1..<sql.count))) SELECT * FROM dqlite"
    }

    /// Returns a database with the ordinary tables of both versions, and with the column names of one.
    private func tables(isMigrated: Bool) throws(SQLError) -> Database {
        let database: Database = try .session(on: self.old.database, self.settings)
        for name in self.old.triggers.keys.sorted() { try database.run("DROP TRIGGER " + Schema.quoted(name)) }
        for (name, sql) in self.old.views.sorted(by: <) {
            try database.run("DROP \(sql.hasPrefix("CREATE VIEW") ? "VIEW" : "TABLE") IF EXISTS \(Schema.quoted(name))")
        }
        for table in self.new.tables {
            guard let before = self.old.schema.table(table.name), self.old.views[before.name] == nil else {
                try? database.run(self.new.database.definition(named: table.name)?.text { _ in nil } ?? "")
                continue
            }
            let old: [String] = self.old.schema.columns[before.columns].map(\.name)
            let new: [String] = self.new.schema.columns[table.columns].map {
                self.old.schema.column(table.name, $0.name)?.name ?? $0.name
            }
            let alter = "ALTER TABLE " + Schema.quoted(table.name)
            func absent(_ name: String) -> String { Schema.quoted("dqlite absent \(table.name).\(name)") }
            func add(_ before: String, _ after: String) throws(SQLError) {
                try database.run("\(alter) ADD \(isMigrated ? after + " ANY" : before + " ANY COLLATE RTRIM")")
            }
            for name in new where !old.contains(name) {
                try add(Schema.quoted("dqlite later \(table.name).\(name)"), Schema.quoted(name))
            }
            // Other positions matter only to a `*`, as a dropped column does.
            if !new.starts(with: old.filter(new.contains)) { try add("`dqlite order`", absent("dqlite order")) }
            for name in old where isMigrated && !new.contains(name) {
                try database.run("\(alter) RENAME \(Schema.quoted(name)) TO \(absent(name))")
            }
            // A NATURAL join of a table with itself also compares the absent columns, and with them this one.
            if old != new { try add(absent(""), absent("")) }
        }
        return database
    }
}

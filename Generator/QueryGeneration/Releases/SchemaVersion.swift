/// The schema between two migrations, with its constraints. Their names are in lowercase.
struct SchemaVersion {
    /// A primary key, a UNIQUE constraint, or a unique index.
    struct Key {
        var name: String
        /// The columns that are part of the key, with their collations.
        var collations: [String: String] = [:]
        /// The definition of an index with an expression or a condition. It is empty for other keys.
        var words: [String] = []

        var columns: [String] { Array(self.collations.keys) + self.words }

        /// Returns `true` if rows that satisfy this key also satisfy the other.
        func implies(_ other: Key) -> Bool {
            guard self.words.isEmpty else { return self.words == other.words }
            return self.collations.allSatisfy { [$0.value, "binary"].contains(other.collations[$0.key] ?? "") }
        }
    }

    struct ForeignKey: Equatable {
        var parent: String
        var onDelete: String
        var onUpdate: String
        var columns: [String] = []
        var parentColumns: [String] = []
    }

    let database: Database
    /// A copy whose bytecode does not depend on ordinary indexes.
    let plain: Catalog
    private let settings: Configuration
    /// The SQL of the views and the virtual tables, by their names.
    let views: [String: String]
    let triggers: [String: String]

    var schema: Schema { self.plain.schema }
    var tables: [Schema.Table] { self.schema.tables.filter { !$0.isView && !$0.isVirtual && !$0.isInternal } }

    init(_ source: Database, _ settings: Configuration) throws(SQLError) {
        let database: Database = try .session(on: source, settings)
        var (views, triggers): ([String: String], [String: String]) = ([:], [:])
        let query = "SELECT name, sql FROM sqlite_schema WHERE rootpage = 0 AND type"
        try database.rows(query + " <> 'trigger'") { views[$0.text(0)] = $0.text(1) }
        try database.rows(query + " = 'trigger'") { triggers[$0.text(0)] = $0.text(1) }
        // The columns of a broken view are unknown.
        for name in views.keys.map(Schema.quoted) where (try? database.prepare("SELECT * FROM " + name)) == nil {
            try database.run("DROP VIEW " + name)
        }
        self.database = database
        self.settings = settings
        self.views = views
        self.triggers = triggers
        self.plain = try Catalog(database: database, schema: Schema(database, types: TypeMap()))
            .withoutIndexes(keepsUnique: true, settings)
        // With these triggers, the authorizer also reports the rows that REPLACE deletes.
        try database.replay("PRAGMA foreign_keys = ON; PRAGMA recursive_triggers = ON")
        for name in self.tables.map(\.name) {
            let trigger: String = Schema.quoted("dqlite deletes " + name)
            try database.run("CREATE TEMP TRIGGER \(trigger) DELETE ON \(Schema.quoted(name)) BEGIN SELECT 1; END")
        }
    }

    /// Analyzes a statement that needs ordinary indexes. The copy lacks the triggers that ``database`` has added.
    func indexedAnalysis(of sql: String) -> StatementAnalysis? {
        guard let copy = try? Database.session(on: self.database, self.settings),
            let schema = try? Schema(copy, types: TypeMap())
        else { return nil }
        FunctionCall.declareVariadic(in: copy)
        return copy.analysisWithoutChecks(of: sql, schema)
    }

    func foreignKeys(of table: Schema.Table) throws(SQLError) -> [ForeignKey] {
        var keys: [ForeignKey] = []
        let target = "ifnull(`to`, (SELECT name FROM pragma_table_info(`table`) WHERE pk = seq + 1))"
        let list = "pragma_foreign_key_list(\(Schema.quoted(table.name)))"
        try self.database.rows("SELECT `table`, on_delete, on_update, `from`, \(target), seq FROM \(list)") { row in
            let texts: [String] = (0..<5).map { row.text($0).lowercased() }
            let actions: [String] = texts[1...2].map { $0 == "no action" ? "restrict" : $0 }
            if row.integer(5) == 0 { keys.append(.init(parent: texts[0], onDelete: actions[0], onUpdate: actions[1])) }
            keys[keys.count - 1].columns.append(texts[3])
            keys[keys.count - 1].parentColumns.append(texts[4])
        }
        return keys
    }

    /// Returns the steps of an INSERT that come from ON CONFLICT clauses, and the number of its deferred checks.
    func clauses(of table: Schema.Table) -> (conflicts: Set<[String]>, deferred: Int) {
        let values: [String] = self.schema.columns[table.columns].filter { !$0.isGenerated }.map { _ in "?" }
        let sql = " INTO \(Schema.quoted(table.name)) VALUES (\(values.joined(separator: ", ")))"
        let programs: [[[String]]] = ["INSERT", "INSERT OR ABORT"].map { self.database.program(of: $0 + sql) ?? [] }
        // P2 of a Halt is its action. REPLACE runs the trigger for deletions instead, and IGNORE only jumps.
        let steps: [Set<[String]>] = programs.map { program in
            let ends: [[String]] = program.filter { $0[0].hasPrefix("Halt") || $0[4].contains("dqlite deletes") }
            return Set(ends.map { [$0[1], $0[2], $0[4]] })
        }
        return (steps[0].symmetricDifference(steps[1]), programs[1].count { $0.starts(with: ["FkCounter", "1", "1"]) })
    }

    func keys(of table: Schema.Table) throws(SQLError) -> [Key] {
        var keys: [Key] = []
        if let name = table.rowIDColumn.map({ self.schema.columns[$0].name }) {
            keys.append(Key(name: "\(table.name)(\(name))", collations: [name.lowercased(): "binary"]))
        }
        for index in table.indexes where index.isUnique {
            var key = Key(name: "\(table.name)(\(index.columns.compactMap { $0 }.joined(separator: ",")))")
            try self.database.rows("SELECT name, coll FROM pragma_index_xinfo(\(Schema.quoted(index.name))) WHERE key")
            {
                if !$0.isNull(0) { key.collations[$0.text(0).lowercased()] = $0.text(1).lowercased() }
            }
            let words: [String] = self.database.definition(named: index.name)?.words ?? []
            if index.columns.contains(nil) || words.contains("where") {
                key.words = Array(words.drop { $0 != "(" })
                key.name = index.name
            }
            keys.append(key)
        }
        return keys
    }

    /// Returns the expressions of a table's CHECK constraints.
    func checks(of table: String) -> [SQLText] {
        guard let sql = self.database.definitions(of: table).first else { return [] }
        return sql.tokens.indices.filter { sql.isWord($0, "CHECK") }.map {
            SQLText(sql.text($0 + 2..<sql.end(from: $0 + 2, depth: sql.depths[$0] + 1)))
        }
    }

    /// Returns a query for the values in `CHECK (column IN (…))`, or `nil` if the column can have others.
    func values(of column: Schema.Column) -> String? {
        let name: String = column.name.lowercased()
        let endings: [[String]] = [[")"], [")", "or", name, "is", "null"], [")", "or", name, "isnull"]]
        for check in self.checks(of: column.table) where check.words.starts(with: [name, "in", "("]) {
            let end: Int = check.end(from: 3, depth: 1)
            guard endings.contains(Array(check.words[end...])) else { continue }
            return "SELECT value FROM json_each(json_array(\(check.text(3..<end))\(column.isNotNull ? "" : ", NULL")))"
        }
        return nil
    }
}

extension SQLText {
    /// The tokens, without the quotes and the case of names.
    var words: [String] {
        self.tokens.indices.map {
            self.tokens[$0].kind == .string ? self.text($0) : (self.name($0) ?? self.text($0)).lowercased()
        }
    }
}

/// The schema between two migrations, with its constraints. Their names are in lowercase.
struct SchemaVersion {
    /// A primary key, a UNIQUE constraint, or a unique index.
    struct Key {
        /// The columns that are part of the key, with their collations.
        var collations: [String: String] = [:]
        /// The definition of an index with an expression or a condition. It is empty for other keys.
        var words: [String] = []
        var name: String = ""

        var columns: [String] { Array(self.collations.keys) + self.words }

        /// Returns `true` if rows that satisfy this key also satisfy the other.
        func implies(_ other: Key) -> Bool {
            guard self.words.isEmpty else { return self.words == other.words }
            return self.collations.allSatisfy { [$0.value, "binary"].contains(other.collations[$0.key] ?? "") }
        }
    }

    struct ForeignKey: Equatable {
        var child: String
        var parent: String
        var onDelete: String
        var onUpdate: String
        var columns: [String] = []
        var parentColumns: [String] = []

        var name: String { "\(self.child)(\(self.columns.joined(separator: ",")))" }
    }

    let database: Database
    /// A copy whose bytecode does not depend on ordinary indexes.
    let plain: Catalog
    /// The definition of each view, by its name in lowercase.
    let views: [String: SQLText]
    private(set) var foreignKeys: [ForeignKey] = []

    var schema: Schema { self.plain.schema }
    var tables: [Schema.Table] { self.schema.tables.filter { !$0.isView && !$0.isVirtual && !$0.isInternal } }

    init(_ source: Database, _ settings: Configuration) throws(SQLError) {
        let database: Database = try .session(on: source, settings)
        var views: [String: SQLText] = [:]
        var quotedNames: [String] = []
        try database.rows("SELECT name, sql, quote(name) FROM sqlite_schema WHERE type = 'view'") {
            views[$0.text(0).lowercased()] = SQLText($0.text(1))
            quotedNames.append($0.text(2))
        }
        // The columns of a broken view are unknown.
        for name in quotedNames where (try? database.prepare("SELECT * FROM " + name)) == nil {
            try database.run("DROP VIEW " + name)
        }
        (self.database, self.views) = (database, views)
        self.plain = try Catalog(database: database, schema: Schema(database, types: TypeMap()))
            .withoutIndexes(keepsUnique: true, settings)
        var keys: [ForeignKey] = []
        try database.rows(
            """
            SELECT t.name, k.`table`, on_delete, on_update, k.`from`,
                ifnull(k.`to`, (SELECT name FROM pragma_table_info(k.`table`) WHERE pk = k.seq + 1)), k.seq
            FROM sqlite_schema AS t, pragma_foreign_key_list(t.name) AS k
            WHERE t.type = 'table' ORDER BY t.name, k.id, k.seq
            """
        ) { row in
            let texts: [String] = (0..<6).map { row.text($0).lowercased() }
            let actions: [String] = texts[2...3].map { $0 == "no action" ? "restrict" : $0 }
            if row.integer(6) == 0 {
                keys.append(ForeignKey(child: texts[0], parent: texts[1], onDelete: actions[0], onUpdate: actions[1]))
            }
            keys[keys.count - 1].columns.append(texts[4])
            keys[keys.count - 1].parentColumns.append(texts[5])
        }
        self.foreignKeys = keys
    }

    func keys(of table: Schema.Table) throws(SQLError) -> [Key] {
        var keys: [Key] = []
        if let name = table.rowIDColumn.map({ self.schema.columns[$0].name }) {
            keys.append(Key(collations: [name.lowercased(): "binary"], name: "\(table.name)(\(name))"))
        }
        for index in table.indexes where index.isUnique {
            var key: Key = Key(name: "\(table.name)(\(index.columns.compactMap { $0 }.joined(separator: ",")))")
            try self.database.rows("SELECT name, coll FROM pragma_index_xinfo(\(Schema.quoted(index.name))) WHERE key")
            {
                if !$0.isNull(0) { key.collations[$0.text(0).lowercased()] = $0.text(1).lowercased() }
            }
            let words: [String] = self.database.definition(named: index.name)?.words ?? []
            if index.columns.contains(nil) || words.contains("where") {
                (key.words, key.name) = (Array(words.drop { $0 != "(" }), index.name)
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

/// Finds the triggers, UNIQUE indexes, UNIQUE constraints, and AUTOINCREMENT that disappear with a table which a
/// migration replaces.
struct RebuildLosses {
    private enum Kind: String {
        case trigger
        case index = "UNIQUE index"
        case constraint = "UNIQUE constraint"
        case autoincrement = "AUTOINCREMENT"
    }

    private struct Object {
        var kind: Kind
        /// SQLite keeps no name for a constraint, so it gets one such as `book(author,title)` or `book(AUTOINCREMENT)`.
        var name: String
        var table: String
        /// The columns of an index as SQL strings, without its expressions.
        var columns: String
    }

    /// The names in the lines `dropped:`, in lowercase.
    var accepted: Set<String> = []
    private var before: [Object] = []
    private var lost: [(object: Object, file: SourceFile, offset: Int)] = []

    /// Call this before a migration runs.
    mutating func begin(_ sql: SQLText, _ database: Database) throws(SQLError) {
        self.before = []
        guard sql.tokens.indices.contains(where: { sql.isWord($0, in: ["DROP", "RENAME"]) }) else { return }
        try database.rows(
            """
            SELECT type = 'trigger', name, tbl_name, (SELECT group_concat(quote(name)) FROM pragma_index_info(s.name)
                WHERE name NOTNULL AND s.type = 'index')
            FROM sqlite_schema AS s WHERE type = 'trigger' OR sql LIKE 'CREATE UNIQUE INDEX%' ORDER BY name
            """
        ) {
            let kind: Kind = $0.integer(0) != 0 ? .trigger : .index
            self.before.append(Object(kind: kind, name: $0.text(1), table: $0.text(2), columns: $0.text(3)))
        }
        try database.rows(
            """
            SELECT s.name || '(' || group_concat(c.name) || ')', s.name, group_concat(quote(c.name))
            FROM sqlite_schema AS s, pragma_index_list(s.name) AS list, pragma_index_info(list.name) AS c
            WHERE s.type = 'table' AND list.origin = 'u' GROUP BY list.name ORDER BY 1
            """
        ) { self.before.append(Object(kind: .constraint, name: $0.text(0), table: $0.text(1), columns: $0.text(2))) }
        var tables: [String] = []
        try database.rows("SELECT name FROM sqlite_schema WHERE type = 'table' ORDER BY name") {
            tables.append($0.text(0))
        }
        self.before += tables.filter { database.hasAutoincrement($0) == true }.map {
            Object(kind: .autoincrement, name: "\($0)(AUTOINCREMENT)", table: $0, columns: "")
        }
    }

    /// Call this after it has run. It can also repair an earlier loss, or confirm it with a DROP.
    ///
    /// - Parameter parts: The tokens that have run.
    mutating func end(_ sql: SQLText, parts: [Range<Int>], _ database: Database) {
        guard !self.before.isEmpty || !self.lost.isEmpty else { return }
        var drops: [String: Int] = [:]
        for token in parts.joined() where sql.isWord(token, "DROP") {
            var name: Int = token + (sql.isWord(token + 2, "IF") ? 4 : 2)
            if sql.isSymbol(name + 1, ".") { name += 2 }
            drops["\(sql.name(token + 1) ?? "") \(sql.name(name) ?? "")".lowercased()] = token
        }
        // Without a new table, a constraint can only have moved with a renamed column.
        if !parts.joined().contains(where: { sql.isWord($0, "TABLE") && sql.isWord($0 - 1, in: ["CREATE", "DROP"]) }) {
            self.before.removeAll { $0.kind == .constraint }
        }
        self.lost += self.before.map { ($0, sql.file, sql.offset(drops["table " + $0.table.lowercased()] ?? 0)) }
        self.lost.removeAll { object, _, _ in
            drops[(object.kind == .trigger ? "trigger " : "index ") + object.name.lowercased()] != nil
                || !Self.isMissing(object, database)
        }
    }

    func report(_ diagnostics: inout Diagnostics) {
        for (object, file, offset) in self.lost where !self.accepted.contains(object.name.lowercased()) {
            let loss: String =
                object.kind == .autoincrement
                ? "its AUTOINCREMENT, so that the IDs of deleted rows can be used again"
                : "the \(object.kind.rawValue) \(object.name)"
            diagnostics.finding(
                file, offset,
                "this migration replaces \(object.table), which loses \(loss); "
                    + "create it again, in a new migration if this one was applied; "
                    + "if this is intended, add \"dropped: \(ColumnExpansion.quoted(object.name, in: "\""))\" "
                    + "to queries.conf")
        }
    }

    /// Returns `true` if the table still exists, and has neither the object nor another key on the same columns.
    private static func isMissing(_ object: Object, _ database: Database) -> Bool {
        if object.kind == .autoincrement { return database.hasAutoincrement(object.table) == false }
        let (table, name): (String, String) = (Schema.quoted(object.table), Schema.quoted(object.name))
        let ofTable = "SELECT 1 FROM sqlite_schema WHERE tbl_name = \(table) COLLATE NOCASE"
        let isOther = "name ISNULL OR name COLLATE NOCASE NOT IN (\(object.columns))"
        let hasKey = """
            EXISTS (SELECT 1 FROM pragma_index_list(\(table)) AS list
                WHERE "unique" AND (list.name = \(name) COLLATE NOCASE
                OR NOT partial AND NOT EXISTS (SELECT 1 FROM pragma_index_info(list.name) WHERE \(isOther))))
            OR (SELECT max(\(isOther)) FROM pragma_table_info(\(table)) WHERE pk) IS 0
            """
        let hasTrigger = "EXISTS (\(ofTable) AND type = 'trigger' AND name = \(name) COLLATE NOCASE)"
        // Only its columns identify a constraint, and a migration can rename or remove them.
        let hasColumns = """
            (SELECT sum(NOT (\(isOther))) FROM pragma_table_xinfo(\(table)))
                = json_array_length(json_array(\(object.columns)))
            """
        let applies: String = object.kind == .constraint ? hasColumns : "EXISTS (\(ofTable))"
        return database.literal(of: "\(applies) AND NOT (\(object.kind == .trigger ? hasTrigger : hasKey))") == "1"
    }
}

/// Determines how a function with `:lastid` gets the ID of its row.
///
/// `sqlite3_last_insert_rowid` changes only if a statement inserts into a table with a rowid. Otherwise, it is the ID
/// from an earlier statement.
struct InsertedID {
    /// The clause to append to the statement if the ID is a column of the result, or `nil` if it is the last rowid.
    private(set) var returning: String?
    /// The type from an `id:` setting, or `nil` if the function returns an `Int`.
    private(set) var type: SwiftType?

    init(
        _ query: Query, _ table: Schema.Table, _ schema: Schema, _ database: Database, _ diagnostics: inout Diagnostics
    ) throws(Mistake) {
        let (sql, command) = (query.sql, query.commandName)
        if table.isView || table.isWithoutRowID {
            throw Mistake(
                query.commandOffset,
                "\(table.name) has no rowid for \(command); use :one, and add RETURNING with the columns of its key")
        }
        let into = sql.first(from: 0, depth: 0) { sql.isWord($0, "INTO") } ?? 0
        func find(_ word: StaticString, after previous: StaticString? = nil, from start: Int) -> Int? {
            sql.first(from: start, depth: 0) { index in
                sql.isWord(index, word) && previous.map { sql.isWord(index - 1, $0) } ?? true
            }
        }
        let update = find("UPDATE", after: "DO", from: into)
        let canSkip =
            sql.isWord(into - 1, "IGNORE") || find("NOTHING", after: "DO", from: into) != nil
            || find("SELECT", from: into) != nil || update.flatMap { find("WHERE", from: $0) } != nil
            || Self.ignoresRows(table, database)
        let key = table.rowIDColumn.map { schema.columns[$0] }
        if let key, key.isID {
            let hasGroups = sql.first(from: into, depth: 0) { sql.isSymbol($0, ",") && $0 < update ?? sql.count } != nil
            guard !canSkip, !hasGroups, query.manyValuesOffset == nil else {
                throw Mistake(
                    query.commandOffset,
                    "\(command) must insert exactly one row to return its \(key.type.name); "
                        + "use :optional or :many, and add RETURNING \(key.name)")
            }
            self.type = key.type
        }
        if update != nil || self.type != nil {
            let alias = schema.nameOfRowID(in: table) ?? "rowid"
            // Without the sign, SQLite 3.40 returns a REAL if the table's first column is one.
            self.returning = " RETURNING +" + (key.map { ColumnExpansion.quoted($0.name) } ?? alias)
        }
        if let other = Self.keyBesideRowID(of: table, sql, schema, database) {
            diagnostics.finding(
                .lastid, in: query, query.commandOffset,
                "\(command) returns the rowid, but the key of \(table.name) is no INTEGER PRIMARY KEY, and so has "
                    + "other values; use :exec, or use :\(canSkip ? "optional" : "one"), and add RETURNING \(other)")
            return
        }
        guard canSkip else { return }
        diagnostics.finding(
            .lastid, in: query, query.commandOffset,
            "\(command) returns 0 if this statement inserts no row; "
                + "use :optional, and add RETURNING \(key?.name ?? "rowid")"
        )
    }

    /// Returns the columns of a primary key that is not the rowid, if a program could take the rowid for it. Swift
    /// keeps it from doing that for text and blobs, and ``WriteChecks`` reports a key that gets no value.
    private static func keyBesideRowID(
        of table: Schema.Table, _ sql: SQLText, _ schema: Schema, _ database: Database
    ) -> String? {
        let key: [Int] = table.columns.filter { schema.columns[$0].keyPosition > 0 }
        guard table.rowIDColumn == nil, key.contains(where: { schema.columns[$0].type.classes.intersects(.number) }),
            let assignments = Assignments(sql, schema, database), !key.contains(where: assignments.storesNull(in:))
        else { return nil }
        return key.map { ColumnExpansion.quoted(schema.columns[$0].name) }.joined(separator: ", ")
    }

    /// Returns `true` if a table has `ON CONFLICT IGNORE`, or a trigger with `RAISE(IGNORE)`.
    private static func ignoresRows(_ table: Schema.Table, _ database: Database) -> Bool {
        database.definitions(of: table.name).contains { sql in
            sql.tokens.indices.contains {
                sql.isWord($0, "IGNORE") && (sql.isWord($0 - 1, "CONFLICT") || sql.isWord($0 - 2, "RAISE"))
            }
        }
    }
}

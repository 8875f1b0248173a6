internal import DqliteProtocol
internal import DqliteSQL

/// The rows of one table that a DROP TABLE of another one can delete or change through a foreign key (rule 91).
///
/// Before SQLite drops a table, it deletes its rows, and runs the actions of the keys that refer to them. This value
/// has the number of referring rows from before that. It later tells whether the table has as many again, even if the
/// transaction has renamed or replaced it. All names are in lowercase.
struct RowsAtRisk {
    /// The tables that SQLite has reported while it compiled a DROP TABLE.
    struct Drop {
        struct Table: Hashable {
            var schema: String
            /// Bytes, because Swift takes some names for equal that SQLite does not.
            var name: [UInt8]
        }

        var table: Table
        /// The other tables that the actions of keys and their triggers change, and whether they delete rows there.
        var changes: [Table: Bool] = [:]
    }

    enum State: Equatable {
        case complete
        /// No table has one of the names.
        case gone
        case lacks(Int64, table: String)
    }

    private struct Key {
        var parent: String
        var columns: [String]
        var onUpdate: String
        var onDelete: String
    }

    let dropped: String
    private let schema: String
    /// The name of the table, followed by those that ALTER TABLE has given it since.
    private(set) var names: [String]
    /// The same for the parent of the key.
    private var parents: [String] = []
    private let allColumns: Set<String>
    /// The columns of the key, or none if a trigger deletes the rows, so that all of them count.
    private var columns: [String] = []
    /// The values that SET DEFAULT gives these columns, as SQL, or none for another action.
    private var defaults: [String] = []
    private var areDeleted = true
    private var count: Int64
    /// The number of all rows, which counts if the key no longer exists.
    private let total: Int64
    /// Whether a statement may have copied the table while it lacked the rows. Dropping it is no excuse then.
    private(set) var wasCopied = false

    // MARK: Before the DROP

    /// Counts the rows that a DROP TABLE puts at risk.
    static func all(of drop: Drop, on connection: Connection) throws(EngineError) -> [RowsAtRisk] {
        let parents: Set<String> = Set(([drop.table] + drop.changes.keys).map { Self.folded($0.name) })
        var (all, hasKey): ([RowsAtRisk], Bool) = ([], false)
        for (table, deletes) in drop.changes.sorted(by: { $0.key.name.lexicographicallyPrecedes($1.key.name) }) {
            let name: String = Self.folded(table.name)
            let layout: [[String]] = try Self.list("table_xinfo", of: name, in: table.schema, on: connection)
            let total: Int64 = try Self.count(in: name, of: table.schema, on: connection)
            let whole = RowsAtRisk(
                dropped: String(decoding: drop.table.name, as: UTF8.self), schema: table.schema, names: [name],
                allColumns: Set(layout.map { Self.folded($0[1].utf8) }), count: total, total: total)
            var hasCascade = false
            for key in try whole.keys(of: name, on: connection) where parents.contains(key.parent) {
                // Each action needs its own count, because SET NULL also changes the rows that SET DEFAULT would not.
                for action in Set([key.onDelete, key.onUpdate]).subtracting(["NO ACTION", "RESTRICT"]).sorted() {
                    var rows: RowsAtRisk = whole
                    rows.parents = [key.parent]
                    rows.columns = key.columns
                    rows.areDeleted = key.onDelete == "CASCADE"
                    if !rows.areDeleted, action == "SET DEFAULT" {
                        rows.defaults = key.columns.map { column in
                            Self.value(ofDefault: layout.first { Self.folded($0[1].utf8) == column }?[4] ?? "")
                        }
                    }
                    rows.count = try rows.referringRows(in: name, by: key.columns, on: connection)
                    guard rows.count > 0 else { continue }
                    all.append(rows)
                    hasKey = true
                    hasCascade = hasCascade || rows.areDeleted
                }
            }
            if deletes, !hasCascade, total > 0 { all.append(whole) }
        }
        // Triggers run only for the rows that an action changes.
        return hasKey ? all : []
    }

    /// Returns an expression for the default of a column. In a default, SQLite takes a name for a string.
    private static func value(ofDefault text: String) -> String {
        SQLText.withBytes(of: text) { sql in
            let tokens: [SQLToken] = Array(SQLTokens(sql))
            guard let token = tokens.first else { return "NULL" }
            let isName: Bool =
                token.kind == .quotedName
                || token.kind == .word && !["NULL", "TRUE", "FALSE"].contains { token.isWord($0, in: sql) }
            guard tokens.count == 1, isName else { return "(\(text)\n)" }
            let name: String = token.kind == .word ? text : String(decoding: token.unquoted(in: sql), as: UTF8.self)
            return name.quoted(with: "'")
        }
    }

    // MARK: After the DROP

    mutating func follow(rename old: String, to new: String) {
        if self.names.contains(old), !self.names.contains(new) { self.names.append(new) }
        if self.parents.contains(old), !self.parents.contains(new) { self.parents.append(new) }
    }

    /// Notes a statement that stores the result of a query with these words.
    mutating func follow(copyWith words: [String]) {
        guard self.names.contains(where: words.contains) else { return }
        if self.areDeleted || (self.columns + ["*"]).contains(where: words.contains) { self.wasCopied = true }
    }

    func state(on connection: Connection) throws(EngineError) -> State {
        var state = State.gone
        for name in self.names {
            let layout: [[String]] = try Self.list("table_xinfo", of: name, in: self.schema, on: connection)
            guard !layout.isEmpty else { continue }
            let missing: Int64 = try self.missingRows(
                in: name, with: Set(layout.map { Self.folded($0[1].utf8) }), on: connection)
            guard missing > 0 else { return .complete }
            state = .lacks(missing, table: name)
        }
        return state
    }

    private func missingRows(
        in table: String, with columns: Set<String>, on connection: Connection
    ) throws(EngineError) -> Int64 {
        if columns.isSuperset(of: self.columns) {
            return try self.count - self.referringRows(in: table, by: self.columns, on: connection)
        }
        // The columns of the key have new names, or the table no longer refers to that parent.
        let renamed: Key? = try self.keys(of: table, on: connection).first {
            self.parents.contains($0.parent) && $0.columns.count == self.columns.count
                && !self.allColumns.isSuperset(of: $0.columns)
        }
        if let renamed { return try self.count - self.referringRows(in: table, by: renamed.columns, on: connection) }
        if self.wasCopied, !self.areDeleted { return self.count }
        return try self.total - Self.count(in: table, of: self.schema, on: connection)
    }

    // MARK: Queries

    /// Counts the rows whose key is not NULL, and is not what SET DEFAULT makes of it.
    private func referringRows(
        in table: String, by columns: [String], on connection: Connection
    ) throws(EngineError) -> Int64 {
        var conditions: [String] = columns.map { "\($0.quoted()) NOT NULL" }
        let differences: [String] = zip(columns, self.defaults).map { "\($0.quoted()) IS NOT \($1)" }
        if !differences.isEmpty { conditions.append("(\(differences.joined(separator: " OR ")))") }
        return try Self.count(in: table, of: self.schema, where: conditions, on: connection)
    }

    private static func count(
        in table: String, of schema: String, where conditions: [String] = [], on connection: Connection
    ) throws(EngineError) -> Int64 {
        let filter: String = conditions.isEmpty ? "" : " WHERE " + conditions.joined(separator: " AND ")
        return Int64(try connection.texts(of: "SELECT count(*) FROM \(schema).\(table.quoted())\(filter)")[0][0]) ?? 0
    }

    private func keys(of table: String, on connection: Connection) throws(EngineError) -> [Key] {
        var keys: [Key] = []
        // Each row is a column of a key, and has its position there as the second value.
        for row in try Self.list("foreign_key_list", of: table, in: self.schema, on: connection) {
            if row[1] == "0" {
                keys.append(Key(parent: Self.folded(row[2].utf8), columns: [], onUpdate: row[5], onDelete: row[6]))
            }
            keys[keys.count - 1].columns.append(Self.folded(row[3].utf8))
        }
        return keys
    }

    private static func list(
        _ pragma: String, of table: String, in schema: String, on connection: Connection
    ) throws(EngineError) -> [[String]] {
        try connection.texts(of: "PRAGMA \(schema).\(pragma)(\(table.quoted()))")
    }

    /// Returns a name with its ASCII letters in lowercase. SQLite ignores the case of these only.
    static func folded(_ name: some Sequence<UInt8>) -> String {
        String(decoding: name.map { $0 &- 0x41 < 26 ? $0 | 0x20 : $0 }, as: UTF8.self)
    }
}

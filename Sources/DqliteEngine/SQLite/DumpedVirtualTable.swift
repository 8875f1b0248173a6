internal import DqliteSQL

/// The statement that restores a virtual table from a dump.
///
/// A virtual table keeps its data in other tables. CREATE VIRTUAL TABLE creates them, but the dump contains them too.
/// SQLite's shell therefore inserts the definition of the virtual table into `sqlite_schema`. Such a statement can
/// destroy the database, for example if it runs twice. The engine creates the virtual table instead. When the dump
/// creates one of the other tables, the engine only empties it. If the database was vacuumed, its dump creates the
/// other tables first, so the engine keeps them.
struct DumpedVirtualTable {
    /// The SQL that creates the virtual table.
    let definition: [UInt8]
    /// The offset of the text after the statement.
    let tail: Int

    private static let beginnings = ["sqlite_schema", "sqlite_master"].map {
        Array("INSERT INTO \($0)(type,name,tbl_name,rootpage,sql)VALUES('table',".utf8)
    }

    /// Reads the first statement of `sql` after the offset `start`. Returns `nil` if it does not have the form that the
    /// shell writes.
    init?(in sql: UnsafeRawBufferPointer, from start: Int) {
        let first = SQLText.firstToken(in: sql, from: start)
        guard let beginning = Self.beginnings.first(where: { sql[first...].starts(with: $0) }) else { return nil }
        var rest = sql[(first + beginning.count)...]
        guard Self.string(&rest, followedBy: ",") != nil, Self.string(&rest, followedBy: ",0,") != nil,
            let definition = Self.string(&rest, followedBy: ")"),
            definition.starts(with: "CREATE VIRTUAL TABLE".utf8)
        else { return nil }
        self.definition = definition
        self.tail = rest.first == UInt8(ascii: ";") ? rest.startIndex + 1 : rest.startIndex
    }

    /// Removes a string in quotes, and the text after it, from the start of `sql`. Returns `nil` if `sql` starts with
    /// anything else.
    private static func string(_ sql: inout Slice<UnsafeRawBufferPointer>, followedBy next: String) -> [UInt8]? {
        guard !sql.isEmpty, case let token = SQLToken(at: sql.startIndex, in: sql.base), token.kind == .string,
            sql[token.range.upperBound...].starts(with: next.utf8)
        else { return nil }
        sql.removeFirst(token.range.count + next.utf8.count)
        return token.unquoted(in: sql.base)
    }

    /// Returns the names that the tables with the data of a virtual table can have.
    private static func dataTables(of table: String) -> [String] {
        [
            "config", "content", "data", "docsize", "idx", "node", "parent", "rowid", "segdir", "segments", "stat",
        ].map { "\(table)_\($0)" }
    }

    /// Returns the SQL that lists the tables with the data of a virtual table that does not exist yet.
    ///
    /// - Parameter others: The tables that the module creates, if it belongs to an extension.
    static func listing(_ table: String, _ others: [String]) -> String {
        let names = (self.dataTables(of: table) + others).map { "'\($0.replacing("'", with: "''"))'" }
        return """
            SELECT name FROM main.sqlite_schema
            WHERE type = 'table' AND name COLLATE NOCASE IN (\(names.joined(separator: ", ")))
            """
    }

    /// Returns the SQL that creates a virtual table but keeps the `existing` tables with its data. They have other
    /// names in the meantime, because CREATE VIRTUAL TABLE creates empty ones.
    static func creating(_ definition: String, keeping existing: [String]) -> String {
        let names = existing.map { name in
            (old: Self.identifier(name), temporary: Self.identifier("dqlite engine \(name)"))
        }
        let moves = names.map { "ALTER TABLE main.\($0.old) RENAME TO \($0.temporary)" }
        let returns = names.map {
            "DROP TABLE IF EXISTS main.\($0.old); ALTER TABLE main.\($0.temporary) RENAME TO \($0.old)"
        }
        return (moves + [definition] + returns).joined(separator: ";\n")
    }

    private static func identifier(_ name: String) -> String { "\"\(name.replacing("\"", with: "\"\""))\"" }

    /// Returns the SQL that empties a table if it contains the data of a virtual table.
    static func emptying(_ table: String) -> String {
        let name = "'\(table.replacing("'", with: "''"))'"
        return """
            DELETE FROM main.\(name)
            WHERE 'shadow' = (SELECT type FROM pragma_table_list WHERE schema = 'main' AND name = \(name))
            """
    }
}

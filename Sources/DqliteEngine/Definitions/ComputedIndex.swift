internal import DqliteProtocol
internal import DqliteSQL

/// An index whose entries SQLite has computed: a partial one, or one on an expression or on a virtual column.
///
/// Another version of SQLite can compute other entries for the same rows (rule 67).
struct ComputedIndex {
    /// The first page of an index, which identifies it. Unlike a name, it stays the same when its table is renamed.
    typealias Root = UInt32

    let name: String
    let table: String
    let root: Root
    let sql: String

    /// Returns all such indexes of a database. For others, it reads only the text of the schema.
    static func all(in source: any RowSource) throws(EngineError) -> [ComputedIndex] {
        let objects = try source.texts(
            of: "SELECT type, name, tbl_name, rootpage, sql FROM main.sqlite_schema WHERE rootpage > 0")
        var usingVirtualColumns: Set<String> = []
        for table in objects where table[0] == "table" && Self.hasGeneratedColumn(table[4]) {
            usingVirtualColumns.formUnion(try Self.indexesOnVirtualColumns(of: table[1], in: source))
        }
        return objects.filter { $0[0] == "index" && (Self.hasExpression($0[4]) || usingVirtualColumns.contains($0[1])) }
            .map { ComputedIndex(name: $0[1], table: $0[2], root: Root($0[3]) ?? 0, sql: $0[4]) }
    }

    static func roots(in source: any RowSource) throws(EngineError) -> Set<Root> {
        Set(try Self.all(in: source).map(\.root))
    }

    /// Returns `false` if a statement certainly creates no such index.
    static func mayBeCreated(by sql: String) -> Bool {
        SQLText.withBytes(of: sql) { sql in SQLTokens(sql).contains { $0.isWord("INDEX", in: sql) } }
            || Self.hasGeneratedColumn(sql)
    }

    private static func indexesOnVirtualColumns(of table: String, in source: any RowSource) throws(EngineError)
        -> [String]
    {
        // A virtual column is hidden with the kind 2.
        let columns = try source.texts(of: "PRAGMA main.table_xinfo(\(table.quoted()))").filter { $0[6] == "2" }
        var names: [String] = []
        for index in try source.texts(of: "PRAGMA main.index_list(\(table.quoted()))") {
            let parts = try source.texts(of: "PRAGMA main.index_xinfo(\(index[1].quoted()))")
            if parts.contains(where: { part in columns.contains { $0[0] == part[1] } }) { names.append(index[1]) }
        }
        return names
    }

    private static func hasGeneratedColumn(_ table: String) -> Bool {
        SQLText.withBytes(of: table) { sql in
            var followsAs = false
            return SQLTokens(sql).contains { token in
                exchange(&followsAs, with: token.isWord("AS", in: sql)) && token.isSymbol("(", in: sql)
            }
        }
    }

    /// Returns `true` if the SQL of an index has more than a list of columns with their collations and directions.
    private static func hasExpression(_ index: String) -> Bool {
        SQLText.withBytes(of: index) { sql in
            var expectsName = true
            for token in SQLTokens(sql).lazy.drop(while: { !$0.isSymbol("(", in: sql) }).dropFirst() {
                if exchange(&expectsName, with: false) {
                    guard token.kind == .word || token.kind == .quotedName else { return true }
                } else if token.isSymbol(",", in: sql) || token.isWord("COLLATE", in: sql) {
                    expectsName = true
                } else if !token.isSymbol(")", in: sql), !token.isWord("ASC", in: sql), !token.isWord("DESC", in: sql) {
                    return true
                }
            }
            return false
        }
    }
}

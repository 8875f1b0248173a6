internal import DqliteProtocol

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

    /// Returns all such indexes of a database.
    static func all(in source: any RowSource) throws(EngineError) -> [ComputedIndex] {
        var indexes: [ComputedIndex] = []
        var tables: [[UInt8]: Result<Set<[UInt8]>, EngineError>] = [:]
        let query = "SELECT name, tbl_name, rootpage, sql FROM main.sqlite_schema WHERE type = 'index'"
        // The query keeps its snapshot open while the PRAGMAs run, so all of them see the same schema.
        try source.forEachTexts(of: query) { row in
            let table = Array(row[1].utf8)
            let names = tables[table] ?? Result { () throws(EngineError) in try Self.names(on: row[1], in: source) }
            tables[table] = names
            guard (try? names.get())?.contains(Array(row[0].utf8)) == true else { return }
            indexes.append(ComputedIndex(name: row[0], table: row[1], root: Root(row[2]) ?? 0, sql: row[3]))
        }
        for case .failure(let error) in tables.values { throw error }
        return indexes
    }

    static func roots(in source: any RowSource) throws(EngineError) -> Set<Root> {
        Set(try Self.all(in: source).map(\.root))
    }

    /// Returns the names of such indexes on a table. They are bytes, because Swift equates some names that SQLite does
    /// not.
    static func names(on table: String, in source: any RowSource) throws(EngineError) -> Set<[UInt8]> {
        // A virtual column is hidden with the kind 2, and an expression has the position -2.
        let virtual = try source.texts(of: "PRAGMA main.table_xinfo(\(table.quoted()))").filter { $0[6] == "2" }
        let positions = Set(virtual.map { $0[0] } + ["-2"])
        var names: Set<[UInt8]> = []
        for index in try source.texts(of: "PRAGMA main.index_list(\(table.quoted()))") {
            let (name, isOfConstraint, isPartial) = (index[1], index[3] != "c", index[4] == "1")
            // A constraint can name only columns.
            if isOfConstraint, virtual.isEmpty { continue }
            let parts = try source.texts(of: "PRAGMA main.index_xinfo(\(name.quoted()))")
            if isPartial || parts.contains(where: { positions.contains($0[1]) }) { names.insert(Array(name.utf8)) }
        }
        return names
    }
}

extension Bytecode {
    /// The B-tree of a table or an index.
    struct Tree: Hashable {
        var schema: String
        var root: Int
    }

    /// The tables that a program and its triggers open.
    struct Tables {
        struct Use {
            let table: StoredTable
            var isWritten = false
            /// Whether the program opens the table for reading, other than to count all rows.
            var isRead = false
            /// The positions in the table's records that it reads, or `nil` if it can depend on all of them.
            var fields: Set<Int>? = []
        }

        var uses: [StoredTable.ID: Use] = [:]
        /// Whether it opens a virtual table. A program does not name those.
        var hasVirtualTable = false
    }

    private struct Cursor: Hashable {
        /// Each trigger is a program with its own cursors.
        var program: Int
        var number: Int
    }

    /// Returns the tables that a statement opens. ``SelfTest`` has a case for each opcode here.
    ///
    /// If the statement changes rows, this sets the connection's `changes()` to 0.
    static func tables(of sql: String, in source: some RowSource) throws(EngineError) -> Tables {
        var tables = Tables()
        var program = 0
        var opened: [Tree: [(cursor: Cursor, writes: Bool)]] = [:]
        var fields: [Cursor: Set<Int>] = [:]
        var copied: Set<Cursor> = []
        var counted: Set<Cursor> = []
        try source.forEachTexts(of: "EXPLAIN \(sql)") { row in
            func operand(_ number: Int) -> Int { Int(row[number + 1]) ?? 0 }
            if row[0] == "0" { program += 1 }
            let cursor = Cursor(program: program, number: operand(1))
            switch row[1] {
            case "OpenRead", "OpenWrite", "ReopenIdx":
                // With SQLite's `OPFLAG_P2ISREG`, the statement has just created the tree.
                guard operand(5) & 0x10 == 0 else { return }
                let tree = Tree(schema: operand(3) == 0 ? "main" : "temp", root: operand(2))
                opened[tree, default: []].append((cursor, row[1] == "OpenWrite"))
            case "Column": fields[cursor, default: []].insert(operand(2))
            // The options of the library decide with which of these two SQLite copies a whole table.
            case "RowData": copied.insert(cursor)
            case "RowCell": copied.insert(Cursor(program: program, number: operand(2)))
            case "Count": counted.insert(cursor)
            case "VOpen": tables.hasVirtualTable = true
            default: break
            }
        }
        for (tree, cursors) in opened {
            guard let (table, isIndex) = try StoredTable.owner(of: tree, in: source) else { continue }
            var use = tables.uses[table.id] ?? Tables.Use(table: table)
            for (cursor, writes) in cursors {
                if writes { use.isWritten = true }
                if counted.contains(cursor) { continue }
                if !writes { use.isRead = true }
                if isIndex || copied.contains(cursor) { use.fields = nil }
                use.fields?.formUnion(fields[cursor] ?? [])
            }
            tables.uses[table.id] = use
        }
        return tables
    }
}

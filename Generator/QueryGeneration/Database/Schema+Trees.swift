/// The content of b-trees and virtual tables, which bytecode reads by position.
extension Schema {
    func field(_ column: Int) -> Relation.Field {
        let definition = self.columns[column]
        return Relation.Field(
            classes: definition.isNotNull ? definition.type.classes : definition.type.classes | .null,
            origin: .column(column))
    }

    /// Describes the content of all tables and indexes with the current types of their columns.
    mutating func addContents(_ database: Database) throws(SQLError) {
        try self.addTrees(database)
        for table in self.tables where table.isVirtual { try self.addVirtualTable(table.name, table.columns, database) }
        for name in ["json_each", "json_tree"] { try self.addJSONTable(name, database) }
    }

    private mutating func addTrees(_ database: Database) throws(SQLError) {
        var found: [(name: String, table: String, root: Int, isIndex: Bool)] = []
        try database.rows("SELECT name, tbl_name, rootpage, type = 'index' FROM sqlite_schema WHERE rootpage > 0") {
            row in found.append((row.text(0), row.text(1), row.integer(2), row.integer(3) != 0))
        }
        found.append(("sqlite_schema", "sqlite_schema", 1, false))
        for tree in found {
            if tree.name == "sqlite_sequence" { self.sequenceRoot = tree.root }
            guard let table = self.table(tree.table) else { continue }
            // A WITHOUT ROWID table is an index, which SQLite describes under the name of the table.
            if tree.isIndex || table.isWithoutRowID {
                self.trees[tree.root] = try self.index(tree.name, table, database)
            } else {
                self.trees[tree.root] = Relation(
                    fields: table.columns.filter { self.columns[$0].isStored }.map(self.field),
                    rowID: table.rowIDColumn.map(Origin.column) ?? .unknown)
            }
        }
    }

    private func index(_ name: String, _ table: Table, _ database: Database) throws(SQLError) -> Relation {
        var relation = Relation(rowID: table.rowIDColumn.map(Origin.column) ?? .unknown)
        try database.rows("SELECT cid, \"desc\" FROM pragma_index_xinfo(\(Self.quoted(name))) ORDER BY seqno") { row in
            var field =
                switch row.integer(0) {
                case 0...: self.field(table.columns.lowerBound + row.integer(0))
                case -1: Relation.Field(classes: .integer, origin: relation.rowID)
                default: Relation.Field(classes: .any)
                }
            field.isDescending = row.integer(1) != 0
            relation.fields.append(field)
        }
        return relation
    }

    private mutating func addVirtualTable(_ name: String, _ columns: Range<Int>, _ database: Database) throws(SQLError)
    {
        guard let key = try Self.virtualTableKey(name, database) else { return }
        let sql = database.definitions(of: name).first ?? SQLText("")
        let module = sql.first(from: 0, depth: 0) { sql.isWord($0 - 1, "USING") }.flatMap(sql.name)?.lowercased()
        self.virtualTables[key] = Relation(fields: columns.map(self.field), isOpen: true, module: module)
    }

    /// Adds a table-valued function for JSON. SQLite's documentation defines which columns can be NULL.
    private mutating func addJSONTable(_ name: String, _ database: Database) throws(SQLError) {
        guard let key = try Self.virtualTableKey(name, database) else { return }
        let classes: [StorageClasses] = [
            .integer | .text | .null, .any, .text, .any, .integer, .integer | .null, .text, .text,
        ]
        self.virtualTables[key] = Relation(
            fields: classes.map { Relation.Field(classes: $0, isJSON: $0 == .any) }, isOpen: true)
    }

    /// Returns the name that EXPLAIN prints for a virtual table.
    private static func virtualTableKey(_ name: String, _ database: Database) throws(SQLError) -> String? {
        let program = try Instruction.program(of: "SELECT 1 FROM " + name.enclosed(in: "\""), in: database)
        return program.first { $0.opcode == .vOpen }?.p4
    }
}

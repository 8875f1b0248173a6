/// Writes the migrations, the schema that they create, and the enums of columns.
struct MigrationCode {
    let migrations: [MigrationRunner.Migration]
    let schema: Schema
    let enums: [ColumnEnum]
    /// An expression for each function and collation of `queries.conf`.
    let declarations: [String]
    let access: String

    /// The maximum number of elements in an array literal. The time to compile an expression grows faster than
    /// its size.
    private static let groupSize = 20

    func write(_ file: inout SwiftFile) {
        let tables = self.schema.tables.filter { !$0.isView && !$0.isInternal && !$0.isVirtual }
        file.line()
        file.documentation(["The history of the database's schema."])
        file.block("\(self.access)nonisolated enum Migrations") { file in
            file.documentation(["All migrations. Apply them with `client.migrate(Migrations.all)`."])
            file.line("\(self.access)static let all = DqliteMigrations(")
            file.indented { file in
                Self.writeArray(self.migrations, named: "migrations", between: ("", ","), &file, self.write)
                Self.writeArray(tables, named: "tables", between: ("schema: DqliteSchema(", "))"), &file, self.write)
            }
            if !self.declarations.isEmpty {
                file.indented { $0.line(".declaring(declarations)") }
                file.line()
                file.line("private static let declarations: [DqliteDeclaration] = [")
                file.indented { file in for declaration in self.declarations { file.line(declaration + ",") } }
                file.line("]")
            }
            Self.writeGroups(self.migrations, named: "migrations", type: "DqliteMigration", &file, self.write)
            Self.writeGroups(tables, named: "tables", type: "DqliteSchema.Table", &file, self.write)
        }
        for definition in self.enums { definition.write(&file, self.access) }
    }

    /// Writes an array literal, or for a long array, an expression that joins its groups.
    private static func writeArray<Element>(
        _ elements: [Element], named name: String, between text: (head: String, tail: String), _ file: inout SwiftFile,
        _ write: (Element, inout SwiftFile) -> Void
    ) {
        guard elements.count <= self.groupSize else {
            let groups = stride(from: 0, to: elements.count, by: self.groupSize).map { "\(name)From\($0)" }
            return file.list(text.head + "[", groups, "].flatMap { $0 }" + text.tail)
        }
        file.line(text.head + "[")
        file.indented { file in for element in elements { write(element, &file) } }
        file.line("]" + text.tail)
    }

    /// Writes the groups of a long array as properties.
    private static func writeGroups<Element>(
        _ elements: [Element], named name: String, type: String, _ file: inout SwiftFile,
        _ write: (Element, inout SwiftFile) -> Void
    ) {
        guard elements.count > self.groupSize else { return }
        for start in stride(from: 0, to: elements.count, by: self.groupSize) {
            file.line()
            self.writeArray(
                Array(elements[start...].prefix(self.groupSize)), named: name,
                between: ("private static let \(name)From\(start): [\(type)] = ", ""), &file, write)
        }
    }

    private func write(_ migration: MigrationRunner.Migration, _ file: inout SwiftFile) {
        var head = SwiftFile.quoted(migration.name)
        if let checksum = migration.checksum { head += ", checksum: \"\(checksum)\"" }
        if migration.schedule != .inOrder { head += ", schedule: .\(migration.schedule)" }
        file.call("DqliteMigration(", "\(head), sql: ", migration.sql, "),")
    }

    private func write(_ table: Schema.Table, _ file: inout SwiftFile) {
        let columns = self.schema.visibleColumns(of: table).map { column in
            ".init(\(SwiftFile.quoted(column.name)), \(SwiftFile.quoted(column.declaredType))"
                + (column.isDeclaredNotNull ? ", isNotNull: true" : "")
                + (column.keyPosition > 0 ? ", primaryKeyPosition: \(column.keyPosition)" : "") + ")"
        }
        let indexes = table.indexes.filter { ($0.isExplicit || $0.isUnique) && !$0.isIgnored }.map { index in
            let list = index.columns.map { $0.map(SwiftFile.quoted) ?? "nil" }.joined(separator: ", ")
            return index.isExplicit
                ? ".init(\(SwiftFile.quoted(index.name)), on: [\(list)]\(index.isUnique ? ", isUnique: true" : ""))"
                : ".init(uniqueConstraintOn: [\(list)])"
        }
        file.line(".init(")
        file.indented { file in
            file.line("\(SwiftFile.quoted(table.name)),")
            file.list("columns: [", columns, indexes.isEmpty ? "])," : "],")
            if !indexes.isEmpty { file.list("indexes: [", indexes, "]),") }
        }
    }
}

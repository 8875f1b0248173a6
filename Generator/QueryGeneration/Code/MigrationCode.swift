/// Writes the migrations, the schema that they create, and the enums of columns.
struct MigrationCode {
    let migrations: [MigrationRunner.Migration]
    let schema: Schema
    let enums: [ColumnEnum]
    let access: String

    func write(_ file: inout SwiftFile) {
        file.line()
        file.documentation(["The history of the database's schema."])
        file.block("\(self.access)enum Migrations") { file in
            file.documentation(["All migrations. Apply them with `client.migrate(Migrations.all)`."])
            file.line("\(self.access)static let all = DqliteMigrations(")
            file.indented { file in
                file.line("[")
                file.indented { file in
                    for migration in self.migrations {
                        var head = SwiftFile.quoted(migration.name)
                        if let checksum = migration.checksum { head += ", checksum: \"\(checksum)\"" }
                        if migration.schedule != .inOrder { head += ", schedule: .\(migration.schedule)" }
                        file.call("DqliteMigration(", "\(head), sql: ", migration.sql, "),")
                    }
                }
                file.line("],")
                file.line("schema: DqliteSchema([")
                file.indented { file in
                    for table in self.schema.tables where !table.isView && !table.isInternal && !table.isVirtual {
                        self.write(table, &file)
                    }
                }
                file.line("]))")
            }
        }
        for definition in self.enums { definition.write(&file, self.access) }
    }

    private func write(_ table: Schema.Table, _ file: inout SwiftFile) {
        let columns = table.columns.map { self.schema.columns[$0] }.filter { !$0.isHidden }.map { column in
            ".init(\(SwiftFile.quoted(column.name)), \(SwiftFile.quoted(column.declaredType))"
                + (column.isDeclaredNotNull ? ", isNotNull: true" : "")
                + (column.keyPosition > 0 ? ", primaryKeyPosition: \(column.keyPosition)" : "") + ")"
        }
        let indexes = table.indexes.filter { $0.isExplicit || $0.isUnique }.map { index in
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

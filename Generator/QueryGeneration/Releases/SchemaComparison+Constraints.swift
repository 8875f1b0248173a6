/// The constraints that a deployed write can violate, or on which it can rely.
extension SchemaComparison {
    mutating func compareConstraints() throws(SQLError) {
        for table in self.new.tables {
            guard let before = self.old.schema.table(table.name) else { continue }
            self.compareColumns(of: table, before)
            try self.compareKeys(of: table, before)
            self.compareChecks(of: table)
        }
        self.compareForeignKeys()
    }

    /// Returns `true` for a new column that a deployed INSERT leaves NULL, or fills with a new rowid.
    private func staysEmpty(_ column: String, of table: String) -> Bool {
        self.old.schema.column(table, column) == nil && self.new.schema.column(table, column)?.hasDefault == false
    }

    /// Returns a test for the statements that replace whole rows of a table.
    private func replacing(_ table: String) -> (Meaning) -> Bool {
        let isDefault: Bool =
            self.new.database.definition(named: table)?.words.contains(["conflict", "replace"]) == true
        return { meaning in
            meaning.writes.contains {
                $0.kind == .insert && $0.table == table
                    && (isDefault || meaning.texts[$0.context]?.words.contains(["replace", "into"]) == true)
            }
        }
    }

    private mutating func compareColumns(of table: Schema.Table, _ before: Schema.Table) {
        let tableName: String = table.name.lowercased()
        for index in table.columns where !self.new.schema.columns[index].isGenerated {
            let column: Schema.Column = self.new.schema.columns[index]
            let name: String = column.fullName
            var isStricter: Bool = !column.hasDefault
            if let position = self.old.schema.index(of: column.name, in: before) {
                let old: Schema.Column = self.old.schema.columns[position]
                isStricter = !old.isNotNull || !column.hasDefault && (old.hasDefault || position == before.rowIDColumn)
            } else {
                self.add(.replace, name, "REPLACE resets \(name)", affecting: self.replacing(tableName))
            }
            guard isStricter, column.isNotNull, index != table.rowIDColumn else { continue }
            self.add(.required, name, "\(name) is NOT NULL, but can get no value") { meaning in
                guard meaning.stores([column.name.lowercased()], of: tableName) else { return false }
                guard let flow = meaning.flow else { return true }
                let tests: [Source] = flow.calculations.filter {
                    flow.instruction($0)?.opcode == .haltIfNull && flow.instruction($0)?.p4 == name
                }
                return tests.isEmpty || tests.contains { flow.operands(of: $0)[0].classes.canBeNull }
            }
        }
    }

    private mutating func compareKeys(of table: Schema.Table, _ before: Schema.Table) throws(SQLError) {
        let name: String = table.name.lowercased()
        let (old, new): ([SchemaVersion.Key], [SchemaVersion.Key]) = (
            try self.old.keys(of: before), try self.new.keys(of: table)
        )
        for key in new where !old.contains(where: { $0.implies(key) }) {
            let allowsInserts: Bool = key.collations.keys.contains { self.staysEmpty($0, of: name) }
            self.add(.unique, key.name, "\(key.name) now rejects duplicates") {
                allowsInserts ? $0.updates(key.columns, of: name) : $0.stores(key.columns, of: name)
            }
        }
        for key in old where !new.contains(where: { $0.implies(key) }) && !self.isDropped(key.columns, of: name) {
            self.add(.lost, key.name, "\(key.name) is no longer unique") { meaning in
                key.columns.contains { meaning.uses($0, of: name) }
            }
        }
    }

    private func isDropped(_ columns: [String], of table: String) -> Bool {
        columns.contains { self.old.schema.column(table, $0) != nil && self.new.schema.column(table, $0) == nil }
    }

    /// Lets SQLite try each new CHECK with the values that a deployed statement can store. Those are known only
    /// for a new column, and for one with a list.
    private mutating func compareChecks(of table: Schema.Table) {
        let known: [[String]] = self.old.checks(of: table.name).map(\.words)
        for check in self.new.checks(of: table.name) where !known.contains(check.words) {
            let words: [String] = check.words
            let columns: [Schema.Column] = self.new.schema.columns[table.columns].filter {
                words.contains($0.name.lowercased())
            }
            let sources: [String] = columns.filter { !$0.isGenerated }.compactMap { column -> String? in
                var values: String? = "SELECT \(column.defaultValue ?? "NULL") AS value"
                if let old = self.old.schema.column(table.name, column.name) { values = self.old.values(of: old) }
                return values.map { ", (SELECT value AS \(ColumnExpansion.quoted(column.name)) FROM (\($0)))" }
            }
            let text: String = check.text(0..<check.count)
            let violation: String = "EXISTS (SELECT 1 FROM (SELECT 1)\(sources.joined()) WHERE NOT (\(text)))"
            if sources.count == columns.count, self.new.database.literal(of: violation) == "0" { continue }
            let subject: String = "\(table.name)(\(columns.map(\.name).joined(separator: ",")))"
            self.add(.check, subject, "\(table.name) now requires \(text)") {
                $0.stores(words, of: table.name.lowercased())
            }
        }
    }

    private mutating func compareForeignKeys() {
        for key in self.old.foreignKeys
        where !self.new.foreignKeys.contains(key) && !self.isDropped(key.columns, of: key.child) {
            let other: SchemaVersion.ForeignKey? = self.new.foreignKeys.first {
                $0.name == key.name && $0.parent == key.parent
            }
            let replaces: (Meaning) -> Bool = self.replacing(key.parent)
            self.add(.lost, key.name, "the foreign key \(key.name) \(other == nil ? "is gone" : "has another action")")
            {
                if other?.onDelete != key.onDelete, $0.deletes(from: key.parent) || replaces($0) { return true }
                if other?.onUpdate != key.onUpdate, $0.updates(key.parentColumns, of: key.parent) { return true }
                return other?.parentColumns != key.parentColumns && $0.stores(key.columns, of: key.child)
            }
        }
        for key in self.new.foreignKeys
        where !self.old.foreignKeys.contains(where: { $0.name == key.name && $0.parent == key.parent }) {
            let hasValues: Bool =
                self.old.schema.table(key.child) != nil && !key.columns.contains { self.staysEmpty($0, of: key.child) }
            self.add(.reference, key.name, "\(key.name) must now refer to a row of \(key.parent)") {
                if hasValues || key.onDelete == "restrict", $0.deletes(from: key.parent) { return true }
                if key.onUpdate == "restrict", $0.updates(key.parentColumns, of: key.parent) { return true }
                return hasValues && $0.stores(key.columns, of: key.child)
            }
            guard key.onDelete != "restrict" else { continue }
            self.add(
                .replace, key.name, "REPLACE runs the ON DELETE action of \(key.name)",
                affecting: self.replacing(key.parent))
        }
    }
}

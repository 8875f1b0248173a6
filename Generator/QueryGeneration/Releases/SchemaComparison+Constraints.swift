/// The constraints that a deployed write can violate, or on which it can rely.
extension SchemaComparison {
    private typealias ForeignKey = SchemaVersion.ForeignKey

    mutating func compareConstraints() throws(SQLError) {
        for table in self.new.tables {
            let name: String = table.name.lowercased()
            try self.compareForeignKeys(self.old.foreignKeys(of: table), self.new.foreignKeys(of: table), of: name)
            guard let before = self.old.schema.table(name) else { continue }
            self.compareColumns(of: table, before)
            try self.compareKeys(self.old.keys(of: before), self.new.keys(of: table), of: name)
            self.compareChecks(of: table)
            let (old, new) = (self.old.clauses(of: before), self.new.clauses(of: table))
            guard old.conflicts != new.conflicts || old.deferred > new.deferred else { continue }
            self.add(.lost, name, "\(name) has other ON CONFLICT or DEFERRED clauses") { $0.stores(nil, of: name) }
        }
    }

    /// Returns `true` for a new column that a deployed INSERT leaves NULL, or fills with a new rowid.
    private func staysEmpty(_ column: String, of table: String) -> Bool {
        self.old.schema.column(table, column) == nil && self.new.schema.column(table, column)?.hasDefault == false
    }

    private func isDropped(_ columns: [String], of table: String) -> Bool {
        columns.contains { self.old.schema.column(table, $0) != nil && self.new.schema.column(table, $0) == nil }
    }

    private mutating func compareColumns(of table: Schema.Table, _ before: Schema.Table) {
        let owner: String = table.name.lowercased()
        for index in table.columns {
            let column: Schema.Column = self.new.schema.columns[index]
            let name: String = column.fullName
            var isStricter: Bool = !column.hasDefault || column.isGenerated
            if let position = self.old.schema.index(of: column.name, in: before) {
                let old: Schema.Column = self.old.schema.columns[position]
                isStricter = !old.isNotNull || !column.hasDefault && (old.hasDefault || position == before.rowIDColumn)
                if position == before.rowIDColumn, index != table.rowIDColumn, !column.isNotNull {
                    self.add(.lost, name, "\(name) no longer gets a rowid") { $0.has(.insert, owner) }
                }
            } else if !column.isGenerated {
                self.add(.replace, name, "REPLACE resets \(name)") { $0.has(.insert, owner) && $0.replaces(in: owner) }
            }
            guard isStricter, column.isNotNull, index != table.rowIDColumn else { continue }
            self.add(.required, name, "\(name) is NOT NULL, but can get no value") { statement in
                guard statement.stores([column.name.lowercased()], of: owner) else { return false }
                guard let flow = statement.flow else { return true }
                let tests: [Source] = flow.calculations.filter {
                    flow.instruction($0)?.opcode == .haltIfNull && flow.instruction($0)?.p4 == name
                }
                return tests.isEmpty || tests.contains { flow.operands(of: $0)[0].classes.canBeNull }
            }
        }
    }

    private mutating func compareKeys(_ old: [SchemaVersion.Key], _ new: [SchemaVersion.Key], of table: String) {
        for key in new where !old.contains(where: { $0.implies(key) }) {
            let allowsInserts: Bool = key.collations.keys.contains { self.staysEmpty($0, of: table) }
            self.add(.unique, key.name, "\(key.name) now rejects duplicates") {
                $0.has(.update, table, key.columns) || !allowsInserts && $0.has(.insert, table)
            }
        }
        for key in old where !new.contains(where: { $0.implies(key) }) && !self.isDropped(key.columns, of: table) {
            self.add(.lost, key.name, "\(key.name) is no longer unique") {
                $0.stores(key.columns, of: table) || $0.has(.read, table, key.columns)
            }
        }
    }

    /// Lets SQLite try each new CHECK with the values that a deployed statement can store. Those are known only
    /// for a new column, and for one with a list.
    private mutating func compareChecks(of table: Schema.Table) {
        let name: String = table.name.lowercased()
        let (old, new): ([SQLText], [SQLText]) = (self.old.checks(of: table.name), self.new.checks(of: table.name))
        for check in new where !old.map(\.words).contains(check.words) {
            let (words, text): ([String], String) = (check.words, check.text(0..<check.count))
            let columns: [Schema.Column] = self.new.schema.columns[table.columns].filter {
                words.contains($0.name.lowercased())
            }
            let sources: [String] = columns.filter { !$0.isGenerated }.compactMap { column -> String? in
                var values: String? = "SELECT \(column.defaultValue ?? "NULL") AS value"
                if let old = self.old.schema.column(name, column.name) { values = self.old.values(of: old) }
                return values.map { ", (SELECT value AS \(ColumnExpansion.quoted(column.name)) FROM (\($0)))" }
            }
            let violation = "EXISTS (SELECT 1 FROM (SELECT 1)\(sources.joined()) WHERE NOT (\(text)))"
            let holds: Bool = sources.count == columns.count && self.new.database.literal(of: violation) == "0"
            // An UPDATE can meet any value that the new release has stored in a new column.
            if holds, columns.allSatisfy({ self.old.schema.column(name, $0.name) != nil }) { continue }
            let subject = "\(table.name)(\(columns.map(\.name).joined(separator: ",")))"
            self.add(.check, subject, "\(table.name) now requires \(text)") {
                $0.has(.update, name, words) || !holds && $0.has(.insert, name)
            }
        }
        // A new CHECK on the same columns takes the place of an old one.
        let rewritten: [String] = new.map(\.words).filter { !old.map(\.words).contains($0) }.flatMap(\.self)
        for check in old where !new.map(\.words).contains(check.words) {
            let columns: [String] = Set(check.words).filter { self.old.schema.column(name, $0) != nil }.sorted()
            guard !columns.allSatisfy(rewritten.contains), !self.isDropped(columns, of: name) else { continue }
            let problem = "\(name) no longer requires \(check.text(0..<check.count))"
            self.add(.lost, "\(name)(\(columns.joined(separator: ",")))", problem) { $0.stores(columns, of: name) }
        }
    }

    private mutating func compareForeignKeys(_ old: [ForeignKey], _ new: [ForeignKey], of child: String) {
        for key in old where !new.contains(key) {
            // A key may go with its column, unless it has deleted rows.
            if self.isDropped(key.columns, of: child), key.onDelete != "cascade" { continue }
            let name = "\(child)(\(key.columns.joined(separator: ",")))"
            let other: ForeignKey? = new.first { $0.columns == key.columns && $0.parent == key.parent }
            self.add(.lost, name, "the foreign key \(name) \(other == nil ? "is gone" : "has another action")") {
                other?.onDelete != key.onDelete && ($0.has(.delete, key.parent) || $0.replaces(in: key.parent))
                    || other?.onUpdate != key.onUpdate && $0.has(.update, key.parent, key.parentColumns)
                    || other?.parentColumns != key.parentColumns && $0.stores(key.columns, of: child)
            }
        }
        for key in new where !old.contains(where: { $0.columns == key.columns && $0.parent == key.parent }) {
            let name = "\(child)(\(key.columns.joined(separator: ",")))"
            let hasValues: Bool =
                self.old.schema.table(child) != nil && !key.columns.contains { self.staysEmpty($0, of: child) }
            // The action SET NULL is an update too, which is harmless in a new column.
            let known: [String] = key.columns.filter { self.old.schema.column(child, $0) != nil }
            let checked: [String] = self.new.checks(of: child).flatMap(\.words)
            let needsValue: Bool = key.columns.contains {
                checked.contains($0) || self.new.schema.column(child, $0)?.isNotNull == true
            }
            let blocks: Bool = key.onDelete != "cascade" && (key.onDelete != "set null" || needsValue)
            self.add(.reference, name, "\(name) must now refer to a row of \(key.parent)") {
                (hasValues || blocks) && $0.has(.delete, key.parent)
                    || key.onUpdate != "cascade" && $0.has(.update, key.parent, key.parentColumns)
                    || hasValues && $0.has(.insert, child) || $0.has(.update, child, known)
            }
            self.add(.replace, name, "REPLACE deletes rows to which \(name) refers") { $0.replaces(in: key.parent) }
        }
    }
}

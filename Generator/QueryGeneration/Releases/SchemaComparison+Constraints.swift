/// The constraints that a deployed write can violate, or on which it can rely.
extension SchemaComparison {
    mutating func compareConstraints() throws(SQLError) {
        for table in self.new.tables {
            guard let before = self.old.schema.table(table.name) else { continue }
            self.compareColumns(of: table, before)
            try self.compareKeys(of: table, before)
            self.compareChecks(of: table)
            self.compareClauses(of: table.name.lowercased())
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
        for index in table.columns {
            let column: Schema.Column = self.new.schema.columns[index]
            let name: String = column.fullName
            var isStricter: Bool = !column.hasDefault || column.isGenerated
            if let position = self.old.schema.index(of: column.name, in: before) {
                let old: Schema.Column = self.old.schema.columns[position]
                isStricter = !old.isNotNull || !column.hasDefault && (old.hasDefault || position == before.rowIDColumn)
                if position == before.rowIDColumn, index != table.rowIDColumn, !column.isNotNull {
                    self.add(.lost, name, "\(name) no longer gets a rowid") { $0.inserts(into: tableName) }
                }
            } else if !column.isGenerated {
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

    /// Compares the parts of a table's definition that no PRAGMA shows.
    private mutating func compareClauses(of table: String) {
        let words: [[String]] = [self.old, self.new].map { $0.database.definition(named: table)?.words ?? [] }
        let actions: [[String]] = words.map { list in
            list.indices.dropFirst(2).filter { list[$0 - 2] == "on" && list[$0 - 1] == "conflict" }.map { list[$0] }
        }
        let deferred: [Int] = words.map { list in list.count { $0 == "deferred" } }
        if actions[0] != actions[1] || deferred[0] > deferred[1] {
            self.add(.lost, table, "\(table) has other ON CONFLICT or DEFERRED clauses") {
                $0.stores(words[0], of: table)
            }
        }
        let remaining: [String] = self.new.checks(of: table).flatMap(\.words)
        for check in self.old.checks(of: table) {
            let columns: [String] = Set(check.words).filter { self.old.schema.column(table, $0) != nil }.sorted()
            guard !columns.allSatisfy({ remaining.contains($0) }), !self.isDropped(columns, of: table) else { continue }
            let problem: String = "\(table) no longer requires \(check.text(0..<check.count))"
            self.add(.lost, "\(table)(\(columns.joined(separator: ",")))", problem) { $0.stores(columns, of: table) }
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
            let needsValue: Bool = key.columns.contains { self.new.schema.column(key.child, $0)?.isNotNull == true }
            let blocks: Bool = key.onDelete == "restrict" || key.onDelete != "cascade" && needsValue
            self.add(.reference, key.name, "\(key.name) must now refer to a row of \(key.parent)") {
                if hasValues || blocks, $0.deletes(from: key.parent) { return true }
                if key.onUpdate == "restrict", $0.updates(key.parentColumns, of: key.parent) { return true }
                return hasValues && $0.stores(key.columns, of: key.child)
            }
            self.add(
                .replace, key.name, "REPLACE deletes rows to which \(key.name) refers",
                affecting: self.replacing(key.parent))
        }
    }
}

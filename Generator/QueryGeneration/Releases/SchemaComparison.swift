/// Finds what a schema changes for the statements of the deployed release.
struct SchemaComparison {
    let old: SchemaVersion
    let new: SchemaVersion
    /// The statements that still work, in the new schema.
    private(set) var statements: [DeployedStatement] = []
    private(set) var findings: [Finding] = []
    /// The names of the statements whose analysis has failed in either schema.
    private(set) var unanalyzed: [String] = []

    /// - Parameter columns: The deployed columns, with their Swift types.
    init(_ deployed: [DeployedStatement], _ columns: [Schema.Column], from old: SchemaVersion, to new: SchemaVersion)
        throws(SQLError)
    {
        self.old = old
        self.new = new
        // A virtual table looks for its content only when it is read.
        let scans: [(table: String, sql: String)] = old.schema.tables.filter(\.isVirtual)
            .map { ($0.name.lowercased(), "SELECT * FROM \(Schema.quoted($0.name)) LIMIT 1") }
            .filter { (try? old.database.run($0.sql)) != nil }
        var nulls: [String: Set<String>] = [:]
        for before in deployed {
            let name: String = before.name
            do throws(SQLError) {
                let after = try DeployedStatement(before.function, in: new)
                for scan in scans where after.has(.read, scan.table) { try new.database.run(scan.sql) }
                self.statements.append(after)
                if before.flow == nil || after.flow == nil { self.unanalyzed.append(name) }
                for result in self.newNulls(before, after) { nulls[result, default: []].insert(name) }
            } catch {
                self.findings.append(Finding(.fails, name, error.message, [name]))
            }
        }
        for (name, users) in nulls.sorted(by: { $0.key < $1.key }) {
            self.findings.append(
                Finding(.null, name, "\(name) can now be NULL, which cannot be decoded", users.sorted()))
        }
        for column in columns { self.compareType(of: column) }
        try self.compareConstraints()
    }

    /// Adds a finding if it affects a statement.
    mutating func add(
        _ kind: Finding.Kind, _ subject: String, _ problem: String, if affects: (DeployedStatement) -> Bool
    ) {
        let names: [String] = self.statements.filter(affects).map(\.name)
        if !names.isEmpty { self.findings.append(Finding(kind, subject, problem, names)) }
    }

    /// Returns the names of the columns and results from which a statement can now get NULL.
    private func newNulls(_ before: DeployedStatement, _ after: DeployedStatement) -> [String] {
        var names: [String] = (after.returnsJSON ? self.old.schema.columns : [])
            .filter { $0.isNotNull && after.uses($0) && self.new.schema.column($0.table, $0.name)?.isNotNull == false }
            .map(\.fullName)
        for (index, (result, value)) in zip(before.function.columns, before.flow?.results ?? []).enumerated()
        where !result.type.acceptsNull && !value.classes.canBeNull
            && after.flow?.results.dropFirst(index).first?.classes.canBeNull == true
        {
            let column: Schema.Column? = value.sortedSources.first?.column.map { self.old.schema.columns[$0] }
            names.append(column?.fullName ?? "\(before.name).\(result.name)")
        }
        return names
    }

    private mutating func compareType(of old: Schema.Column) {
        guard let new = self.new.schema.column(old.table, old.name), !old.collation.isEmpty, !new.collation.isEmpty
        else { return }
        let types: [String] = [old, new].map { "\($0.declaredType) COLLATE \($0.collation)" }
        let affinities: [String] = [old, new].map {
            self.new.database.literal(of: "typeof(CAST('1' AS \($0.declaredType)))") ?? "'blob'"
        }
        let classes: [StorageClasses] = [old, new].map { TypeMap().type(declared: $0.declaredType).classes }
        if affinities[0] != affinities[1] || old.collation.lowercased() != new.collation.lowercased()
            || !classes[1].isSubset(of: classes[0])
        {
            self.add(.type, old.fullName, "\(old.fullName) changes from \(types[0]) to \(types[1])") { $0.uses(old) }
        }
        guard let cases = old.enumValues,
            self.old.checks(of: old.table).map(\.words) != self.new.checks(of: old.table).map(\.words)
        else { return }
        let query: String = self.new.values(of: new).map { "(\($0) WHERE value NOT IN (\(cases)))" } ?? "'anything'"
        guard let added = self.new.database.literal(of: query) else { return }
        self.add(.enum, old.fullName, "\(old.fullName) can now be \(added), which \(old.type.name) cannot decode") {
            $0.uses(old) && ($0.returnsJSON || $0.function.columns.contains { $0.type.name == old.type.name })
        }
    }
}

extension Schema.Column {
    var fullName: String { "\(self.table).\(self.name)" }
    var hasDefault: Bool { self.isGenerated || self.defaultValue?.uppercased() ?? "NULL" != "NULL" }
}

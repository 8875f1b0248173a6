/// A statement as a generated function sends it.
struct DeployedStatement {
    let name: String
    let results: [QueryFunction.Column]
    private let pieces: [QueryFunction.Piece]
    private let optionalValues: [Bool]

    init(_ function: QueryFunction) {
        (self.name, self.results, self.pieces) = (function.name, function.columns, function.pieces)
        self.optionalValues = (Array(function.parameters.indices) + function.otherForms.map(\.parameter)).map {
            function.parameters[$0].type.acceptsNull
        }
    }

    /// What SQLite makes of the statement in one schema.
    struct Meaning {
        var statement: DeployedStatement
        /// The columns to which the names refer.
        var reads: [Access]
        /// The changes, with those of triggers and foreign keys.
        var writes: [Access]
        /// The SQL of each ``Access/context``, and of each view that it names.
        var texts: [String: SQLText]
        /// The views that it may use, also through other views and triggers.
        var views: Set<String>
        /// The data flow, or `nil` if the analysis does not support the statement.
        var flow: DataFlow?

        func inserts(into table: String) -> Bool { self.writes.contains { $0.kind == .insert && $0.table == table } }
        func deletes(from table: String) -> Bool { self.writes.contains { $0.kind == .delete && $0.table == table } }

        func updates(_ columns: [String], of table: String) -> Bool {
            self.writes.contains { $0.table == table && columns.contains($0.column) }
        }

        func stores(_ columns: [String], of table: String) -> Bool {
            self.inserts(into: table) || self.updates(columns, of: table)
        }

        func uses(_ column: String, of table: String) -> Bool {
            self.stores([column], of: table) || self.reads.contains { $0.table == table && $0.column == column }
        }
    }

    /// - Throws: The error with which the function would fail.
    func meaning(in version: SchemaVersion) throws(SQLError) -> Meaning {
        let sent: SQLText = SQLText(RewriteCheck.sent(self.pieces)?.numbered() ?? "")
        let sql: String = sent.text(0..<sent.count)
        // SQLite reports each column of this `*`, but reads none. A compound query needs them.
        let named: String = sent.text { sent.isSymbol($0, "*") && sent.isWord($0 - 3, "EXISTS") ? " 1 " : nil }
        let (database, plain): (Database, Catalog) = (version.database, version.plain)
        try database.run("PRAGMA foreign_keys = ON")
        var writes: [Access] = try database.accesses(of: sql).filter { $0.kind != .read }
        // An UPDATE also computes the generated columns again.
        for column in version.schema.columns where column.isGenerated {
            guard var write = writes.first(where: { $0.kind == .update && $0.table == column.table.lowercased() })
            else { continue }
            write.column = column.name.lowercased()
            writes.append(write)
        }
        try database.run("PRAGMA foreign_keys = OFF")
        let reads: [Access] = try database.accesses(of: (try? database.prepare(named)) == nil ? sql : named).filter {
            $0.kind == .read && !$0.column.isEmpty
        }
        // A statement that only counts the rows of a NATURAL join has no access.
        var texts: [String: SQLText] = ["": sent]
        for context in Set((reads + writes).map(\.context)) {
            texts[context] = database.definition(named: context) ?? sent
        }
        // Nor has a view that reads no column. A column with the name of a view at worst causes a needless finding.
        var views: Set<String> = []
        var words: [String] = texts.values.flatMap(\.words) + reads.map(\.table) + texts.keys
        while let word = words.popLast() {
            guard let view = version.views[word], views.insert(word).inserted else { continue }
            // A trigger can have the same name.
            if texts[word] == nil { texts[word] = view }
            words += view.words
        }
        let values: [Relation.Field] = self.optionalValues.map { Relation.Field(classes: $0 ? .any : .any.notNull) }
        return Meaning(
            statement: self, reads: reads, writes: writes, texts: texts, views: views,
            flow: plain.database.analysisWithoutChecks(of: sql, plain.schema)?.flow(parameters: values))
    }
}

extension ValueType {
    var acceptsNull: Bool { self.isOptional || self.name == SwiftType.value.name }
}

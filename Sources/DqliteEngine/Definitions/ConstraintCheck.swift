internal import CDqliteSQLite
internal import DqliteProtocol

/// Checks the constraints that can depend on some definitions, and names the rows that violate them (rule 67).
struct ConstraintCheck {
    /// A foreign key whose parent exists.
    struct Reference {
        var child: TableLayout
        var parent: TableLayout
        var key: TableLayout.ForeignKey

        var parentColumns: [String] { self.key.parentColumns.isEmpty ? self.parent.primaryKey : self.key.parentColumns }

        /// The unique index in which SQLite looks for the parent, or `nil` for its rowid.
        var index: TableLayout.Index? {
            let columns = self.parentColumns
            return self.parent.indexes.first { $0.isUnique && $0.parts.allSatisfy { columns.hasName($0.column) } }
        }

        /// A condition for the rows of the child that have a key.
        var hasKey: String { self.key.columns.map { "\($0.quoted()) NOT NULL" }.joined(separator: " AND ") }
    }

    /// The number of rows that an error names at most.
    private static let maximumNamedRows = 20

    let source: any RowSource
    let keys: Set<DefinitionKey>
    private let versions: DefinitionRecord
    let tables: [TableLayout]

    /// - Parameter versions: Those that the source has.
    init(_ source: any RowSource, for keys: Set<DefinitionKey>, of versions: DefinitionRecord) throws(EngineError) {
        self.source = source
        self.keys = keys
        self.versions = versions
        self.tables = try TableLayout.all(in: source)
    }

    /// Returns the definitions that a table and its indexes name, among those that are checked.
    func keys(of table: TableLayout) -> Set<DefinitionKey> {
        self.keys.intersection(([table.sql] + table.indexes.compactMap(\.sql)).flatMap { SchemaText($0).definitions })
    }

    /// The foreign keys that the definitions can break. A program may have turned off the others.
    var references: [Reference] {
        func isComputed(_ columns: [String], of table: TableLayout) -> Bool {
            table.columns.contains { $0.isGenerated && columns.hasName($0.name) } && !self.keys(of: table).isEmpty
        }
        return self.tables.flatMap { child in
            child.foreignKeys.compactMap { key in
                self.tables.first { [key.parent].hasName($0.name) }.map {
                    Reference(child: child, parent: $0, key: key)
                }
            }
        }.filter { reference in
            isComputed(reference.key.columns, of: reference.child)
                || isComputed(reference.parentColumns, of: reference.parent)
                || reference.index?.parts.contains { self.keys.contains(DefinitionKey(.collation, $0.collation)) }
                    == true
        }
    }

    // MARK: Checks

    /// Checks the CHECK constraints of a table, and its generated columns that are NOT NULL.
    func checkRows(of table: TableLayout) throws(EngineError) {
        let required = table.columns.filter { $0.isGenerated && $0.isNotNull }
        let violations =
            SchemaText(table.sql).checks.map { ("CHECK", "NOT \($0)") }
            + required.map { ("NOT NULL", "typeof(\($0.name.quoted())) = 'null'") }
        for (kind, condition) in violations {
            try self.forbid(condition, in: table, FailureCode.constraint, "\(kind) constraint failed in \(table.name)")
        }
    }

    /// Throws an error if a condition holds for a row, or cannot be computed for it.
    func forbid(_ condition: String, in table: TableLayout, _ code: UInt64, _ problem: String) throws(EngineError) {
        do throws(EngineError) {
            if try self.source.texts(of: "SELECT 1 FROM \(table.scan) WHERE \(condition) LIMIT 1").isEmpty { return }
        } catch {
            throw self.locating(error, in: [condition], of: table)
        }
        throw self.obstacle(code, problem, self.names(table.rowName, in: table, where: condition), of: table)
    }

    func check(_ reference: Reference) throws(EngineError) {
        let (child, parent) = (reference.child, reference.parent)
        var isViolated = false
        do throws(EngineError) {
            try self.source.forEachTexts(of: "PRAGMA main.foreign_key_check(\(child.name.quoted()))") { row in
                if row[3] == reference.key.id { isViolated = true }
            }
        } catch {
            // SQLite enforces no key of a table whose parent columns are not unique.
            guard error.code == FailureCode.error else { throw error }
        }
        guard isViolated else { return }
        let pairs = zip(reference.parentColumns, reference.key.columns).map {
            "\"dqlite parent\".\($0.quoted()) = \(child.name.quoted()).\($1.quoted())"
        }
        let match = "main.\(parent.name.quoted()) AS \"dqlite parent\" WHERE \(pairs.joined(separator: " AND "))"
        throw self.obstacle(
            UInt64(SQLITE_CONSTRAINT | 3 << 8),
            "FOREIGN KEY constraint failed: rows would have no parent in \(parent.name.quoted())",
            self.names(child.rowName, in: child, where: "\(reference.hasKey) AND NOT EXISTS (SELECT 1 FROM \(match))"),
            of: child)
    }

    // MARK: Errors

    /// Adds the row to an error that a function has thrown for one of these expressions. Returns others unchanged.
    func locating(_ error: EngineError, in expressions: [String], of table: TableLayout) -> EngineError {
        guard error.code == FailureCode.error, !error.awaitsDefinition else { return error }
        let rest = "FROM \(table.scan) ORDER BY \(table.order)"
        var count = 0
        let hasEnded: ()? = try? self.source.forEachTexts(of: "SELECT \(expressions.joined(separator: ", ")) \(rest)") {
            _ in count += 1
        }
        let row =
            hasEnded == nil ? try? self.source.texts(of: "SELECT \(table.rowName) \(rest) LIMIT \(count), 1") : nil
        return self.obstacle(error.code, error.message, row?.first ?? [], of: table)
    }

    /// Returns the first texts of a query, and the number of the others. Returns none if the query fails.
    func names(_ text: String, in table: TableLayout, where condition: String) -> [String] {
        var (names, count) = ([String](), 0)
        try? self.source.forEachTexts(of: "SELECT \(text) FROM \(table.scan) WHERE \(condition)") { row in
            count += 1
            if count <= Self.maximumNamedRows { names.append(row[0].count > 200 ? row[0].prefix(200) + "…" : row[0]) }
        }
        return names + (count > names.count ? ["and \(count - names.count) more"] : [])
    }

    func obstacle(_ code: UInt64, _ problem: String, _ rows: [String], of table: TableLayout) -> EngineError {
        let versions = self.keys.sorted().prefix(3).map { key in
            self.versions.versions[key].map { "version \($0) of \(key)" } ?? "SQLite's own \(key.kind) \(key.name)"
        }
        let list = rows.isEmpty ? "" : ": " + rows.joined(separator: "; ")
        let message =
            "\(problem); REINDEX cannot use \(versions.joined(separator: " and ")) with these rows of "
            + table.name.quoted() + list
        return EngineError(code: code, quoting: message.replacingControls(with: " "))
    }
}

extension [String] {
    /// Compares names as SQLite does.
    fileprivate func hasName(_ name: String) -> Bool { self.contains { sqlite3_stricmp($0, name) == 0 } }
}

internal import CSQLite
internal import DqliteProtocol

/// Rebuilds all indexes with new versions of definitions, and proves that the rows fit them (rule 67).
///
/// SQLite's own checks decide. The queries of this type only name the rows that stand in the way.
struct Reindex {
    /// The number of rows that an error names at most.
    private static let maximumNamedRows = 20
    /// SQLite stores the SQL of an index with one of these beginnings, followed by its name.
    private static let (unique, plain) = ("CREATE UNIQUE INDEX ", "CREATE INDEX ")

    private let connection: Connection
    private let keys: Set<DefinitionKey>
    private let versions: DefinitionRecord
    private let tables: [TableLayout]

    /// - Parameter keys: The names whose meaning changes. The connection has their new versions.
    init(on connection: Connection, for keys: Set<DefinitionKey>, of versions: DefinitionRecord) throws(EngineError) {
        (self.connection, self.keys, self.versions) = (connection, keys, versions)
        self.tables = try TableLayout.all(on: connection)
    }

    /// Rebuilds the indexes, so that all rows can be changed. Returns those that are no longer UNIQUE for that.
    func rebuildLoosely() throws(EngineError) -> [String] {
        var loosened: [String] = []
        for table in self.tables {
            for index in table.indexes {
                guard let failure = try self.rebuild(index) else { continue }
                guard let sql = index.sql, sql.hasPrefix(Self.unique) else {
                    var error = self.duplicates(in: index, of: table, failure, advises: false)
                    error.message += "; copy the rows to a table without that constraint, and drop this one"
                    throw error
                }
                try self.recreate(index, as: Self.plain, sql.dropFirst(Self.unique.count))
                loosened.append(index.name)
            }
        }
        return loosened
    }

    /// Rebuilds the indexes, and throws an error if a row violates a constraint now.
    ///
    /// - Parameter loosened: The indexes that have to be UNIQUE again.
    func rebuildAndProve(tightening loosened: [String]) throws(EngineError) {
        for table in self.tables {
            // The other indexes of a table without rowids contain its primary key, whose order must be right first.
            for index in table.indexes {
                var failure = try self.rebuild(index)
                if loosened.contains(index.name), let sql = index.sql, sql.hasPrefix(Self.plain) {
                    failure = try self.violation { () throws(EngineError) in
                        try self.recreate(index, as: Self.unique, sql.dropFirst(Self.plain.count))
                    }
                }
                if let failure { throw self.duplicates(in: index, of: table, failure) }
            }
        }
        for table in self.tables where self.isAffected(table) {
            try self.checkStoredColumns(of: table)
            try self.checkConstraints(of: table)
        }
        for table in self.tables { try self.checkForeignKeys(of: table) }
    }

    // MARK: Indexes

    /// Returns SQLite's error if rows are equal in a UNIQUE index.
    private func rebuild(_ index: TableLayout.Index) throws(EngineError) -> EngineError? {
        try self.violation { () throws(EngineError) in
            try self.connection.texts(of: "REINDEX main.\(index.name.quoted())")
        }
    }

    private func recreate(_ index: TableLayout.Index, as start: String, _ rest: Substring) throws(EngineError) {
        try self.connection.texts(of: "DROP INDEX main.\(index.name.quoted())")
        try self.connection.texts(of: "\(start)main.\(rest)")
    }

    private func violation(_ body: () throws(EngineError) -> Void) throws(EngineError) -> EngineError? {
        do throws(EngineError) { try body() } catch {
            guard error.code & 0xff == FailureCode.constraint else { throw error }
            return error
        }
        return nil
    }

    private func duplicates(
        in index: TableLayout.Index, of table: TableLayout, _ failure: EngineError, advises: Bool = true
    ) -> EngineError {
        let (expressions, condition) = index.sql.flatMap { SchemaText($0).index } ?? ([], nil)
        // With a plus, SQLite uses no index, whose order may still be the old one.
        let terms = index.parts.enumerated().map { position, part in
            "+(\(expressions.dropFirst(position).first ?? part.column.quoted())) COLLATE \(part.collation.quoted())"
        }
        let values = terms.map { "quote(\($0))" }.joined(separator: " || ', ' || ")
        let row = table.rowName + (index.isPrimaryKey ? "" : " || ' (' || \(values) || ')'")
        let conditions = terms.map { "\($0) NOT NULL" } + ["(\(condition ?? "1")\n)"]
        let rows = self.names(
            "group_concat(\(row), ' and ')", in: table, where: conditions.joined(separator: " AND "),
            rest: "GROUP BY \(terms.joined(separator: ", ")) HAVING count(*) > 1")
        return self.obstacle(failure.code, failure.message, rows, of: table, advises: advises)
    }

    // MARK: Constraints

    private func isAffected(_ table: TableLayout) -> Bool {
        !self.keys.isDisjoint(with: SchemaText(table.sql).definitions)
            || table.indexes.contains { !self.keys.isDisjoint(with: SchemaText($0.sql ?? "").definitions) }
    }

    private func checkStoredColumns(of table: TableLayout) throws(EngineError) {
        for check in StoredColumnCheck.all(ofTable: table.name, sql: table.sql, using: self.keys) {
            guard try !self.connection.texts(of: check.query).isEmpty else { continue }
            let rows = self.names(table.rowName, in: table, where: check.condition)
            throw self.obstacle(FailureCode.error, check.problem + ", which an UPDATE computes again", rows, of: table)
        }
    }

    private func checkConstraints(of table: TableLayout) throws(EngineError) {
        let setting = try self.connection.texts(of: "PRAGMA ignore_check_constraints")[0][0]
        try self.connection.texts(of: "PRAGMA ignore_check_constraints = OFF")
        defer { _ = try? self.connection.texts(of: "PRAGMA ignore_check_constraints = \(setting)") }
        let problem = try self.connection.texts(of: "PRAGMA main.integrity_check(\(table.name.quoted()))")[0][0]
        guard problem != "ok" else { return }
        let violations =
            SchemaText(table.sql).checks.map { "NOT \($0)" }
            + table.columns.filter { $0.isGenerated && $0.isNotNull }.map { "typeof(\($0.name.quoted())) = 'null'" }
        let rows = self.names(table.rowName, in: table, where: (violations + ["0"]).joined(separator: " OR "))
        throw self.obstacle(FailureCode.constraint, problem, rows, of: table)
    }

    /// Checks only the keys that the new versions can break. A program may have turned off the others.
    private func checkForeignKeys(of table: TableLayout) throws(EngineError) {
        for key in table.foreignKeys {
            guard let parent = self.tables.first(where: { sqlite3_stricmp($0.name, key.parent) == 0 }) else { continue }
            let parentColumns = key.parentColumns.isEmpty ? parent.primaryKey : key.parentColumns
            guard self.mayChange(key.columns, of: table, inIndex: false) || self.mayChange(parentColumns, of: parent)
            else { continue }
            var isViolated = false
            do throws(ResultCode) {
                try self.connection.forEachRow(of: "PRAGMA main.foreign_key_check(\(table.name.quoted()))") { row in
                    if "\(sqlite3_column_int(row, 3))" == key.id { isViolated = true }
                }
            } catch {
                // SQLite enforces no key of a table whose parent columns are not unique.
                guard error.value == SQLITE_ERROR else { throw self.connection.error(error) }
            }
            guard isViolated else { continue }
            let pairs = zip(parentColumns, key.columns).map {
                "\"dqlite parent\".\($0.quoted()) = child.\($1.quoted())"
            }
            let match = "main.\(parent.name.quoted()) AS \"dqlite parent\" WHERE \(pairs.joined(separator: " AND "))"
            let conditions = key.columns.map { "\($0.quoted()) NOT NULL" } + ["NOT EXISTS (SELECT 1 FROM \(match))"]
            let rows = self.names(table.rowName, in: table, as: "child", where: conditions.joined(separator: " AND "))
            let problem = "FOREIGN KEY constraint failed: rows would have no parent in \(parent.name.quoted())"
            throw self.obstacle(UInt64(SQLITE_CONSTRAINT | 3 << 8), problem, rows, of: table)
        }
    }

    /// Returns `true` if the new versions can change the values of columns, or how their unique index compares them.
    private func mayChange(_ columns: [String], of table: TableLayout, inIndex: Bool = true) -> Bool {
        func isAmong(_ name: String) -> Bool { columns.contains { sqlite3_stricmp($0, name) == 0 } }
        if table.columns.contains(where: { $0.isGenerated && isAmong($0.name) }), self.isAffected(table) { return true }
        return inIndex
            && table.indexes.contains { index in
                index.isUnique && index.parts.allSatisfy { isAmong($0.column) }
                    && index.parts.contains { self.keys.contains(DefinitionKey(.collation, $0.collation)) }
            }
    }

    // MARK: Errors

    /// Returns the first texts of a query, and the number of the others. Returns none if the query fails.
    private func names(
        _ text: String, in table: TableLayout, as alias: String? = nil, where condition: String, rest: String = ""
    ) -> [String] {
        let source = "main.\(table.name.quoted()) \(alias.map { "AS \($0)" } ?? "") NOT INDEXED"
        var (names, count) = ([String](), 0)
        try? self.connection.forEachRow(of: "SELECT \(text) FROM \(source) WHERE \(condition) \(rest)") { row in
            count += 1
            guard count <= Self.maximumNamedRows, let text = sqlite3_column_text(row, 0) else { return }
            let name = String(cString: text)
            names.append(name.count > 200 ? name.prefix(200) + "…" : name)
        }
        return names + (count > names.count ? ["and \(count - names.count) more"] : [])
    }

    private func obstacle(
        _ code: UInt64, _ problem: String, _ rows: [String], of table: TableLayout, advises: Bool = true
    ) -> EngineError {
        let versions = self.keys.sorted().map { key in
            self.versions.versions[key].map { "version \($0) of \(key)" } ?? "SQLite's own \(key.kind) \(key.name)"
        }
        var message = "\(problem); REINDEX cannot use \(versions.prefix(3).joined(separator: " and "))"
        message +=
            " with these rows of \(table.name.quoted())" + (rows.isEmpty ? "" : ": " + rows.joined(separator: "; "))
        if advises { message += "; change them between \"BEGIN; PRAGMA defer_reindex\" and \"REINDEX; COMMIT\"" }
        return EngineError(code: code, quoting: message.replacingControls(with: " "))
    }
}

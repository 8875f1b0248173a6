internal import CDqliteSQLite
internal import DqliteProtocol

/// Rebuilds all indexes with new versions of definitions, and proves that the rows fit them (rule 67).
struct Reindex {
    /// The work that `PRAGMA defer_reindex` leaves for the next REINDEX.
    struct Deferral {
        /// The indexes that are dropped, because some rows do not fit them.
        var droppedIndexes: [(table: String, index: TableLayout.Index)] = []
        /// The parents of foreign keys that have equal rows. The new collation cannot tell whose a child is.
        var ambiguousParents: Set<String> = []
    }

    private let connection: Connection
    private let check: ConstraintCheck

    /// - Parameter keys: The names whose meaning changes. The connection has their new versions.
    init(on connection: Connection, for keys: Set<DefinitionKey>, of versions: DefinitionRecord) throws(EngineError) {
        (self.connection, self.check) = (connection, try ConstraintCheck(connection, for: keys, of: versions))
    }

    /// Rebuilds the indexes while the new collations compare bytes, so that all rows can be changed.
    func rebuildLoosely(after earlier: Deferral?) throws(EngineError) -> Deferral {
        var deferral = earlier ?? Deferral()
        guard !self.check.keys.isEmpty else { return deferral }
        for table in self.check.tables {
            for index in table.indexes {
                do throws(EngineError) { try self.build(index, of: table) } catch {
                    guard Self.isAboutRows(error) else { throw error }
                    guard index.sql != nil else {
                        throw error.advising("copy the rows to a table without that constraint, and drop this one")
                    }
                    try self.connection.texts(of: "DROP INDEX main.\(index.name.quoted())")
                    deferral.droppedIndexes.append((table.name, index))
                }
            }
        }
        for reference in self.check.references {
            guard var index = reference.index else { continue }
            for position in index.parts.indices {
                let key = DefinitionKey(.collation, index.parts[position].collation)
                if self.check.keys.contains(key) { index.parts[position].collation = BorrowedCollation.name(of: key) }
            }
            guard !self.equalRows(in: index, of: reference.parent).isEmpty else { continue }
            deferral.ambiguousParents.insert(reference.parent.name)
        }
        return deferral
    }

    /// Rebuilds the indexes, and throws an error if a row violates a constraint now.
    func rebuildAndProve(after deferral: Deferral?) throws(EngineError) {
        do throws(EngineError) {
            for table in self.check.tables {
                // The other indexes of a table without rowids contain its primary key, whose order must be right first.
                for index in table.indexes { try self.build(index, of: table) }
                guard !self.check.keys(of: table).isEmpty else { continue }
                try self.checkStoredColumns(of: table, computesAgain: deferral != nil)
                try self.check.checkRows(of: table)
            }
            for (name, index) in deferral?.droppedIndexes ?? [] {
                guard let table = self.check.tables.first(where: { $0.name == name }) else {
                    throw EngineError(
                        code: FailureCode.error,
                        message: "the index \(index.name.quoted()) needs the table \(name.quoted()); "
                            + "drop or rename that only after the REINDEX")
                }
                try self.build(index, of: table, isDropped: true)
            }
            for table in self.check.tables where !self.check.keys(of: table).isEmpty {
                try self.checkIntegrity(of: table)
            }
            for reference in self.check.references {
                if deferral?.ambiguousParents.contains(reference.parent.name) == true {
                    try self.checkBytes(of: reference)
                }
                try self.check.check(reference)
            }
        } catch {
            guard Self.isAboutRows(error), deferral == nil else { throw error }
            throw error.advising("change them between \"BEGIN; PRAGMA defer_reindex\" and \"REINDEX; COMMIT\"")
        }
    }

    /// Returns `true` for a violated constraint, or the error of a function.
    private static func isAboutRows(_ error: EngineError) -> Bool {
        error.code & 0xff == FailureCode.constraint || error.code == FailureCode.error && !error.awaitsDefinition
    }

    // MARK: Indexes

    private func build(_ index: TableLayout.Index, of table: TableLayout, isDropped: Bool = false) throws(EngineError) {
        // SQLite stores the SQL of an index with these words, followed by its name.
        let creation = isDropped ? index.sql?.replacing("INDEX ", with: "INDEX main.", maxReplacements: 1) : nil
        do throws(EngineError) {
            try self.connection.texts(of: creation ?? "REINDEX main.\(index.name.quoted())")
        } catch {
            guard error.code & 0xff == FailureCode.constraint else {
                let (terms, condition) = index.terms
                throw self.check.locating(error, in: terms.map { "CASE WHEN \(condition) THEN \($0) END" }, of: table)
            }
            throw self.check.obstacle(error.code, error.message, self.equalRows(in: index, of: table), of: table)
        }
    }

    private func equalRows(in index: TableLayout.Index, of table: TableLayout) -> [String] {
        let (terms, condition) = index.terms
        let values = terms.map { "quote(\($0))" }.joined(separator: " || ', ' || ")
        let row = table.rowName + (index.isPrimaryKey ? "" : " || ' (' || \(values) || ')'")
        let conditions = ([condition] + terms.map { "\($0) NOT NULL" }).joined(separator: " AND ")
        return self.check.names(
            "group_concat(\(row), ' and ')", in: table,
            where: "\(conditions) GROUP BY \(terms.joined(separator: ", ")) HAVING count(*) > 1")
    }

    // MARK: Rows

    /// - Parameter computesAgain: Whether to replace the values. The operator's own UPDATE would have compared bytes.
    private func checkStoredColumns(of table: TableLayout, computesAgain: Bool) throws(EngineError) {
        for column in StoredColumnCheck.all(ofTable: table.name, sql: table.sql, using: self.check.keys) {
            if computesAgain {
                let same = table.columns.filter { !$0.isGenerated }.map { "\($0.name.quoted()) = \($0.name.quoted())" }
                    .joined(separator: ", ")
                _ = dqlite_sqlite3_set(self.connection.handle, SQLITE_DBCONFIG_ENABLE_TRIGGER, 0)
                defer { _ = dqlite_sqlite3_set(self.connection.handle, SQLITE_DBCONFIG_ENABLE_TRIGGER, 1) }
                do throws(EngineError) {
                    try self.connection.texts(of: "UPDATE OR ABORT \(table.scan) SET \(same) WHERE \(column.condition)")
                } catch {
                    guard Self.isAboutRows(error) else { throw error }
                    try self.check.forbid(column.condition, in: table, error.code, error.message)
                }
            }
            try self.check.forbid(column.condition, in: table, FailureCode.error, column.problem)
        }
    }

    private func checkIntegrity(of table: TableLayout) throws(EngineError) {
        let problem = try self.connection.texts(of: "PRAGMA main.integrity_check(\(table.name.quoted()))")[0][0]
        if problem != "ok" { throw self.check.obstacle(FailureCode.constraint, problem, [], of: table) }
    }

    /// Keeps a child from getting another parent silently, after its own was renamed or deleted.
    private func checkBytes(of reference: ConstraintCheck.Reference) throws(EngineError) {
        let own = reference.key.columns.map { "\($0.quoted()) COLLATE BINARY" }.joined(separator: ", ")
        let columns = reference.parentColumns.map { $0.quoted() }
        let parents =
            "SELECT \(columns.joined(separator: ", ")) FROM \(reference.parent.scan) "
            + "WHERE \(columns.map { "\($0) NOT NULL" }.joined(separator: " AND "))"
        try self.check.forbid(
            "\(reference.hasKey) AND (\(own)) NOT IN (\(parents))", in: reference.child,
            UInt64(SQLITE_CONSTRAINT | 3 << 8),
            "FOREIGN KEY constraint failed: \(reference.parent.name.quoted()) had equal rows, so each child must spell "
                + "the key of its parent exactly")
    }
}

extension EngineError {
    fileprivate func advising(_ advice: String) -> EngineError {
        var error = self
        error.message += "; " + advice
        return error
    }
}

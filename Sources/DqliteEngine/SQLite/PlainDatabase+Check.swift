internal import CDqliteSQLite
internal import DqliteFiles
internal import DqliteProtocol

extension PlainDatabase {
    /// Checks a database that has no WAL and that nothing changes. Creates no file.
    ///
    /// - Parameters:
    ///   - definitions: Those with which the indexes were built. Without them, the check omits the content of the
    ///     indexes of the tables that need them.
    ///   - mayBeReplaced: Returns whether the application may have its own definition with a name of SQLite. The
    ///     default accepts the names that a newer SQLite has taken.
    /// - Returns: The difference, if the file is sound but this version of SQLite reads it differently than its author.
    @discardableResult
    package static func check(
        _ path: String, interruption: Interruption, definitions: Definitions = .none,
        mayBeReplaced: ((DefinitionKey) -> Bool)? = nil
    ) throws(EngineError) -> String? {
        let database = try PlainDatabase(
            path, options: "mode=ro&immutable=1", interruption: interruption, definitions: definitions)
        do throws(EngineError) { try database.check(mayBeReplaced: mayBeReplaced) } catch {
            guard let difference = database.newerSchema(causing: error) else { throw error }
            return difference
        }
        return database.staleness
    }

    /// Throws an error if the database is empty, shortened, or damaged.
    ///
    /// Rows that violate the constraints of their table are not damage. Neither is a schema that needs collations,
    /// functions, or modules that only its application has.
    ///
    /// - Returns: `false` if SQLite cannot evaluate the schema. The connection may then have placeholders for
    ///   collations and functions, and must not build indexes.
    @discardableResult func check(mayBeReplaced: ((DefinitionKey) -> Bool)? = nil) throws(EngineError) -> Bool {
        do throws(EngineError) { return try self.checkOnce() } catch {
            // A file does not say whether a name means SQLite's definition or an application's.
            guard error.code == FailureCode.corrupt, !self.definitions.followsRecord,
                (try? self.hideNamesOfSQLite(mayBeReplaced ?? { !SQLiteVersion.alwaysHas($0) })) == true,
                (try? self.checkOnce()) != nil
            else { throw error }
            return false
        }
    }

    private func checkOnce() throws(EngineError) -> Bool {
        try self.checkSize()
        let tables = try self.run("SELECT name FROM sqlite_schema WHERE type = 'table' AND rootpage > 0")
            .map { $0.quoted(with: "'") }
        try self.run("PRAGMA ignore_check_constraints = ON")
        // Without this limit, violated constraints could hide the damage after them.
        guard try self.obstacle(to: "PRAGMA integrity_check(\(Int32.max))") != nil else { return true }
        for table in tables where try self.obstacle(to: "PRAGMA integrity_check(\(table))") != nil {
            self.uncheckedTables.insert(table)
        }
        try self.checkStructure()
        return false
    }

    /// SQLite reads the missing end of a page as zeros, and its check does not look at the content of values.
    private func checkSize() throws(EngineError) {
        let (pages, pageSize) = (try self.number("PRAGMA page_count"), try self.number("PRAGMA page_size"))
        guard pages > 0 else { throw EngineError(code: FailureCode.corrupt, message: "the file is empty") }
        let path = String(cString: sqlite3_db_filename(self.handle, "main"))
        let size = Files.size(of: path) ?? 0
        let hasWAL = Files.size(of: path + "-wal") ?? 0 > 0
        guard size >= pages * pageSize || (hasWAL && size % pageSize == 0) else {
            throw EngineError(
                code: FailureCode.corrupt,
                message: "the file is incomplete: it has \(size) of \(pages * pageSize) bytes")
        }
    }

    /// Checks the B-trees and the list of free pages. SQLite does this before it evaluates anything, so placeholders
    /// can take the place of the application's collations and functions.
    private func checkStructure() throws(EngineError) {
        sqlite3_collation_needed(self.handle, nil) { _, handle, _, name in
            sqlite3_create_collation(handle, name, SQLITE_UTF8, nil) { _, _, _, _, _ in 0 }
        }
        var keys: Set<DefinitionKey> = []
        while let obstacle = try self.obstacle(to: "PRAGMA quick_check(1)", hasPlaceholders: true),
            let key = DefinitionKey(missingIn: obstacle), keys.insert(key).inserted
        {
            self.addPlaceholder(for: key)
        }
    }

    /// Runs one of SQLite's checks, and throws an error if it finds damage.
    ///
    /// - Returns: The reason why SQLite cannot evaluate the schema, or `nil` if the check is complete.
    private func obstacle(to check: String, hasPlaceholders: Bool = false) throws(EngineError) -> String? {
        var rebuildable: [String]?
        do throws(EngineError) {
            try self.forEachRow(of: check) { row throws(EngineError) in
                // A violated constraint looks like "NULL value in t.a" or "non-INTEGER value in t.a".
                if row == "ok" || row.drop(while: { $0 != " " }).hasPrefix(" value in ") { return }
                // From 3.55 on, the quick check compares the keys of a table WITHOUT ROWID, which no placeholder can.
                if hasPlaceholders, row.hasPrefix("row not in PRIMARY KEY order for ") { return }
                rebuildable = rebuildable ?? (try? self.rebuildableIndexes()) ?? []
                // A name in a complaint only selects a suspect. An import checks the file again after the rebuild.
                let suspects: [String] = (rebuildable ?? []).filter { " \(row) ".contains(" \($0) ") }
                if !row.hasPrefix("***"), !suspects.isEmpty { return self.staleIndexes.formUnion(suspects) }
                let line = row.split(separator: "\n").first { !$0.hasPrefix("***") } ?? ""
                let problem = line.replacingControls(with: " ")
                let cause = self.definitions.isEmpty ? "" : ", or it was written with other functions or collations"
                let advice = row.hasPrefix("***") ? "" : "\(cause); REINDEX may repair it"
                throw EngineError(code: FailureCode.corrupt, quoting: "the database is damaged: \(problem)\(advice)")
            }
            return nil
        } catch {
            guard error.code == UInt64(SQLITE_ERROR) || error.code == FailureCode.tooBig else { throw error }
            return error.message
        }
    }
}

internal import CDqliteSQLite
internal import DqliteFiles
internal import DqliteProtocol

/// Tells the differences between versions of SQLite from damage (rule 78).
extension PlainDatabase {
    /// Returns the indexes whose entries depend on expressions, or all with ``reindexes``. Their expressions use only
    /// functions that every SQLite has, because rule 67 covers the other names.
    func rebuildableIndexes() throws(EngineError) -> [String] {
        // With a plain JOIN, SQLite reads `s` first, and lists the indexes of each table once for each index of any.
        let query = """
            SELECT i.name, ifnull(s.sql, ''), t.sql, EXISTS (SELECT 1 FROM pragma_table_xinfo(t.name) WHERE hidden = 2)
            FROM sqlite_schema AS t CROSS JOIN pragma_index_list(t.name) AS i
                CROSS JOIN sqlite_schema AS s ON s.type = 'index' AND s.name = i.name
            WHERE t.type = 'table' AND t.rootpage > 0 AND (\(self.reindexes ? 1 : 0) OR i.partial OR EXISTS (
                SELECT 1 FROM pragma_index_xinfo(i.name) AS c WHERE c.cid = -2
                    OR c.cid IN (SELECT cid FROM pragma_table_xinfo(t.name) WHERE hidden = 2)))
            """
        var names: [String] = []
        try self.forEachStep(of: query) { row in
            let texts: [String] = [row.text(1)] + (row.text(3) == "1" ? [row.text(2)] : [])
            let hasOtherName = texts.flatMap { SchemaText($0).definitions }.contains { key in
                self.definitions.record.versions[key] != nil
                    || Definitions.ofSQLite[key] != nil && !SQLiteVersion.alwaysHas(key)
            }
            if !hasOtherName { names.append(row.text(0)) }
        }
        return names
    }

    /// Describes ``staleIndexes``, or is `nil` if there are none.
    var staleness: String? {
        guard !self.staleIndexes.isEmpty else { return nil }
        let names = self.staleIndexes.sorted().map(\.debugDescription).joined(separator: ", ")
        return "SQLite \(SQLiteVersion.running) computes other values for the index \(names) than it contains; if "
            + "another version has built it, run REINDEX; otherwise, check its table; \(SQLiteVersion.advice)"
    }

    /// Throws an error if an index differs from its table in more than computed keys. Call this after the check.
    ///
    /// A rebuild would destroy the only evidence that the table has lost rows.
    func checkRowsOfIndexes() throws(EngineError) {
        // Another program may be writing the file.
        try self.run("BEGIN")
        defer { _ = try? self.run("ROLLBACK") }
        let names: Set<String>
        do throws(EngineError) { names = Set(try self.rebuildableIndexes()) } catch {
            guard error.code == UInt64(SQLITE_ERROR), self.staleIndexes.isEmpty else { throw error }
            return
        }
        for name in names.union(self.staleIndexes).sorted() {
            let isStale: Bool = self.staleIndexes.contains(name)
            var problem = "has other rows than"
            do throws(EngineError) {
                let index = try IndexRows(name, in: self)
                guard isStale || !self.uncheckedTables.contains(index.table.quoted(with: "'")) else { continue }
                if try index.hasRightCount(), try isStale ? index.differsOnlyInComputedKeys() : true { continue }
            } catch {
                guard error.code == UInt64(SQLITE_ERROR) || error.code == FailureCode.corrupt else { throw error }
                // Without a comparison, the result of SQLite's check stands.
                if !isStale, error.code != FailureCode.corrupt { continue }
                if error.code != FailureCode.corrupt { problem = "fails the check, and cannot be compared with" }
            }
            guard self.reindexes else {
                throw EngineError(
                    code: FailureCode.corrupt,
                    quoting: "the database may be damaged: the index \(name.debugDescription) \(problem) its "
                        + #"table; use another copy, or check the table and run "dqlite import --reindex""#)
            }
            self.staleIndexes.insert(name)
        }
    }

    /// Builds ``staleIndexes`` again in a copy of this database, which must then pass the check without exceptions.
    func rebuildStaleIndexes(in path: String) throws(EngineError) {
        guard !self.staleIndexes.isEmpty else { return }
        let copy = try PlainDatabase(
            path, options: "mode=rw", interruption: self.interruption, definitions: self.definitions)
        for index in self.staleIndexes.sorted() {
            do throws(EngineError) { try copy.run("REINDEX main.\(index.quoted())") } catch {
                throw EngineError(
                    code: error.code,
                    quoting: "SQLite \(SQLiteVersion.running) computes other values for the index "
                        + "\(index.debugDescription), and cannot rebuild it: \(error.message)")
            }
        }
        try copy.check()
        guard let index = copy.staleIndexes.min() else { return }
        throw EngineError(
            code: FailureCode.corrupt,
            quoting: "the database is damaged: it fails the check even after a rebuild of \(index.debugDescription)")
    }

    /// Explains an error of the check if this SQLite cannot parse a schema that a newer one has written.
    func newerSchema(causing error: EngineError) -> String? {
        let path = String(cString: sqlite3_db_filename(self.handle, "main"))
        // Each change of the first page records the version of its author there.
        guard error.isMalformedSchema, let bytes = try? OpenFile(path).bytes(96..<100),
            case let author = bytes.reduce(Int32(0), { $0 << 8 | Int32($1) }), author > sqlite3_libversion_number()
        else { return nil }
        return "SQLite \(SQLiteVersion.running) cannot read the schema that SQLite \(SQLiteVersion.text(author)) has "
            + "written (\(error.message)); use that version or a newer one"
    }
}

extension EngineError {
    /// SQLite has no code of its own for this.
    var isMalformedSchema: Bool {
        self.code == FailureCode.corrupt && self.message.hasPrefix("malformed database schema")
    }
}

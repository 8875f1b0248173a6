internal import CDqliteSQLite
internal import DqliteFiles
internal import DqliteProtocol

/// Tells the differences between versions of SQLite from damage (rule 78).
extension PlainDatabase {
    /// Returns the indexes whose entries depend on expressions, if these use only functions that every SQLite has.
    /// Rule 67 covers the other names.
    func computedIndexes() throws(EngineError) -> [String] {
        let query = """
            SELECT i.name, ifnull(s.sql, ''), t.sql, EXISTS (SELECT 1 FROM pragma_table_xinfo(t.name) WHERE hidden = 2)
            FROM sqlite_schema AS t CROSS JOIN pragma_index_list(t.name) AS i
                LEFT JOIN sqlite_schema AS s ON s.type = 'index' AND s.name = i.name
            WHERE t.type = 'table' AND t.rootpage > 0 AND (i.partial OR EXISTS (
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
        return "SQLite \(SQLiteVersion.running) computes other values for the index \(names) than the program that has "
            + "built it; an import or REINDEX rebuilds it; \(SQLiteVersion.advice)"
    }

    /// Builds ``staleIndexes`` again in a copy of this database.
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

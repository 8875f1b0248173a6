internal import CDqliteSQLite
internal import DqliteProtocol

extension PlainDatabase {
    /// The number of unknown definitions that the record of an imported file lists at most.
    private static let maximumUnknownCount = 100

    static func inMemory(_ definitions: Definitions = .none) throws(EngineError) -> PlainDatabase {
        try PlainDatabase("memory", options: "mode=memory", interruption: Interruption(), definitions: definitions)
    }

    /// Returns the names of the tables in which a virtual table keeps its data.
    static func tables(ofVirtualTable definition: String, _ definitions: Definitions) throws(EngineError) -> [String] {
        let database = try Self.inMemory(definitions)
        try database.run(definition)
        return try database.run(
            "SELECT name FROM sqlite_schema WHERE type = 'table' AND rootpage > 0 AND name <> 'sqlite_sequence'")
    }

    /// Returns all functions, collations, and modules of a connection without tables.
    func definedItems() throws(EngineError) -> Set<Definitions.Item> {
        var items: Set<Definitions.Item> = []
        try self.forEachStep(of: "PRAGMA function_list") { row in
            items.insert(
                Definitions.Item(
                    key: DefinitionKey(.function, row.text(0)), argumentCount: sqlite3_column_int(row.handle, 4),
                    isBuiltIn: sqlite3_column_int(row.handle, 1) != 0,
                    isDirectOnly: sqlite3_column_int(row.handle, 5) & SQLITE_DIRECTONLY != 0))
        }
        try self.forEachStep(of: "PRAGMA collation_list") { items.insert(.init(key: .init(.collation, $0.text(1)))) }
        try self.forEachStep(of: "PRAGMA module_list") { items.insert(.init(key: .init(.module, $0.text(0)))) }
        return items
    }

    /// Throws an error if a stored column does not match this connection's definitions. Call this after the check.
    func checkStoredColumns() throws(EngineError) {
        var tables: [(name: String, sql: String)] = []
        try self.forEachStep(of: "SELECT name, sql FROM sqlite_schema WHERE type = 'table'") {
            tables.append(($0.text(0), $0.text(1)))
        }
        let keys = Set(self.definitions.record.versions.keys)
        for (name, sql) in tables where !self.uncheckedTables.contains(name.quoted(with: "'")) {
            for check in StoredColumnCheck.all(ofTable: name, sql: sql, using: keys) {
                do throws(EngineError) {
                    if try self.run(check.query).isEmpty { continue }
                } catch {
                    guard error.code == UInt64(SQLITE_ERROR) else { throw error }
                    self.uncheckedTables.insert(name.quoted(with: "'"))
                    break
                }
                throw EngineError(
                    code: FailureCode.corrupt,
                    message: "\(check.problem); compute them again with an UPDATE, or give the node that version")
            }
        }
    }

    /// Hides the functions and collations with SQLite's names that tables and indexes use, if the node or the
    /// application may have replaced them. Returns `false` if there are none.
    func hideNamesOfSQLite(_ mayBeReplaced: (DefinitionKey) -> Bool) throws(EngineError) -> Bool {
        var keys: Set<DefinitionKey> = []
        _ = dqlite_sqlite3_set(self.handle, SQLITE_DBCONFIG_WRITABLE_SCHEMA, 1)
        defer { _ = try? self.run("PRAGMA writable_schema = RESET") }
        try self.forEachRow(of: "SELECT sql FROM sqlite_schema WHERE type IN ('table', 'index')") { sql in
            keys.formUnion(SchemaText(sql).definitions)
        }
        keys = keys.filter { key in
            key.kind != .module && Definitions.ofSQLite[key] != nil && !Definitions.reserved.contains(key)
                && (self.definitions.replacements.contains(key) || mayBeReplaced(key))
        }
        self.definitions = self.definitions.without(keys)
        self.doubtedNames = keys
        try self.definitions.remove(keys, from: self.handle)
        try Definitions.hide(keys, on: self.handle)
        return !keys.isEmpty
    }

    /// Defines a function or a collation that does nothing, so that SQLite accepts a schema which names it. Afterwards,
    /// the connection must not build indexes.
    func addPlaceholder(for key: DefinitionKey) {
        switch key.kind {
        case .function:
            sqlite3_create_function(
                self.handle, key.name, -1, SQLITE_UTF8 | SQLITE_DETERMINISTIC, nil, { _, _, _ in }, nil, nil)
        case .collation: sqlite3_create_collation(self.handle, key.name, SQLITE_UTF8, nil) { _, _, _, _, _ in 0 }
        case .module: break
        }
    }

    /// Returns the definitions on which the schema depends. Call this after ``checkStoredColumns()``, when the indexes
    /// and the columns are known to match this connection's versions. The version of all others is not known.
    func definitionRecord() throws(EngineError) -> DefinitionRecord {
        let (own, builtIn) = (self.definitions.record.versions, Set(Definitions.ofSQLite.keys))
        var record = DefinitionRecord()
        var missing = self.doubtedNames
        var virtualTables: [SchemaText] = []
        let objects = "SELECT sql, type IN ('table', 'index'), tbl_name FROM sqlite_schema WHERE sql NOT NULL"
        // An index can spell the name of its table in another case.
        let unchecked = Set(self.uncheckedTables.map { $0.lowercased() })
        try self.forEachStep(of: objects) { row in
            let isUnchecked = row.text(1) == "1" && unchecked.contains(row.text(2).quoted(with: "'").lowercased())
            let text = SchemaText(row.text(0))
            if text.virtualTable != nil { virtualTables.append(text) }
            for key in text.definitions {
                if let version = own[key] {
                    record.versions[key] = isUnchecked ? DefinitionRecord.unknown : record.versions[key] ?? version
                    continue
                }
                // Keywords and table-valued functions look like calls too.
                let (name, module) = (key.name, DefinitionKey(.module, key.name))
                let isOther =
                    builtIn.contains(module) || own[module] != nil || name.hasPrefix("pragma_")
                    || (name != "regexp" && sqlite3_keyword_check(name, Int32(clamping: name.utf8.count)) != 0)
                if !builtIn.contains(key), key.kind != .function || !isOther, name.utf8.count <= 255 {
                    missing.insert(key)
                }
            }
        }
        for key in try self.keysWithViolations(Set(record.versions.keys)) {
            record.versions[key] = DefinitionRecord.unknown
        }
        // With this version, no node connects such a table, not even before it has examined the module itself.
        for table in virtualTables {
            guard let module = try self.definitions.marks.markedModule(of: table, in: self.definitions) else {
                continue
            }
            record.versions[module] = DefinitionRecord.unknown
        }
        for key in missing.sorted().prefix(Self.maximumUnknownCount) { record.versions[key] = DefinitionRecord.unknown }
        if unchecked.isEmpty, (try? ComputedIndex.all(in: self))?.isEmpty == false { record.indexes = IndexRecord() }
        return record
    }

    /// Returns the definitions with which rows violate a constraint. That is no damage, but no proof either.
    private func keysWithViolations(_ keys: Set<DefinitionKey>) throws(EngineError) -> Set<DefinitionKey> {
        guard !keys.isEmpty else { return [] }
        let check = try ConstraintCheck(self, for: keys, of: self.definitions.record)
        var violated: Set<DefinitionKey> = []
        for table in check.tables where !check.keys(of: table).isEmpty && (try? check.checkRows(of: table)) == nil {
            violated.formUnion(check.keys(of: table))
        }
        for reference in check.references where (try? check.check(reference)) == nil {
            violated.formUnion(check.keys(of: reference.child).union(check.keys(of: reference.parent)))
        }
        return violated
    }

    func forEachStep(of sql: String, _ body: (PlainStatement) -> Void) throws(EngineError) {
        let statement = try PlainStatement(self, sql)
        while case let result = sqlite3_step(statement.handle), result != SQLITE_DONE {
            guard result == SQLITE_ROW else { throw self.error }
            body(statement)
        }
    }
}

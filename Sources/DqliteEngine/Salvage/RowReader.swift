internal import CDqliteSQLite
internal import DqliteProtocol

/// Lets SQLite decode the rows of single pages of a damaged database.
///
/// The reader replaces the schema with an empty one, and creates each table again. When SQLite reads the new root of a
/// table, it receives the page to decode instead. When it follows a long value to a lost page, it receives an error.
final class RowReader {
    /// A table whose pages can be decoded.
    struct Table {
        /// The quoted names of the values of a row. The rowid comes first, if there is one.
        let columns: [String]
        /// The same names without that of the rowid.
        let declaredColumns: ArraySlice<String>
        let hasRowID: Bool
        /// Why SQLite cannot create the table with its definitions, or `nil` if it can. The columns of such a table
        /// include the stored generated ones, because nothing can compute them again.
        let obstacle: String?
        fileprivate let root: Int
        fileprivate let select: PlainStatement
    }

    /// What SQLite's reads return.
    private final class Pages {
        let isLost: [Bool]
        var root = 0
        var content: [UInt8] = []

        init(isLost: [Bool]) { self.isLost = isLost }
    }

    /// The methods of the file, followed by what they need.
    private struct Methods {
        var table: sqlite3_io_methods
        let original: UnsafePointer<sqlite3_io_methods>
        let pages: Pages
    }

    private let database: PlainDatabase
    private let file: UnsafeMutablePointer<sqlite3_file>
    private let methods: UnsafeMutablePointer<Methods>
    /// The error that has led to each placeholder.
    private var placeholders: [DefinitionKey: String] = [:]

    /// - Parameter image: A temporary copy of the database, which the reader changes.
    init(_ image: PageFile, isLost: [Bool], definitions: Definitions) throws(EngineError) {
        for key in definitions.withheld where key.kind == .function && Definitions.ofSQLite[key] != nil {
            self.placeholders[key] = "no such function: \(key.name)"
        }
        var blank = Array("SQLite format 3\0".utf8) + [16, 0, 1, 1, 0, 64, 32, 32]
        blank += Array(repeating: 0, count: PageFile.pageSize - blank.count)
        // Set the schema format to 4 and the text encoding to UTF-8. Then make page 1 an empty leaf of a table, whose
        // cell content starts at offset 4096.
        (blank[47], blank[59], blank[100], blank[105]) = (4, 1, 13, 16)
        try image.write(blank, number: 1)
        let database = try PlainDatabase(
            image.path, options: "mode=rw", interruption: .init(), definitions: definitions)
        for pragma in ["locking_mode = EXCLUSIVE", "journal_mode = MEMORY", "synchronous = OFF", "mmap_size = 0"] {
            try database.run("PRAGMA \(pragma)")
        }
        var opened: UnsafeMutablePointer<sqlite3_file>?
        sqlite3_file_control(database.handle, "main", SQLITE_FCNTL_FILE_POINTER, &opened)
        guard let file = opened, let original = file.pointee.pMethods else { throw database.error }
        var table = original.pointee
        table.xRead = { file, bytes, count, offset in
            let methods = UnsafeRawPointer(file!.pointee.pMethods!).assumingMemoryBound(to: Methods.self).pointee
            let (pages, number) = (methods.pages, Int(offset) / PageFile.pageSize + 1)
            if number == pages.root, Int(count) == pages.content.count {
                bytes!.copyMemory(from: pages.content, byteCount: Int(count))
                return SQLITE_OK
            }
            if number > 1, number <= pages.isLost.count, pages.isLost[number - 1] { return SQLITE_CORRUPT }
            return methods.original.pointee.xRead(file, bytes, count, offset)
        }
        self.database = database
        self.file = file
        self.methods = .allocate(capacity: 1)
        self.methods.initialize(to: Methods(table: table, original: original, pages: Pages(isLost: isLost)))
        file.pointee.pMethods = UnsafeRawPointer(self.methods).assumingMemoryBound(to: sqlite3_io_methods.self)
    }

    deinit {
        self.file.pointee.pMethods = self.methods.pointee.original
        self.methods.deinitialize(count: 1)
        self.methods.deallocate()
    }

    /// Creates a table with its original statement.
    func table(_ name: String, sql: String) throws(EngineError) -> Table {
        let obstacle = try self.create(sql)
        let text = name.quoted(with: "'")
        let all = try self.database.run("SELECT name FROM pragma_table_xinfo(\(text))").map { $0.lowercased() }
        let kinds = obstacle == nil ? "0" : "0, 3"
        var columns = try self.database.run("SELECT name FROM pragma_table_xinfo(\(text)) WHERE hidden IN (\(kinds))")
        let hasRowID = try self.database.number("SELECT wr FROM pragma_table_list(\(text))") == 0
        let alias = hasRowID ? ["rowid", "_rowid_", "oid"].first { !all.contains($0) } : nil
        if let alias { columns.insert(alias, at: 0) }
        columns = columns.map { $0.quoted() }
        // Force a scan of the table's own B-tree. Otherwise, SQLite may read one of the empty indexes.
        let key = try self.database.run("SELECT name FROM pragma_index_list(\(text)) WHERE origin = 'pk'").first ?? ""
        let source = name.quoted() + (hasRowID ? " NOT INDEXED" : " INDEXED BY \(key.quoted())")
        return Table(
            columns: columns, declaredColumns: columns.dropFirst(alias == nil ? 0 : 1), hasRowID: hasRowID,
            obstacle: obstacle,
            root: try self.database.number(
                "SELECT rootpage FROM sqlite_schema WHERE type = 'table' AND name = \(text)"),
            select: try PlainStatement(self.database, "SELECT \(columns.joined(separator: ", ")) FROM \(source)"))
    }

    /// Runs CREATE TABLE with placeholders for missing definitions, and returns SQLite's error about one of these.
    private func create(_ sql: String) throws(EngineError) -> String? {
        let named = SchemaText(sql).definitions
        while true {
            do throws(EngineError) {
                try self.database.run(sql)
                return self.placeholders.keys.filter(named.contains).min().flatMap { self.placeholders[$0] }
            } catch {
                guard let key = DefinitionKey(missingIn: error.message), self.placeholders[key] == nil else {
                    throw error
                }
                self.placeholders[key] = error.message
                self.database.addPlaceholder(for: key)
            }
        }
    }

    /// Creates a table with the columns `c1`, `c2`, and so on, for rows whose definition is not known.
    func table(width: Int, hasRowID: Bool) throws(EngineError) -> Table {
        let name = "sqlite_rows_\(try self.database.number("PRAGMA schema_version"))"
        let columns = (1...width).map { "c\($0)" }.joined(separator: ", ")
        // This permits the reserved name, which no table of the database has.
        try self.database.run("PRAGMA writable_schema = ON")
        defer { _ = try? self.database.run("PRAGMA writable_schema = OFF") }
        return try self.table(
            name, sql: "CREATE TABLE \(name) (\(columns)" + (hasRowID ? ")" : ", PRIMARY KEY (c1)) WITHOUT ROWID"))
    }

    /// Calls `body` with each intact row of a page. Returns the number of the other rows.
    func forEachRow(
        in page: BTreePage, of table: Table, _ body: (PlainStatement) throws(EngineError) -> Void
    ) throws(EngineError) -> Int {
        let pages = self.methods.pointee.pages
        var (position, lost) = (0, 0)
        // SQLite stops at the first damaged row. So present the page again without the rows up to that one, until all
        // rows have been read or counted as lost.
        while position < page.rowCount {
            pages.root = table.root
            pages.content = page.leaf(from: position)
            // Drop the previous content of the root from SQLite's cache.
            sqlite3_db_release_memory(self.database.handle)
            defer { sqlite3_reset(table.select.handle) }
            var result = sqlite3_step(table.select.handle)
            while result == SQLITE_ROW {
                try body(table.select)
                position += 1
                result = sqlite3_step(table.select.handle)
            }
            guard [SQLITE_DONE, SQLITE_CORRUPT, SQLITE_TOOBIG].contains(result) else { throw self.database.error }
            if position < page.rowCount { (position, lost) = (position + 1, lost + 1) }
        }
        return lost
    }
}

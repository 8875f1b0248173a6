internal import CDqliteSQLite
internal import DqliteProtocol

/// Copies the intact rows of a damaged database to a new one, and builds its indexes again.
package struct RowSalvage {
    /// A row of `sqlite_schema`.
    private struct Object {
        let type: String
        let name: String
        let sql: String
        var tree: DamagedPages.Tree?
        /// The definition with which the rows are read, or `nil` if the object has none to copy.
        var table: RowReader.Table?
    }

    private var pages: DamagedPages
    private let reader: RowReader
    private let output: PlainDatabase
    private var objects: [Object] = []
    private var hasWholeSchema = true
    /// The line of the report for each incomplete table, by its lowercase name.
    private var incomplete: [String: String] = [:]
    private var losses: [String] = []

    /// Writes the new database. Returns one line for each thing that it lacks.
    ///
    /// - Parameters:
    ///   - image: A temporary copy of the damaged database, which this method changes.
    ///   - isLost: Whether each page is known to be damaged, starting with page 1.
    ///   - isVerified: Whether all other pages are known to be intact.
    package static func copy(
        _ image: PageFile, isLost: [Bool], isVerified: Bool, to path: String, definitions: Definitions = .none
    ) throws(EngineError) -> [String] {
        let pages = DamagedPages(image, isLost: isLost, isVerified: isVerified)
        var salvage = RowSalvage(
            pages: pages, reader: try RowReader(image, isLost: isLost, definitions: definitions),
            output: try PlainDatabase(path, options: "mode=rwc", interruption: .init(), definitions: definitions))
        try salvage.run()
        return salvage.incomplete.values.sorted() + salvage.losses
    }

    private init(pages: DamagedPages, reader: RowReader, output: PlainDatabase) {
        self.pages = pages
        self.reader = reader
        self.output = output
    }

    private mutating func run() throws(EngineError) {
        try self.readSchema()
        let orphans = self.adopt(self.pages.orphans())
        for pragma in ["page_size = 4096", "synchronous = OFF", "foreign_keys = OFF", "ignore_check_constraints = ON"] {
            try self.output.run("PRAGMA \(pragma)")
        }
        try self.output.run("BEGIN")
        for (pragma, offset) in [("user_version", 60), ("application_id", 68)] {
            let value = Int32(truncatingIfNeeded: self.pages.first?.number(at: offset, size: 4) ?? 0)
            try self.output.run("PRAGMA \(pragma) = \(value)")
        }
        for object in self.objects where object.table != nil && object.name != "sqlite_sequence" {
            try self.createTable(object)
            try self.copyRows(of: object)
        }
        // SQLite has created this table, and has filled it with the highest rowids that remain.
        if let sequence = self.objects.first(where: { $0.name == "sqlite_sequence" }),
            try self.output.number("SELECT count(*) FROM sqlite_schema WHERE name = 'sqlite_sequence'") > 0
        {
            if sequence.tree?.lostPages == 0 {
                try self.output.run("DELETE FROM sqlite_sequence")
                try self.copyRows(of: sequence)
            } else {
                self.losses.append("the counters of AUTOINCREMENT are lost, so the rowids of deleted rows can return")
            }
        }
        // A full-text index can read from a view, and triggers must not run before the end.
        for type in ["index", "view", "table", "trigger"] {
            for object in self.objects where object.type == type && !object.sql.isEmpty {
                if type != "table" {
                    try self.attempt(object) { (salvage) throws(EngineError) in try salvage.output.run(object.sql) }
                } else if object.tree == nil {
                    try self.attempt(object) { (salvage) throws(EngineError) in try salvage.addVirtualTable(object) }
                }
            }
        }
        try self.save(orphans)
        try self.output.run("COMMIT")
    }

    /// Creates a table. If it needs a missing function or collation, it gets only the names of its columns, because an
    /// index in a wrong order would be damaged.
    private mutating func createTable(_ object: Object) throws(EngineError) {
        guard let table = object.table, let obstacle = table.obstacle else {
            try self.output.run(object.sql)
            return
        }
        try self.output.run("CREATE TABLE \(object.name.quoted()) (\(table.declaredColumns.joined(separator: ", ")))")
        self.losses.append("table \(object.name.quoted()) is saved without its types and constraints: \(obstacle)")
    }

    /// Runs `body`. If SQLite rejects a statement, undoes all of them, and reports that the object is left out.
    private mutating func attempt(_ object: Object, _ body: (inout Self) throws(EngineError) -> Void)
        throws(EngineError)
    {
        try self.output.run("SAVEPOINT attempt")
        do throws(EngineError) {
            try body(&self)
        } catch {
            guard [SQLITE_ERROR, SQLITE_CONSTRAINT, SQLITE_CORRUPT].contains(CInt(clamping: error.code)) else {
                throw error
            }
            try self.output.run("ROLLBACK TO attempt")
            self.losses.append("\(object.type) \(object.name.quoted()) is left out: \(error.message)")
        }
        try self.output.run("RELEASE attempt")
    }

    // MARK: Finding the pages

    private mutating func readSchema() throws(EngineError) {
        let schema = self.pages.tree(at: 1, isIndex: false)
        var rows: [(object: Object, root: Int)] = []
        let lostRows = try self.forEachRow(in: schema.pages, of: try self.reader.table(width: 5, hasRowID: true)) {
            row in
            rows.append((Object(type: row.text(1), name: row.text(2), sql: row.text(5)), Int(row.text(4)) ?? 0))
        }
        if let loss = Self.loss(pages: schema.lostPages, rows: lostRows) {
            self.hasWholeSchema = false
            self.losses.append("the schema lacks \(loss), so tables, indexes, views, or triggers may be missing")
        }
        for (row, root) in rows where row.sql.isEmpty || row.sql.hasPrefix("CREATE ") {
            var object = row
            // ANALYZE can compute the statistics again.
            if object.type == "table", root != 0, !object.name.hasPrefix("sqlite_stat") {
                do throws(EngineError) {
                    object.table =
                        object.name == "sqlite_sequence"
                        ? try self.reader.table(width: 2, hasRowID: true)
                        : try self.reader.table(object.name, sql: object.sql)
                } catch {
                    guard error.code == UInt64(SQLITE_ERROR) else { throw error }
                    self.incomplete[object.name.lowercased()] =
                        "table \(object.name.quoted()) is left out: \(error.message)"
                }
            }
            let isIndex = object.type == "index" ? true : object.table.map { !$0.hasRowID }
            if root != 0 { object.tree = self.pages.tree(at: root, isIndex: isIndex) }
            self.objects.append(object)
        }
    }

    /// Adds pages without a parent to their tree, if only one tree can have lost them. Returns the others, unless they
    /// can only belong to indexes.
    private mutating func adopt(_ orphans: [DamagedPages.Tree]) -> [DamagedPages.Tree] {
        var adopters: Set<Int> = []
        let others = orphans.filter { orphan in
            guard self.hasWholeSchema else { return true }
            let owners = self.objects.indices.filter { position in
                guard let tree = self.objects[position].tree else { return false }
                return tree.mayHaveOrphans && (tree.isIndex == nil || tree.isIndex == orphan.isIndex)
            }
            guard owners.contains(where: { self.objects[$0].table != nil }) else { return false }
            guard owners.count == 1, self.pages.knowsFreePages else { return true }
            self.objects[owners[0]].tree?.pages += orphan.pages
            self.objects[owners[0]].tree?.lostPages += orphan.lostPages
            adopters.insert(owners[0])
            return false
        }
        // If the only lost page of a table with rowids had children, it contained no rows.
        for position in adopters where self.pages.hasLocatedAllDamage {
            guard let tree = self.objects[position].tree, tree.isIndex == false, tree.lostPages == 1 else { continue }
            self.objects[position].tree?.lostPages = 0
        }
        return others
    }

    // MARK: Copying rows

    /// Returns the number of rows that are damaged.
    private func forEachRow(
        in numbers: [UInt32], of table: RowReader.Table, _ body: (PlainStatement) throws(EngineError) -> Void
    ) throws(EngineError) -> Int {
        var lost = 0
        for number in numbers {
            guard let page = self.pages.page(Int(number)) else {
                throw EngineError(code: FailureCode.inputOutput, message: "cannot read page \(number) of the copy")
            }
            lost += try self.reader.forEachRow(in: page, of: table, body)
        }
        return lost
    }

    /// Runs an INSERT statement for each row. Returns the numbers of saved and damaged rows.
    private func insert(
        _ sql: String, pages: [UInt32], of table: RowReader.Table
    ) throws(EngineError) -> (saved: Int, lost: Int) {
        let insert = try PlainStatement(self.output, sql)
        var (saved, rejected) = (0, 0)
        let lost = try self.forEachRow(in: pages, of: table) { (row) throws(EngineError) in
            if try insert.insert(row) { saved += 1 } else { rejected += 1 }
        }
        return (saved, lost + rejected)
    }

    private static func parameters(_ table: RowReader.Table) -> String {
        table.columns.map { _ in "?" }.joined(separator: ", ")
    }

    private mutating func copyRows(of object: Object, conflict: String = "ABORT") throws(EngineError) {
        guard let table = object.table, let tree = object.tree else { return }
        let columns = object.name == "sqlite_sequence" ? ["rowid", "name", "seq"] : table.columns
        let target = "\(object.name.quoted()) (\(columns.joined(separator: ", ")))"
        let (saved, lost) = try self.insert(
            "INSERT OR \(conflict) INTO \(target) VALUES (\(Self.parameters(table)))", pages: tree.pages, of: table)
        self.incomplete[object.name.lowercased()] = Self.loss(pages: tree.lostPages, rows: lost).map {
            "table \(object.name.quoted()) has \(counted(saved, "row")), and lacks \($0)"
        }
    }

    private static func loss(pages: Int, rows: Int) -> String? {
        let parts =
            (pages > 0 ? ["the content of \(counted(pages, "damaged page"))"] : [])
            + (rows > 0 ? ["\(counted(rows, "row")) with a damaged value"] : [])
        return parts.isEmpty ? nil : parts.joined(separator: " and ")
    }

    /// Saves the rows whose table is not known.
    private mutating func save(_ orphans: [DamagedPages.Tree]) throws(EngineError) {
        let numbers = orphans.flatMap(\.pages)
        guard let widest = numbers.compactMap({ self.pages.page(Int($0))?.width }).max() else { return }
        let width = max(1, min(widest, Int(sqlite3_limit(self.output.handle, SQLITE_LIMIT_COLUMN, -1)) - 2))
        var name = "lost_and_found"
        while self.objects.contains(where: { $0.name.lowercased() == name }) { name += "_" }
        let columns = (1...width).map { "c\($0)" }.joined(separator: ", ")
        try self.output.run("CREATE TABLE \(name) (root, id, \(columns))")
        var (saved, lost) = (0, 0)
        for hasRowID in [true, false] {
            let table = try self.reader.table(width: width, hasRowID: hasRowID)
            for orphan in orphans where orphan.isIndex == !hasRowID {
                let values = "\(orphan.root), \(hasRowID ? "" : "NULL, ")\(Self.parameters(table))"
                let counts = try self.insert("INSERT INTO \(name) VALUES (\(values))", pages: orphan.pages, of: table)
                (saved, lost) = (saved + counts.saved, lost + counts.lost)
            }
        }
        self.losses.append(
            "table \(name.quoted()) has \(counted(saved, "row")) from \(counted(numbers.count, "intact page")) whose "
                + "table is not known" + (self.pages.knowsFreePages ? "" : "; it may include deleted rows")
                + (Self.loss(pages: orphans.reduce(0) { $0 + $1.lostPages }, rows: lost).map { "; it lacks \($0)" }
                    ?? ""))
    }

    // MARK: Virtual tables

    /// Adds a virtual table, whose data is in ordinary tables that are already copied. If they are incomplete, only a
    /// full-text index can be built again.
    private mutating func addVirtualTable(_ object: Object) throws(EngineError) {
        let sql = object.sql.lowercased()
        let isFullText = sql.contains(/\susing\s+\W?fts[345]\b/)
        let tables = self.objects.filter { $0.table != nil }
        let prefix = object.name.lowercased() + "_"
        let known = try? PlainDatabase.tables(ofVirtualTable: object.sql, self.output.definitions).map {
            $0.lowercased()
        }
        let parts = known ?? tables.map { $0.name.lowercased() }.filter { $0.hasPrefix(prefix) }
        // Such an index refers to another table, or to a view of other tables.
        let hasOtherContent = isFullText && sql.contains(/content\s*=\s*(?!''|"")\S/)
        let isIntact =
            parts.allSatisfy { part in
                self.incomplete[part] == nil && tables.contains { $0.name.lowercased() == part }
            }
            && (!hasOtherContent || self.incomplete.isEmpty)
        if isIntact {
            let (name, text) = (object.name.quoted(with: "'"), object.sql.quoted(with: "'"))
            try self.output.run("PRAGMA writable_schema = ON")
            try self.output.run("INSERT INTO sqlite_schema VALUES ('table', \(name), \(name), 0, \(text))")
            try self.output.run("PRAGMA writable_schema = RESET")
            return
        }
        guard isFullText, known != nil else {
            throw EngineError(code: FailureCode.corrupt, message: "the tables that store its data are incomplete")
        }
        for part in tables where parts.contains(part.name.lowercased()) {
            try self.output.run("DROP TABLE \(part.name.quoted())")
        }
        try self.output.run(object.sql)
        let sources = parts.filter { $0 == prefix + "content" || $0 == prefix + "config" }
        for part in tables where sources.contains(part.name.lowercased()) {
            try self.copyRows(of: part, conflict: "REPLACE")
        }
        try self.output.run("INSERT INTO \(object.name.quoted()) (\(object.name.quoted())) VALUES ('rebuild')")
        for part in parts where !sources.contains(part) { self.incomplete[part] = nil }
    }
}

import DqliteClient
import DqliteNode
import DqliteSQL

/// The command `.dump`, which prints the SQL that creates one state of the database.
struct DatabaseDump {
    private let formatter: CellFormatter
    private let hasSchema: Bool
    /// Patterns of `LIKE` for the tables.
    private let patterns: [String]
    /// The name of a new table that gets only the rows of the dumped one, or `nil` for an ordinary dump.
    private var copy: String?
    private let work: WorkProgress
    /// The printed rows, and the number of all, or zero if it is not known.
    private var rows: (done: Int, total: Int) = (0, 0)
    private var output: [UInt8] = []

    init(arguments: [String], formatter: CellFormatter, work: WorkProgress) throws(ScriptFailure) {
        var patterns: [String] = arguments.filter { $0 != "--data-only" }
        self.hasSchema = patterns.count == arguments.count
        if self.hasSchema, patterns.count == 3, let flag = patterns.dropLast().firstIndex(of: "--as") {
            self.copy = patterns[flag + 1]
            patterns.removeSubrange(flag...flag + 1)
        }
        guard !patterns.contains(where: { $0.hasPrefix("--") }) else {
            throw ScriptFailure("write .dump [--data-only] [PATTERN…], or .dump --as NAME TABLE")
        }
        self.formatter = formatter
        self.patterns = patterns
        self.work = work
    }

    /// After an error, the output lacks its COMMIT, so that nobody can load a part of it by mistake.
    func run(in session: ShellSession) async throws(ScriptFailure) {
        var dump = self
        try await session.atomically(writes: false) { () async throws(ScriptFailure) in
            try await dump.print(in: session)
        }
    }

    private mutating func print(in session: ShellSession) async throws(ScriptFailure) {
        let objects = try await session.texts(self.listing)
        guard !objects.isEmpty || self.patterns.isEmpty else { throw ScriptFailure("no table matches the pattern") }
        if let copy = self.copy { return try await self.print(copy, of: objects, in: session) }
        try await self.countRows(of: objects, in: session)
        if self.hasSchema { try self.add("PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;") }
        var hasVirtualTable = false
        for object in objects {
            let (name, sql, columns) = (object[0], object[1], object[2])
            let isVirtual = sql.hasPrefix("CREATE VIRTUAL TABLE")
            if self.hasSchema {
                if isVirtual, !hasVirtualTable { try self.add("PRAGMA writable_schema=ON;") }
                if isVirtual { hasVirtualTable = true }
                try self.add(isVirtual ? Self.virtualTable(name, sql) : Self.definition(name, sql))
            }
            if !columns.isEmpty { try await self.printRows(of: name, into: name, columns: columns, in: session) }
        }
        if hasVirtualTable { try self.add("PRAGMA writable_schema=OFF;") }
        if self.hasSchema { try self.add("COMMIT;") }
        try self.flush()
    }

    /// Prints a table without types and constraints, so that it keeps each value as it is.
    private mutating func print(_ copy: String, of objects: [[String]], in session: ShellSession)
        async throws(ScriptFailure)
    {
        guard let table = objects.first(where: { $0[0].lowercased() == self.patterns[0].lowercased() }),
            !table[2].isEmpty
        else { throw ScriptFailure("--as needs the whole name of an ordinary table") }
        try await self.countRows(of: [table], in: session)
        try self.add("BEGIN TRANSACTION;\nCREATE TABLE \(SQLLiteral.name(copy))(\(table[2]));")
        try await self.printRows(of: table[0], into: copy, columns: table[2], in: session)
        try self.add("COMMIT;")
        try self.flush()
    }

    /// Finds the total for the progress, unless the database is so small that its dump ends before there is one.
    private mutating func countRows(of objects: [[String]], in session: ShellSession) async throws(ScriptFailure) {
        func number(_ sql: String) async throws(ScriptFailure) -> Int {
            try await session.texts(DqliteQuery(unsafeSQL: "SELECT CAST((\(sql)) AS TEXT)")).first.flatMap {
                Int($0[0])
            }
                ?? 0
        }
        guard try await number("SELECT * FROM pragma_page_count") > 2500 else { return }
        self.work.report("Counting the rows")
        for table in objects where !table[2].isEmpty {
            self.rows.total += try await number("SELECT count(*) FROM main.\(SQLLiteral.name(table[0]))")
        }
    }

    /// The name and the SQL of each object, and the list of its columns if it has rows to print. Other tables contain
    /// the data of a virtual one.
    ///
    /// Tables come first, so that their rows run no triggers. `sqlite_sequence` exists only after the others.
    private var listing: DqliteQuery {
        let matches = (self.patterns.isEmpty ? ["%"] : self.patterns).map { pattern in
            """
            tbl_name LIKE \(SQLLiteral.string(pattern)) OR EXISTS (
                SELECT 1 FROM main.sqlite_schema AS v WHERE v.name LIKE \(SQLLiteral.string(pattern))
                AND v.sql LIKE 'CREATE VIRTUAL%' AND substr(o.name, 1, length(v.name) + 1) = v.name || '_'
                AND o.name IN (SELECT name FROM pragma_table_list WHERE type = 'shadow'))
            """
        }
        return DqliteQuery(
            unsafeSQL: """
                SELECT name, sql, CASE WHEN type = 'table' AND sql NOT GLOB 'CREATE VIRTUAL TABLE*' THEN (
                    SELECT group_concat(printf('"%w"', c.name)) FROM pragma_table_xinfo(o.name, 'main') AS c
                    WHERE hidden = 0) END
                FROM main.sqlite_schema AS o
                WHERE sql NOT NULL AND (name NOT GLOB 'sqlite_*' OR name = 'sqlite_sequence')
                AND (\(matches.joined(separator: " OR "))) ORDER BY type != 'table', name = 'sqlite_sequence', rowid
                """)
    }

    /// CREATE VIRTUAL TABLE would also create the tables with its data, which the dump contains.
    private static func virtualTable(_ name: String, _ sql: String) -> String {
        let (name, sql) = (SQLLiteral.string(name), SQLLiteral.string(sql))
        return "INSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql)VALUES('table',\(name),\(name),0,\(sql));"
    }

    private static func definition(_ name: String, _ sql: String) -> String {
        if name == "sqlite_sequence" { return "DELETE FROM sqlite_sequence;" }
        let scanner = SQLCursor(after: sql)
        let end = scanner.isInLineComment ? "\n;" : scanner.isInComment ? "*/;" : ";"
        // The tables of a virtual table have such names, and may exist already.
        let start = "CREATE TABLE "
        guard sql.hasPrefix(start + "'") || sql.hasPrefix(start + "\"") else { return sql + end }
        return start + "IF NOT EXISTS " + sql.dropFirst(start.count) + end
    }

    private mutating func printRows(of table: String, into target: String, columns: String, in session: ShellSession)
        async throws(ScriptFailure)
    {
        let name = SQLLiteral.name(table)
        let start = Array("INSERT INTO \(SQLLiteral.name(target)) VALUES(".utf8)
        // An index could return the rows in another order than that of their row IDs.
        let query = DqliteQuery(unsafeSQL: "SELECT \(columns) FROM main.\(name) NOT INDEXED")
        try await session.forEachRow(of: query) { row throws(ScriptFailure) in
            start.withUnsafeBufferPointer { self.output.append(bytes: $0) }
            for cell in row {
                if cell.columnIndex > 0 { self.output.append(UInt8(ascii: ",")) }
                SQLLiteral.append(cell, to: &self.output)
            }
            self.rows.done += 1
            try self.add(");")
        }
    }

    private mutating func add(_ line: String) throws(ScriptFailure) {
        self.output.append(text: line)
        self.output.append(ascii: "\n")
        if self.output.count >= 64 << 10 { try self.flush() }
    }

    private mutating func flush() throws(ScriptFailure) {
        defer { self.output.removeAll(keepingCapacity: true) }
        self.work.report("Printing the rows", done: self.rows.done, of: self.rows.total, countsRows: true)
        try StandardStreams.output(self.formatter.lines(self.output))
    }
}

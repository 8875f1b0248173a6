/// Applies migrations to an empty database, in the same way as the application later applies them to the real one.
struct MigrationRunner {
    let database: Database
    private(set) var migrations: [Migration] = []
    /// Views and foreign keys that refer to something that does not exist, with the migration that caused this. A later
    /// migration can still repair them.
    private var unresolved: [String: (migration: String, file: SourceFile, mistake: Mistake)] = [:]
    private var columnDefaults = ColumnDefaults()
    var limits = MigrationLimits()
    var losses = RebuildLosses()
    private var strings = QuotedStrings()
    /// The name of the migration that is running.
    private var name = ""

    /// A migration, as the generated program contains it.
    struct Migration {
        var name: String
        /// The checksum of the file, or `nil` if it is that of ``sql``.
        var checksum: String?
        var schedule: MigrationFile.Schedule
        var sql: String
        var source: SourceFile
    }

    /// The limits of a node for the size of a statement, and for the depth of an expression in a definition.
    private static let maximumStatementSize = 15 << 20
    private static let maximumDefinitionDepth: Int32 = 100
    static let rowKeywords: [StaticString] = ["INSERT", "REPLACE", "UPDATE", "DELETE", "WITH"]

    init(_ database: Database, computingRows: Bool = true) {
        self.database = database
        database.computesRows = computingRows
        database.becomeDefensive()
    }

    /// Applies migrations in order. Stops at the first mistake, because later migrations can depend on the one that
    /// failed.
    ///
    /// - Returns: `true` if all migrations were applied.
    mutating func run(_ files: [MigrationFile], _ diagnostics: inout Diagnostics) -> Bool {
        // A default can be the reason why a migration fails.
        defer { self.columnDefaults.report(self.database, &diagnostics) }
        for file in files {
            ErrorOutput.begin(file.source, at: 0)
            do throws(Mistake) { try self.apply(file, &diagnostics) } catch {
                diagnostics.error(file.source, error.offset, error.message)
            }
            if diagnostics.hasMistakes { return false }
        }
        self.losses.report(&diagnostics)
        // SQLite accepts these mistakes, so applied migrations can have them. Statements fail if they depend on one.
        for (key, problem) in self.unresolved.sorted(by: { $0.key < $1.key }) {
            diagnostics.finding(
                problem.file, problem.mistake.offset, problem.mistake.message, key: problem.migration + " broken")
            // The columns of such a view are unknown.
            if key.hasPrefix("view ") { try? self.database.run("DROP VIEW \(Schema.quoted(String(key.dropFirst(5))))") }
        }
        return true
    }

    private mutating func apply(_ file: MigrationFile, _ diagnostics: inout Diagnostics) throws(Mistake) {
        self.name = file.name
        var script = try MigrationScript(file, &diagnostics)
        guard !diagnostics.hasMistakes else { return }
        let sql = script.sql
        try self.located(sql, at: 0) { () throws(SQLError) in
            try self.losses.begin(sql, self.database)
            try self.database.run("BEGIN")
        }
        for part in script.parts {
            // With a zero at the end, SQLite does not copy the rest of the text for each statement.
            let start = sql.offset(part.lowerBound)
            let text = Array(sql.file.bytes[start..<sql.tokens[part.upperBound - 1].range.upperBound]) + [0]
            var first = part.lowerBound
            while first < part.upperBound {
                if sql.isSymbol(first, ";") {
                    first += 1
                } else if let end = try script.omitStatement(first..<part.upperBound, self.database, &diagnostics) {
                    first = end
                } else {
                    let rest = text[(sql.offset(first) - start)...]
                    first = try self.run(rest, sql, first..<part.upperBound, &diagnostics)
                    if !sql.isSymbol(first - 1, ";") { script.terminateStatement(at: first - 1) }
                }
            }
        }
        let mismatches = try self.checkForeignKeys(sql)
        try self.located(sql, at: 0) { () throws(SQLError) in
            try self.endSession()
            try self.findUnresolved(sql, mismatches: mismatches)
        }
        self.losses.end(sql, parts: script.parts, self.database)
        for string in self.strings.end(sql, self.database) {
            diagnostics.finding(
                sql.file, string.offset, string.message + "; correct the name, or use single quotes",
                key: file.name + " quoted")
        }
        let text = script.text
        self.migrations.append(
            Migration(
                name: file.name, checksum: script.checksum == MigrationScript.checksum(text) ? nil : script.checksum,
                schedule: file.schedule, sql: text, source: file.source))
    }

    /// Runs the first statement in `text`, which has the given tokens. Returns the index of the token after it.
    private mutating func run(
        _ text: ArraySlice<UInt8>, _ sql: SQLText, _ tokens: Range<Int>, _ diagnostics: inout Diagnostics
    ) throws(Mistake) -> Int {
        let (first, start) = (tokens.lowerBound, sql.offset(tokens.lowerBound))
        ErrorOutput.begin(sql.file, at: start)
        let depth = sql.isWord(first, in: ["CREATE", "ALTER"]) ? Self.maximumDefinitionDepth : 1000
        let (statement, length) = try self.located(sql, at: start) { () throws(SQLError) in
            try self.database.withExpressionDepth(depth) { () throws(SQLError) in try self.database.prepareFirst(text) }
        }
        let end = tokens.dropFirst().first { sql.offset($0) >= start + length } ?? tokens.upperBound
        guard length <= Self.maximumStatementSize else {
            throw Mistake(start, "a statement in a migration can have at most 15 MiB; split it into several statements")
        }
        if statement?.parameterCount ?? 0 > 0 {
            throw Mistake(
                sql.offset((first..<end).first(where: sql.isParameter) ?? first), "a migration cannot have parameters")
        }
        if sql.isWord(first, "ALTER"), let reason = self.reasonToNeedEmptyTable(sql.file.text(start..<start + length)) {
            diagnostics.finding(sql.file, start, "\(reason), if the table has rows", key: self.name + " rows")
        }
        if let statement {
            self.strings.check(sql, first..<end, self.database)
            try self.located(sql, at: start) { () throws(SQLError) in
                try self.run(statement, changesRows: sql.isWord(first, in: Self.rowKeywords) && !statement.isReadOnly)
                if !self.database.computesRows, let table = Self.tableOfQuery(sql, first..<end) {
                    try self.database.run("DELETE FROM \(table)")
                }
            }
        }
        if sql.isWord(first, in: ["CREATE", "ALTER"]) {
            self.columnDefaults.check(sql, first..<end, of: self.name, self.database)
        }
        return end
    }

    private func run(_ statement: Statement, changesRows: Bool) throws(SQLError) {
        guard self.database.computesRows || !changesRows else { return }
        let calls = self.database.standInCalls
        do throws(SQLError) {
            try self.limits.run(in: self.database) { () throws(SQLError) in
                // Like a node, run a query only up to its first row.
                while try statement.step(), !statement.isReadOnly {}
            }
        } catch {
            guard !self.database.computesRows, statement.isReadOnly, self.database.standInCalls > calls else {
                throw error
            }
        }
    }

    /// Returns the name in `CREATE TABLE name AS SELECT`, which makes rows too, or `nil` for other statements.
    private static func tableOfQuery(_ sql: SQLText, _ tokens: Range<Int>) -> String? {
        let head = tokens.prefix { !sql.isSymbol($0, "(") }
        guard sql.isWord(tokens.lowerBound, "CREATE"),
            head.prefix(3).dropFirst().contains(where: { sql.isWord($0, "TABLE") }),
            let keyword = head.first(where: { sql.isWord($0, "AS") })
        else { return nil }
        return sql.name(keyword - 1).map(Schema.quoted)
    }

    /// Returns why SQLite can add a column only to an empty table, or `nil` if it can add it to any table. Tables are
    /// empty here, but not in the application.
    private func reasonToNeedEmptyTable(_ statement: String) -> String? {
        var reason: String?
        // The bytecode contains the message that SQLite reports if the table has rows.
        try? self.database.rows("EXPLAIN " + statement) { row in
            if row.text(5).lowercased().hasPrefix("cannot add a ") { reason = row.text(5) }
        }
        return reason
    }

    /// Commits, and discards TEMP objects and settings, because each migration has a session of its own on a node.
    private func endSession() throws(SQLError) {
        var drops: [String] = []
        try self.database.rows("SELECT type, name FROM temp.sqlite_schema WHERE substr(name, 1, 7) != 'sqlite_'") {
            drops.append("DROP \($0.text(0)) IF EXISTS temp.\(Schema.quoted($0.text(1)))")
        }
        for drop in drops { try self.database.run(drop) }
        try self.database.run("COMMIT")
        // After `PRAGMA case_sensitive_like` with any value, SQLite rejects LIKE in an index or a generated column.
        let ignoresCase: Bool = self.database.literal(of: "'a' LIKE 'A'") == "1"
        for name in MigrationScript.sessionPragmas where name != "case_sensitive_like" || !ignoresCase {
            try self.database.run("PRAGMA \(name) = OFF")
        }
    }

    /// Updates ``unresolved`` after a migration.
    private mutating func findUnresolved(_ sql: SQLText, mismatches: [String: Mistake]) throws(SQLError) {
        var (views, tables) = ([String](), [String]())
        try self.database.rows("SELECT type, name FROM sqlite_schema WHERE type IN ('table', 'view')") { row in
            if row.text(0) == "view" { views.append(row.text(1)) } else { tables.append(row.text(1)) }
        }
        var found = mismatches
        for view in views {
            do throws(SQLError) { _ = try self.database.prepare("SELECT * FROM \(Schema.quoted(view))") } catch {
                // Report the error at the view's name in this file, because SQLite's offset refers to the query above.
                let start = sql.firstName(view).map(sql.offset) ?? 0
                found["view \(view)"] =
                    SQLMistake(
                        error: SQLError(message: error.message), start: start,
                        sql: SQLText(sql.file, sql.tokens.filter { $0.range.lowerBound >= start }), schema: nil,
                        database: self.database
                    ).located
            }
        }
        let names = Set(tables.map { $0.lowercased() })
        let keys = """
            SELECT child.name, list."table" FROM sqlite_schema AS child, pragma_foreign_key_list(child.name) AS list
            WHERE child.type = 'table'
            """
        try self.database.rows(keys) { row in
            let (child, parent) = (row.text(0), row.text(1))
            guard !names.contains(parent.lowercased()) else { return }
            let token = sql.tokens.indices.first {
                sql.isWord($0 - 1, "REFERENCES") && sql.name($0)?.lowercased() == parent.lowercased()
            }
            found["table \(child) \(parent)"] = Mistake(
                sql.offset(token ?? sql.firstName(parent) ?? 0),
                "\(child) refers to the table \(parent), which does not exist"
                    + Suggestion.hint(for: parent, in: tables))
        }
        let known = self.unresolved
        self.unresolved = found.reduce(into: [:]) { $0[$1.key] = known[$1.key] ?? (self.name, sql.file, $1.value) }
    }

    /// Rejects violated foreign keys. Returns the mistakes of foreign keys whose parent columns are not unique, which a
    /// later migration can repair.
    private func checkForeignKeys(_ sql: SQLText) throws(Mistake) -> [String: Mistake] {
        var violation: (table: String, parent: String)?
        func check(_ argument: String) throws(SQLError) {
            try self.database.rows("PRAGMA main.foreign_key_check\(argument)") { row in
                violation = violation ?? (row.text(0), row.text(2))
            }
        }
        var mismatches: [String: Mistake] = [:]
        if (try? check("")) == nil {
            var tables: [String] = []
            try? self.database.rows("SELECT name FROM sqlite_schema WHERE type = 'table'") { tables.append($0.text(0)) }
            for table in tables {
                do throws(SQLError) { try check("(\(Schema.quoted(table)))") } catch {
                    mismatches["key \(table)"] = Mistake(
                        sql.offset(sql.firstName(table) ?? 0),
                        error.message + "; the parent needs a primary key or a unique index on these columns")
                }
            }
        }
        guard let violation else { return mismatches }
        throw Mistake(
            sql.offset(sql.firstName(violation.table) ?? 0),
            "rows of \(violation.table) would refer to missing rows of \(violation.parent)")
    }

    /// Converts a SQLite error to a mistake. The error's offset counts from the start of the statement.
    private func located<Result>(
        _ sql: SQLText, at start: Int, _ body: () throws(SQLError) -> Result
    ) throws(Mistake) -> Result {
        do throws(SQLError) { return try body() } catch {
            let schema = try? Schema(self.database, types: TypeMap())
            let rest = SQLText(sql.file, sql.tokens.filter { $0.range.lowerBound >= start })
            throw SQLMistake(error: error, start: start, sql: rest, schema: schema, database: self.database).located
        }
    }
}

/// Finds the names in double quotes that SQLite reads as strings in a migration, because no column has them. A rebuild
/// with `SELECT "token"` would then store that word in every row.
///
/// Only SQLite's compiler sees another spelling, so the migration keeps its meaning.
struct QuotedStrings {
    /// The findings of the current migration.
    private var found: [(name: String, offset: Int)] = []
    /// The strings in views and triggers that an earlier migration has caused.
    private var known: Set<String> = []

    /// The most findings for one migration, which may insert thousands of strings in double quotes.
    private static let limit = 10

    /// Checks a statement that SQLite has accepted, before it runs.
    mutating func check(_ migration: SQLText, _ tokens: Range<Int>, _ database: Database) {
        guard tokens.contains(where: migration.isInDoubleQuotes) else { return }
        let sql = SQLText(migration.file, migration.tokens[tokens])
        var quoted: Set<Int> = Set(sql.tokens.indices.filter(sql.isInDoubleQuotes))
        while self.found.count < Self.limit {
            // Backticks never enclose a string.
            let text: String = sql.text { quoted.contains($0) ? sql.name($0)?.enclosed(in: "`") : nil }
            guard let (name, offset) = database.unknownColumn(in: text) else { return }
            let places: [Int] = quoted.filter { sql.name($0) == name }.sorted()
            guard let place = places.first(where: { sql.offset($0) >= sql.offset(0) + offset }) ?? places.first else {
                return
            }
            quoted.subtract(places)
            if !self.found.contains(where: { $0.name == name }) { self.found.append((name, sql.offset(place))) }
        }
    }

    /// Returns the findings of a migration that has run. They include those in views and triggers, whose names SQLite
    /// resolves only when a statement uses them.
    mutating func end(_ sql: SQLText, _ database: Database) -> [Mistake] {
        let uses: [String] = Self.usesOfViewsAndTriggers(database).filter { (try? database.prepare($0)) != nil }
        let names: Set<String> =
            uses.isEmpty
            ? [] : database.withoutQuotedStrings { Set(uses.compactMap { database.unknownColumn(in: $0)?.name }) }
        for name in names.subtracting(self.known).sorted() where !self.found.contains(where: { $0.name == name }) {
            self.found.append((name, sql.offset(sql.firstName(name) ?? 0)))
        }
        defer {
            self.found = []
            self.known = names
        }
        return self.found.prefix(Self.limit).map {
            Mistake($0.offset, "no such column: \($0.name); SQLite reads it as the string \(Schema.quoted($0.name))")
        }
    }

    /// Returns statements that compile each view and trigger with double quotes. SQLite may reject some of them.
    private static func usesOfViewsAndTriggers(_ database: Database) -> [String] {
        var objects: [(table: String, isView: Bool)] = []
        try? database.rows(
            "SELECT DISTINCT tbl_name, type FROM sqlite_schema WHERE type IN ('view', 'trigger') AND instr(sql, '\"')"
        ) { objects.append(($0.text(0), $0.text(1) == "view")) }
        return objects.flatMap { name, isView -> [String] in
            let table: String = name.enclosed(in: "`")
            if isView { return ["SELECT * FROM \(table)"] }
            var changes: [String] = []
            try? database.rows("SELECT name FROM pragma_table_info(\(Schema.quoted(name)))") {
                changes.append($0.text(0).enclosed(in: "`") + " = NULL")
            }
            return [
                "INSERT INTO \(table) DEFAULT VALUES", "UPDATE \(table) SET \(changes.joined(separator: ", "))",
                "DELETE FROM \(table)",
            ]
        }
    }
}

extension SQLText {
    func isInDoubleQuotes(_ index: Int) -> Bool { self.file.bytes[self.offset(index)] == UInt8(ascii: "\"") }
}

extension Database {
    /// Returns the column that SQLite does not find for a statement, or `nil` if it has no such error.
    fileprivate func unknownColumn(in sql: String) -> (name: String, offset: Int)? {
        do throws(SQLError) {
            _ = try self.prepare(sql)
            return nil
        } catch {
            let start = "no such column: "
            guard error.message.hasPrefix(start) else { return nil }
            let name: Substring = error.message.dropFirst(start.count)
            // Newer versions put such a name in quotes, and add advice.
            guard name.first == "\"", let end = name.dropFirst().lastIndex(of: "\"") else {
                return (String(name), error.offset ?? 0)
            }
            return (String(name[..<end].dropFirst()), error.offset ?? 0)
        }
    }
}

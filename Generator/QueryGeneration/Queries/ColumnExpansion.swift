internal import CDqliteSQLite

/// Replaces `*` with the names of the columns, and adds the names to an INSERT that lists none.
///
/// The generated program then keeps working when a later migration adds a column.
struct ColumnExpansion {
    /// A change to the text of a statement.
    struct Edit {
        var range: Range<Int>
        var text: String
        /// The number of columns that replace a `*` in the result of the statement, or `nil` for other changes.
        var resultColumns: Int?
    }

    let sql: SQLText
    let schema: Schema
    let database: Database
    var omitsIgnored = false

    /// Keywords that end the list of result columns.
    static let endsOfItems: [StaticString] = ["FROM", "WHERE", "GROUP", "HAVING", "WINDOW", "ORDER", "LIMIT"]

    /// Returns the changes, in the order of the text.
    func edits() throws(Mistake) -> [Edit] {
        var edits: [Edit] = []
        var aliases: [Int: String] = [:]
        if let edit = self.insertedColumns() { edits.append(edit) }
        for star in 0..<self.sql.count where self.isStar(star) {
            guard let select = self.start(of: star) else { continue }
            // In `book.*`, the expression starts at the name of the table.
            let first = self.sql.isSymbol(star - 1, ".") ? star - 2 : star
            let columns =
                self.sql.isWord(select, "RETURNING")
                ? self.returnedColumns()
                : self.selectedColumns(of: first == star ? nil : self.sql.name(first), at: star, select, &aliases)
            guard let columns, !columns.isEmpty else {
                // A subquery can keep its `*`, but the function reads the columns of the result by position.
                guard select == self.result else { continue }
                throw Mistake(self.sql.offset(first), "the columns of * cannot be determined here; list them by name")
            }
            edits.append(
                Edit(
                    range: self.sql.offset(first)..<self.sql.tokens[star].range.upperBound,
                    text: columns.joined(separator: ", "), resultColumns: select == self.result ? columns.count : nil))
        }
        for (token, alias) in aliases {
            let place = self.sql.tokens[token].range.upperBound
            let isTouched = token + 1 < self.sql.count && self.sql.offset(token + 1) == place
            let space = isTouched && self.sql.tokens[token + 1].kind != .symbol ? " " : ""
            edits.append(Edit(range: place..<place, text: " AS " + alias + space))
        }
        return edits.sorted { $0.range.lowerBound < $1.range.lowerBound }
    }

    /// Returns the changes without the ignored columns, or `nil` if the statement names no table that has one.
    func editsWithoutIgnored() throws(Mistake) -> [Edit]? {
        let tables: [Schema.Table] = Set(self.schema.columns.filter(\.isIgnored).map(\.table))
            .filter { self.sql.firstName($0) != nil }.compactMap { self.schema.table($0) }
        guard !tables.isEmpty else { return nil }
        if let edit = self.insertedColumns(), let table = tables.first(where: { $0.name == self.target()?.table.name })
        {
            throw Mistake(edit.range.lowerBound, "\(table.name) has an ignored column; list the columns to insert")
        }
        let inner: [String] = try self.edits().filter { $0.resultColumns == nil }.map(\.text)
        // TEMP tables hide the real ones, so SQLite also leaves the columns out of subqueries and common tables.
        defer { for table in tables { try? self.database.run("DROP TABLE temp." + Self.quoted(table.name)) } }
        for table in tables {
            let names: String = self.schema.visibleColumns(of: table).map { Self.quoted($0.name) }.joined(
                separator: ", ")
            do throws(SQLError) {
                try self.database.run("CREATE TEMP TABLE \(Self.quoted(table.name)) (\(names))")
            } catch {
                throw Mistake(self.sql.offset(0), "cannot ignore the columns of \(table.name): \(error.message)")
            }
            for token in self.sql.tokens.indices
            where self.sql.name(token)?.lowercased() == "main"
                && self.sql.isSymbol(token + 1, ".")
                && self.sql.name(token + 2)?.lowercased() == table.name.lowercased()
            {
                throw Mistake(self.sql.offset(token), "\(table.name) has an ignored column; remove \"main.\"")
            }
        }
        let edits: [Edit] = try Self(sql: self.sql, schema: self.schema, database: self.database, omitsIgnored: true)
            .edits()
        // If a subquery loses a column, its name can silently refer to another table, and a NATURAL join changes.
        let names: [String] = tables.flatMap { self.schema.columns[$0.columns] }.filter(\.isIgnored).map(\.name)
        if edits.filter({ $0.resultColumns == nil }).map(\.text) != inner,
            let token = (names + ["natural"]).compactMap(self.sql.firstName).first
        {
            throw Mistake(
                self.sql.offset(token), "this may need an ignored column of a subquery; replace its * with names")
        }
        return edits
    }

    /// The index of the SELECT or RETURNING that names the columns of the result.
    private var result: Int? {
        self.sql.first(from: 0, depth: 0) { self.sql.isWord($0, "RETURNING") }
            ?? self.sql.first(from: 0, depth: 0) { self.sql.isWord($0, "SELECT") }
    }

    /// Returns the name of the property for each column of the result that comes from `sqlc.embed`, by index.
    func groups(_ edits: [Edit], _ macros: [Int: SQLCMacros.Kind]) -> [Int: String] {
        var groups: [Int: String] = [:]
        var added = 0
        for edit in edits {
            guard let count = edit.resultColumns, let result = self.result,
                let token = self.sql.tokens.firstIndex(where: { $0.range.lowerBound == edit.range.lowerBound })
            else { continue }
            let first = added + (result..<token).count { self.sql.depths[$0] == 0 && self.sql.isSymbol($0, ",") }
            added += count - 1
            guard macros[edit.range.lowerBound] == .embed else { continue }
            let table = self.sql.name(token).flatMap(SwiftName.variable) ?? "table"
            let name = SwiftName.unique(table, isTaken: groups.values.contains)
            for index in first..<first + count { groups[index] = name }
        }
        return groups
    }

    private func isStar(_ index: Int) -> Bool {
        guard self.sql.isSymbol(index, "*") else { return false }
        return self.sql.isSymbol(index - 1, ".") || self.sql.isSymbol(index - 1, ",")
            || self.sql.isWord(index - 1, in: ["SELECT", "DISTINCT", "ALL", "RETURNING"])
    }

    /// Returns the index of the SELECT or RETURNING to which a `*` belongs, or `nil` in EXISTS, where the columns do
    /// not matter.
    private func start(of star: Int) -> Int? {
        let depth = self.sql.depths[star]
        let start = (0..<star).last {
            self.sql.depths[$0] == depth && self.sql.isWord($0, in: ["SELECT", "RETURNING"])
        }
        guard let start, !self.sql.isWord(start - 2, "EXISTS") else { return nil }
        return start
    }

    // MARK: INSERT and RETURNING

    /// Returns the table that the statement changes, and the index after its name.
    func target() -> (table: Schema.Table, end: Int)? {
        guard
            var index = self.sql.first(
                from: 0, depth: 0, where: { self.sql.isWord($0, in: ["INSERT", "REPLACE", "UPDATE", "DELETE"]) })
        else { return nil }
        index += 1
        if self.sql.isWord(index, "OR") { index += 2 }
        if self.sql.isWord(index, in: ["INTO", "FROM"]) { index += 1 }
        if self.sql.isSymbol(index + 1, ".") { index += 2 }
        guard let name = self.sql.name(index), let table = self.schema.table(name) else { return nil }
        return (table, index + 1)
    }

    /// Returns the change that adds the names of the columns to an INSERT, if it has none.
    func insertedColumns() -> Edit? {
        guard let (table, end) = self.target(),
            self.sql.first(from: 0, depth: 0, where: { self.sql.isWord($0, in: ["INSERT", "REPLACE"]) }) != nil
        else { return nil }
        var index = end
        if self.sql.isWord(index, "AS") { index += 2 }
        guard self.sql.isWord(index, in: ["VALUES", "SELECT", "WITH"]) else { return nil }
        let names = table.columns.map { self.schema.columns[$0] }.filter { !$0.isHidden && !$0.isGenerated }
            .map { Self.quoted($0.name) }
        let place = self.sql.tokens[index - 1].range.upperBound
        return Edit(range: place..<place, text: " (" + names.joined(separator: ", ") + ")")
    }

    private func returnedColumns() -> [String]? {
        self.target()?.table.columns.map { self.schema.columns[$0] }
            .filter { !$0.isHidden && !(self.omitsIgnored && $0.isIgnored) }
            .map { Self.quoted($0.name) }
    }

    // MARK: SELECT

    /// - Parameter aliases: The names to give to sources that have none, by their last token.
    private func selectedColumns(
        of table: String?, at star: Int, _ select: Int, _ aliases: inout [Int: String]
    ) -> [String]? {
        let (sql, depth) = (self.sql, self.sql.depths[star])
        guard let clause = FromClause.first(in: sql, from: star, depth: depth) else { return nil }
        let from = clause.start
        let star = StarColumns(
            sql: sql, database: self.database, sources: clause.sources, commonTables: self.commonTables(around: select))
        // ORDER BY prefers the columns of `*` to other columns with the same name, as it does for names after AS.
        let order = sql.first(from: clause.end, depth: depth) { sql.isWord($0, "ORDER") }
        let terms = order.map { $0..<sql.end(from: $0, depth: depth) } ?? 0..<0
        let sorted = Set(terms.filter { !sql.isSymbol($0 - 1, ".") }.compactMap { sql.name($0)?.lowercased() })
        let canRepeatNames = star.isJoin || (select..<from).count(where: self.isStar) > 1
        return star.columns(of: table)?.map { column in
            if let token = column.unnamedSource { aliases[token] = column.table }
            let name = column.name.lowercased()
            let isSorted =
                sorted.contains(name)
                && (canRepeatNames || (select..<from).contains { sql.name($0)?.lowercased() == name })
            return (column.table.map { Self.quoted($0) + "." } ?? "") + Self.quoted(column.column)
                + (isSorted || column.column != column.name ? " AS " + Self.quoted(column.name) : "")
        }
    }

    /// Returns a WITH clause with all common table expressions that a SELECT can use.
    private func commonTables(around select: Int) -> String {
        let sql = self.sql
        var tables: [(name: String?, text: String)] = []
        for with in 0..<select where sql.isWord(with, "WITH") {
            let depth = sql.depths[with]
            guard sql.end(from: with, depth: depth) > select else { continue }
            var start = sql.isWord(with + 1, "RECURSIVE") ? with + 2 : with + 1
            // Each table ends with the parentheses after AS.
            while let keyword = sql.first(from: start, depth: depth, where: { sql.isWord($0, "AS") }),
                let close = sql.first(from: keyword, depth: depth, where: { sql.isSymbol($0, ")") })
            {
                let name = sql.name(start)?.lowercased()
                tables.removeAll { $0.name == name }
                tables.append((name, sql.text(start..<close + 1)))
                guard sql.isSymbol(close + 1, ",") else { break }
                start = close + 2
            }
        }
        return tables.isEmpty ? "" : "WITH RECURSIVE " + tables.map(\.text).joined(separator: ", ") + " "
    }

    /// Returns a name as SQL, with quotes if it needs them. In double quotes, a name would become a string when a
    /// migration renames its column, so use those only for `queries.conf`.
    static func quoted(_ name: String, in quote: Unicode.Scalar = "`") -> String {
        let isPlain = name.utf8.allSatisfy { byte in
            byte == 95 || (byte >= 97 && byte <= 122) || (byte >= 65 && byte <= 90) || (byte >= 48 && byte <= 57)
        }
        if isPlain, let first = name.utf8.first, first > 57, !["true", "false"].contains(name.lowercased()),
            sqlite3_keyword_check(name, Int32(name.utf8.count)) == 0
        {
            return name
        }
        return name.enclosed(in: quote)
    }
}

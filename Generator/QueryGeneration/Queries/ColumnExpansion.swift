internal import CSQLite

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

    /// Keywords that end the list of result columns.
    static let endsOfItems: [StaticString] = ["FROM", "WHERE", "GROUP", "HAVING", "WINDOW", "ORDER", "LIMIT"]
    private static let endsOfFrom: [StaticString] = [
        "WHERE", "GROUP", "HAVING", "WINDOW", "ORDER", "LIMIT", "UNION", "INTERSECT", "EXCEPT", "RETURNING",
    ]
    private static let statements: [StaticString] = ["SELECT", "VALUES", "INSERT", "REPLACE", "UPDATE", "DELETE"]

    /// Returns the changes, in the order of the text.
    func edits() throws(SQLError) -> [Edit] {
        var edits: [Edit] = []
        if let edit = self.insertedColumns() { edits.append(edit) }
        for star in 0..<self.sql.count where self.isStar(star) {
            guard let select = self.start(of: star) else { continue }
            // In `book.*`, the expression starts at the name of the table.
            var first = star
            while self.sql.isSymbol(first - 1, ".") { first -= 2 }
            let item = self.sql.file.text(self.sql.offset(first)..<self.sql.tokens[star].range.upperBound)
            let columns =
                self.sql.isWord(select, "RETURNING")
                ? self.returnedColumns() : try self.selectedColumns(item, at: star, select)
            guard let columns else { continue }
            edits.append(
                Edit(
                    range: self.sql.offset(first)..<self.sql.tokens[star].range.upperBound,
                    text: columns.joined(separator: ", "), resultColumns: select == self.result ? columns.count : nil))
        }
        return edits.sorted { $0.range.lowerBound < $1.range.lowerBound }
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

    private func insertedColumns() -> Edit? {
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
        self.target()?.table.columns.map { self.schema.columns[$0] }.filter { !$0.isHidden }
            .map { Self.quoted($0.name) }
    }

    // MARK: SELECT

    private func selectedColumns(_ item: String, at star: Int, _ select: Int) throws(SQLError) -> [String]? {
        let depth = self.sql.depths[star]
        guard let from = self.sql.first(from: star, depth: depth, where: { self.sql.isWord($0, "FROM") }) else {
            return nil
        }
        let end =
            self.sql.first(from: from, depth: depth, where: { self.sql.isWord($0, in: Self.endsOfFrom) })
            ?? self.sql.end(from: from, depth: depth)
        let source = self.sql.file.text(self.sql.offset(from)..<self.sql.tokens[end - 1].range.upperBound)
        let probe = self.commonTables(around: select) + "SELECT \(item) \(source)"
        // Keep the `*` if the FROM clause of a subquery refers to the outer statement, because SQLite cannot prepare
        // the subquery alone.
        guard let statement = try? self.database.prepare(probe) else { return nil }
        let names = (0..<statement.columnCount).map { statement.columnName($0) }
        let isJoin = (from..<end).contains {
            self.sql.depths[$0] == depth && (self.sql.isSymbol($0, ",") || self.sql.isWord($0, "JOIN"))
        }
        // ORDER BY prefers the columns of `*` to other columns with the same name, as it does for names after AS.
        let order = self.sql.first(from: end, depth: depth) { self.sql.isWord($0, "ORDER") }
        let terms = order.map { $0..<self.sql.end(from: $0, depth: depth) } ?? 0..<0
        let sorted = Set(
            terms.filter { !self.sql.isSymbol($0 - 1, ".") }.compactMap { self.sql.name($0)?.lowercased() })
        func alias(_ name: String) -> String {
            let isShared = isJoin || (select..<from).contains { self.sql.name($0)?.lowercased() == name.lowercased() }
            return isShared && sorted.contains(name.lowercased()) ? " AS " + Self.quoted(name) : ""
        }
        guard isJoin else { return names.map { Self.quoted($0) + alias($0) } }
        let mergesColumns = (from..<end).contains { self.sql.isWord($0, in: ["USING", "NATURAL"]) }
        let fullNames = try self.fullNames(probe)
        return names.indices.map { index in
            let qualifier = String(decoding: fullNames[index].utf8.dropLast(names[index].utf8.count + 1), as: UTF8.self)
            // Omit the table if USING or NATURAL merges the column, because the column then belongs to neither table.
            // Also omit it if the column comes from a subquery without a name.
            let isMerged = mergesColumns && statement.declaredType(index) == nil
            if qualifier.isEmpty || qualifier.hasPrefix("(") || isMerged { return Self.quoted(names[index]) }
            return Self.quoted(qualifier) + "." + Self.quoted(names[index]) + alias(names[index])
        }
    }

    /// Returns the names of the columns, qualified with the names or aliases of their tables.
    private func fullNames(_ sql: String) throws(SQLError) -> [String] {
        try self.database.run("PRAGMA short_column_names = 0")
        try self.database.run("PRAGMA full_column_names = 1")
        let statement = try? self.database.prepare(sql)
        try self.database.run("PRAGMA full_column_names = 0")
        try self.database.run("PRAGMA short_column_names = 1")
        return statement.map { statement in (0..<statement.columnCount).map { statement.columnName($0) } } ?? []
    }

    /// Returns a WITH clause with all common table expressions that a SELECT can use.
    private func commonTables(around select: Int) -> String {
        var lists: [String] = []
        for depth in 0...self.sql.depths[select] {
            // Find the first token at this depth in the parentheses that enclose the SELECT.
            let start = ((0..<select).last { self.sql.depths[$0] < depth } ?? -1) + 1
            guard self.sql.isWord(start, "WITH") else { continue }
            let first = self.sql.isWord(start + 1, "RECURSIVE") ? start + 2 : start + 1
            guard
                let end = self.sql.first(from: first, depth: depth, where: { self.sql.isWord($0, in: Self.statements) })
            else { continue }
            lists.append(self.sql.file.text(self.sql.offset(first)..<self.sql.tokens[end - 1].range.upperBound))
        }
        return lists.isEmpty ? "" : "WITH RECURSIVE " + lists.joined(separator: ", ") + " "
    }

    /// Returns a name as SQL, with quotes if it needs them.
    static func quoted(_ name: String) -> String {
        let isPlain = name.utf8.allSatisfy { byte in
            byte == 95 || (byte >= 97 && byte <= 122) || (byte >= 65 && byte <= 90) || (byte >= 48 && byte <= 57)
        }
        if isPlain, let first = name.utf8.first, first > 57,
            sqlite3_keyword_check(name, Int32(name.utf8.count)) == 0
        {
            return name
        }
        return name.enclosed(in: "\"")
    }
}

/// The expressions that an INSERT or an UPDATE gives to the columns of its table, as they are written.
///
/// Columns are indexes in ``Schema/columns``. An empty expression stands for a value from a SELECT or a row value.
struct Assignments {
    let table: Schema.Table
    let isInsert: Bool
    /// Whether the statement is an UPDATE, or has DO UPDATE.
    let isUpdate: Bool
    /// The expression of each row, for the columns that an INSERT lists.
    private(set) var inserted: [Int: [String]] = [:]
    /// The expressions after SET.
    private(set) var updated: [Int: [String]] = [:]
    private let schema: Schema

    /// Returns `nil` unless the statement inserts into an ordinary table, or updates one.
    init?(_ sql: SQLText, _ schema: Schema, _ database: Database) {
        guard let (table, end) = ColumnExpansion(sql: sql, schema: schema, database: database).target(),
            !table.isView, !table.isVirtual
        else { return nil }
        let clauses: [Int] = sql.tokens.indices.filter { sql.isWord($0, "SET") }
        self.table = table
        self.schema = schema
        self.isInsert = (0..<end).contains { sql.isWord($0, "INTO") }
        self.isUpdate = !clauses.isEmpty
        guard self.isInsert || self.isUpdate else { return nil }
        for (name, expression) in clauses.flatMap(sql.assignments(at:)) {
            if let column = schema.index(of: name, in: table) { self.updated[column, default: []].append(expression) }
        }
        if self.isInsert { self.readRows(from: sql.isWord(end, "AS") ? end + 2 : end, sql) }
    }

    private mutating func readRows(from start: Int, _ sql: SQLText) {
        guard !sql.isWord(start, "DEFAULT") else { return }
        var columns: [Int?] = self.table.columns.filter { !self.schema.columns[$0].isGenerated }
        var next: Int = start
        if sql.isSymbol(start, "(") {
            let list: Range<Int> = sql.content(ofParenthesis: start)
            columns = sql.items(list).map { self.schema.index(of: sql.name($0.lowerBound) ?? "", in: self.table) }
            next = list.upperBound + 1
        }
        var rows: [[String]] = []
        while sql.isWord(next, "VALUES") || sql.isSymbol(next, ","), sql.isSymbol(next + 1, "(") {
            let row: Range<Int> = sql.content(ofParenthesis: next + 1)
            rows.append(sql.items(row).map { sql.text($0) })
            next = row.upperBound + 1
        }
        for case (let position, let column?) in columns.enumerated() {
            self.inserted[column] = rows.isEmpty ? [""] : rows.map { $0.dropFirst(position).first ?? "" }
        }
    }

    /// Returns the expressions that a column gets in new rows, or its default if the INSERT does not list it.
    func valuesInNewRows(of column: Int) -> [String] {
        self.isInsert ? self.inserted[column] ?? [self.schema.columns[column].defaultValue ?? "NULL"] : []
    }

    /// Returns `true` if the text of the statement makes a column NULL.
    func storesNull(in column: Int) -> Bool {
        (self.valuesInNewRows(of: column) + self.updated[column, default: []]).contains { $0.uppercased() == "NULL" }
    }
}

extension SQLText {
    /// Returns the tokens between an opening parenthesis and its partner.
    func content(ofParenthesis open: Int) -> Range<Int> {
        open + 1..<self.end(from: open + 1, depth: self.depths[open] + 1)
    }

    /// Returns the tokens of the list that follows a SET.
    func list(afterSet set: Int) -> Range<Int> {
        let end: Int? = self.first(from: set, depth: self.depths[set]) {
            self.isWord($0, in: ["WHERE", "RETURNING", "ORDER", "LIMIT", "ON"]) || self.isSymbol($0, ";")
                || self.isWord($0, "FROM") && !self.isWord($0 - 1, "DISTINCT")
        }
        return set + 1..<(end ?? self.count)
    }

    /// Returns the `=` of each assignment that follows a SET, with its item of the list.
    func equalSigns(afterSet set: Int) -> [(sign: Int, item: Range<Int>)] {
        self.items(self.list(afterSet: set)).compactMap { item in
            item.first { self.isSymbol($0, "=") }.map { ($0, item) }
        }
    }

    /// Returns the columns that follow a SET, with their expressions. Those of a row value are empty.
    func assignments(at set: Int) -> [(column: String, expression: String)] {
        self.equalSigns(afterSet: set).flatMap { sign, item -> [(column: String, expression: String)] in
            let names: [String] = (item.lowerBound..<sign).compactMap(self.name)
            return names.map { ($0, names.count == 1 ? self.text(sign + 1..<item.upperBound) : "") }
        }
    }
}

/// The columns that a RETURNING clause names without an expression around them.
struct ReturnedColumns {
    /// One such column.
    struct Item {
        /// Its position in the list of the clause.
        var position: Int
        /// Its tokens, without an alias.
        var tokens: Range<Int>
        var name: String
        var hasAlias: Bool
    }

    private let start: Int
    private(set) var items: [Item] = []

    init(_ sql: SQLText) {
        self.start = sql.first(from: 0, depth: 0) { sql.isWord($0, "RETURNING") }.map { $0 + 1 } ?? sql.count
        let last = sql.first(from: self.start, depth: 0) { sql.isWord($0, in: ["ORDER", "LIMIT"]) } ?? sql.count
        let list = (self.start..<last).split { sql.depths[$0] == 0 && sql.isSymbol($0, ",") }
        for (position, item) in list.enumerated() {
            let opening = item.prefix { sql.isSymbol($0, "(") || sql.isSymbol($0, "+") }
            let token = opening.upperBound + (sql.isSymbol(opening.upperBound + 1, ".") ? 2 : 0)
            var end = token + 1 + opening.count { sql.isSymbol($0, "(") }
            guard end <= item.upperBound, (token + 1..<end).allSatisfy({ sql.isSymbol($0, ")") }),
                sql.tokens[token].kind != .string, let name = sql.name(token)
            else { continue }
            if sql.isWord(end, "COLLATE") { end += 2 }
            let isAlias =
                sql.isWord(end, "AS")
                || end + 1 == item.upperBound && sql.name(end) != nil && !sql.isWord(end, in: ["ISNULL", "NOTNULL"])
            guard end == item.upperBound || isAlias else { continue }
            self.items.append(Item(position: position, tokens: item.lowerBound..<end, name: name, hasAlias: isAlias))
        }
    }

    /// Adds the edits that keep integers exact. If a table's first column is REAL, SQLite 3.40 returns the integers of
    /// all its columns as REAL, unless they are part of an expression. A plus sign is one that changes no value.
    static func protect(_ edits: [ColumnExpansion.Edit], of expansion: ColumnExpansion) -> [ColumnExpansion.Edit] {
        let (sql, schema, returned) = (expansion.sql, expansion.schema, ReturnedColumns(expansion.sql))
        func isReal(_ column: Int?) -> Bool {
            let type = column.map { schema.columns[$0].declaredType.uppercased() } ?? ""
            return ["REAL", "FLOA", "DOUB"].contains(where: type.contains)
        }
        guard returned.start < sql.count, let table = expansion.target()?.table, isReal(table.columns.first) else {
            return edits
        }
        // A REAL column needs that conversion, because SQLite can keep its whole numbers as integers.
        func needsSign(_ name: String) -> Bool { !isReal(schema.index(of: name, in: table)) }
        let stars = edits.map { edit in
            guard edit.resultColumns != nil else { return edit }
            let names = SQLText(edit.text)
            let items = stride(from: 0, to: names.count, by: 2).map { token in
                needsSign(names.name(token) ?? "") ? "+\(names.text(token)) AS \(names.text(token))" : names.text(token)
            }
            return ColumnExpansion.Edit(
                range: edit.range, text: items.joined(separator: ", "), resultColumns: edit.resultColumns)
        }
        let named = returned.items.filter { needsSign($0.name) }.map { item in
            let range = sql.offset(item.tokens.lowerBound)..<sql.tokens[item.tokens.upperBound - 1].range.upperBound
            // SQLite names the result after the column, also if the statement says `rowid`.
            let isRowID = ["rowid", "oid", "_rowid_"].contains(item.name.lowercased())
            let column = schema.index(of: item.name, in: table) ?? (isRowID ? table.rowIDColumn : nil)
            let name = column.map { schema.columns[$0].name } ?? item.name
            let alias = item.hasAlias ? "" : " AS " + ColumnExpansion.quoted(name)
            return ColumnExpansion.Edit(range: range, text: "+" + sql.text(item.tokens) + alias)
        }
        return (stars + named).sorted { $0.range.lowerBound < $1.range.lowerBound }
    }
}

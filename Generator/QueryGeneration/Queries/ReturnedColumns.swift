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
        let list = (self.start..<sql.count).split { sql.depths[$0] == 0 && sql.isSymbol($0, ",") }
        for (position, item) in list.enumerated() {
            let opening = item.prefix { sql.isSymbol($0, "(") || sql.isSymbol($0, "+") }
            let token = opening.upperBound + (sql.isSymbol(opening.upperBound + 1, ".") ? 2 : 0)
            let end = token + 1 + opening.count { sql.isSymbol($0, "(") }
            guard end <= item.upperBound, (token + 1..<end).allSatisfy({ sql.isSymbol($0, ")") }),
                sql.tokens[token].kind != .string, let name = sql.name(token)
            else { continue }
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
        guard let first = expansion.target()?.table.columns.first,
            ["REAL", "FLOA", "DOUB"].contains(where: expansion.schema.columns[first].declaredType.uppercased().contains)
        else { return edits }
        let (sql, returned) = (expansion.sql, ReturnedColumns(expansion.sql))
        guard returned.start < sql.count else { return edits }
        let stars = edits.map { edit in
            guard edit.resultColumns != nil else { return edit }
            let names = SQLText(edit.text)
            let text = stride(from: 0, to: names.count, by: 2).map { "+\(names.text($0)) AS \(names.text($0))" }
                .joined(separator: ", ")
            return ColumnExpansion.Edit(range: edit.range, text: text, resultColumns: edit.resultColumns)
        }
        let named = returned.items.map { item in
            let range = sql.offset(item.tokens.lowerBound)..<sql.tokens[item.tokens.upperBound - 1].range.upperBound
            let alias = item.hasAlias ? "" : " AS " + ColumnExpansion.quoted(item.name)
            return ColumnExpansion.Edit(range: range, text: "+" + sql.text(item.tokens) + alias)
        }
        return (stars + named).sorted { $0.range.lowerBound < $1.range.lowerBound }
    }
}

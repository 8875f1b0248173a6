/// Finds the columns that `*` or `table.*` stands for in a SELECT, by the rules with which SQLite expands them.
struct StarColumns {
    struct Column {
        /// The name in the result.
        var name: String
        /// The name in ``table``. It differs from ``name`` if a join in parentheses has numbered the column.
        var column: String
        /// The name of the source, or `nil` if the column must be written without one.
        var table: String?
        /// The last token of a source without a name, which must get ``table`` as its alias.
        var unnamedSource: Int?
    }

    let sql: SQLText
    let database: Database
    let sources: [FromClause.Source]
    /// The WITH clause of the common tables that the sources can use, or an empty string.
    let commonTables: String

    /// Whether `a.*` has the merged columns of a RIGHT join, like `*`. It has in SQLite 3.45, but not in 3.54.
    private static let mergesQualifiedStar: Bool = {
        var merges = true
        try? Database().rows("SELECT a.* FROM (SELECT 1 AS x) a RIGHT JOIN (SELECT 2 AS x) USING (x)") {
            merges = !$0.isNull(0)
        }
        return merges
    }()

    /// Whether the names of the columns can be ambiguous.
    var isJoin: Bool { self.sources.flatMap(\.leaves).count > 1 }

    /// Returns the columns, or `nil` if SQLite cannot prepare a source alone, because it uses the outer statement.
    func columns(of table: String?) -> [Column]? {
        let lists = self.sources.compactMap(self.columns(in:))
        guard lists.count == self.sources.count else { return nil }
        let names = lists.map { Set($0.map { $0.name.lowercased() }) }
        let merged = self.sources.enumerated().map { index, source in
            source.isNatural
                ? names[index].intersection(names[..<index].joined()) : Set(source.using.map { $0.lowercased() })
        }
        var lastRight = self.sources.lastIndex(where: \.isRight) ?? 0
        if lastRight > 0, table != nil, !Self.mergesQualifiedStar { lastRight = 0 }
        return self.sources.enumerated().flatMap { index, source -> [Column] in
            let own =
                table.map { self.columns(of: $0, in: source, lists[index]) }
                ?? lists[index].filter { !merged[index].contains($0.name.lowercased()) }
            return own.map { column in
                // Before a RIGHT or FULL join, a merged column is the value of whichever side has a row.
                let isShared = index < lastRight && merged[(index + 1)...].joined().contains(column.name.lowercased())
                return isShared || !self.isJoin ? Column(name: column.name, column: column.name) : column
            }
        }
    }

    /// Returns the columns of `*` for a single source.
    private func columns(in source: FromClause.Source) -> [Column]? {
        let last = source.tokens.upperBound - 1
        let number = (0...last).count { self.sql.isSymbol($0, ")") }
        let table = source.name ?? SwiftName.unique("subquery\(number)") { self.sql.firstName($0) != nil }
        // A number in a name, as in `id:1`, can change when a table gets a column. Prefer the name in the table.
        let inner = source.nested.flatMap(\.leaves).compactMap(\.name).flatMap { self.columns(of: $0, in: source, []) }
        return self.names("*", in: source)?.map { name in
            inner.first { $0.name == name }
                ?? Column(name: name, column: name, table: table, unnamedSource: source.name == nil ? last : nil)
        }
    }

    /// Returns the columns of `table.*` in a source, which has the columns `all`.
    private func columns(of table: String, in source: FromClause.Source, _ all: [Column]) -> [Column] {
        guard let leaf = source.leaves.first(where: { $0.name?.lowercased() == table.lowercased() }) else { return [] }
        guard !source.nested.isEmpty else { return all }
        let names = self.names(ColumnExpansion.quoted(table) + ".*", in: source) ?? []
        return zip(names, self.names("*", in: leaf) ?? []).map { Column(name: $0, column: $1, table: leaf.name) }
    }

    private func names(_ item: String, in source: FromClause.Source) -> [String]? {
        // After another source, parentheses have their effect. That source adds one column to `*`.
        let probe = "\(self.commonTables)SELECT \(item) FROM (SELECT 1), \(self.sql.text(source.tokens))"
        guard let statement = try? self.database.prepare(probe) else { return nil }
        return (0..<statement.columnCount).dropFirst(item == "*" ? 1 : 0).map(statement.columnName)
    }
}

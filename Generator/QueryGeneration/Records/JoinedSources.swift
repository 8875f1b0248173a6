/// Finds what in a statement with `-- children:` could repeat a child, or leave one out.
struct JoinedSources {
    private let sql: SQLText
    private let catalog: Catalog
    /// The FROM clause of the result, or `nil` if it has none.
    private let from: FromClause?

    init(_ sql: SQLText, in catalog: Catalog) {
        self.sql = sql
        self.catalog = catalog
        self.from = FromClause.first(in: sql, from: 0, depth: 0)
    }

    /// The number of tables and subqueries in the join.
    var count: Int { self.from?.sources.flatMap(\.leaves).count ?? 0 }

    /// Whether the result is one join of two ordinary tables, which has each pair of rows at most once.
    var isPair: Bool {
        guard let sources = self.from?.sources, self.count == 2, self.sql.withClause.isEmpty else {
            return false
        }
        return sources.allSatisfy { self.table(of: $0, in: self.sql)?.isView == false }
            && self.sql.first(from: 0, depth: 0) { self.sql.isWord($0, "UNION") } == nil
    }

    /// Returns the first LIMIT in the join's sources that counts anything but parents, or the name of a view with one.
    ///
    /// - Parameter parents: The tables that have the parents, and no children.
    func limit(besides parents: Set<String>) -> Int? {
        guard let clause = self.from else { return nil }
        let select = self.sql.first(from: 0, depth: 0) { self.sql.isWord($0, "SELECT") } ?? 0
        var views: Set<String> = []
        func limits(_ token: Int, _ sql: SQLText) -> Bool {
            if sql.isWord(token, "LIMIT") {
                let depth = sql.depths[token]
                let open = (0..<token).last { sql.depths[$0] < depth } ?? -1
                let sources = FromClause.first(in: sql, from: open + 1, depth: depth)?.sources ?? []
                return sources.count != 1 || !parents.contains(self.table(of: sources[0], in: sql)?.name ?? "")
            }
            guard sql.tokens[token].kind != .string, let view = sql.name(token).flatMap(self.catalog.schema.table),
                view.isView, views.insert(view.name).inserted,
                let definition = self.catalog.database.definition(named: view.name)
            else { return false }
            return definition.tokens.indices.contains { limits($0, definition) }
        }
        return [0..<select, clause.start..<clause.end].joined().first { limits($0, self.sql) }
    }

    private func table(of source: FromClause.Source, in sql: SQLText) -> Schema.Table? {
        sql.name(source.tokens.upperBound - 1).flatMap(self.catalog.schema.table)
    }
}

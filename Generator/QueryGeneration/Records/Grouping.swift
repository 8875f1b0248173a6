/// How `-- children:` turns the rows of a join into parents. All positions are those of the result's columns.
struct Grouping: Sendable {
    /// One kind of children.
    struct Kind {
        var property: String
        var type: String
        var columns: Range<Int>
        /// The columns that identify a child, or none if the join cannot repeat it.
        var key: [Int]
    }

    /// The columns that tell one parent from another.
    private(set) var key: [Int] = []
    /// The other columns of the parent, unless they follow from its key.
    private(set) var constants: [Int] = []
    private(set) var kinds: [Kind] = []

    /// Makes the embedded tables that a statement names its children. Call this after they have got their structs.
    static func apply(
        to function: inout QueryFunction, of query: Query, _ tables: TableRows, in catalog: Catalog,
        _ diagnostics: inout Diagnostics
    ) throws(Mistake) {
        guard let first = query.children.first?.table else { return }
        let sql = query.sql
        let remedy =
            "limit the parents in a subquery, as in WHERE parent.id IN (SELECT id FROM parent ORDER BY id LIMIT 10)"
        if let limit = sql.first(from: 0, depth: 0, where: { sql.isWord($0, "LIMIT") }) {
            throw Mistake(
                sql.offset(limit),
                "this LIMIT counts the rows of the join, so it could cut the children of a parent; \(remedy)")
        }
        if let group = sql.first(from: 0, depth: 0, where: { sql.isWord($0, "GROUP") }) {
            diagnostics.finding(
                .children, in: query, sql.offset(group),
                "this GROUP BY leaves only one child of each group; remove it, and compute aggregates in a subquery")
        } else if Self.hasAggregate(sql, in: catalog.database) {
            diagnostics.finding(
                .children, in: query, sql.offset(0),
                "an aggregate leaves only one row of this join, and so at most one child; compute it in a subquery")
        }
        var grouping = Grouping()
        let (columns, sources) = (function.columns, JoinedSources(sql, in: catalog))
        func table(of group: String) -> Schema.Table? {
            columns.first { $0.group == group }?.table.flatMap { tables.table(ofStruct: $0.name) }
        }
        /// Returns the positions of an embedded table, and those that identify its row if it has a primary key.
        func positions(of group: String) -> (all: [Int], key: [Int]?) {
            let all = columns.indices.filter { columns[$0].group == group }
            guard let table = table(of: group) else { return (all, nil) }
            let key = zip(all, tables.schema.visibleColumns(of: table)).filter { $1.keyPosition > 0 }
            let count = tables.schema.columns[table.columns].count { $0.keyPosition > 0 }
            guard count > 0, key.count == count else { return (all, nil) }
            // SQLite allows NULL in some primary keys, and any number of rows with it.
            return (all, key.allSatisfy(\.1.isNotNull) ? key.map(\.0) : all)
        }
        var groups = Set(columns.compactMap(\.group))
        let joinsOthers = sources.count > groups.count
        for (word, property) in query.children {
            guard let group = groups.remove(SwiftName.variable(word.text) ?? "") else {
                let hint = Suggestion.hint(for: word.text, in: groups.sorted())
                throw Mistake(word.offset, "the result needs one sqlc.embed(\(word.text)) for these children\(hint)")
            }
            let (all, key) = positions(of: group)
            guard let type = columns[all[0]].table, let properties = tables.knownProperties(of: type.name) else {
                throw Mistake(
                    word.offset, "the children must be whole rows of a table or a view; create a view for \(word.text)")
            }
            let canBeAllNull = properties.allSatisfy { $0.type.isOptional || $0.type.name == SwiftType.value.name }
            if key == nil, canBeAllNull || query.children.count > 1 {
                let problem =
                    canBeAllNull ? "a row of NULLs looks like no child" : "the join repeats it for each other child"
                let other = canBeAllNull ? "a NOT NULL column" : "a statement of its own"
                throw Mistake(
                    word.offset, "\(word.text) has no primary key, and \(problem); give it a key, or \(other)")
            }
            if key == nil, joinsOthers {
                diagnostics.finding(
                    .children, in: query, word.offset,
                    "\(word.text) has no primary key, and another table of the join could repeat it; give it a key, "
                        + "or move that table into a subquery of the WHERE")
            }
            if !type.isOptional {
                diagnostics.finding(
                    .children, in: query, word.offset,
                    "this join leaves out each parent without a \(word.text); write LEFT JOIN, with all conditions on "
                        + "\(word.text) in its ON")
            }
            let name = property?.text ?? group
            guard !function.columns.contains(where: { $0.group != group && $0.group ?? $0.name == name }) else {
                throw Mistake((property ?? word).offset, "the row has another property \(name); rename one of them")
            }
            for index in all {
                function.columns[index].group = name
                function.columns[index].isChild = true
            }
            grouping.kinds.append(
                Kind(
                    property: name, type: type.name, columns: all[0]..<all[0] + all.count,
                    key: sources.isPair ? [] : key ?? []))
        }
        let parents = groups.map(positions).filter { $0.key != nil }
        guard !parents.isEmpty else {
            throw Mistake(first.offset, "the children need a parent; add sqlc.embed of a table with a primary key")
        }
        let children = Set(columns.compactMap(\.group)).subtracting(groups).compactMap { table(of: $0)?.name }
        if let limit = sources.limit(besides: Set(groups.compactMap { table(of: $0)?.name }).subtracting(children)) {
            diagnostics.finding(
                .children, in: query, sql.offset(limit),
                "\(sql.isWord(limit, "LIMIT") ? "this LIMIT" : "a LIMIT in this view") could cut the children of a "
                    + "parent; \(remedy)")
        }
        let known = Set(parents.flatMap(\.all))
        grouping.key = parents.flatMap { $0.key ?? [] }.sorted()
        grouping.constants = columns.indices.filter { !known.contains($0) && !function.columns[$0].isChild }
        grouping.kinds.sort { $0.columns.lowerBound < $1.columns.lowerBound }
        function.grouping = grouping
    }

    /// Asks SQLite, which accepts HAVING without GROUP BY only if the query has an aggregate.
    private static func hasAggregate(_ sql: SQLText, in database: Database) -> Bool {
        let end = sql.first(from: 0, depth: 0) { sql.isWord($0, in: ["HAVING", "WINDOW", "ORDER"]) } ?? sql.count
        if sql.isWord(end, "HAVING") { return true }
        let rest = end < sql.count ? sql.text(end..<sql.count) : ""
        return (try? database.prepare(sql.text(0..<end) + " HAVING 1 " + rest)) != nil
    }

    /// Writes the declaration of a `DqliteGrouping`.
    func write(_ name: String, of row: String, _ file: inout SwiftFile) {
        file.line("let \(name) = DqliteGrouping<\(row)>(key: \(self.key), constants: \(self.constants))")
        file.indented { file in
            for kind in self.kinds {
                let key = kind.key.isEmpty ? "" : ", key: \(kind.key)"
                let append = "$0.\(SwiftName.escaped(kind.property)).append($1)"
                file.line(".children(\(kind.type).self, in: \(kind.columns)\(key)) { \(append) }")
            }
        }
    }
}

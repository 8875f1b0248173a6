/// The plan that SQLite has chosen for a statement.
struct QueryPlan {
    /// A warning that the statement may be slow, with its offset, or `nil` if the plan has no problem.
    private(set) var warning: (offset: Int, message: String)?
    /// Whether the statement sorts for ORDER BY, although an index could save that.
    private(set) var sorts = false

    init(_ text: String, sql: SQLText, in catalog: Catalog, _ settings: Configuration?) throws(SQLError) {
        let (database, schema): (Database, Schema) = (catalog.database, catalog.schema)
        let steps: [String] = try Self.steps(of: text, in: database)
        var problems: [(offset: Int, text: String)] = []
        for step in steps {
            let words = step.split(separator: " ")
            if words.first == "SCAN", words.count > 1, let (table, offset) = Self.table(String(words[1]), sql, schema) {
                problems.append((offset, "reads all rows of \(table)"))
            } else if step.contains(" USING AUTOMATIC "),
                let (table, offset) = Self.table(String(words[1]), sql, schema)
            {
                problems.append((offset, "builds an index of \(table) each time"))
            }
        }
        var remedy = "add an index"
        // A search finds only the rows that the caller wants, and sorting them costs little, unless LIMIT drops most.
        if let index = SortingIndex(text, steps: steps, needsLimit: problems.isEmpty, in: catalog, settings) {
            if problems.isEmpty { remedy += " on " + index.definition }
            let order: Int = sql.tokens.indices.last { sql.isWord($0, "ORDER") } ?? 0
            problems.append((sql.offset(order), "sorts without an index"))
            self.sorts = true
        }
        guard let first = problems.first else { return }
        if steps.count == 1, problems.count == 1, try Self.readsOnlyFirstRows(text, sql, database) { return }
        var texts: [String] = []
        for problem in problems where !texts.contains(problem.text) { texts.append(problem.text) }
        self.warning = (
            first.offset,
            "this statement \(texts.joined(separator: ", and ")); \(remedy), or write \"-- scan: ok\" if it is "
                + "intended. Plan: " + steps.joined(separator: "; ")
        )
    }

    static func steps(of text: String, in database: Database) throws(SQLError) -> [String] {
        var steps: [String] = []
        try database.rows("EXPLAIN QUERY PLAN " + text) { steps.append($0.text(3)) }
        return steps
    }

    /// Returns `true` if a LIMIT clause ends the scan after the first rows. Returns `false` if there is a WHERE clause,
    /// because SQLite may read the whole table to find enough rows. Also returns `false` for an aggregate of the whole
    /// table, such as `count(*)`.
    private static func readsOnlyFirstRows(
        _ text: String, _ sql: SQLText, _ database: Database
    ) throws(SQLError) -> Bool {
        func contains(_ keyword: StaticString) -> Bool {
            sql.first(from: 0, depth: 0) { sql.isWord($0, keyword) } != nil
        }
        guard contains("LIMIT"), !contains("WHERE") else { return false }
        if contains("GROUP") { return true }
        var isAggregate = false
        try database.rows("EXPLAIN " + text) { instruction in
            if ["Count", "AggFinal"].contains(instruction.text(1)) { isAggregate = true }
        }
        return !isAggregate
    }

    /// Returns the table to which a name or an alias refers, and its offset. Returns `nil` for a subquery or a virtual
    /// table.
    static func table(_ name: String, _ sql: SQLText, _ schema: Schema) -> (String, Int)? {
        let lowercased = name.lowercased()
        for index in sql.tokens.indices where sql.name(index)?.lowercased() == lowercased {
            // The alias follows the table, with or without AS.
            let before = sql.isWord(index - 1, "AS") ? index - 2 : index - 1
            if let table = sql.name(before).flatMap(schema.table), !table.isVirtual {
                return (table.name, sql.offset(before))
            }
        }
        guard let table = schema.table(name), !table.isVirtual else { return nil }
        return (table.name, sql.offset(sql.firstName(name) ?? 0))
    }
}

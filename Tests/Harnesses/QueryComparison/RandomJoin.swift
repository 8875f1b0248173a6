import TestSupport

@testable import QueryGeneration

/// Generates random statements with `*` over all kinds of joins, subqueries, and common tables.
///
/// SQLite supplies the names of the columns. It rejects some statements, mostly because a name is ambiguous.
struct RandomJoin {
    private struct Source {
        var sql: String
        /// The names of the tables in the source.
        var tables: [String]
        /// The columns, each with the name of its table if that has one.
        var columns: [(table: String?, name: String)]
    }

    private let schema: RandomSchema
    private let database: Database
    private var random: SeededRandom
    private var aliases = 0
    /// The tables that the statement has used without an alias.
    private var used: Set<String> = []
    private var commonTables: [(name: String, definition: String)] = []

    init(_ schema: RandomSchema, _ database: Database, _ random: SeededRandom) {
        (self.schema, self.database, self.random) = (schema, database, random)
    }

    private mutating func chance(_ percent: Int) -> Bool { self.random.chance(percent) }
    private mutating func pick<Element>(_ list: [Element]) -> Element { list.randomElement(using: &self.random)! }

    private var withClause: String {
        self.commonTables.isEmpty ? "" : "WITH " + self.commonTables.map(\.definition).joined(separator: ", ") + " "
    }

    mutating func statement() -> String {
        (self.used, self.commonTables) = ([], [])
        while self.commonTables.count < 2, self.chance(25) { self.addCommonTable() }
        let table = self.pick(self.schema.tables)
        switch self.random.below(14) {
        case 0:
            let (from, operation) = (self.from(1).sql, self.pick(["UNION", "UNION ALL", "INTERSECT", "EXCEPT"]))
            let order = self.chance(50) ? RandomStatement.sorting(self.pick(["1", "c0", "id DESC"])) : ""
            return "\(self.withClause)SELECT * FROM \(from) \(operation) SELECT * FROM \(from) WHERE 2 > 1\(order)"
        case 1:
            // The row has the right number of columns only if the table has no generated column.
            let with = self.chance(50) ? (self.withClause, "") : ("", self.withClause)
            let join = self.chance(50) ? "" : " \(self.join()) \(self.source(1).sql) ON 1"
            return "\(with.0)INSERT OR REPLACE INTO \(table.name) \(with.1)SELECT \(join.isEmpty ? "" : "own.")* "
                + "FROM \(table.name) own\(join)\(self.pick(["", " RETURNING *", " ON CONFLICT DO NOTHING"]))"
        case 2:
            let from = self.source(0)
            return "\(self.withClause)UPDATE OR IGNORE \(table.name) AS own SET c0 = own.c0 FROM \(from.sql) "
                + "WHERE own.c0 = \(self.column(from)) RETURNING *"
        default: return self.withClause + self.select(0)
        }
    }

    private mutating func addCommonTable() {
        // A common table can hide a table.
        let name = self.chance(10) ? "log" : "w\(self.commonTables.count)"
        var body = self.select(1)
        if self.chance(30) {
            let table = self.pick(self.schema.tables).name
            let step = self.pick(["child.* FROM \(table) child JOIN \(name) USING (c0)", "* FROM \(name)"])
            body = "SELECT * FROM \(table) UNION SELECT \(step)"
        }
        let hint = self.pick(["", "", "MATERIALIZED ", "NOT MATERIALIZED "])
        self.commonTables.append((name, "\(name) AS \(hint)(\(body))"))
    }

    private mutating func select(_ depth: Int) -> String {
        let outer = self.used
        self.used = []
        defer { self.used = outer }
        let from = self.from(depth)
        let items = (0..<self.pick([1, 1, 1, 2, 3])).map { _ in self.item(from) }
        var sql = "SELECT \(self.chance(10) ? "DISTINCT " : "")\(items.joined(separator: ", ")) FROM \(from.sql)"
        if self.chance(25) { sql += " WHERE " + self.condition(from) }
        if self.chance(10) { sql += " GROUP BY " + self.column(from) }
        if self.chance(35) {
            let name = ColumnExpansion.quoted(self.pick(from.columns).name)
            sql += RandomStatement.sorting(self.pick([name, name + " DESC", self.column(from), "1"]))
        }
        return sql + (self.chance(15) ? " LIMIT 4" : "")
    }

    private mutating func item(_ from: Source) -> String {
        switch self.random.below(10) {
        case 0..<3 where !from.tables.isEmpty: self.pick(from.tables) + ".*"
        case 3: self.column(from)
        case 4: "\(self.column(from)) AS \(self.pick(["id", "c0", "c1", "\"a b\"", "\"order\""]))"
        case 5: "\(self.column(from)) IS DISTINCT FROM 1 AS differs"
        default: "*"
        }
    }

    private mutating func column(_ source: Source) -> String {
        let (table, name) = self.pick(source.columns)
        return (table.map { $0 + "." } ?? "") + ColumnExpansion.quoted(name)
    }

    private mutating func condition(_ source: Source) -> String {
        let (column, table) = (self.column(source), self.pick(self.schema.tables).name)
        return self.pick([
            "\(column) IS NOT NULL", "\(column) <> 1", "\(column) = \(self.column(source))",
            "EXISTS (SELECT * FROM \(table) inside WHERE inside.c0 = \(column))",
            "\(column) IN (SELECT * FROM (SELECT inside.c0 FROM \(table) inside WHERE inside.c0 >= \(column)))",
            "\(column) NOT IN (WITH inside AS (SELECT c0 FROM \(table)) SELECT * FROM inside)",
        ])
    }

    private mutating func join() -> String {
        self.pick(["JOIN", "INNER JOIN", "CROSS JOIN", "LEFT JOIN", "left outer join", "RIGHT JOIN", "FULL JOIN"])
    }

    private mutating func from(_ depth: Int) -> Source {
        var all = self.source(depth)
        for _ in 0..<self.pick(depth == 0 ? [0, 1, 1, 1, 2, 3] : [0, 0, 1, 1]) {
            let next = self.source(depth)
            let shared = Set(all.columns.map(\.name)).intersection(next.columns.map(\.name)).sorted()
            let names = shared.shuffled(using: &self.random).prefix(self.pick([1, 1, 2])).map {
                ColumnExpansion.quoted($0)
            }
            switch self.random.below(10) {
            case 0: all.sql += ", \(next.sql)"
            case 1, 2: all.sql += " NATURAL \(self.join()) \(next.sql)"
            case 3..<7 where !names.isEmpty:
                all.sql += " \(self.join()) \(next.sql) USING (\(names.joined(separator: ", ")))"
            default: all.sql += " \(self.join()) \(next.sql) ON \(self.column(all)) = \(self.column(next))"
            }
            all.tables += next.tables
            all.columns += next.columns
        }
        return all
    }

    private mutating func source(_ depth: Int) -> Source {
        self.aliases += 1
        var alias: String? = self.pick(["a\(self.aliases)", "\"s \(self.aliases)\""])
        var (sql, name) = ("", String?.none)
        switch self.random.below(20) {
        case 0..<4 where depth < 2: sql = "(\(self.select(depth + 1)))"
        case 4...5 where depth < 2:
            var nested = self.from(depth + 1)
            nested.sql = "(\(nested.sql))" + (self.chance(20) ? " AS n\(self.aliases)" : "")
            return nested
        case 6: sql = self.pick(["(VALUES (1, 'a'), (2, NULL))", "(SELECT max(c0) AS c0 FROM t0)", "(SELECT 1 id)"])
        case 7: sql = "json_each('[1, 2]')"
        case 8..<14 where !self.commonTables.isEmpty: name = self.pick(self.commonTables).name
        default: name = self.pick(self.schema.tables.map(\.name) + self.schema.views)
        }
        if let name { sql = self.chance(5) && !name.hasPrefix("w") ? "main." + name : name }
        let statement = try? self.database.prepare("\(self.withClause)SELECT * FROM \(sql)")
        let names = statement.map { (0..<$0.columnCount).map($0.columnName) } ?? ["c0"]
        // SQLite gives a random number to the sixth column with the same name, so the generator must reject its `*`.
        let columns = names.filter { $0.utf8.count < 8 }
        if columns != names, self.chance(90) { return self.source(depth) }
        if self.chance(35), name.map({ self.used.insert($0).inserted }) ?? sql.hasPrefix("(") { alias = nil }
        if let alias { sql += self.pick([" ", " AS "]) + alias }
        return Source(sql: sql, tables: [alias ?? name].compactMap { $0 }, columns: columns.map { (alias ?? name, $0) })
    }
}

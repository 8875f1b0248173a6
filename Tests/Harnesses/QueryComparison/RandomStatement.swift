import TestSupport

/// Generates random statements for a schema.
struct RandomStatement {
    /// A column that expressions can use.
    struct Source {
        var name: String
        var kind: ValueKind
    }

    let schema: RandomSchema
    var random: SeededRandom
    private var aliases = 0

    init(_ schema: RandomSchema, _ random: SeededRandom) {
        self.schema = schema
        self.random = random
    }

    private mutating func chance(_ percent: Int) -> Bool { self.random.chance(percent) }
    private mutating func pick<Element>(_ list: [Element]) -> Element { list.randomElement(using: &self.random)! }
    private mutating func newAlias() -> String {
        self.aliases += 1
        return "a\(self.aliases)"
    }

    /// Returns an ORDER BY clause between marks, by which the comparison finds it.
    static func sorting(_ terms: String) -> String { " /*<*/ ORDER BY \(terms) /*>*/" }

    mutating func statement() -> String {
        switch self.random.below(24) {
        case 0, 20, 21: return self.insert()
        case 1, 22, 23: return self.update()
        case 2:
            let table = self.pick(self.schema.tables)
            return "DELETE FROM \(table.name) WHERE \(self.condition(self.scope(table), 1))\(self.returning(table))"
        case 3: return self.withClause()
        case 4: return self.recursion()
        case 5, 6:
            let kinds = self.kinds()
            let operation = self.pick(["UNION", "UNION ALL", "INTERSECT", "EXCEPT"])
            let order = self.chance(30) ? Self.sorting("1") : ""
            return "\(self.select(kinds, 2).sql) \(operation) \(self.select(kinds, 2).sql)\(order)"
        default: return self.select(nil, 0).sql
        }
    }

    /// Returns the kinds of randomly chosen columns. An expression of any other kind would be a constant, because no
    /// column would match it.
    private mutating func kinds(in scope: [Source]? = nil) -> [ValueKind] {
        let kinds = scope.map { $0.map(\.kind) } ?? self.schema.tables.flatMap { $0.columns.map(\.kind) }
        return (0..<Int.random(in: 1...4, using: &self.random)).map { _ in self.pick(kinds) }
    }

    // MARK: Changes

    private func scope(_ table: RandomSchema.Table, prefix: String = "") -> [Source] {
        table.columns.map { Source(name: prefix + $0.name, kind: $0.kind) }
    }

    private mutating func returning(_ table: RandomSchema.Table) -> String {
        if self.chance(15) { return "" }
        return " RETURNING " + (self.chance(25) ? "*" : self.items(self.scope(table), 1).sql)
    }

    /// Returns a value to store. The analysis assumes that it has the type of its column. Only a STRICT table enforces
    /// this, so it can also receive a number that it converts.
    private mutating func stored(_ column: RandomSchema.Column, _ table: RandomSchema.Table, _ scope: [Source])
        -> String
    {
        if !column.isNotNull, self.chance(25) { return "NULL" }
        if table.isStrict, self.chance(15) { return self.pick(["1", "2.0", "'3'"]) }
        let sources = scope.filter { $0.kind == column.kind }
        let literal = column.kind.literal(using: &self.random)
        guard !sources.isEmpty, self.chance(50) else { return literal }
        let source = self.pick(sources).name
        return self.pick([source, "coalesce(\(source), \(literal))", "max(\(source), \(literal))"])
    }

    private mutating func assignments(_ table: RandomSchema.Table, _ scope: [Source]) -> String {
        let columns = table.columns.filter { !$0.isGenerated }.shuffled(using: &self.random)
        return columns.prefix(self.pick([1, 2])).map { "\($0.name) = \(self.stored($0, table, scope))" }
            .joined(separator: ", ")
    }

    private mutating func insert() -> String {
        let table = self.pick(self.schema.tables)
        let all = table.columns.filter { !$0.isGenerated }
        let columns = all.filter { $0.name != "id" || self.chance(60) }
        let names =
            columns.count == all.count && self.chance(30) ? "" : " (\(columns.map(\.name).joined(separator: ", ")))"
        func row(_ scope: [Source], _ statement: inout Self) -> String {
            columns.map { statement.stored($0, table, scope) }.joined(separator: ", ")
        }
        let source: String
        if self.chance(25) {
            let (from, scope) = self.table(2)
            source = "SELECT \(row(scope, &self)) FROM \(from) WHERE \(self.condition(scope, 2))"
        } else {
            source = "VALUES " + (0..<self.pick([1, 1, 2])).map { _ in "(\(row([], &self)))" }.joined(separator: ", ")
        }
        let update = self.assignments(table, self.scope(table) + self.scope(table, prefix: "excluded."))
        let (verb, upsert) = self.pick([
            ("INSERT", ""), ("INSERT OR REPLACE", ""), ("INSERT OR IGNORE", ""), ("INSERT", " ON CONFLICT DO NOTHING"),
            ("INSERT", " ON CONFLICT DO UPDATE SET \(update)"),
        ])
        return "\(verb) INTO \(table.name)\(names) \(source)\(upsert)\(self.returning(table))"
    }

    private mutating func update() -> String {
        let table = self.pick(self.schema.tables)
        let other = self.chance(20) ? self.table(2) : nil
        let scope = self.scope(table, prefix: table.name + ".") + (other?.scope ?? [])
        return "UPDATE OR \(self.pick(["IGNORE", "REPLACE"])) \(table.name) SET \(self.assignments(table, scope))"
            + "\(other.map { " FROM " + $0.sql } ?? "") WHERE \(self.condition(scope, 1))\(self.returning(table))"
    }

    // MARK: Queries

    private mutating func withClause() -> String {
        let (sql, kinds) = self.select(nil, 1)
        let names = kinds.indices.map { "w\($0)" }
        let scope = zip(names, kinds).map { Source(name: "w.\($0)", kind: $1) }
        let hint = self.pick(["", "MATERIALIZED ", "NOT MATERIALIZED "])
        let items = self.items(scope, 1).sql
        let join = self.chance(50) ? " LEFT JOIN \(self.schema.tables[0].name) ON \(self.condition(scope, 1))" : ""
        return "WITH w (\(names.joined(separator: ", "))) AS \(hint)(\(sql)) SELECT \(items) FROM w\(join)"
    }

    private mutating func recursion() -> String {
        let value = self.expression(.text, [], 2)
        return "WITH RECURSIVE r (n, x) AS (SELECT 1, \(value) UNION ALL SELECT n + 1, x || n FROM r WHERE n < 4) "
            + "SELECT \(self.items([Source(name: "n", kind: .integer), Source(name: "x", kind: .text)], 2).sql) FROM r"
    }

    /// - Parameter kinds: The kinds of the result's columns, or `nil` to choose them from the columns of the tables.
    private mutating func select(_ kinds: [ValueKind]?, _ depth: Int) -> (sql: String, kinds: [ValueKind]) {
        let (from, scope) = self.from(depth)
        let kinds = kinds ?? self.kinds(in: scope)
        let whereClause = self.chance(50) ? " WHERE \(self.condition(scope, depth + 1))" : ""
        let limit = depth == 0 && self.chance(10) ? " LIMIT 3" : ""
        if self.chance(25) { return (self.grouped(kinds, from, whereClause, scope, depth) + limit, kinds) }
        let distinct = self.chance(10) ? "DISTINCT " : ""
        let hasWindow = depth == 0 && self.chance(15)
        let items = kinds.enumerated().map { index, kind in
            let isWindow = hasWindow && kind != .blob && self.chance(60)
            let value = isWindow ? self.windowFunction(kind, scope) : self.expression(kind, scope, depth + 1)
            return "\(value) AS k\(index)"
        }
        let order = depth < 2 && self.chance(25) ? Self.sorting(self.expression(.integer, scope, 2)) : ""
        let sql = "SELECT \(distinct)\(items.joined(separator: ", ")) FROM \(from)\(whereClause)"
        return (sql + order + limit, kinds)
    }

    private mutating func grouped(
        _ kinds: [ValueKind], _ from: String, _ whereClause: String, _ scope: [Source], _ depth: Int
    ) -> String {
        let keys = self.chance(70) ? (0..<2).map { _ in self.pick(scope) } : []
        let items = kinds.enumerated().map { index, kind in
            let key = keys.first { $0.kind == kind }
            let value = self.chance(40) ? key?.name : nil
            return "\(value ?? self.aggregate(kind, scope)) AS k\(index)"
        }
        let group = keys.isEmpty ? "" : " GROUP BY \(keys.map(\.name).joined(separator: ", "))"
        let having = !keys.isEmpty && self.chance(20) ? " HAVING count(*) > 1" : ""
        return "SELECT \(items.joined(separator: ", ")) FROM \(from)\(whereClause)\(group)\(having)"
    }

    private mutating func from(_ depth: Int) -> (sql: String, scope: [Source]) {
        var (sql, scope) = self.table(depth)
        for _ in 0..<(self.chance(45) ? Int.random(in: 1...2, using: &self.random) : 0) {
            let (table, columns) = self.table(depth)
            let join = self.pick(["JOIN", "LEFT JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN", "CROSS JOIN"])
            scope += columns
            let condition = join == "CROSS JOIN" ? "" : " ON \(self.condition(scope, 2))"
            sql += " \(join) \(table)\(condition)"
        }
        return (sql, scope)
    }

    private mutating func table(_ depth: Int) -> (sql: String, scope: [Source]) {
        let alias = self.newAlias()
        if depth < 2, self.chance(15) {
            let (sql, kinds) = self.select(nil, depth + 1)
            return ("(\(sql)) AS \(alias)", kinds.enumerated().map { Source(name: "\(alias).k\($0)", kind: $1) })
        }
        let table = self.pick(self.schema.tables)
        return ("\(table.name) AS \(alias)", table.columns.map { Source(name: "\(alias).\($0.name)", kind: $0.kind) })
    }

    private mutating func items(_ scope: [Source], _ depth: Int) -> (sql: String, kinds: [ValueKind]) {
        let kinds = self.kinds(in: scope)
        return (kinds.map { self.expression($0, scope, depth + 1) }.joined(separator: ", "), kinds)
    }

    // MARK: Functions

    private mutating func aggregate(_ kind: ValueKind, _ scope: [Source]) -> String {
        let filter = self.chance(10) ? " FILTER (WHERE \(self.condition(scope, 3)))" : ""
        let distinct = self.chance(10) ? "DISTINCT " : ""
        switch kind {
        case .integer:
            let function = self.pick(["count", "count", "sum", "min", "max"])
            return "\(function)(\(distinct)\(self.expression(.integer, scope, 2)))\(filter)"
        case .real:
            let function = self.pick(["avg", "total", "sum", "min", "max"])
            return "\(function)(\(distinct)\(self.expression(.real, scope, 2)))\(filter)"
        case .text:
            let function = self.pick(["group_concat", "min", "max"])
            return "\(function)(\(self.expression(.text, scope, 2)))\(filter)"
        case .blob: return "max(\(self.expression(.blob, scope, 2)))\(filter)"
        case .condition: return "count(*) > \(Int.random(in: 0...3, using: &self.random))"
        }
    }

    private mutating func windowFunction(_ kind: ValueKind, _ scope: [Source]) -> String {
        let partition = self.chance(40) ? "PARTITION BY \(self.pick(scope).name) " : ""
        let frame = self.pick([
            "", "", " ROWS 1 PRECEDING", " ROWS BETWEEN 1 FOLLOWING AND 2 FOLLOWING", " GROUPS 1 PRECEDING",
        ])
        let window = "OVER (\(partition)ORDER BY \(self.pick(scope).name)\(frame))"
        let rank = self.pick(["row_number()", "rank()", "dense_rank()", "ntile(2)", "count(*)"])
        if kind == .integer, self.chance(50) { return "\(rank) \(window)" }
        let argument = self.expression(kind, scope, 3)
        let function = self.pick(["lag", "lead", "first_value", "last_value", "min", "max"])
        return "\(function)(\(argument)) \(window)"
    }

    // MARK: Expressions

    private mutating func condition(_ scope: [Source], _ depth: Int) -> String {
        self.expression(.condition, scope, depth)
    }

    mutating func expression(_ kind: ValueKind, _ scope: [Source], _ depth: Int) -> String {
        // A few expressions have an unexpected type, which SQLite accepts.
        if self.chance(1) { return self.expression(self.pick(ValueKind.allCases), scope, depth) }
        let columns = scope.filter { $0.kind == kind }
        if !columns.isEmpty, self.chance(depth > 2 ? 85 : 50) { return self.pick(columns).name }
        // Without a matching column, use a literal. An operation on constants would test only whether the analysis can
        // evaluate it.
        let isConstant = kind == .condition ? scope.isEmpty : columns.isEmpty
        if depth > 3 || isConstant { return kind.literal(using: &self.random) }
        switch self.random.below(12) {
        case 0: return kind.literal(using: &self.random)
        case 1:
            return "coalesce(\(self.expression(kind, scope, depth + 1)), \(self.expression(kind, scope, depth + 1)))"
        case 2:
            return "nullif(\(self.pick(columns.isEmpty ? scope : columns).name), \(kind.literal(using: &self.random)))"
        case 3, 4:
            let otherwise = self.chance(60) ? " ELSE \(self.expression(kind, scope, depth + 1))" : ""
            let condition = self.condition(scope, depth + 1)
            return "CASE WHEN \(condition) THEN \(self.expression(kind, scope, depth + 1))\(otherwise) END"
        case 5 where depth < 3:
            let (from, inner) = self.from(3)
            let value = self.chance(50) ? self.aggregate(kind, inner) : self.expression(kind, inner + scope, 3)
            return "(SELECT \(value) FROM \(from) WHERE \(self.condition(inner + scope, 3)))"
        case 6 where kind != .condition && kind != .blob:
            let function = self.pick(["min", "max"])
            return "\(function)(\(self.expression(kind, scope, depth + 1)), \(self.expression(kind, scope, depth + 1)))"
        default: return self.operation(kind, scope, depth + 1)
        }
    }

    private mutating func operation(_ kind: ValueKind, _ scope: [Source], _ depth: Int) -> String {
        func value(_ kind: ValueKind, _ statement: inout Self) -> String { statement.expression(kind, scope, depth) }
        // Some functions return NULL for certain arguments. Pass a column to them, because the result for a constant
        // would always or never be NULL.
        func column(_ kind: ValueKind, _ statement: inout Self) -> String {
            let columns = scope.filter { $0.kind == kind }
            return columns.isEmpty ? "NULL" : statement.pick(columns).name
        }
        switch kind {
        case .integer:
            let (a, b) = (value(.integer, &self), value(.integer, &self))
            return self.pick([
                "(\(a) + \(b))", "(\(a) - \(b))", "(\(a) * \(b))", "(\(a) / \(b))", "(\(a) % 3)", "-\(a)", "abs(\(a))",
                "(\(a) & \(b))", "length(\(value(.text, &self)))", "instr(\(value(.text, &self)), 'a')",
                "CAST(\(value(.real, &self)) AS INTEGER)", "unicode(\(column(.text, &self)))", "sign(\(a))",
            ])
        case .real:
            let (a, b) = (value(.real, &self), value(.real, &self))
            return self.pick([
                "(\(a) + \(b))", "(\(a) * \(value(.integer, &self)))", "(\(a) / \(b))", "round(\(a), 1)", "abs(\(a))",
                "CAST(\(value(.integer, &self)) AS REAL)", "julianday(\(column(.text, &self)))",
                "sqrt(\(column(.real, &self)))",
            ])
        case .text:
            let (a, b) = (value(.text, &self), value(.text, &self))
            return self.pick([
                "(\(a) || \(b))", "upper(\(a))", "trim(\(a))", "substr(\(a), 2)", "replace(\(a), 'a', \(b))",
                "typeof(\(value(.real, &self)))", "hex(\(value(.blob, &self)))", "date(\(column(.text, &self)))",
                "CAST(\(value(.integer, &self)) AS TEXT)", "printf('%d', \(value(.integer, &self)))",
                "json_object('a', \(value(.integer, &self)))", "quote(\(a))",
            ])
        case .blob:
            return self.pick(["zeroblob(2)", "CAST(\(value(.text, &self)) AS BLOB)", value(.blob, &self)])
        case .condition: return self.comparison(scope, depth)
        }
    }

    private mutating func comparison(_ scope: [Source], _ depth: Int) -> String {
        let kind = self.pick(scope).kind
        let (a, b) = (self.expression(kind, scope, depth), self.expression(kind, scope, depth))
        let (c, d) = (self.condition(scope, depth), self.condition(scope, depth))
        let (table, alias) = (self.pick(self.schema.tables).name, self.newAlias())
        return self.pick([
            "(\(a) = \(b))", "(\(a) < \(b))", "(\(a) >= \(b))", "(\(a) <> \(b))", "(\(a) IS \(b))",
            "(\(a) IS NOT \(b))",
            "(\(a) IS NULL)", "(\(a) IS NOT NULL)", "(\(a) IN (\(b), \(b)))", "(\(a) NOT IN (\(b), NULL))",
            "(\(a) BETWEEN \(b) AND \(b))", "(\(c) AND \(d))", "(\(c) OR \(d))", "(NOT \(c))",
            "(\(a) LIKE 'a%')", "EXISTS (SELECT 1 FROM \(table) AS \(alias) WHERE \(c))",
        ])
    }
}

import TestSupport

@testable import QueryGeneration

/// Compares functions with optional filters and chosen orders with their unchanged statements, for random arguments.
struct FilterComparison {
    private struct Parameter {
        var name: String
        var kind: ValueKind
        var isList: Bool
        var type: String
    }

    typealias Column = (name: String, kind: ValueKind)

    let definition: RandomSchema
    private let analyzer: QueryAnalyzer
    private let databases: [Database]
    var random: SeededRandom
    private var parameters: [Parameter] = []
    /// The number of terms of the current statement that its function must be able to omit.
    private var filters = 0
    /// The number of statements whose functions have filters.
    private(set) var count = 0
    /// The number of statements whose functions choose their order.
    private(set) var orders = 0
    private(set) var contradictions: [String] = []

    init(_ definition: RandomSchema, _ analyzer: QueryAnalyzer, databases: [Database], random: SeededRandom) {
        self.definition = definition
        self.analyzer = analyzer
        self.databases = databases
        self.random = random
    }

    mutating func pick<Element>(_ list: [Element]) -> Element { list.randomElement(using: &self.random)! }

    // MARK: Statements

    private mutating func statement() -> (sql: String, isOrdered: Bool) {
        let (first, second) = (self.pick(self.definition.tables), self.pick(self.definition.tables))
        let own: [Column] = first.columns.map { ("a.\($0.name)", $0.kind) }
        let all: [Column] = own + second.columns.map { ("b.\($0.name)", $0.kind) }
        let join: String = self.pick(["JOIN", "LEFT JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"])
        let from = "\(first.name) a \(join) \(second.name) b ON a.c0 = b.c0"
        let (x, y): (String, String) = (self.pick(all).name, self.pick(all).name)
        switch self.random.below(9) {
        case 0: return ("DELETE FROM \(first.name) AS a WHERE \(self.clause(own)) RETURNING c0", false)
        case 1: return ("UPDATE \(first.name) AS a SET c0 = c0 WHERE \(self.clause(own)) RETURNING c0", false)
        case 2: return ("SELECT count(*), min(\(x)), count(\(y)) FROM \(from) WHERE \(self.clause(all))", false)
        case 3: return ("SELECT \(x), count(*) FROM \(from) WHERE \(self.clause(all)) GROUP BY 1 ORDER BY 1", true)
        case 4:
            let selects: [String] = [x, y].map { "SELECT quote(\($0)) FROM \(from) WHERE \(self.clause(all))" }
            return (selects.joined(separator: self.pick([" UNION ", " UNION ALL ", " EXCEPT "])), false)
        case 5:
            let inner = "SELECT \(x) AS k FROM \(from) WHERE \(self.clause(all))"
            return ("SELECT k, a.c0 FROM \(first.name) a LEFT JOIN (\(inner)) ON 1 WHERE \(self.clause(own))", false)
        case 6:
            let clause: String = self.clause(all)
            let value: String = self.parameters.last { !$0.isList }?.name ?? "NULL"
            return ("SELECT \(x), quote(\(value)) FROM \(from) WHERE \(clause) ORDER BY 1 DESC LIMIT 3", true)
        default: return ("SELECT \(x), \(y) FROM \(from) WHERE \(self.clause(all))", false)
        }
    }

    mutating func clause(_ scope: [Column]) -> String {
        if self.random.once(in: 8) {
            self.filters += 1
            return self.filter(scope)
        }
        if self.random.once(in: 8) {
            return "(\(self.filter(scope, allowsList: false))) AND \(self.lookalike(scope)) OR \(self.pick(scope).name)"
        }
        return (0...self.random.below(4)).map { _ in
            if self.random.once(in: 3) { return self.lookalike(scope) }
            self.filters += 1
            return "(\(self.filter(scope)))"
        }.joined(separator: " AND ")
    }

    /// Returns a term that contains the form of a filter, but whose result would change if it were taken for one.
    private mutating func lookalike(_ scope: [Column]) -> String {
        let (column, filter): (String, String) = (self.pick(scope).name, self.filter(scope, allowsList: false))
        return self.pick([
            "NOT (\(filter))", "(\(filter)) = 1", "(\(filter)) IS NULL", "\(column) BETWEEN 0 AND (\(filter))",
            "CASE WHEN \(column) AND (\(filter)) AND 1 THEN 0 ELSE 1 END", "(SELECT \(filter))",
        ])
    }

    private mutating func filter(_ scope: [Column], allowsList: Bool = true) -> String {
        let (column, other): (Column, Column) = (self.pick(scope), self.pick(scope))
        let isList: Bool = allowsList && self.random.once(in: 4)
        let (name, x): (String, String) = (column.name, self.parameter(column.kind, isList: isList))
        var test: String = self.pick(["\(name) IN (\(x))", "\(name) NOT IN (\(x))"])
        if !isList {
            let y: String = self.parameter(other.kind, isList: false)
            test = self.pick([
                "\(name) = \(x)", "\(name) >= \(x)", "\(name) IS NOT \(x)", "\(name) LIKE \(x)", "\(name) IS NULL",
                "\(name) BETWEEN \(x) AND \(x)", "(\(name), \(other.name)) < (\(x), \(y))", "\(name) + 1",
                "\(name) = \(x) OR \(other.name) IS \(y)", "\(name) <> \(x) AND \(other.name) NOTNULL",
                "\(name) = \(x) COLLATE NOCASE", "\(y) IS NULL OR \(name) < \(x)",
                "EXISTS (SELECT 1 FROM t0 WHERE t0.c0 = \(name) AND \(name) = \(x))",
            ])
        }
        var condition: String = self.pick(["\(x) IS NULL", "\(x) IS NULL", "(\(x) IS NULL)"])
        if !isList, self.random.once(in: 2) {
            let other: String = self.condition()
            condition = self.pick([other, other, "\(other) OR \(condition)", "CAST(\(x) AS TEXT) IS NULL"])
        }
        if self.random.once(in: 4), !test.contains(" OR ") { test = "(\(test))" }
        return self.random.once(in: 3) ? "\(test) OR \(condition)" : "\(condition) OR \(test)"
    }

    /// - Parameter type: By default, any value may meet any column, so that affinities matter.
    mutating func parameter(_ kind: ValueKind, isList: Bool, type: String = "DqliteValue") -> String {
        let known: [Parameter] = self.parameters.filter { $0.kind == kind && $0.isList == isList && $0.type == type }
        if !known.isEmpty, self.random.once(in: 2) { return self.pick(known).name }
        self.parameters.append(Parameter(name: ":p\(self.parameters.count)", kind: kind, isList: isList, type: type))
        return ":p\(self.parameters.count - 1)"
    }

    // MARK: Calls

    /// Generates one statement, and compares several calls.
    mutating func compare(choosingOrder: Bool) {
        self.parameters = []
        self.filters = 0
        let (sql, isOrdered): (String, Bool) = choosingOrder ? self.sortedStatement() : self.statement()
        let tokens = SQLText(sql)
        let names = Set(tokens.parameters.map { tokens.text($0) })
        let types: String = self.parameters.filter { names.contains($0.name) }
            .map { "-- param: \($0.name.dropFirst()) \($0.type)\n" }.joined()
        var parser = QueryFileParser(SourceFile(path: sql, text: "-- name: run :many\n\(types)\(sql);"))
        var diagnostics = Diagnostics()
        let function: QueryFunction
        let query: Query = parser.parse(&diagnostics)[0]
        do {
            function = try self.analyzer.function(for: query, &diagnostics)
        } catch {
            return self.contradictions.append("\(error): \(sql)")
        }
        let found: Int = function.parts.count { $0.kind == .filter }
        if found > 0 { self.count += 1 }
        if function.parts.contains(where: { $0.kind == .order(beginsClause: true) }) { self.orders += 1 }
        if found != self.filters { self.contradictions.append("\(found) filters instead of \(self.filters): \(sql)") }
        for _ in 0..<6 {
            var arguments: [String: [String]] = [:]
            for parameter in self.parameters where !self.random.once(in: choosingOrder ? 5 : 2) {
                arguments[parameter.name] = (0..<(parameter.isList ? self.random.below(4) : 1)).map { _ in
                    let isOdd: Bool = parameter.type == "DqliteValue" && self.random.once(in: 6)
                    let kind: ValueKind = isOdd ? self.pick(ValueKind.allCases) : parameter.kind
                    return parameter.isList && self.random.once(in: 8) ? "NULL" : kind.literal(using: &self.random)
                }
            }
            let (sent, original) = (self.call(function, arguments), self.call(tokens, arguments))
            for database in self.databases {
                let results: [[[[UInt8]]]] = [sent, original].map { text, values in
                    self.rows(text, values, function.columns.count, isOrdered: isOrdered, in: database)
                }
                let hasWrongNull: Bool = results[1].contains { row in
                    row.count == function.columns.count
                        && zip(row, function.columns).contains { $0 == [5] && !$1.type.acceptsNull }
                }
                if results[0] == results[1], !hasWrongNull { continue }
                let problem: String = hasWrongNull ? "has a NULL that its type lacks, in" : "differs from"
                return self.contradictions.append("\(sent) \(problem) \(original)")
            }
        }
    }

    /// Returns what a function sends. A parameter that is missing from the arguments is `nil`.
    private func call(_ function: QueryFunction, _ arguments: [String: [String]]) -> (String, [String]) {
        func argument(_ index: Int) -> [String]? { arguments[":" + function.parameters[index].name] }
        let pieces: [QueryFunction.Piece] = OptionalFilters.pieces(of: function.parts) { part in
            let holds: [Bool] = function.parts[part].switches.map { condition in
                guard let literals = argument(condition.parameter) else { return condition.holds(for: .null) }
                guard function.parameters[condition.parameter].kind == .value else { return false }
                let text = Array(literals[0].utf8.dropFirst().dropLast())
                return condition.holds(for: literals[0].hasPrefix("'") ? .text(text) : .flag(literals[0] != "0"))
            }
            return !holds.contains(function.parts[part].kind == .filter)
        }
        var (text, values): (String, [String]) = ("", [])
        for piece in function.parts.isEmpty ? function.pieces : pieces {
            if case .text(let sql, let parameters) = piece {
                text += sql
                values += parameters.map { argument($0)?[0] ?? "NULL" }
            } else if case .list(let index) = piece, let list = argument(index) {
                text += list.map { _ in "?" }.joined(separator: ", ")
                values += list
            }
        }
        return (text, values)
    }

    /// Returns the unchanged statement, with a `?` for each value. Before `IS NULL`, a list that is set is 1.
    private func call(_ sql: SQLText, _ arguments: [String: [String]]) -> (String, [String]) {
        var values: [String] = []
        let text: String = sql.text { token in
            guard sql.isParameter(token) else { return nil }
            let isList: Bool = self.parameters.contains { $0.name == sql.text(token) && $0.isList }
            let list: [String] =
                arguments[sql.text(token)].map { isList && sql.isWord(token + 1, "IS") ? ["1"] : $0 }
                ?? ["NULL"]
            values += list
            return list.map { _ in "?" }.joined(separator: ", ")
        }
        return (text, values)
    }

    /// Returns the rows of a statement, followed by its result code, and restores the database.
    private func rows(
        _ sql: String, _ values: [String], _ width: Int, isOrdered: Bool, in database: Database
    ) -> [[[UInt8]]] {
        try? database.run("BEGIN")
        defer { try? database.run("ROLLBACK") }
        let cells: [[UInt8]] = FunctionComparison.rows(sql, values, database)
        let rows: [[[UInt8]]] = stride(from: 0, to: cells.count - 1, by: width).map { Array(cells[$0..<$0 + width]) }
        let sorted: [[[UInt8]]] = rows.sorted { $0.lexicographicallyPrecedes($1) { $0.lexicographicallyPrecedes($1) } }
        return (isOrdered ? rows : sorted) + [[[0] + cells[cells.count - 1]]]
    }
}

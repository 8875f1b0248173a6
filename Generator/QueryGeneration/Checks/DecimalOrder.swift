/// Finds a `Decimal` that ORDER BY, `min`, or `max` orders as text, in which 100 is less than 9.5.
///
/// The bytecode does not show why a statement sorts: GROUP BY uses a sorter too, and ORDER BY can use an index instead.
/// This therefore analyzes a copy of the statement and of all views, in which each ordered value has a mark. A term of
/// ORDER BY gets a collation, which no index has, and an argument of `min` or `max` passes through a function.
struct DecimalOrder {
    private static let mark = "dqlite_ordered"
    /// The functions that return one of their arguments, apart from those that SQLite compiles to jumps.
    private static let passing: Set<String> = ["nullif", "first_value", "last_value", "nth_value"]

    private let original: Database
    private let marked: Catalog

    init(_ source: Catalog, _ settings: Configuration?) throws(SQLError) {
        let copy: Catalog = try source.withoutIndexes(keepsUnique: true, settings)
        copy.database.declareCollation(Self.mark)
        copy.database.declareFunction(Self.mark, argumentCount: 1)
        for view in copy.schema.tables where view.isView {
            let definitions: [SQLText] = copy.database.definitions(of: view.name)
            // This also drops the view's triggers. Each needs its view, so they are created after it.
            try copy.database.run("DROP VIEW " + Schema.quoted(view.name))
            for sql in definitions where sql.isWord(1, "VIEW") { try copy.database.run(Self.withMarks(sql)) }
            for sql in definitions where !sql.isWord(1, "VIEW") { try copy.database.run(sql.text(0..<sql.count)) }
        }
        self.original = source.database
        self.marked = copy
    }

    /// Describes the first such column of a statement, or returns `nil` if it has none.
    func finding(in function: QueryFunction, of query: Query) -> Mistake? {
        guard let text = RewriteCheck.sent(function.pieces)?.numbered() else { return nil }
        let (sql, schema): (SQLText, Schema) = (SQLText(text), self.marked.schema)
        let marked: String = Self.withMarks(sql)
        let fields: [Relation.Field] = function.parameters.map { ConstantComparisons.field($0.type) }
        var ordered: [Schema.Column] = []
        var annotated: [String] = []
        if let flow = self.marked.database.analysisWithoutChecks(of: marked, schema)?.flow(parameters: fields) {
            let values: [Value] =
                flow.keys.filter { $0.collation == Self.mark }.map(\.value)
                + flow.calculations.filter { flow.operation($0) == Self.mark }.flatMap(flow.operands(of:))
            ordered = flow.leaves(of: values.flatMap(\.sortedSources)) { Self.passing.contains(flow.operation($0)) }
                .compactMap(\.column).map { schema.columns[$0] }
            let results: [Source] = zip(function.columns, flow.results).filter { Self.isAnnotated($0.0) }
                .flatMap { $0.1.sortedSources }
            let returning: Set<String> = Self.passing.union(["min", "max", Self.mark])
            annotated = flow.leaves(of: results) { returning.contains(flow.operation($0)) }
                .compactMap(\.column).map { schema.columns[$0].fullName }
        } else if marked.contains(Self.mark) {
            // Without the data flow, the statement can order any column that it names.
            ordered = schema.columns.filter { sql.firstName($0.name) != nil && sql.firstName($0.table) != nil }
        }
        ordered = ordered.filter { Self.isDecimalText($0) || (annotated.contains($0.fullName) && Self.keepsText($0)) }
        guard let column = ordered.first(where: { !self.usesCollation(of: $0, in: text) }) else { return nil }
        return Mistake(
            query.sql.offset(query.sql.firstName(column.name) ?? 0),
            "SQLite orders a Decimal (\(column.fullName)) as text here, so 10 is less than 9; use DqliteMoney or a "
                + "collation for decimals, or order by CAST(\(column.name) AS NUMERIC)")
    }

    /// Returns `true` for a column of decimals whose affinity does not turn them into numbers.
    static func isDecimalText(_ column: Schema.Column) -> Bool {
        guard column.type.name == "Decimal", column.type.form ?? .standard == .standard else { return false }
        return Self.keepsText(column)
    }

    /// Returns `true` for a result whose annotation says that the columns from which it comes contain decimals.
    static func isAnnotated(_ result: QueryFunction.Column) -> Bool {
        result.isAnnotated && result.type.name == "Decimal" && result.type.form == nil
    }

    private static func keepsText(_ column: Schema.Column) -> Bool {
        !column.type.classes.intersects(.number) || ["", "ANY"].contains(column.declaredType.uppercased())
    }

    private static func isOwn(collation: String?) -> Bool {
        !["", "BINARY", "NOCASE", "RTRIM"].contains(collation?.uppercased() ?? "")
    }

    /// Returns `true` if a column has a collation of the application, and the statement does not lose it, as the
    /// result of `coalesce` does.
    private func usesCollation(of column: Schema.Column, in sql: String) -> Bool {
        guard Self.isOwn(collation: column.collation) else { return false }
        // EXPLAIN shortens the name. It shows none for `max(a, b)`, which is only declared in this database.
        return self.original.program(of: sql)?.contains { step in
            step[4].lowercased().contains(column.collation.lowercased().prefix(18))
                || step[0] == "Function" && ["min", "max"].contains(FunctionCall(step[4]).name)
        } == true
    }

    /// Returns a statement with a mark on each ordered value that names no collation of the application.
    private static func withMarks(_ sql: SQLText) -> String {
        var texts: [String] = sql.tokens.indices.map { sql.text($0) }
        func unmarked(_ list: Range<Int>, depth: Int) -> [Range<Int>] {
            list.split { sql.depths[$0] == depth && sql.isSymbol($0, ",") }.filter { item in
                !item.contains { sql.isWord($0, "COLLATE") && self.isOwn(collation: sql.name($0 + 1)) }
            }
        }
        // An inner mark must close first, so this goes from the end to the start.
        for token in sql.tokens.indices.reversed() {
            let depth: Int = sql.depths[token]
            if sql.isWord(token, "ORDER") {
                for term in unmarked(token + 2..<sql.endOfOrder(at: token), depth: depth) {
                    let after: Int? = term.dropFirst().first { sql.depths[$0] == depth && self.endsTerm($0, sql) }
                    texts[(after ?? term.upperBound) - 1] += " COLLATE \(self.mark)"
                }
            } else if ["min", "max"].contains(sql.name(token)?.lowercased()), sql.isSymbol(token + 1, "(") {
                let start: Int = token + (sql.isWord(token + 2, in: ["DISTINCT", "ALL"]) ? 3 : 2)
                let list: Range<Int> = start..<sql.end(from: start, depth: depth + 1)
                // The collation of one argument applies to all.
                for argument in unmarked(list, depth: -1).isEmpty ? [] : unmarked(list, depth: depth + 1) {
                    texts[argument.lowerBound] = "\(self.mark)(" + texts[argument.lowerBound]
                    texts[argument.upperBound - 1] += ")"
                }
            } else if sql.isWord(token, "INDEXED"), sql.isWord(token + 1, "BY") {
                // The copy lacks the index.
                texts.replaceSubrange(token...token + 2, with: ["", "", ""])
            } else if sql.isWord(token, "IN"), sql.isSymbol(token + 1, "("), sql.isParameter(token + 2),
                sql.isSymbol(token + 3, ")")
            {
                // A list can have more values. With only one key, SQLite would know that there is nothing to sort.
                texts[token + 2] += ", " + sql.text(token + 2)
            }
        }
        return sql.text { texts[$0] }
    }

    /// Returns `true` if a token follows the expression in a term of ORDER BY. These keywords can also be names.
    private static func endsTerm(_ token: Int, _ sql: SQLText) -> Bool {
        sql.isWord(token, in: ["ASC", "DESC", "NULLS", "ROWS", "RANGE", "GROUPS"])
            && (sql.tokens[token - 1].kind != .symbol || sql.isSymbol(token - 1, ")"))
    }
}

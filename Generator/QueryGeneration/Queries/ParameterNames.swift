internal import CDqliteSQLite

/// The Swift names of a statement's parameters.
struct ParameterNames {
    private(set) var list: [String] = []

    private let sql: SQLText
    private let schema: Schema

    /// - Parameter columns: The column of each parameter according to the bytecode.
    init(_ sql: SQLText, _ numbers: ParameterNumbers, columns: [Int?], _ schema: Schema) throws(Mistake) {
        self.sql = sql
        self.schema = schema
        var names = numbers.names.map { $0.flatMap(SwiftName.variable) }
        for (index, name) in names.enumerated() {
            guard let name, names[..<index].contains(name) else { continue }
            throw Mistake(
                sql.offset(numbers.tokens[index][0]), "two parameters are named \(name) in Swift; rename one of them")
        }
        func name(of column: Int?) -> String? { column.flatMap { SwiftName.variable(schema.columns[$0].name) } }
        func assign(_ name: String?, to index: Int) {
            guard names[index] == nil, let name else { return }
            names[index] = SwiftName.unique(name) { names.contains($0) }
        }
        // If a `?` and a `$1` have the same column, the `?` gets the name without a number.
        for index in names.indices where numbers.names[index] == nil { assign(name(of: columns[index]), to: index) }
        let positions = numbers.positions
        let order = names.indices.sorted { positions[$0] < positions[$1] }
        for index in order { assign(name(of: columns[index]), to: index) }
        for index in order where names[index] == nil {
            let context = numbers.tokens[index].lazy.compactMap(self.context).first.flatMap(SwiftName.variable)
            // `parameter2` is always the value that SQLite numbers 2, so a `$2` in another place needs another word.
            assign(
                context ?? "\(positions[index] == index ? "parameter" : "argument")\(positions[index] + 1)", to: index)
        }
        self.list = names.compactMap { $0 }
    }

    // MARK: Context

    /// Keywords that separate an expression from its neighbors.
    private static let boundaries: [StaticString] = [
        "SELECT", "FROM", "JOIN", "ON", "WHERE", "SET", "VALUES", "AND", "OR", "WHEN", "THEN", "ELSE", "CASE", "END",
        "BY", "HAVING", "LIMIT", "OFFSET", "RETURNING", "AS", "GROUP", "ORDER", "UNION", "EXCEPT", "INTERSECT",
        "COLLATE",
    ]

    /// Returns the name that the text around a parameter suggests: that of its clause, of the other operand, of the
    /// column that receives it, or of the function that it is passed to.
    private func context(of token: Int) -> String? {
        var (range, function) = (token..<token + 1, String?.none)
        while true {
            let expression = self.expression(around: range)
            if let name = self.clause(of: expression) { return name }
            let left = (expression.lowerBound..<range.lowerBound).filter(self.isOperand)
            if let operand = left.last(where: self.isColumn) ?? left.first
                ?? (range.upperBound..<expression.upperBound).first(where: self.isOperand)
            {
                return self.sql.name(operand)
            }
            let depth = self.sql.depths[range.lowerBound]
            let open = (0..<range.lowerBound).last { self.sql.depths[$0] < depth }
            let isCast = self.sql.isWord((open ?? 0) - 1, "CAST")
            if self.sql.isWord(expression.upperBound, "AS"), !isCast { return self.sql.name(expression.upperBound + 1) }
            if let name = self.insertedColumn(at: expression) { return name }
            guard let open else { return function }
            let isCall = self.isOperand(open - 1)
            if let name = self.dateArgument(expression, open) { return name }
            if isCall, function == nil { function = self.sql.name(open - 1) }
            let close = self.sql.end(from: open + 1, depth: depth)
            range = (isCall || isCast ? open - 1 : open)..<min(close + 1, self.sql.count)
        }
    }

    /// Names an argument of a date function that is not the date: a format, or a modifier such as `'-1 day'`.
    private func dateArgument(_ expression: Range<Int>, _ open: Int) -> String? {
        let position = (open..<expression.lowerBound).count {
            self.sql.depths[$0] == self.sql.depths[open] + 1 && self.sql.isSymbol($0, ",")
        }
        if self.sql.isWord(open - 1, "STRFTIME") { return position == 0 ? "format" : position > 1 ? "modifier" : nil }
        let isDate = self.sql.isWord(open - 1, in: ["DATE", "TIME", "DATETIME", "JULIANDAY", "UNIXEPOCH"])
        return isDate && position > 0 ? "modifier" : nil
    }

    /// Extends a range of tokens to the operands and operators around it.
    private func expression(around range: Range<Int>) -> Range<Int> {
        let depth = self.sql.depths[range.lowerBound]
        func isBoundary(_ index: Int) -> Bool {
            guard self.sql.depths[index] == depth else { return self.sql.depths[index] < depth }
            if self.sql.isWord(index, "FROM"), self.sql.isWord(index - 1, "DISTINCT") { return false }
            return self.sql.isSymbol(index, ",") || self.sql.isWord(index, in: Self.boundaries)
        }
        var start = ((0..<range.lowerBound).last(where: isBoundary) ?? -1) + 1
        if self.sql.isWord(start - 1, "AND") {
            let before = ((0..<start - 1).last(where: isBoundary) ?? -1) + 1
            if (before..<start).contains(where: { self.sql.isWord($0, "BETWEEN") }) { start = before }
        }
        return start..<((range.upperBound..<self.sql.count).first(where: isBoundary) ?? self.sql.count)
    }

    private func clause(of expression: Range<Int>) -> String? {
        let before = expression.lowerBound - 1
        // `LIMIT 20, 10` has the offset first.
        if self.sql.isWord(before, "LIMIT") {
            return self.sql.isSymbol(expression.upperBound, ",") ? "offset" : "limit"
        }
        if self.sql.isWord(before, "OFFSET") { return "offset" }
        guard self.sql.isSymbol(before, ",") else { return nil }
        return self.sql.isWord(self.expression(around: before..<before).lowerBound - 1, "LIMIT") ? "limit" : nil
    }

    /// Returns `true` if a token names a column or a function.
    private func isOperand(_ index: Int) -> Bool {
        guard let name = self.sql.name(index), self.sql.tokens[index].kind != .string,
            !self.sql.isSymbol(index + 1, "."), !self.sql.isWord(index - 1, "AS"),
            !self.sql.isWord(index, in: ["TRUE", "FALSE"])
        else { return false }
        if self.sql.tokens[index].kind == .quotedName || sqlite3_keyword_check(name, Int32(name.utf8.count)) == 0 {
            return true
        }
        // Some keywords, such as KEY, can be names.
        return !self.sql.isWord(index, in: ["IN", "IS", "NOT", "LIKE", "MATCH", "FROM"])
            && self.schema.columns.contains { $0.name.lowercased() == name.lowercased() }
    }

    private func isColumn(_ operand: Int) -> Bool { !self.sql.isSymbol(operand + 1, "(") }

    /// Returns the column that receives an expression in `INSERT INTO table (columns) VALUES (…)` or `… SELECT …`.
    private func insertedColumn(at expression: Range<Int>) -> String? {
        let sql = self.sql
        guard let into = sql.first(from: 0, depth: 0, where: { sql.isWord($0, "INTO") }),
            let source = sql.first(from: into, depth: 0, where: { sql.isWord($0, in: ["VALUES", "SELECT"]) }),
            source < expression.lowerBound, sql.isSymbol(source - 1, ")"),
            let open = (into..<source).first(where: { sql.isSymbol($0, "(") })
        else { return nil }
        let depth = sql.isWord(source, "VALUES") ? 1 : 0
        let end = sql.first(from: source, depth: 0) { sql.isWord($0, in: ["FROM", "WHERE", "ON", "RETURNING"]) }
        guard sql.depths[expression.lowerBound] == depth, expression.lowerBound < end ?? sql.count else { return nil }
        let start = (source..<expression.lowerBound).last { sql.depths[$0] < depth } ?? source
        let position = (start..<expression.lowerBound).count { sql.depths[$0] == depth && sql.isSymbol($0, ",") }
        return open + 1 + 2 * position < source ? sql.name(open + 1 + 2 * position) : nil
    }
}

import DqliteSQL

extension DqliteQuery {
    /// Appends a list of values between the parentheses of the operator IN, where it behaves like `?, ?, …`.
    ///
    /// Generated code splits its SQL at each list, and appends the pieces and their values in order:
    /// ```swift
    /// var query = DqliteQuery(unsafeSQL: "SELECT title FROM book WHERE year > :year AND id IN (", isReadOnly: true)
    /// query.bindings.append(year)
    /// query.append(list: ids)
    /// query.sql += ") LIMIT :count"
    /// query.bindings.append(count)
    /// ```
    /// This function appends the SQL and the values, but no parentheses, and keeps ``isReadOnly``. Call it for each
    /// occurrence of a list. The number of parameters depends on the values. The SQL after the list can therefore use
    /// `?` and named parameters, but `?NNN` only for a parameter that occurs before the first list.
    ///
    /// A list of integers, text, and NULL is usually a single parameter, so it can have any length, and the node can
    /// reuse the compiled statement. In a list with REAL values, BLOBs, or text that contains NUL, each value is a
    /// parameter, and SQLite allows 32,766 parameters in a statement.
    ///
    /// Beyond 255 parameters, SQLite rounds the integers above 2⁵³ in a list if it compares them with a REAL column.
    public mutating func append(list: some Sequence<some DqliteEncodable>) {
        let placeholders = self.bindings.bind(list: list)
        self.sql += ListPosition.inParentheses.sql(placeholders: placeholders)
    }
}

extension DqliteQuery.StringInterpolation {
    /// Appends a list of values for the operator IN, with or without parentheses. It behaves like `(?, ?, …)`.
    ///
    /// ```swift
    /// let books = try await client.query("SELECT title FROM book WHERE id IN \(list: ids)")
    /// ```
    /// The list can be empty. After FROM or JOIN, it is a table with the column `value`. See
    /// ``DqliteQuery/append(list:)`` for the limits.
    public mutating func appendInterpolation(list: some Sequence<some DqliteEncodable>) {
        self.checkPlaceOfParameter()
        self.appendList(placeholders: self.bindings.bind(list: list))
    }

    /// Appends the SQL of a fragment. If the fragment begins with a list, that list was written as a table, because its
    /// position was unknown.
    mutating func appendSQL(of fragment: DqliteQuery) {
        let start = fragment.sql.drop { $0.isWhitespace }
        let isJSON = start.hasPrefix(ListPosition.jsonTable)
        guard isJSON || start.hasPrefix(ListPosition.valuesTable) else { return self.appendLiteral(fragment.sql) }
        let rows = start.dropFirst(ListPosition.valuesTable.count).split(separator: " ")
        let placeholders = isJSON ? nil : rows.prefix { $0 == "(?)," }.count + 1
        let table = ListPosition.table.sql(placeholders: placeholders)
        guard start.hasPrefix(table) else { return self.appendLiteral(fragment.sql) }
        self.appendLiteral(String(fragment.sql[..<start.startIndex]))
        self.appendList(placeholders: placeholders)
        self.appendLiteral(String(start.dropFirst(table.count)))
    }

    private mutating func appendList(placeholders: Int?) {
        let position = ListPosition(after: self.sql)
        if position == .amongValues { self.bindings.note(ListPosition.notAlone) }
        self.appendLiteral(position.sql(placeholders: placeholders))
        self.endsWithList = position == .inParentheses
    }
}

/// The position of a list in a statement.
///
/// It determines the SQL of the list, because a subquery in a second pair of parentheses is only its first value.
enum ListPosition {
    /// Directly after `IN`.
    case afterIn
    /// Directly after `IN (`.
    case inParentheses
    /// Between the parentheses of IN, after another value or another parenthesis.
    case amongValues
    /// Anywhere else.
    case table

    static let notAlone = "a list must be alone between the parentheses of IN; add the other values to the list"
    // Unlike a column, `+value` has no affinity, so SQLite converts it like a parameter.
    fileprivate static let jsonTable = "(SELECT +value AS value FROM json_each(?))"
    fileprivate static let valuesTable = "(SELECT +column1 AS value FROM (VALUES "

    init(after sql: String) {
        let tokens = SQLText.words(of: sql)
        // For each open parenthesis, whether it contains the values of IN, as opposed to a subquery or an expression.
        var containsValues: [Bool] = []
        for (index, token) in tokens.enumerated() {
            let previous = index > 0 ? tokens[index - 1] : ""
            switch token {
            case "(": containsValues.append(previous == "in" || previous == "(" && containsValues.last == true)
            case ")": _ = containsValues.popLast()
            case "select", "values", "with":
                if !containsValues.isEmpty { containsValues[containsValues.count - 1] = false }
            default: break
            }
        }
        if tokens.last == "in" {
            self = .afterIn
        } else if tokens.suffix(2) == ["in", "("] {
            self = .inParentheses
        } else {
            self = containsValues.last == true ? .amongValues : .table
        }
    }

    /// Returns the SQL of a list.
    ///
    /// - Parameter placeholders: The number of values, or `nil` if they are a single parameter with a JSON array.
    fileprivate func sql(placeholders: Int?) -> String {
        func list(_ item: String) -> String? {
            placeholders.map { repeatElement(item, count: $0).joined(separator: ", ") }
        }
        switch self {
        case .inParentheses, .amongValues: return list("?") ?? "SELECT +value FROM json_each(?)"
        case .afterIn: return "(\(Self.inParentheses.sql(placeholders: placeholders)))"
        case .table: return list("(?)").map { "\(Self.valuesTable)\($0)))" } ?? Self.jsonTable
        }
    }
}

extension DqliteBindings {
    /// Appends the values of a list. Returns their number, or `nil` if they are a single parameter with a JSON array.
    fileprivate mutating func bind(list: some Sequence<some DqliteEncodable>) -> Int? {
        var elements = DqliteBindings()
        for element in list { elements.append(element) }
        let total = self.count + elements.count
        guard elements.problem != nil || elements.values.contains(where: { total <= $0.parameterBudget }) else {
            self.appendArray(of: elements)
            return nil
        }
        self.append(contentsOf: elements, from: "a list")
        return elements.count
    }
}

extension DqliteValue {
    /// The number of parameters up to which a statement passes a list with this value as separate parameters.
    fileprivate var parameterBudget: Int {
        switch self {
        // SQLite's JSON cannot contain these values.
        case .blob: .max
        case .text(let text) where text.utf8.contains(0): .max
        // SQLite 3.45 parses some numbers inexactly.
        case .real: .max
        // For a comparison with a REAL column, SQLite rounds the integers of a subquery, but not those of a list. This
        // rarely matters, so stay within the limit of old versions of C dqlite.
        case .integer(let value): Double(exactly: value) == nil ? 255 : 0
        case .text(let text):
            text.utf8.count < 16
                ? 0
                : Int64(text.drop { $0.isWhitespace }.prefix { !$0.isWhitespace }).map(Self.integer)?.parameterBudget
                    ?? 0
        case .null: 0
        }
    }
}

/// A condition that only one argument decides, such as `:sort = 'due'`, so that a function can test it before it sends
/// its statement.
struct ArgumentCondition: Hashable {
    enum Test: Hashable {
        /// `:x IS NULL`.
        case isNull
        /// `:x`.
        case isTrue
        /// `:x = 'text'`. SQLite compares the bytes, which `String` does not.
        case equals([UInt8])
    }

    /// An argument, as far as tests can tell it from others.
    enum Argument: Hashable {
        case null
        case flag(Bool)
        case text([UInt8])
        /// Any other value.
        case other
    }

    /// The index of the parameter.
    let parameter: Int
    let test: Test
    /// Whether NOT precedes the test. If the test yields NULL, neither form holds.
    var isNegated = false

    /// The types whose truth Swift can tell. SQLite would first convert a text to a number.
    private static let flagTypes: Set<String> = [
        "Bool", "Int", "Int8", "Int16", "Int32", "Int64", "UInt8", "UInt16", "UInt32",
    ]

    /// Returns the condition that some tokens form, or `nil` if they are other SQL.
    static func parse(
        _ tokens: Range<Int>, in sent: BoundSQL, _ parameters: [QueryFunction.Parameter]
    ) -> ArgumentCondition? {
        let sql = sent.sql
        let tokens = sql.withoutParentheses(tokens)
        guard let first = tokens.first else { return nil }
        if sql.isWord(first, "NOT") {
            var condition = self.parse(tokens.dropFirst(), in: sent, parameters)
            condition?.isNegated.toggle()
            return condition.flatMap { parameters[$0.parameter].kind == .value ? $0 : nil }
        }
        let isReversed = sql.tokens[first].kind == .string
        let start = isReversed ? tokens.dropFirst().first { !Self.isComparison($0, sql) } ?? first : first
        let opening = sql.isWord(start, "CAST") ? start + 1 : start
        let end = sql.isSymbol(opening, "(") ? sql.end(from: opening + 1, depth: sql.depths[opening] + 1) : start
        guard end < tokens.upperBound, let (token, cast) = self.operand(start..<end + 1, sql),
            let index = sent.values[token], index < parameters.count
        else { return nil }
        let (type, isList) = (parameters[index].type, parameters[index].kind != .value)
        let rest = isReversed ? first..<start : end + 1..<tokens.upperBound
        let words = rest.map { sql.tokens[$0].kind == .string ? "'" : sql.text($0).uppercased() }.joined(separator: " ")
        guard !isReversed || end + 1 == tokens.upperBound else { return nil }
        switch words {
        // A CAST is NULL exactly if its operand is.
        case "IS NULL", "ISNULL": return ArgumentCondition(parameter: index, test: .isNull)
        case _ where isList: return nil
        case "IS NOT NULL", "NOTNULL": return ArgumentCondition(parameter: index, test: .isNull, isNegated: true)
        case "":
            guard self.flagTypes.contains(type.name), type.form == nil,
                cast.map(["BOOL", "BOOLEAN", "INT", "INTEGER"].contains) != false
            else { return nil }
            return ArgumentCondition(parameter: index, test: .isTrue)
        case "= '", "= = '", "' =", "' = =", "< > '", "! = '", "' < >", "' ! =":
            guard let text = sql.name(isReversed ? first : tokens.upperBound - 1),
                cast == nil || cast == "TEXT" && type.name == "String" && type.form == nil
            else { return nil }
            let isNegated = words.contains("<") || words.contains("!")
            return ArgumentCondition(parameter: index, test: .equals(Array(text.utf8)), isNegated: isNegated)
        default: return nil
        }
    }

    private static func isComparison(_ token: Int, _ sql: SQLText) -> Bool {
        "=!<>".unicodeScalars.contains { sql.isSymbol(token, $0) }
    }

    /// Returns the token of a parameter that stands alone, in parentheses, or in a CAST, and the type of that CAST.
    private static func operand(_ tokens: Range<Int>, _ sql: SQLText) -> (token: Int, cast: String?)? {
        let tokens = sql.withoutParentheses(tokens)
        let (first, last) = (tokens.lowerBound, tokens.upperBound - 1)
        if tokens.count == 1 { return (first, nil) }
        guard tokens.count >= 6, sql.isWord(first, "CAST"), sql.isWord(last - 2, "AS"),
            sql.end(from: first + 2, depth: sql.depths[first] + 1) == last,
            case let inner = sql.withoutParentheses(first + 2..<last - 2), inner.count == 1
        else { return nil }
        return (inner.lowerBound, sql.text(last - 1).uppercased())
    }

    /// Returns `true` if the condition is true for an argument, and `false` if it is false or NULL.
    func holds(for argument: Argument) -> Bool {
        switch self.test {
        case .isNull: (argument == .null) != self.isNegated
        case .isTrue: argument != .null && (argument != .flag(false)) != self.isNegated
        case .equals(let text): argument != .null && (argument == .text(text)) != self.isNegated
        }
    }
}

import DqliteProtocol
import DqliteSQL

extension DqliteQuery {
    /// Appends a space and a fragment with its parameters.
    ///
    /// ```swift
    /// var query: DqliteQuery = "SELECT title FROM book"
    /// if let year { query.append("WHERE year = \(year)") }
    /// ```
    /// The fragment may change what the statement does, so this discards an ``isReadOnly`` of `true`.
    public mutating func append(_ fragment: DqliteQuery) {
        self = self.withBoundRows
        var result = StringInterpolation(literalCapacity: self.sql.utf8.count, interpolationCount: 1)
        result.appendLiteral(self.sql)
        result.bindings = self.bindings
        result.hasWritingFragment = self.isReadOnly == false
        if !self.sql.isEmpty { result.appendLiteral(result.scanner.isInLineComment ? "\n" : " ") }
        result.appendInterpolation(fragment)
        let isUnchanged = self.sendsSQLUnchanged
        self = DqliteQuery(stringInterpolation: result)
        self.sendsSQLUnchanged = isUnchanged
    }

    /// Prevents the client from repeating the query, even if its SQL looks like a read.
    mutating func markAsWriting() {
        // `isReadOnly` must be `nil` for a statement that ends a transaction.
        if !SQLText.mayCommit(self.sql) { self.isReadOnly = false }
    }
}

extension Sequence<DqliteQuery> {
    /// Returns the fragments with a separator between them, such as `" AND "` or `", "`.
    ///
    /// If the separator is AND or OR, each fragment gets parentheses, and so does the result. They then keep their
    /// meanings beside any other operator. The statement fails if one of several fragments is empty, or if one has an
    /// unmatched parenthesis. With AND NOT or OR NOT, only the fragments get parentheses, so that you can put NOT
    /// before the first one.
    ///
    /// The result is empty if there are no fragments, so `WHERE` before it is an error, and never selects all rows.
    public func joined(separator: DqliteQuery) -> DqliteQuery {
        let (fragments, words): ([DqliteQuery], [String]) = (Array(self), SQLText.words(of: separator.sql))
        let isEmpty: Bool =
            fragments.count <= 1 && fragments.allSatisfy { SQLText.withBytes(of: $0.sql) { SQLText.isBlank($0) } }
        let joinsConditions: Bool =
            !isEmpty && (words.first == "and" || words.first == "or") && words.dropFirst().allSatisfy { $0 == "not" }
        let enclosesResult: Bool = joinsConditions && words.count == 1 && fragments.count > 1
        var result = DqliteQuery.StringInterpolation(literalCapacity: 0, interpolationCount: 0)
        if enclosesResult { result.appendLiteral("(") }
        for (index, fragment) in fragments.enumerated() {
            if index > 0 { result.appendInterpolation(separator) }
            if joinsConditions { result.appendCondition(fragment) } else { result.appendInterpolation(fragment) }
        }
        if enclosesResult { result.appendLiteral(")") }
        return DqliteQuery(stringInterpolation: result)
    }
}

extension DqliteQuery.StringInterpolation {
    /// Appends a fragment in parentheses.
    fileprivate mutating func appendCondition(_ fragment: DqliteQuery) {
        // Leaving out an empty fragment could select more rows, because it may stand for an empty list of choices.
        if !SQLText.canBeEnclosed(fragment.sql) {
            self.bindings.note(
                "a fragment that is joined with AND or OR is empty, or has an unmatched parenthesis; "
                    + "join only whole conditions")
        }
        self.appendLiteral("(")
        self.appendInterpolation(fragment)
        self.appendLiteral(")")
    }

    /// Appends the SQL and the parameters of a fragment.
    ///
    /// The statement fails unless the fragment has a plain `?` for each of its values, and closes its quotes and block
    /// comments. The client determines from the whole SQL whether it only reads, unless ``DqliteQuery/isReadOnly`` is
    /// `false` for a fragment.
    @_disfavoredOverload  // An interpolated string literal must remain a parameter.
    public mutating func appendInterpolation(_ fragment: DqliteQuery) {
        let fragment = fragment.withBoundRows
        if self.scanner.isInText { self.bindings.note("a fragment is inside quotes or a comment; remove the quotes") }
        self.bindings.append(contentsOf: fragment.bindings, from: "a fragment")
        let parameters = SQLText.parameters(in: fragment.sql)
        if parameters.contains(where: { $0 != "?" }) {
            self.bindings.note("a fragment has a numbered or named parameter; interpolate the value, or use a plain ?")
        } else if parameters.count != fragment.bindings.count {
            self.bindings.note("a fragment has \(parameters.count) parameters, but \(fragment.bindings.count) values")
        }
        // Two fragments must not combine into the start of a comment, as in `5 -` and `-1`.
        if let last = self.sql.utf8.last, let first = fragment.sql.utf8.first,
            SQLCursor(after: String(decoding: [last, first], as: UTF8.self)).isInComment
        {
            self.appendLiteral(" ")
        }
        self.appendSQL(of: fragment)
        if self.scanner.isInLineComment { self.appendLiteral("\n") }
        if self.scanner.isInText { self.bindings.note("a fragment ends inside quotes or a comment; close them") }
        if fragment.isReadOnly == false { self.hasWritingFragment = true }
    }

    /// Appends the name of a table or column, which cannot be a parameter. The name is quoted, so it never becomes
    /// other SQL.
    public mutating func appendInterpolation(identifier name: some StringProtocol) {
        if self.scanner.isInText {
            self.bindings.note("an identifier is inside quotes or a comment; remove the quotes")
        }
        if name.utf8.contains(0) { self.bindings.note("an identifier cannot contain a NUL character") }
        // SQLite treats an unknown name in double quotes as a string, but reports an unknown name in backticks.
        self.appendLiteral(name.quoted(with: "`"))
    }
}

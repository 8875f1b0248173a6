import DqliteSQL

/// SQL with the values of its parameters.
///
/// In a string literal, every interpolated value becomes a parameter and never part of the SQL, so a value cannot
/// inject SQL:
/// ```swift
/// let query: DqliteQuery = "SELECT name FROM authors WHERE id = \(id)"
/// // query.sql is "SELECT name FROM authors WHERE id = ?".
/// ```
/// An interpolated query is a fragment. It contributes its SQL and its parameters:
/// ```swift
/// let filter: DqliteQuery = "year > \(year)"
/// let query: DqliteQuery = "SELECT title FROM book WHERE \(filter) LIMIT \(count)"
/// ```
/// A `String` is never a fragment. If it is a whole condition, or a whole term of ORDER BY, GROUP BY, or PARTITION BY,
/// the statement fails with ``DqliteError/Code-swift.struct/invalidQuery``.
public struct DqliteQuery: Hashable, Sendable, ExpressibleByStringInterpolation {
    /// The SQL, with a `?` for each parameter.
    public var sql: String
    /// The values of the parameters.
    public var bindings: DqliteBindings
    /// Whether the SQL is a single statement that only reads, or `nil` if the client must determine this from the SQL.
    ///
    /// ``DqliteClient`` runs such a statement again if its response is lost, so a wrong `true` can repeat a write.
    /// Leave this `nil` for statements that begin or end a transaction.
    public var isReadOnly: Bool?
    /// Whether no client adapts the comparisons of this query, or checks the places of its text. Generated functions
    /// set this, because their build has done so. For other SQL, see ``DqliteCallOptions/sendsSQLUnchanged``.
    public var sendsSQLUnchanged = false
    /// Whether a client runs the statement in a transaction or a savepoint, so that a failure undoes all its rows.
    ///
    /// Generated functions set this for an INSERT of many rows that can resolve a conflict with FAIL. It has no effect
    /// after your own BEGIN, and fragments do not pass it on.
    public var undoesRowsOnFailure = false
    /// The rows of an INSERT that may need several statements.
    var unboundRows: RowParts.Source?
    /// The index of the column for each value that a record decodes, or an empty array if the columns are in order.
    ///
    /// Generated functions set this, because their build knows each position. If it is `nil`, a generated row finds its
    /// columns by ``DqliteRecord/dqliteColumnNames``. Fragments do not pass it on.
    public var columnOrder: [Int]?

    /// Creates a query from a string that is not a literal.
    ///
    /// - Parameters:
    ///   - sql: The SQL. Never include untrusted text.
    ///   - bindings: The values of the parameters.
    ///   - isReadOnly: Whether the SQL is a single statement that only reads, or `nil` if you do not know. See
    ///     ``isReadOnly``.
    public init(unsafeSQL sql: String, bindings: DqliteBindings = DqliteBindings(), isReadOnly: Bool? = nil) {
        self.sql = sql
        self.bindings = bindings
        self.isReadOnly = isReadOnly
    }

    /// Whether it is certain that the SQL only reads.
    var onlyReads: Bool { self.isReadOnly ?? SQLText.onlyReads(self.sql) }

    public init(stringLiteral value: String) { self.init(unsafeSQL: value) }

    public init(stringInterpolation interpolation: StringInterpolation) {
        self.init(unsafeSQL: interpolation.sql, bindings: interpolation.bindings)
        if interpolation.hasWritingFragment { self.markAsWriting() }
    }

    /// Builds a query from a string literal with interpolated values.
    public struct StringInterpolation: StringInterpolationProtocol, Sendable {
        var sql = ""
        var bindings = DqliteBindings()
        /// Whether a fragment has declared that it is not read-only.
        var hasWritingFragment = false
        /// Whether the SQL ends with a list that must be alone in its parentheses.
        var endsWithList = false
        private(set) var scanner = SQLCursor()

        public init(literalCapacity: Int, interpolationCount: Int) {
            self.sql.reserveCapacity(literalCapacity + interpolationCount)
        }

        public mutating func appendLiteral(_ literal: String) {
            if self.endsWithList, let next = literal.first(where: { !$0.isWhitespace }) {
                if next == "," { self.bindings.note(ListPosition.notAlone) }
                self.endsWithList = false
            }
            self.sql.append(literal)
            self.scanner.advance(in: &self.sql)
        }

        mutating func appendParameter() {
            self.checkPlaceOfParameter()
            self.sql.append("?")
            self.scanner.advance(in: &self.sql)
        }

        mutating func checkPlaceOfParameter() {
            if self.scanner.isInText {
                self.bindings.note(
                    "parameter \(self.bindings.count + 1) is inside quotes or a comment, where SQLite does not allow "
                        + "parameters; remove the quotes")
            }
        }

        /// Appends a parameter.
        public mutating func appendInterpolation(_ value: some DqliteEncodable) {
            self.appendParameter()
            self.bindings.append(value)
        }

        /// Appends a parameter, with `nil` as NULL.
        public mutating func appendInterpolation(_ value: (some DqliteEncodable)?) {
            self.appendParameter()
            self.bindings.append(value)
        }

        /// Appends SQL unchanged. Never pass untrusted text. For a name, use ``appendInterpolation(identifier:)``.
        public mutating func appendInterpolation(unescaped sql: String) { self.appendLiteral(sql) }
    }
}

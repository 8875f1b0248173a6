internal import CDqliteSQLite
internal import DqliteSQL

/// Limits for nested parts of a statement, which keep SQLite within the stack of its thread.
///
/// SQLite compiles expressions, subqueries, views, and triggers recursively. It limits the depth of each expression,
/// but not of those that it builds when it replaces the columns of subqueries, views, and generated columns with their
/// definitions. The depth of such an expression is at most the number of SELECTs times the limit for each expression.
/// A statement may therefore have many SELECTs or deep expressions, but not both. SQLite 3.40 needs 400 bytes of stack
/// for each level, and SQLite 3.54 needs 620 bytes. The time to compile such an expression grows with the square of its
/// depth.
struct NestingLimit {
    /// The maximum number of SELECTs that SQLite compiles for a statement. Those of views and triggers count too.
    var selects: Int
    /// The maximum depth of an expression in the text of the statement.
    var expressionDepth: Int32

    /// The limits to try in order. A statement uses the first one that allows its number of SELECTs.
    private static let all = [
        Self(selects: 20, expressionDepth: maximumExpressionDepth), Self(selects: 80, expressionDepth: 250),
        Self(selects: 320, expressionDepth: 100), Self(selects: maximumSelects, expressionDepth: 30),
    ]

    /// Returns the limits to try for a statement. Expressions of views, triggers, and generated columns can become a
    /// part of any later statement, so they have a lower limit.
    static func limits(for text: UnsafeRawBufferPointer) -> ArraySlice<Self> {
        self.keywords.contains { SQLText.begins(text, with: $0) } ? self.all[...] : self.all[2...]
    }

    /// The keywords of statements that define nothing.
    private static let keywords: [StaticString] = [
        "SELECT", "INSERT", "UPDATE", "DELETE", "WITH", "REPLACE", "VALUES", "BEGIN", "COMMIT", "END", "ROLLBACK",
        "SAVEPOINT", "RELEASE", "PRAGMA", "DROP", "EXPLAIN",
    ]

    /// The maximum depth of an expression, which is SQLite's own default.
    static let maximumExpressionDepth: Int32 = 1000
    /// The maximum number of SELECTs in a statement. A UNION of 500 SELECTs, which is SQLite's own limit, counts as
    /// 999.
    static let maximumSelects = 1100
    /// The stack that SQLite may have used, in bytes, when it asks the authorizer. This limits the nesting of triggers
    /// and of foreign keys with actions, which SQLite compiles recursively too.
    static let maximumStackDepth = 2 << 20
}

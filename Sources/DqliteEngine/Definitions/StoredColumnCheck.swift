internal import DqliteProtocol

/// Compares a stored generated column with its expression (rule 67).
///
/// Neither SQLite's integrity check nor REINDEX does that. A UNIQUE index on values that another version of a function
/// has computed would accept duplicates.
struct StoredColumnCheck {
    /// A query for the name and the SQL of each table that may have such a column.
    static let tables = "SELECT name, sql FROM main.sqlite_schema WHERE type = 'table' AND sql LIKE '%stored%'"

    /// A query that returns a row if a value differs.
    let query: String
    /// Says that a value differs.
    let problem: String

    /// Returns the checks of the columns of a table whose values can depend on one of these definitions.
    static func all(ofTable table: String, sql: String, using keys: Set<DefinitionKey>) -> [StoredColumnCheck] {
        let text = SchemaText(sql)
        let columns = text.generatedColumns
        // An expression can use other generated columns, and the collation of any column.
        let used = columns.reduce(text.definitions.filter { $0.kind == .collation }) {
            $0.union(SchemaText($1.expression).definitions)
        }
        let names = used.intersection(keys).sorted().map(\.description).joined(separator: " or ")
        guard !names.isEmpty else { return [] }
        return columns.filter(\.isStored).map { name, expression, _ in
            let column = name.quoted()
            // Without an affinity of its own, the result gets that of the column. Only a REAL column also rounds it.
            return StoredColumnCheck(
                query: """
                    SELECT 1 FROM main.\(table.quoted()) NOT INDEXED
                    WHERE \(column) COLLATE BINARY IS NOT +\(expression)
                    AND NOT (typeof(\(column)) = 'real' AND \(column) IS \(expression) + 0.0) LIMIT 1
                    """,
                problem: "the column \(column) of the table \(table.quoted()) stores results of another version of "
                    .replacingControls(with: " ") + names)
        }
    }
}

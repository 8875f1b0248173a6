internal import DqliteProtocol

/// Compares a stored generated column with its expression (rule 67).
///
/// Neither SQLite's integrity check nor REINDEX does that. A UNIQUE index on values that another version of a function
/// has computed would accept duplicates.
struct StoredColumnCheck {
    let table: String
    /// A condition that holds if the value of a row differs.
    let condition: String
    /// Says that a value differs.
    let problem: String

    /// A query that returns a row if a value differs.
    var query: String { "SELECT 1 FROM main.\(self.table.quoted()) NOT INDEXED WHERE \(self.condition) LIMIT 1" }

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
                table: table,
                condition: """
                    \(column) COLLATE BINARY IS NOT +\(expression)
                    AND NOT (typeof(\(column)) = 'real' AND \(column) IS \(expression) + 0.0)
                    """,
                problem: "the column \(column) of the table \(table.quoted()) stores results of another version of "
                    .replacingControls(with: " ") + names)
        }
    }
}

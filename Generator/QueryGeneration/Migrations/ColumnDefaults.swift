/// Finds defaults of columns that this version of SQLite cannot compute, such as `datetime('now', 'subsec')` before
/// version 3.42. SQLite accepts such a table, and later stores NULL or reports an error that does not name the default.
struct ColumnDefaults {
    private var problems: [(migration: String, file: SourceFile, offset: Int, expression: String, result: String)] = []

    /// Evaluates the defaults in a statement that creates or alters a table.
    mutating func check(_ sql: SQLText, _ tokens: Range<Int>, of migration: String, _ database: Database) {
        for index in tokens where sql.isWord(index, "DEFAULT") && sql.isSymbol(index + 1, "(") {
            let inner = index + 2..<sql.end(from: index + 2, depth: sql.depths[index] + 1)
            // Only the result of a function depends on the version.
            guard inner.contains(where: { sql.isSymbol($0, "(") && sql.name($0 - 1) != nil }) else { continue }
            let expression = sql.text(inner)
            var result: String?
            let calls = database.standInCalls
            do throws(SQLError) {
                try database.rows("SELECT \(expression)") { if $0.isNull(0) { result = "is NULL" } }
            } catch {
                result = "fails with \"\(error.message)\""
            }
            // The application's code has the result, and no row depends on this call.
            guard exchange(&database.standInCalls, with: calls) == calls else { continue }
            if let result { self.problems.append((migration, sql.file, sql.offset(index + 2), expression, result)) }
        }
    }

    /// Reports the defaults that no later migration has replaced.
    func report(_ database: Database, _ diagnostics: inout Diagnostics) {
        for problem in self.problems {
            let condition = "type = 'table' AND instr(sql, \(Schema.quoted(problem.expression)))"
            try? database.rows("SELECT sqlite_version() FROM sqlite_schema WHERE \(condition) LIMIT 1") { row in
                diagnostics.finding(
                    problem.file, problem.offset,
                    "the default \(problem.expression) \(problem.result) in SQLite \(row.text(0)); "
                        + "use a newer SQLite for the build and on all nodes, or another default",
                    key: problem.migration + " default")
            }
        }
    }
}

/// Checks the calls of declared functions in the schema. SQLite compiles most of them only with a later statement.
extension Schema {
    /// Reports the first wrong call of each table and view, at the declaration of its function.
    func checkCalls(_ settings: Configuration, _ database: Database, _ diagnostics: inout Diagnostics) {
        guard let file = settings.file, !settings.functions.isEmpty else { return }
        for table in self.tables where !table.isVirtual && !table.isInternal {
            let calls = self.statements(using: table).lazy.compactMap { self.wrongCall(in: $0, database) }
            guard let (name, message) = calls.first,
                let declaration = settings.functions.first(where: { $0.function.name == name })
            else { continue }
            let place =
                table.isView ? "the view \(table.name)" : "the table \(table.name), or one of its indexes or triggers,"
            diagnostics.error(file, declaration.offset, "\(place) has a wrong call: \(message)")
        }
    }

    /// Returns statements that together run all expressions and triggers of a table or a view.
    private func statements(using table: Table) -> [String] {
        let name = table.name.enclosed(in: "\"")
        let columns = self.columns[table.columns].filter { !$0.isGenerated }.map { $0.name.enclosed(in: "\"") }
        let list = columns.joined(separator: ", ")
        return [
            "SELECT * FROM \(name)", "INSERT INTO \(name) (\(list)) SELECT \(list) FROM \(name)",
            "INSERT INTO \(name) DEFAULT VALUES", "UPDATE \(name) SET (\(list)) = (\(list))", "DELETE FROM \(name)",
        ]
    }

    private func wrongCall(in sql: String, _ database: Database) -> (name: String, message: String)? {
        do throws(SQLError) {
            return try StatementAnalysis(sql, in: database, self).wrongCall(parameters: [], includingSchema: true)
        } catch {
            // SQLite has the second message for a default.
            for prefix in ["wrong number of arguments to function ", "unknown function: "]
            where error.message.hasPrefix(prefix) {
                let name = error.message.dropFirst(prefix.count).dropLast("()".count).lowercased()
                return (name, "wrong number of arguments to function \(name)()")
            }
            return nil
        }
    }
}

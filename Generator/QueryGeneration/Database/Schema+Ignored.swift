/// The columns of the lines `ignored:`.
extension Schema {
    /// Marks the columns, the indexes that need them, and the columns of views that pass them on under the same name.
    mutating func ignoreColumns(_ settings: Configuration, _ database: Database, _ diagnostics: inout Diagnostics) {
        guard let file = settings.file, !settings.ignored.isEmpty else { return }
        for (table, column, offset) in settings.ignored {
            do throws(Mistake) {
                try self.ignore(column, of: self.table(table, at: offset), at: offset, database)
            } catch {
                diagnostics.error(file, error.offset, error.message)
            }
        }
        for view in self.tables where view.isView {
            let sql: String = "SELECT * FROM " + ColumnExpansion.quoted(view.name)
            let results: [Value] = database.analysisWithoutChecks(of: sql, self)?.flow(parameters: [])?.results ?? []
            for (index, value) in zip(view.columns, results) {
                let sources: [Column?] = value.sortedSources.map { $0.column.map { self.columns[$0] } }
                let name: String = self.columns[index].name
                if !sources.isEmpty, sources.allSatisfy({ $0?.isIgnored == true && $0?.name == name }) {
                    self.columns[index].isIgnored = true
                }
            }
        }
    }

    private mutating func ignore(_ name: String, of table: Table, at offset: Int, _ database: Database) throws(Mistake)
    {
        guard let column = self.index(of: name, in: table) else {
            throw Mistake(
                offset,
                "no such column: \(table.name).\(name); remove this line if a migration drops the column"
                    + Suggestion.hint(for: name, in: self.columns[table.columns].map(\.name)))
        }
        guard !table.isVirtual else { throw Mistake(offset, "the columns of a virtual table cannot be ignored") }
        self.columns[column].isIgnored = true
        if self.visibleColumns(of: table).isEmpty { throw Mistake(offset, "\(table.name) needs at least one column") }
        guard let position = self.tables.firstIndex(where: { $0.name == table.name }) else { return }
        for (number, index) in table.indexes.enumerated()
        where index.columns.contains(self.columns[column].name)
            || database.definition(named: index.name)?.firstName(name) != nil
        {
            self.tables[position].indexes[number].isIgnored = true
        }
    }

    /// Returns the columns for which `*` stands in generated code.
    func visibleColumns(of table: Table) -> [Column] {
        self.columns[table.columns].filter { !$0.isHidden && !$0.isIgnored }
    }
}

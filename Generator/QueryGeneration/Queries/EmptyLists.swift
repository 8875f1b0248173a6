/// Finds the results that can be NULL only if a list is empty. `c NOT IN (?)` is never true for NULL, but `c NOT IN ()`
/// is, and the analysis of a statement sees one value in each list.
struct EmptyLists {
    /// The statement, with its columns expanded.
    let sql: BoundSQL
    /// The tokens that the analysis ignores.
    let omitted: Set<Int>
    let parameters: ParameterTypes

    /// Returns the indexes of these results, if each list alone is empty, or all of them are.
    func nullableColumns(_ database: Database, _ schema: Schema, _ defaults: Defaults) -> Set<Int> {
        let lists = self.parameters.list.indices.filter { self.parameters.list[$0].kind == .list }
        let choices = lists.map { [$0] } + (lists.count > 1 ? [lists] : [])
        return choices.reduce(into: []) { columns, empty in
            let text = self.sql.numbered { self.omitted.contains($0) || empty.contains(self.sql.values[$0] ?? -1) }
            let analysis = try? StatementAnalysis(text, in: database, schema, defaults)
            columns.formUnion(analysis?.nullableColumns(parameters: self.parameters.fields) ?? [])
        }
    }
}

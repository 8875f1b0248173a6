/// Finds the results that can be NULL only if a list is empty. `c NOT IN (?)` is never true for NULL, but `c NOT IN ()`
/// is, and the analysis of a statement sees one value in each list.
struct EmptyLists {
    /// The statement, with its columns expanded.
    let sql: BoundSQL
    /// The tokens that the analysis ignores.
    let omitted: Set<Int>
    let parameters: ParameterTypes

    /// Returns the indexes of these results, if each list alone is empty, or all of them are.
    func nullableColumns(_ database: Database, _ schema: Schema) -> Set<Int> {
        let lists = self.parameters.list.indices.filter { self.parameters.list[$0].kind == .list }
        let choices = lists.map { [$0] } + (lists.count > 1 ? [lists] : [])
        return choices.reduce(into: []) { columns, empty in
            let text = self.sql.numbered { token in
                self.omitted.contains(token)
                    || empty.contains(self.sql.values[token] ?? -1)
                        && FilterTerms.lengthOfNullTest(at: token, in: self.sql.sql) == nil
            }
            let analysis = try? StatementAnalysis(text, in: database, schema)
            columns.formUnion(analysis?.nullableColumns(parameters: self.parameters.fields) ?? [])
        }
    }
}

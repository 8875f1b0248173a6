/// Finds the results that can be NULL only if a list is empty. `c NOT IN (?)` is never true for NULL, but `c NOT IN ()`
/// is, and the analysis of a statement sees one value in each list.
struct EmptyLists {
    /// The statement, with its columns expanded.
    let sql: SQLText
    let parameters: ParameterTypes

    /// Returns the indexes of these results, if each list alone is empty, or all of them are.
    func nullableColumns(_ database: Database, _ schema: Schema) -> Set<Int> {
        let lists = self.parameters.list.indices.filter { self.parameters.list[$0].kind == .list }
        let choices = lists.map { [$0] } + (lists.count > 1 ? [lists] : [])
        return choices.reduce(into: []) { columns, empty in
            let analysis = try? StatementAnalysis(self.text(without: empty), in: database, schema)
            columns.formUnion(analysis?.nullableColumns(parameters: self.parameters.fields) ?? [])
        }
    }

    /// Returns the statement without some parameters. The others keep their numbers.
    private func text(without empty: [Int]) -> String {
        let indexes = self.parameters.numbers.indexes.sorted { $0.key < $1.key }.map(\.value)
        var (text, end) = ("", self.sql.range.lowerBound)
        for (token, index) in zip(self.sql.tokens.indices.filter(self.sql.isParameter), indexes) {
            let range = self.sql.tokens[token].range
            text += self.sql.file.text(end..<range.lowerBound) + (empty.contains(index) ? "" : "?\(index + 1)")
            end = range.upperBound
        }
        return text + self.sql.file.text(end..<self.sql.range.upperBound)
    }
}

/// The calls of `json_each` and `json_tree` in a statement, with the tokens for which their columns are in scope.
struct JSONTables {
    private struct Table {
        var scope: Range<Int>
        var name: String
        /// The index of the value that is its only argument, or `nil` if it has other arguments.
        var argument: Int?
    }

    private var tables: [Table] = []
    /// Whether the column `value` can come from any JSON, and not only from a list with stored forms.
    private(set) var hasJSONValues = false

    init(_ tokens: [ExpressionToken], isName: (ExpressionToken) -> Bool) {
        func key(_ index: Int) -> String { tokens.indices.contains(index) ? tokens[index].key : ";" }
        /// Returns the first token in a direction that is outside of the current parentheses, or one of `stops`.
        func edge(from start: Int, by step: Int, stops: Set<String> = []) -> Int {
            var (index, depth) = (start + step, 0)
            while key(index) != ";", depth > 0 || !stops.contains(key(index)) {
                depth += key(index) == "(" ? step : key(index) == ")" ? -step : 0
                if depth < 0 { break }
                index += step
            }
            return index
        }
        let compounds: Set = ["union", "except", "intersect"]
        for index in tokens.indices where key(index) == "json_each" || key(index) == "json_tree" {
            guard key(index + 1) == "(" else { continue }
            let close = edge(from: index + 1, by: 1)
            let alias = close + (key(close + 1) == "as" ? 2 : 1)
            let argument = close == index + 3 && key(index) == "json_each" ? tokens[index + 2].value : nil
            self.tables.append(
                Table(
                    scope: edge(from: index, by: -1, stops: compounds)..<edge(from: index, by: 1, stops: compounds),
                    name: key(alias) != ";" && isName(tokens[alias]) ? key(alias) : key(index), argument: argument))
            // The SQL of a list is `SELECT +value FROM json_each(?)`, with or without `AS value`.
            if argument == nil || key(index - (key(index - 3) == "as" ? 5 : 3)) != "+" { self.hasJSONValues = true }
        }
    }

    /// Returns the index of the value whose elements the column `value` at a token has, or `nil` if there is none.
    func source(at token: Int, qualifier: String?) -> Int? {
        self.tables.filter { $0.scope.contains(token) && $0.name == qualifier ?? $0.name }
            .min { $0.scope.count < $1.scope.count }?.argument
    }
}

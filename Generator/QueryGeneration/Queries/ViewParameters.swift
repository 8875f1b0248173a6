/// Finds the types of the parameters that a statement assigns to the columns of a view. Its bytecode only passes them
/// on to a trigger.
struct ViewParameters {
    private let text: BoundSQL
    private let database: Database
    private let schema: Schema
    private var sql: SQLText { self.text.sql }

    init(_ text: BoundSQL, _ database: Database, _ schema: Schema) {
        self.text = text
        self.database = database
        self.schema = schema
    }

    func complete(_ uses: inout [StatementAnalysis.Parameter]) {
        guard let view = ColumnExpansion(sql: self.sql, schema: self.schema, database: self.database).target()?.table,
            view.isView
        else { return }
        for (name, token) in self.assignments {
            let select = "SELECT \(name.enclosed(in: "`")) FROM \(view.name.enclosed(in: "`"))"
            guard let index = self.text.values[token], uses[index].type == nil, uses[index].conflict.isEmpty,
                let statement = try? self.database.prepare(select),
                let analysis = try? StatementAnalysis(select, in: self.database, self.schema)
            else { continue }
            let column = analysis.columns(parameters: [], of: statement)[0]
            uses[index] = .init(type: column.type, column: column.source, isNullable: column.canBeNull)
        }
    }

    /// The names of columns, each with the only token of its value.
    private var assignments: [(name: String, token: Int)] {
        let sql = self.sql
        /// Returns the first token of each item between parentheses, or -1 for an item with several.
        func items(at open: Int) -> [Int] {
            let end = sql.end(from: open + 1, depth: 1)
            return (open + 1..<end).split { sql.depths[$0] == 1 && sql.isSymbol($0, ",") }.map {
                $0.count == 1 ? $0.lowerBound : -1
            }
        }
        if let set = sql.first(from: 0, depth: 0, where: { sql.isWord($0, "SET") }) {
            let end =
                sql.first(from: set, depth: 0) { sql.isWord($0, in: ["FROM", "WHERE", "RETURNING"]) } ?? sql.count
            return (set + 1..<end).split { sql.depths[$0] == 0 && sql.isSymbol($0, ",") }.filter { $0.count == 3 }
                .compactMap { item in sql.name(item.lowerBound).map { ($0, item.upperBound - 1) } }
        }
        guard let values = sql.first(from: 0, depth: 0, where: { sql.isWord($0, "VALUES") }),
            sql.isSymbol(values - 1, ")"),
            let open = (0..<values - 1).last(where: { sql.depths[$0] == 0 })
        else { return [] }
        return zip(items(at: open), items(at: values + 1)).compactMap { name, value in
            sql.name(name).map { ($0, value) }
        }
    }
}

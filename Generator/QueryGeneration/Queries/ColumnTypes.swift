/// The columns of a result, with the names and types of their Swift properties.
struct ColumnTypes {
    private(set) var list: [QueryFunction.Column] = []
    /// The columns of tables that the results come from.
    private(set) var uses: [ColumnChecks.Use] = []
    /// The annotations that give a value the type `Decimal`, but no stored form.
    private(set) var decimalsWithoutForm: [Query.TypeAnnotation] = []

    /// - Parameter groups: The name of the property that contains a column, by index, for the columns of `sqlc.embed`.
    init(
        _ query: Query, _ statement: Statement, _ types: [StatementAnalysis.Column], groups: [Int: String],
        _ diagnostics: inout Diagnostics
    ) throws(Mistake) {
        var unused = query.columnTypes
        let sqlNames = types.indices.map(statement.columnName).map(Self.withoutType)
        let names = sqlNames.enumerated().map { SwiftName.variable($1) ?? "column\($0 + 1)" }
        for (index, column) in types.enumerated() {
            var (sqlName, name, canBeNull) = (sqlNames[index], names[index], column.canBeNull)
            if sqlName.hasSuffix("!") || sqlName.hasSuffix("?") { canBeNull = sqlName.removeLast() == "?" }
            let group = groups[index]
            let taken = self.list.filter { $0.group == group }.map(\.name) + (group == nil ? Array(groups.values) : [])
            if taken.contains(name) {
                name = SwiftName.unique(name) { taken.contains($0) || names.contains($0) }
                sqlName = name
            }
            var type = column.type
            let offset = query.sql.offset(query.sql.firstName(sqlName) ?? 0)
            let annotation = query.columnTypes.first { $0.name == sqlName || $0.name == name }
            if let annotation {
                type = annotation.type.applied(to: type)
                canBeNull = annotation.type.isOptional ?? canBeNull
                unused.removeAll { $0.name == annotation.name }
                if type.name == "Decimal", type.form == nil { self.decimalsWithoutForm.append(annotation) }
            }
            if let source = column.source {
                self.uses.append(.init(column: source, type: type, isAnnotated: annotation != nil, offset: offset))
            } else if type.name == "Decimal", column.type.name == "Double" {
                diagnostics.finding(
                    .digits, in: query, offset,
                    "SQLite computes \(name) with about 15 digits, so the Decimal is not exact; compute it in Swift")
            }
            self.list.append(
                QueryFunction.Column(
                    name: name, type: ValueType(type, isOptional: canBeNull), group: group,
                    key: SwiftName.variable(sqlNames[index]) ?? "", sqlName: statement.columnName(index),
                    isAnnotated: annotation != nil, choosesNull: canBeNull != column.canBeNull,
                    hasDeclaredType: statement.declaredType(index) != nil))
        }
        if let annotation = unused.first {
            let hint = Suggestion.hint(for: annotation.name, in: self.list.map(\.name))
            throw Mistake(annotation.offset, "the result has no column \(annotation.name)\(hint)")
        }
    }

    /// Removes the Rust type from an alias for sqlx, such as `amount!: i64`. SQLite's own `id:1` stays.
    private static func withoutType(_ alias: String) -> String {
        guard let colon = alias.firstIndex(of: ":"),
            let first = alias[colon...].dropFirst().first(where: { $0 != " " }),
            !first.isNumber
        else { return alias }
        let name = String(alias[..<colon])
        let hasMark = name.hasSuffix("!") || name.hasSuffix("?")
        return SwiftName.isName(hasMark ? String(name.dropLast()) : name) ? name : alias
    }
}

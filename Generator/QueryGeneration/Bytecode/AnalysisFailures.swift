/// Collects the analyses that have given up, so that no check can silently do without its result.
///
/// All copies of a ``Schema`` share one instance. The generator empties it after the checks of the schema, and after
/// those of each statement.
final class AnalysisFailures {
    struct Failure {
        var sql: String
        /// A clause such as "it takes more than 100 steps".
        var reason: String
    }

    private var list: [Failure] = []

    func add(_ failure: Failure) {
        if !self.list.contains(where: { $0.sql == failure.sql }) { self.list.append(failure) }
    }

    /// Removes and returns the failures so far.
    func take() -> [Failure] {
        defer { self.list = [] }
        return self.list
    }

    /// Reports the failures of the analyses that the settings need for views, triggers, and generated columns.
    func report(in settings: Configuration, _ diagnostics: inout Diagnostics) {
        for failure in self.take() {
            guard let file = settings.file else { return }
            let sql = SQLText(failure.sql)
            let table: Int = sql.tokens.indices.first { sql.isWord($0 - 1, in: ["FROM", "INTO", "UPDATE"]) } ?? 0
            diagnostics.finding(
                file, 0,
                "the generator cannot check these settings against \(failure.sql), because \(failure.reason)",
                key: "\(sql.name(table) ?? "schema") analysis")
        }
    }

    /// Reports the failure of a statement's analysis. Accepting it takes annotations for all that it would have found.
    func report(for function: QueryFunction, of query: Query, _ schema: Schema, _ diagnostics: inout Diagnostics) {
        guard let failure = self.take().first else { return }
        var missing: [String] = []
        func check(_ kind: String, _ names: [String], _ annotations: [Query.TypeAnnotation]) {
            guard let type = annotations.first(where: { names.contains($0.name) })?.type else {
                return missing.append("\"-- \(kind): \(names[0]) TYPE\"")
            }
            // Only the analysis could tell which column, and so which form, a value meets.
            let forms: Set<StoredForm?> = Set(schema.columns.filter { $0.type.name == type.name }.map(\.type.form))
            let hasSeveral: Bool = StoredForm.standard.stores(type.name)
            guard type.form == nil, hasSeveral || forms == [.json] else { return }
            missing.append("\"-- \(kind): \(names[0]) \(type.name) \(hasSeveral ? "FORM" : "json")\"")
        }
        let numbers: ParameterNumbers? = try? ParameterNumbers(query)
        for (index, parameter) in function.parameters.enumerated() {
            check("param", [parameter.name, numbers?.names[index]].compactMap { $0 }, query.parameterTypes)
        }
        for column in function.columns where query.command.returnsRows {
            let names: [String] = query.columnTypes.map(\.name).filter { SwiftName.variable($0) == column.name }
            check("column", [column.name] + names, query.columnTypes)
        }
        let problem =
            "the generator cannot analyze this statement, because \(failure.reason), so it knows no types or stored "
            + "forms, and checks no values"
        let offset: Int = query.sql.offset(0)
        if missing.isEmpty { return diagnostics.finding(.analysis, in: query, offset, problem) }
        let accept: String = query.accepted.contains(.analysis) ? "" : ", and add \"-- accept: analysis\""
        diagnostics.finding(
            query.sql.file, offset,
            "\(problem); split the statement, or write \(missing.joined(separator: ", ")), with the stored form of "
                + "each Date, Decimal, and UUID, even if it is standard\(accept)")
    }
}

extension Schema {
    /// Asks for the type of each STORED column that is computed from cents. Only a write shows that calculation.
    func checkGeneratedAmounts(_ settings: Configuration, _ database: Database, _ diagnostics: inout Diagnostics) {
        guard self.hasCents, let file = settings.file else { return }
        let numbers: [SwiftType] = [.integer, .real, .any].map { self.types.type(of: $0) }
        for (index, column) in self.columns.enumerated()
        where column.isGenerated && column.isStored && !column.isConfigured && !column.type.isCents {
            guard numbers.contains(where: { $0.name == column.type.name }),
                let other = self.columns.last(where: { $0.table == column.table && !$0.isGenerated })
            else { continue }
            let name: String = other.name.enclosed(in: "\"")
            let update: String = "UPDATE \(column.table.enclosed(in: "\"")) SET \(name) = \(name)"
            guard let flow = database.analysisWithoutChecks(of: update, self)?.flow(parameters: []) else { continue }
            let inputs: [Int] = flow.inputs(of: flow.stores[index]?.sortedSources ?? []).compactMap(\.column)
            guard let cents = inputs.map({ self.columns[$0] }).first(where: \.type.isCents) else { continue }
            let line: String = "column: \(column.table).\(column.name)"
            diagnostics.finding(
                file, settings.columns.first { $0.table.lowercased() == column.table.lowercased() }?.offset ?? 0,
                "\(cents.table).\(cents.name) contains cents, and the unit of \(column.name) is not known; add "
                    + "\"\(line) \(SwiftType.money.name)\" for an amount, or "
                    + "\"\(line) \(column.type.name)\" for the bare number")
        }
    }
}

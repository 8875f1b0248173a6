/// The structs for rows. A property is optional if it can be NULL in any statement that uses the struct.
struct SharedRows {
    private var types: [String: (owner: String, columns: [QueryFunction.Column])] = [:]

    mutating func add(_ function: inout QueryFunction, at offset: Int) throws(Mistake) {
        guard let type = function.rowType, !function.sharesRowType else { return }
        guard let (owner, known) = self.types[type] else {
            self.types[type] = (function.name, function.columns)
            return
        }
        var columns = function.columns
        func describe(_ columns: [QueryFunction.Column], _ index: Int) -> String {
            guard index < columns.count else { return "no column \(index + 1)" }
            let column = columns[index]
            let name = (column.group.map { $0 + (column.isChild ? "[]." : ".") } ?? "") + column.name
            return "\"\(name): \(column.type.name)\(column.type.form.map { " " + $0.rawValue } ?? "")\""
        }
        for index in 0..<max(columns.count, known.count) {
            let (theirs, ours) = (describe(known, index), describe(columns, index))
            guard theirs == ours else {
                throw Mistake(
                    offset,
                    "\(owner) uses the type \(type) with \(theirs), but this statement has \(ours); "
                        + "rename one of the types"
                )
            }
            if known[index].table?.isOptional == true { columns[index].table?.isOptional = true }
            if known[index].table?.name != columns[index].table?.name { columns[index].table = nil }
            if known[index].type.isOptional { columns[index].type.isOptional = true }
        }
        self.types[type] = (owner, columns)
        function.sharesRowType = true
    }

    /// Returns a function with the final columns of its struct.
    func completed(_ function: QueryFunction) -> QueryFunction {
        var function = function
        function.columns = function.rowType.flatMap { self.types[$0]?.columns } ?? function.columns
        return function
    }
}

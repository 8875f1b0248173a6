extension FunctionCode {
    /// Writes the function that adds the statement to a batch.
    func writeForBatch(_ file: inout SwiftFile) {
        let counts = !self.function.isReadOnly && !self.function.changesView
        file.documentation(self.function.documentation)
        let (changes, source, line) = (self.free("callChanges"), self.free("callFile"), self.free("callLine"))
        if !self.function.isReadOnly { file.line("@discardableResult") }
        file.line("\(self.settings.access)mutating func \(SwiftName.escaped(self.function.name))(")
        file.indented { file in
            if !self.signature.isEmpty { file.wrapped(self.signature, hasTrailingComma: true) }
            if counts { file.line("requiringChanges \(changes): Int? = nil,") }
            file.line("file \(source): String = #fileID, line \(line): Int = #line")
        }
        file.block(") -> DqliteBatchStatement<\(self.batchResult)>") { file in
            let query = self.free("query")
            self.writeQuery(query, &file)
            let requirement = counts ? "requiringChanges: \(changes), " : ""
            file.line("return self.add(\(query), \(requirement)file: \(source), line: \(line))")
            file.indented { $0.line(".map { \(self.batchConversion) }") }
        }
    }

    private var batchResult: String {
        switch self.function.command {
        case .many: "[\(self.element)]"
        case .exec: "()"
        default: self.result
        }
    }

    /// The body of a closure that converts a `DqliteBatchOutput`.
    private var batchConversion: String {
        let command = self.function.command
        switch command {
        case .exec: return "_ in ()"
        case .execrows: return "Int($0.result.changes)"
        case .execresult: return "$0.result"
        case .lastid where self.function.columns.isEmpty:
            return "$0.result.changes == 0 ? 0 : Int($0.result.lastInsertRowID)"
        case .lastid: return "try $0.values(as: Int.self).last ?? 0"
        case .one, .optional, .many:
            if self.function.grouping != nil { return "try \(self.free("grouping")).\(self.method)(in: $0)" }
            let type = self.function.columns[0].type
            guard self.function.rowType == nil, let wrapper = type.wrapper else { return "try $0.\(self.method)()" }
            let stored = "try $0.\(self.method)(as: \(wrapper).self)"
            let unwrapped = type.unwrapping("$0")
            return "\(stored) }.map { " + (command == .one ? unwrapped : "$0.map { \(unwrapped) }")
        }
    }
}

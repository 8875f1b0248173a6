extension FunctionCode {
    /// Writes the code that sends only the filters and the terms of ORDER BY that apply.
    func writeParts(_ query: String, _ file: inout SwiftFile) {
        let (parts, separator) = (self.function.parts, self.free("separator"))
        var declaration = "var "
        for (index, part) in parts.enumerated() {
            let conditions = part.switches.map { self.code(for: $0, holds: part.kind != .filter, in: part, query) }
            let test = "if \(conditions.joined(separator: ", "))"
            switch part.kind {
            case .text: self.write(part.pieces, isFirst: index == 0, query, &file)
            case .filter:
                file.line("\(test) {")
                file.indented { self.write(part.pieces, isFirst: false, query, &$0) }
                file.block("} else") { $0.line("\(query).sql += \(SwiftFile.quoted(OptionalFilters.omitted))") }
            case .order(let beginsClause):
                if beginsClause {
                    file.line("\(declaration)\(separator) = \(SwiftFile.quoted(OptionalFilters.separators.first))")
                    declaration = ""
                }
                let isLast = index + 1 == parts.count || parts[index + 1].kind != .order(beginsClause: false)
                func writeTerm(_ file: inout SwiftFile) {
                    file.line("\(query).sql += \(separator)")
                    self.write(part.pieces, isFirst: false, query, &file)
                    // Swift would warn about a variable that never changes.
                    guard beginsClause || !isLast else { return }
                    file.line("\(separator) = \(SwiftFile.quoted(OptionalFilters.separators.next))")
                }
                if conditions.isEmpty { writeTerm(&file) } else { file.block(test) { writeTerm(&$0) } }
            }
        }
    }

    /// Returns the Swift for whether a condition holds, or whether it does not. It unwraps a list that the part binds.
    private func code(
        for condition: ArgumentCondition, holds: Bool, in part: OptionalFilters.Part, _ query: String
    ) -> String {
        let parameter = self.function.parameters[condition.parameter]
        let (name, type) = (SwiftName.escaped(parameter.name), parameter.type)
        // Like NULL, `nil` is neither true nor false.
        let comparison = "\(holds ? "==" : "!=") \(!condition.isNegated)"
        switch condition.test {
        case .isNull where parameter.isOptionalList:
            let values = RewriteCheck.sent(part.pieces).map { Array($0.values.values) } ?? []
            let isBound = values.contains { self.function.source(of: $0) == condition.parameter }
            return isBound ? "let \(name)" : "\(name) != nil"
        case .isNull: return "\(holds == condition.isNegated ? "!" : "")DqliteQuery.isNull(\(type.wrapping(name)))"
        case .isTrue where type.name == "Bool": return "\(name) \(comparison)"
        case .isTrue: return (type.isOptional ? "\(name).map({ $0 != 0 }) " : "(\(name) != 0) ") + comparison
        case .equals(let bytes):
            let text = SwiftFile.quoted(String(decoding: bytes, as: UTF8.self))
            return "\(query).isArgument(\(type.wrapping(name)), equalTo: \(text)) \(comparison)"
        }
    }
}

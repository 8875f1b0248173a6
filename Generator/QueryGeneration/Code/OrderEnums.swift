extension QueryFunction {
    /// Gives an enum to each argument that only chooses among texts of the statement, at least once for an order. As a
    /// `String`, a misspelled one would sort nothing. The argument is optional, and `nil` chooses none of the texts.
    ///
    /// - Returns: The enums to generate.
    mutating func declareOrders() -> [ColumnEnum] {
        guard !self.parts.isEmpty, let sent = RewriteCheck.sent(self.pieces) else { return [] }
        var enums: [ColumnEnum] = []
        for (index, parameter) in self.parameters.enumerated()
        where !parameter.isAnnotated && parameter.type.name == "String" && parameter.type.form == nil {
            var (texts, count, choosesOrder): ([String], Int, Bool) = ([], 0, false)
            for part in self.parts {
                for condition in part.switches where condition.parameter == index {
                    if condition.test == .isNull { count += 1 }
                    // With `<>`, every other text has a meaning.
                    guard case .equals(let bytes) = condition.test, !condition.isNegated else { continue }
                    count += 1
                    choosesOrder = choosesOrder || part.kind != .filter
                    let text = String(decoding: bytes, as: UTF8.self)
                    if !texts.contains(where: { $0.utf8.elementsEqual(bytes) }) { texts.append(text) }
                }
            }
            let name: String = SwiftName.type(self.name) + SwiftName.type(parameter.name)
            guard choosesOrder, count == sent.values.values.count(where: { self.source(of: $0) == index }),
                name != self.rowType, let new = ColumnEnum(name: name, texts: texts)
            else { continue }
            self.parameters[index].type = ValueType(SwiftType(name: name, classes: .text), isOptional: true)
            enums.append(new)
        }
        return enums
    }
}

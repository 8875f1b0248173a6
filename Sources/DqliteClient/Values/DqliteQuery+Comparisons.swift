import DqliteSQL

#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

extension DqliteQuery {
    /// Returns the query that the node must run so that a `Decimal`, `Date`, or `UUID` compares as it does in Swift, or
    /// `nil` if this query stays as it is. Throws an error if no query can be right.
    func withRightComparisons(
        _ options: DqliteCallOptions, _ configuration: DqliteConnectionConfiguration
    ) throws(DqliteError) -> DqliteQuery? {
        guard !self.sendsSQLUnchanged, !(options.sendsSQLUnchanged ?? configuration.sendsSQLUnchanged),
            self.bindings.problem == nil
        else { return nil }
        let (values, types) = (self.bindings.values, self.bindings.types)
        let numbers = values.indices.filter { values[$0].isNumberAsText }
        guard !numbers.isEmpty || !types.isEmpty else { return nil }
        let meanings = numbers.map { ($0, SQLParameter(.numberAsText)) } + types.map { ($0.index, $0.type.parameter) }
        let outline = SQLOutline(self.sql)
        guard meanings.contains(where: { outline.mayMatter($0.1) }) else { return nil }
        let adapted = AdaptedSQL(self.sql, parameters: Dictionary(meanings) { $1 }, adaptsOrder: true)
        // The request reports a wrong number of values.
        guard values.count == adapted.valueCount else { return nil }
        if let problem = adapted.problem { throw DqliteError(.invalidQuery, reason: problem) }
        guard let pieces = adapted.pieces else { return nil }

        let typed = Dictionary(types.map { ($0.index, $0.type) }) { $1 }
        var (query, names) = (DqliteQuery(unsafeSQL: "", isReadOnly: self.isReadOnly), AdaptedSQL.Names(in: pieces))
        for piece in pieces {
            switch piece {
            case .sql(let sql): query.sql += sql
            case .value(let index, let form):
                let other = try typed[index]?.text(as: form)
                let (placeholder, isNew) = names.next(index, form)
                // Without an affinity, the number leaves the other operand as it is, so its index remains usable.
                query.sql += other?.isNumber == true ? "(+CAST(\(placeholder) AS NUMERIC))" : placeholder + " "
                guard isNew else { continue }
                // The invalid placeholder `?0` has no value.
                query.bindings.append(
                    other.map { .text($0.text) } ?? (values.indices.contains(index) ? values[index] : .null))
            }
        }
        query.sendsSQLUnchanged = true
        return query
    }
}

extension DqliteValue {
    /// Whether the value is short text with only digits, signs, and points, as a number from a form or a URL is.
    var isNumberAsText: Bool {
        guard case .text(let text) = self, text.utf8.count <= 24 else { return false }
        return text.utf8.allSatisfy { $0 &- UInt8(ascii: "0") < 10 || "+-.".utf8.contains($0) } && Double(text) != nil
    }
}

extension TypedText {
    fileprivate var parameter: SQLParameter {
        switch self {
        case .decimal: SQLParameter(.decimal)
        case .date: SQLParameter(.date)
        case .day: SQLParameter(.day)
        case .uuid: SQLParameter(.uuid)
        case .list(let elements): SQLParameter(elements[0].parameter.meaning, shape: .list)
        case .array(_, let first): SQLParameter(first.parameter.meaning, shape: .array)
        }
    }

    /// Returns the text to bind for a form, or `nil` if that is the stored form.
    fileprivate func text(as form: SQLParameter.Form) throws(DqliteError) -> (text: String, isNumber: Bool)? {
        switch (self, form) {
        case (_, .stored), (.day, _): return nil
        case (.decimal(let number), .number) where !number.fitsIntoNumber: return nil
        case (.decimal(let number), .exactNumber) where !number.fitsIntoNumber:
            throw DqliteError(.invalidQuery, reason: DqliteForm.ShortDecimal.tooLong)
        case (.decimal, _), (.date, _): return (self.json, true)
        case (.uuid(let uuid), _): return (uuid.uuidString, false)
        case (.list(let elements), _):
            var kept: [TypedText] = []
            for element in elements where try element.text(as: form) != nil { kept.append(element) }
            return (TypedText.list(kept).json, false)
        case (.array(let stored, _), _): return (stored, false)
        }
    }
}

extension DqliteForm {
    /// A `Decimal` as text that SQLite can convert to a number without rounding it. Other values are an error.
    ///
    /// Generated functions use this form for a comparison with a number that SQLite has computed.
    public enum ShortDecimal: DqliteStoredForm {
        fileprivate static let tooLong =
            "SQLite would have to round a Decimal with more than 15 digits to compare it; round it in Swift, or write "
            + "CAST(… AS NUMERIC) around the parameter"

        public static func encode(_ value: Decimal, into bindings: inout DqliteBindings) {
            guard DecimalText(value.description)?.fitsIntoNumber != false else {
                return bindings.appendInvalid(self.tooLong)
            }
            bindings.append(value)
        }

        public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Decimal {
            try Decimal.decode(from: cell)
        }
    }
}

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
        var parameters = numbers.map { AdaptationCache.Parameter(index: $0, type: SQLParameter(.numberAsText)) }
        for (index, type) in types {
            parameters.append(.init(index: index, type: type.parameter, fitsIntoNumber: type.fitsIntoNumber))
        }
        let outline = SQLOutline(self.sql)
        guard parameters.contains(where: { outline.mayMatter($0.type) }) else { return nil }
        let key = AdaptationCache.Key(sql: self.sql, valueCount: values.count, parameters: parameters)
        guard let adaptation = try AdaptationCache.shared.adaptation(for: key, otherwise: Adaptation.make) else {
            return nil
        }
        var typed = [TypedText?](repeating: nil, count: values.count)
        for (index, type) in types where typed.indices.contains(index) { typed[index] = type }
        var adapted = DqliteBindings()
        for (index, form) in adaptation.values {
            // The invalid placeholder `?0` has no value.
            guard values.indices.contains(index) else {
                adapted.append(.null)
                continue
            }
            let text: String? = try typed[index]?.text(as: form)
            adapted.append(text.map { DqliteValue.text($0) } ?? values[index])
            if text == nil, let type = typed[index], type.isMarkedAsDate { adapted.noteLast(as: type) }
        }
        var query = DqliteQuery(unsafeSQL: adaptation.sql, bindings: adapted, isReadOnly: self.isReadOnly)
        query.sendsSQLUnchanged = true
        return query
    }
}

extension Adaptation {
    /// Adapts SQL, or returns `nil` if it stays as it is.
    fileprivate static func make(for key: AdaptationCache.Key) throws(DqliteError) -> Adaptation? {
        let parameters = Dictionary(key.parameters.map { ($0.index, $0) }) { $1 }
        let adapted = AdaptedSQL(key.sql, parameters: parameters.mapValues(\.type), lacksSchema: true)
        // The request reports a wrong number of values.
        guard key.valueCount == adapted.valueCount else { return nil }
        if let problem = adapted.problem { throw DqliteError(.invalidQuery, reason: problem) }
        guard let pieces = adapted.pieces else { return nil }
        var (adaptation, names) = (Adaptation(), AdaptedSQL.Names(in: pieces))
        for piece in pieces {
            switch piece {
            case .sql(let sql): adaptation.sql += sql
            case .value(let index, let form):
                let (placeholder, isNew) = names.next(index, form)
                // Without an affinity, the number leaves the other operand as it is, so its index remains usable.
                adaptation.sql +=
                    parameters[index]?.isNumber(as: form) == true
                    ? "(+CAST(\(placeholder) AS NUMERIC))" : placeholder + " "
                if isNew { adaptation.values.append((index, form)) }
            }
        }
        return adaptation
    }
}

extension AdaptationCache.Parameter {
    /// Returns `true` if the text for a form stands for a number.
    fileprivate func isNumber(as form: SQLParameter.Form) -> Bool {
        guard form != .stored, self.type.shape == .value else { return false }
        return self.type.meaning == .date || self.type.meaning == .decimal && (form != .number || self.fitsIntoNumber)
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

    /// `false` for a decimal that SQLite would round.
    fileprivate var fitsIntoNumber: Bool { if case .decimal(let number) = self { number.fitsIntoNumber } else { true } }

    /// Returns the text to bind for a form, or `nil` if that is the stored form.
    fileprivate func text(as form: SQLParameter.Form) throws(DqliteError) -> String? {
        switch (self, form) {
        case (_, .stored), (.day, _): return nil
        case (.decimal, .number) where !self.fitsIntoNumber: return nil
        case (.decimal, .exactNumber) where !self.fitsIntoNumber:
            throw DqliteError(.invalidQuery, reason: DqliteForm.ShortDecimal.tooLong)
        case (.decimal, _), (.date, _): return self.json
        case (.uuid(let uuid), _): return uuid.uuidString
        case (.list(let elements), _):
            var kept: [TypedText] = []
            for element in elements where try element.text(as: form) != nil { kept.append(element) }
            return TypedText.list(kept).json
        case (.array(let stored, _), _): return stored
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
            value.encode(into: &bindings)
        }

        public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Decimal {
            try Decimal.decode(from: cell)
        }
    }
}

/// Lets SQLite compute an example for the expressions of a statement, in which the clock and all dates show one time.
final class TimeSamples {
    struct Sample {
        /// The value as SQL.
        var literal: String
        /// Whether the value comes from a date or from a date function.
        var isTime: Bool
        /// The column or the parameter whose date the value comes from.
        var origin: Source?

        private var text: String {
            self.literal.hasPrefix("'") ? String(self.literal.dropFirst().dropLast()) : self.literal
        }
        var isNumber: Bool { Double(self.text) != nil }

        /// The stored form, or `nil` if the value does not show one. Zero and durations exist in each numeric form.
        var form: StoredForm? {
            guard let number = Double(self.text) else { return .ofDate(.text, self.text) }
            let times: [Range<Double>] = [2.4e6..<2.5e6, 1e9..<5e9, 1e12..<5e12]
            guard times.contains(where: { $0.contains(number) }) else { return nil }
            return .ofDate(number == number.rounded() ? .integer : .real, self.text)
        }

        /// The form with which the value sorts, even if it lacks the seconds or the time zone.
        var sortingForm: StoredForm? {
            guard self.form == nil, StoredForm.ofDate(.text, String(self.text.prefix(10))) == .day else {
                return self.form
            }
            return self.text.dropFirst(10).hasPrefix("T") ? .iso8601 : .standard
        }

        /// Returns `true` if a `Date` in a form can be equal to the value.
        func fits(_ other: StoredForm) -> Bool {
            self.form == other || (self.form == .unixSeconds && other == .unixReal)
                || (self.form == .milliseconds && other == .standard && !self.text.hasSuffix("0"))
        }
    }

    private static let now = "'2027-01-15 08:00:00.25'"
    private static let literals: [StoredForm: String] = [
        .standard: now, .milliseconds: "'2027-01-15 08:00:00.250'", .offset: "'2027-01-15 08:00:00.25+00:00'",
        .iso8601: "'2027-01-15T08:00:00Z'", .iso8601Milliseconds: "'2027-01-15T08:00:00.250Z'", .day: "'2027-01-15'",
        .unixSeconds: "1800000000", .unixMilliseconds: "1800000000250", .unixReal: "1800000000.25",
        .julianDay: "2461420.8333362266",
    ]
    /// The date functions, with the index of the argument that is the time.
    static let functions: [String: Int] = [
        "date": 0, "time": 0, "datetime": 0, "julianday": 0, "unixepoch": 0, "strftime": 1,
    ]
    private static let keywords: [String: String] = [
        "current_date": "date", "current_time": "time", "current_timestamp": "datetime",
    ]

    private let statement: TracedStatement
    private let scratch: Database
    private var known: [Source: Sample?] = [:]

    init(_ statement: TracedStatement, _ scratch: Database) {
        self.statement = statement
        self.scratch = scratch
    }

    /// Returns an example, or `nil` if the value depends on something that the build does not know.
    func sample(of source: Source) -> Sample? {
        if let sample = self.known[source] { return sample }
        // In a recursive query, a value can depend on itself.
        self.known[source] = .some(nil)
        let sample: Sample? = self.compute(source)
        self.known[source] = .some(sample)
        return sample
    }

    /// Returns an example of a time among the sources, or of the only source.
    func sample(of value: Value) -> Sample? {
        let samples: [Sample] = value.sortedSources.compactMap(self.sample(of:))
        return samples.first(where: \.isTime) ?? (value.sortedSources.count == 1 ? samples.first : nil)
    }

    /// Returns the form of a column's default, or `nil` if that is no time.
    func formOfDefault(of column: Schema.Column) -> StoredForm? {
        column.defaultValue.flatMap(self.scratch.literal(of:)).flatMap { Sample(literal: $0, isTime: true).form }
    }

    /// Returns a column that has only the type of its affinity, which does not say whether it contains times.
    private func plainColumn(_ source: Source) -> Schema.Column? {
        guard let column = source.column.map({ self.statement.schema.columns[$0] }), !column.isConfigured,
            column.type == .string || self.statement.isNumber(ValueType(column.type, isOptional: false))
        else { return nil }
        return column
    }

    /// Returns the form of a plain column whose default reads the clock, unless its affinity contradicts that.
    func guessedForm(of source: Source) -> StoredForm? {
        guard let column = self.plainColumn(source), let sql = column.defaultValue.map({ SQLText($0) }),
            sql.tokens.indices.contains(where: { token in
                let name: String = sql.text(token).lowercased()
                return Self.keywords[name] != nil || Self.functions[name] != nil
            }),
            let form = self.formOfDefault(of: column), form.classes != .text || column.type.classes.intersects(.text)
        else { return nil }
        return form
    }

    /// Returns `true` for a plain column that is declared as INTEGER or REAL, unless its default is a time as text.
    func isForNumbers(_ source: Source) -> Bool {
        guard let column = self.plainColumn(source), [.integer, .real].contains(column.type.classes) else {
            return false
        }
        return self.formOfDefault(of: column)?.classes != .text
    }

    private func compute(_ source: Source) -> Sample? {
        let flow: DataFlow = self.statement.flow
        if let type = self.statement.type(of: source) {
            let form: StoredForm? =
                ["Date": .standard, "DqliteDay": .day][type.name].map { type.form ?? $0 }
                ?? self.guessedForm(of: source)
            return form.flatMap { Self.literals[$0] }.map { Sample(literal: $0, isTime: true, origin: source) }
        }
        if let literal = flow.literal(source) { return Sample(literal: literal, isTime: false) }
        let name: String = Self.keywords[flow.operation(source)] ?? flow.operation(source)
        let operands: [Sample?] = flow.operands(of: source).map(self.sample(of:))
        let (values, times): ([String], [Sample]) = (
            operands.compactMap { $0?.literal }, operands.compactMap { $0 }.filter(\.isTime)
        )
        let isComplete: Bool = values.count == operands.count
        let expression: String
        switch name {
        case _ where Self.functions[name] != nil:
            // Only the function and its format decide the form, apart from the decimals of 'subsec'.
            let format: [Sample?] = Array(operands.prefix(Self.functions[name] ?? 0))
            guard format.count == Self.functions[name], format.allSatisfy({ $0 != nil }) else { return nil }
            let modifiers: [String] = values.filter { $0.lowercased().hasPrefix("'subsec") }
            let arguments: [String] = format.compactMap { $0?.literal } + [Self.now] + modifiers
            return self.scratch.literal(of: "\(name)(\(arguments.joined(separator: ", ")))").map {
                Sample(literal: $0, isTime: true, origin: times.first?.origin)
            }
        case "min", "max", "nullif", "first_value", "last_value", "nth_value": return times.first
        // An unknown duration does not change the form of a time.
        case "+" where !isComplete, "-" where !isComplete && operands[0] != nil: return times.first { $0.isNumber }
        case _ where !isComplete || values.isEmpty: return nil
        case "+", "-", "*", "/", "%", "||": expression = values.joined(separator: " \(name) ")
        case "cast": expression = "CAST(\(values[0]) AS \(flow.castType(source) ?? ""))"
        case "round", "floor", "ceil", "trunc", "substr", "substring", "replace", "rtrim":
            expression = "\(name)(\(values.joined(separator: ", ")))"
        default: return nil
        }
        return self.scratch.literal(of: expression).map {
            Sample(literal: $0, isTime: !times.isEmpty, origin: times.lazy.compactMap(\.origin).first)
        }
    }
}

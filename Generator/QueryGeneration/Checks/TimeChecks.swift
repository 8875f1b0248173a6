/// Finds times that a statement stores, compares, subtracts, or passes to a date function in the wrong form.
struct TimeChecks {
    private let statement: TracedStatement
    private let scratch: Database
    private let samples: TimeSamples
    private var flow: DataFlow { self.statement.flow }

    /// The SQL for the current time in each form.
    static let now: [StoredForm: String] = [
        .standard: "datetime('now')", .milliseconds: "strftime('%Y-%m-%d %H:%M:%f', 'now')",
        .offset: "datetime('now') || '+00:00'", .iso8601: "strftime('%Y-%m-%dT%H:%M:%SZ', 'now')",
        .iso8601Milliseconds: "strftime('%Y-%m-%dT%H:%M:%fZ', 'now')", .day: "date('now')", .unixSeconds: "unixepoch()",
        .unixMilliseconds: "unixepoch() * 1000", .unixReal: "unixepoch()", .julianDay: "julianday()",
    ]

    init(_ statement: TracedStatement, _ scratch: Database) {
        self.statement = statement
        self.scratch = scratch
        self.samples = TimeSamples(statement, scratch)
    }

    var findings: [Mistake] {
        // The other checks would report the result of such a calculation again.
        let sums: [Mistake] = self.flow.calculations.compactMap(self.checkArithmetic)
        guard sums.isEmpty else { return sums }
        var pairs: [DataFlow.Comparison] = self.flow.comparisons
        for source in self.flow.calculations where ["-", "min", "max"].contains(self.flow.operation(source)) {
            var sides: [Value] = self.flow.operands(of: source)
            // A constant can be a long duration, as in `expires - 2592000000`.
            if self.flow.operation(source) == "-" { sides.removeAll { self.samples.sample(of: $0)?.isTime != true } }
            if sides.count == 2 { pairs.append(.init(sides: sides, isEquality: false)) }
        }
        let stores: [Mistake] = self.statement.stores.flatMap { column, value in
            value.sortedSources.compactMap {
                self.check($0, storedIn: .column(column)) ?? self.checkAffinity(of: .column(column), beside: $0)
            }
        }
        let comparisons: [Mistake] = pairs.flatMap { pair in
            pair.sides[0].sortedSources.flatMap { first in
                pair.sides[1].sortedSources.compactMap {
                    self.check(min(first, $0), with: max(first, $0), pair.isEquality)
                        ?? self.checkAffinity(of: first, beside: $0) ?? self.checkAffinity(of: $0, beside: first)
                }
            }
        }
        var equations: [[[Source]]] = self.flow.comparisons.map { $0.sides.map(\.sortedSources) }
        equations += self.statement.stores.map { [[.column($0.column)], $0.value.sortedSources] }
        // The search for an equal key also has bounds, which would repeat its finding.
        let days: [Mistake] = comparisons.isEmpty ? self.flow.comparisons.compactMap(self.checkDay) : []
        let arguments: [Mistake] = self.flow.calculations.compactMap(self.checkArgument)
        return stores + comparisons + days + arguments + equations.compactMap(self.checkParameters)
    }

    /// Finds `day + 30`. SQLite converts text to the number with which it begins.
    private func checkArithmetic(of calculation: Source) -> Mistake? {
        guard ["+", "-", "*", "/", "sum", "total", "avg"].contains(self.flow.operation(calculation)) else { return nil }
        let time: Source? = self.flow.operands(of: calculation).flatMap(\.sortedSources).first {
            self.samples.sample(of: $0).map { $0.isTime && !$0.isNumber && $0.sortingForm != nil } == true
        }
        guard let time else { return nil }
        return Mistake(
            self.statement.offset(of: time),
            "\(self.statement.name(of: time)) is text, so SQLite calculates only with its year; add days as in "
                + "date(day, :n || ' days'), and subtract as in julianday(a) - julianday(b)")
    }

    /// Finds `day >= datetime('now')`, which omits today. With `>` and `<=`, the time of day changes nothing.
    private func checkDay(in comparison: DataFlow.Comparison) -> Mistake? {
        guard let side = comparison.boundedSide, let day = self.samples.sample(of: comparison.sides[side]),
            day.form == .day, let origin = day.origin, let time = self.samples.sample(of: comparison.sides[1 - side]),
            time.origin == nil, let form = time.sortingForm, form != .day, form.compares(with: .day)
        else { return nil }
        return Mistake(
            self.statement.offset(of: origin),
            "a day (\(self.statement.name(of: origin))) is less than every time on that day, even midnight; "
                + "compare it with a day, such as date('now')")
    }

    /// Finds a parameter that must be a time, but is a bare number, such as `now` in `expires + :ttl > :now`.
    ///
    /// If each subtracted term moves to the other side, a time on one side needs a time on the other.
    private func checkParameters(in sides: [[Source]]) -> Mistake? {
        var terms: [Set<Source>] = [[], []]
        func isSum(_ source: Source) -> Bool { ["+", "-", "min", "max", "abs"].contains(self.flow.operation(source)) }
        func add(_ sources: [Source], to side: Int) {
            for source in sources where terms[side].insert(source).inserted && isSum(source) {
                for (index, operand) in self.flow.operands(of: source).enumerated() {
                    add(operand.sortedSources, to: index == 1 && self.flow.operation(source) == "-" ? 1 - side : side)
                }
            }
        }
        for side in terms.indices { add(sides[side], to: side) }
        for (own, other) in zip(terms, terms.reversed()) {
            guard let time = own.sorted().first(where: { self.statement.type(of: $0)?.name == "Date" }),
                let form = self.statement.type(of: time)?.form, form.classes.isSubset(of: .number)
            else { continue }
            // A constant is a duration unless it has the form of the time.
            let candidates: [Source] = other.sorted().filter {
                !isSum($0) && (self.flow.literal($0) == nil || self.samples.sample(of: $0)?.fits(form) == true)
            }
            let numbers: [QueryFunction.Parameter] = candidates.compactMap(\.parameter)
                .map { self.statement.function.parameters[$0] }.filter { self.statement.isNumber($0.type) }
            let names: [String] = numbers.filter { !$0.isAnnotated }.map(\.name)
            guard numbers.count == candidates.count, !names.isEmpty else { continue }
            return Mistake(
                self.statement.offset(of: candidates[0]),
                "\(self.statement.name(of: time)) has the stored form \(form.rawValue), but the time in "
                    + "\(names.joined(separator: " or ")) is a bare number; write "
                    + "\"-- param: \(names.count == 1 ? names[0] : "NAME") Date \(form.rawValue)\"")
        }
        return nil
    }

    private func check(_ source: Source, storedIn column: Source) -> Mistake? {
        guard let own = self.samples.sample(of: column), let form = own.form, let new = self.samples.sample(of: source),
            !new.fits(form), !(new.form == nil && new.isNumber && own.isNumber)
        else { return nil }
        // A column whose type is no date can also contain other text, and times with another precision.
        if self.isGuess(column) || self.isGuess(source), new.form?.compares(with: form) != false { return nil }
        return Mistake(
            self.statement.offset(of: column),
            "\(self.statement.name(of: column)) has the stored form \(form.rawValue), but receives "
                + "\(new.form?.rawValue ?? "another value") (\(self.statement.name(of: source))); "
                + self.advice(for: column, form, other: new.form))
    }

    private func check(_ first: Source, with second: Source, _ isEquality: Bool) -> Mistake? {
        guard let own = self.samples.sample(of: first), let other = self.samples.sample(of: second),
            let origin = own.origin ?? other.origin, let form = own.sortingForm, let otherForm = other.sortingForm,
            form != otherForm, isEquality ? !own.fits(otherForm) && !other.fits(form) : !form.compares(with: otherForm)
        else { return nil }
        if self.isGuess(first) || self.isGuess(second), form.compares(with: otherForm),
            ![form, otherForm].contains(.day)
        {
            return nil
        }
        // A difference can be a long duration, as in `expires - :now > 2592000000`.
        if [first, second].map(self.flow.operation).contains("-"), !own.isTime || !other.isTime { return nil }
        return Mistake(
            self.statement.offset(of: origin),
            "SQLite does not convert between the stored forms \(form.rawValue) (\(self.statement.name(of: first))) and "
                + "\(otherForm.rawValue) (\(self.statement.name(of: second))), so the result is wrong; "
                + self.advice(for: first, form, other: other.form))
    }

    private func isGuess(_ source: Source) -> Bool { self.samples.guessedForm(of: source) != nil }

    /// Finds a time as text that meets a column for numbers. SQLite keeps it as text, which sorts after every number.
    private func checkAffinity(of column: Source, beside source: Source) -> Mistake? {
        guard let time = self.samples.sample(of: source), time.isTime, !time.isNumber, time.sortingForm != nil,
            self.samples.isForNumbers(column), self.samples.sample(of: column) == nil
        else { return nil }
        let name: String = self.statement.name(of: column)
        return Mistake(
            self.statement.offset(of: column),
            "\(name) is declared for numbers, but \(self.statement.name(of: source)) is a time as text, which is "
                + "greater than every number; use unixepoch(), or add \"column: \(name) Date "
                + "\((time.form ?? .standard).rawValue)\" to queries.conf if its rows have that form")
    }

    private func advice(for source: Source, _ form: StoredForm, other: StoredForm?) -> String {
        guard let column = source.column.map({ self.statement.schema.columns[$0] }) else { return "convert one side" }
        let advice: String = "use the form of \(Self.now[form] ?? "the column")"
        // With a setting for the other form, the default would be the next finding.
        if self.samples.formOfDefault(of: column) == form { return advice + ", as its default does" }
        guard let other, !column.isConfigured, self.samples.formOfDefault(of: column) ?? other == other else {
            return advice
        }
        let type: String = other == .day ? "DqliteDay" : "Date " + other.rawValue
        return advice
            + ", or add \"column: \(column.table).\(column.name) \(type)\" to queries.conf if its rows have that form"
    }

    /// Checks that a date function understands its time.
    private func checkArgument(of call: Source) -> Mistake? {
        guard let index = TimeSamples.functions[self.flow.operation(call)] else { return nil }
        let arguments: [TimeSamples.Sample?] = self.flow.operands(of: call).dropFirst(index).prefix(2).map(
            self.samples.sample(of:))
        guard arguments.allSatisfy({ $0 != nil }), let time = arguments.first ?? nil, let origin = time.origin,
            let form = time.form
        else { return nil }
        // Only the first modifier can say how to read the time.
        let modifier: [String] = arguments.dropFirst().compactMap { $0?.literal.lowercased() }
            .filter(["'unixepoch'", "'auto'", "'julianday'"].contains)
        guard self.scratch.literal(of: "julianday(\(([time.literal] + modifier).joined(separator: ", ")))") == nil
        else { return nil }
        let advice: String =
            switch form {
            case .unixSeconds, .unixReal: "put the modifier 'unixepoch' first"
            case .unixMilliseconds: "divide it by 1000, and put the modifier 'unixepoch' first"
            default: "remove the first modifier"
            }
        return Mistake(
            self.statement.offset(of: call),
            "\(self.flow.operation(call))() returns NULL for the stored form \(form.rawValue) "
                + "(\(self.statement.name(of: origin))); \(advice)")
    }
}

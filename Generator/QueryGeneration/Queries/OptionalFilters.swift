/// Splits the SQL of a function at its optional filters and its ``OrderTerms``, so that a call can send only those that
/// apply.
///
/// `(condition OR test)` is true if the condition is, and otherwise as true as `test`. Only a WHERE clause ignores the
/// remaining differences, which are the value of a true test, and that between false and NULL.
struct OptionalFilters {
    /// A filter, a term of ORDER BY, or the SQL around them. An optional part shares no placeholder with another part.
    struct Part {
        enum Kind: Equatable {
            case text
            /// It is sent unless one of its switches holds.
            case filter
            /// It is sent if all its switches hold. The first one that is sent follows ORDER BY, and the others follow
            /// a comma.
            case order(beginsClause: Bool)
        }

        var kind: Kind
        var switches: [ArgumentCondition] = []
        var pieces: [QueryFunction.Piece]
    }

    /// The tokens that a part replaces, and those of them that it sends between two texts.
    private struct Cut {
        var kind: Part.Kind
        var switches: [ArgumentCondition]
        var range: Range<Int>
        var kept: Range<Int>
        var ends: (String, String)
    }

    /// The SQL in place of a filter that is not set. `TRUE` could be the name of a column.
    static let omitted = " (1)"
    /// The SQL before the first term of an order, and before each other one.
    static let separators = (first: " ORDER BY ", next: ", ")

    private let function: QueryFunction
    private let sent: BoundSQL
    private let database: Database
    private var terms: [FilterTerms.Term] = []
    private var sql: SQLText { self.sent.sql }

    /// Returns the parts of a function, or none if its statement stays as it is.
    ///
    /// - Throws: A mistake if the statement needs an optional list outside of its filter.
    static func parts(of function: QueryFunction, _ query: Query, in database: Database) throws(Mistake) -> [Part] {
        var (parts, filtered): ([Part], Set<Int>) = ([], [])
        if !function.parameters.contains(where: { $0.kind == .row }), let sent = RewriteCheck.sent(function.pieces),
            case let filters = OptionalFilters(function, sent, database), let confirmed = filters.confirmedParts()
        {
            parts = confirmed
            filtered = Set(function.parameters.indices.filter(filters.isOnlyInItsFilters))
        }
        for (index, list) in function.parameters.enumerated() where list.isOptionalList && !filtered.contains(index) {
            throw Mistake(
                query.sql.offset(try ParameterNumbers(query).tokens[index][0]),
                "the list \(list.name) can be nil only in a filter such as \"WHERE … AND (:\(list.name) IS NULL OR id "
                    + "IN (:\(list.name)))\"; use another parameter for any other place")
        }
        return parts
    }

    /// Returns what a call sends if only the parts with some indexes are set.
    static func pieces(of parts: [Part], isSet: (Int) -> Bool) -> [QueryFunction.Piece] {
        var separator = ""
        return parts.enumerated().flatMap { index, part -> [QueryFunction.Piece] in
            let isSent = part.switches.isEmpty || isSet(index)
            guard case .order(let beginsClause) = part.kind else {
                return isSent ? part.pieces : [.text(self.omitted, parameters: [])]
            }
            if beginsClause { separator = self.separators.first }
            guard isSent else { return [] }
            defer { separator = self.separators.next }
            return [.text(separator, parameters: [])] + part.pieces
        }
    }

    private init(_ function: QueryFunction, _ sent: BoundSQL, _ database: Database) {
        self.function = function
        self.sent = sent
        self.database = database
        let found = FilterTerms(sent, function.parameters)
        guard !found.terms.isEmpty, self.areExpressions(found.operands) else { return }
        let hidden: Set<String> = self.hiddenColumns()
        self.terms = found.terms.filter { !self.usesOuterQuery($0) && !self.becomesArgument($0, hidden) }
    }

    private func values(_ tokens: some Sequence<Int>) -> [Int] { tokens.compactMap { self.sent.values[$0] } }

    private func isOnlyInItsFilters(_ parameter: Int) -> Bool {
        let terms: [FilterTerms.Term] = self.terms.filter { $0.switches.contains { $0.parameter == parameter } }
        return self.sent.values.allSatisfy { token, value in
            self.function.source(of: value) != parameter
                || terms.contains { term in
                    term.test.contains(token)
                        ? FilterTerms.lengthOfNullTest(at: token, in: self.sql) == nil : term.range.contains(token)
                }
        }
    }

    // MARK: Questions for SQLite

    /// Returns `true` if SQLite compiles the same program with parentheses around each of some ranges of tokens.
    private func areExpressions(_ ranges: [Range<Int>]) -> Bool {
        let text: String = self.sql.text { token in
            String(repeating: "(", count: ranges.count { $0.lowerBound == token }) + self.sql.text(token)
                + String(repeating: ")", count: ranges.count { $0.upperBound == token + 1 })
        }
        let enclosed = BoundSQL(text, values: self.values(self.sql.parameters))
        guard let program = RewriteCheck.program(self.sent, in: self.database) else { return false }
        return program == RewriteCheck.program(enclosed, in: self.database)
    }

    /// Returns `true` unless the test of a subquery compiles with that subquery's own tables.
    ///
    /// Without its reference to the outer query, a subquery would run once instead of for each row. That changes the
    /// result if it calls `random()`, or reads a table that the statement changes.
    private func usesOuterQuery(_ term: FilterTerms.Term) -> Bool {
        let (sql, depth): (SQLText, Int) = (self.sql, self.sql.depths[term.clause])
        guard depth > 0 else { return false }
        let start: Int? = (0..<term.clause).last { token in
            sql.depths[token] == depth && sql.isWord(token, in: ["SELECT", "FROM"])
                && !sql.isWord(token - 1, "DISTINCT")
        }
        guard let start, sql.isWord(start, "FROM") else { return true }
        let select = "SELECT 1 \(sql.text(start..<term.clause)) WHERE \(sql.text(term.test))"
        return !self.database.compiles("\(sql.withClause) \(select)").strictly
    }

    /// Returns the positions of the hidden columns in the virtual tables that the statement reads.
    private func hiddenColumns() -> Set<String> {
        let accesses: [Access] = (try? self.database.accesses(of: self.sql.text(0..<self.sql.count))) ?? []
        var positions: Set<String> = []
        for table in Set(accesses.filter { $0.kind == .read }.map(\.table)) {
            try? self.database.rows("SELECT cid FROM pragma_table_xinfo(\(Schema.quoted(table))) WHERE hidden = 1") {
                positions.insert($0.text(0))
            }
        }
        return positions
    }

    /// Returns `true` if SQLite reads other hidden columns for the test alone than for the whole term.
    ///
    /// Outside of OR, a virtual table can take a comparison with such a column for an argument. For FTS5, `rank = :x`
    /// then chooses a function. Neither MATCH inside OR nor an optional list has a result that could change.
    private func becomesArgument(_ term: FilterTerms.Term, _ hidden: Set<String>) -> Bool {
        let isList: Bool = term.switches.contains { self.function.parameters[$0.parameter].isOptionalList }
        guard !hidden.isEmpty, !isList else { return false }
        let programs: [[[String]]] = [term.range, term.test].compactMap {
            self.program(with: "(\(self.sql.text($0)))", for: term)
        }
        guard programs.count == 2 else { return true }
        let matches: [Int] = programs.map { Self.calls(of: ["match"], in: $0) }
        let reads: [Int] = programs.map { $0.count { $0[0] == "VColumn" && hidden.contains($0[2]) } }
        return matches[1] >= matches[0] && reads[0] != reads[1]
    }

    /// Returns `true` if a virtual table would search for a pattern of LIKE or GLOB in the test, which it cannot do
    /// inside OR. A search can find other rows than the operator: the trigram tokenizer of SQLite 3.40 finds none for
    /// `%Kö%`. The nodes can have that version, whichever one the build has.
    private func becomesSearch(_ term: FilterTerms.Term) -> Bool {
        let test: String = self.sql.text(term.test)
        guard let searched = self.program(with: "(\(test))", for: term),
            searched.contains(where: { $0[0] == "VFilter" }),
            let scanned = self.program(with: "+(\(test))", for: term),
            let omitted = self.program(with: Self.omitted, for: term)
        else { return false }
        // The instruction before VFilter has the number of arguments, and P4 has the table's plan.
        let plans: [[[String]]] = [searched, scanned].map { program in
            zip(program, program.dropFirst()).filter { $1[0] == "VFilter" }.map { [$0[1], $1[4]] }
        }
        let hasPattern: Bool =
            Self.calls(of: ["like", "glob"], in: scanned) > Self.calls(of: ["like", "glob"], in: omitted)
        // MATCH works only as a search, so the statement as it is written has no rows that could change.
        let needsSearch: Bool = Self.calls(of: ["match"], in: scanned) > Self.calls(of: ["match"], in: searched)
        return hasPattern && !needsSearch && plans[0] != plans[1]
    }

    /// Returns the program of the statement with other SQL in the place of a term, or `nil` if it does not compile.
    private func program(with text: String, for term: FilterTerms.Term) -> [[String]]? {
        let after: String = self.sql.text(term.range.upperBound..<self.sql.count)
        return self.database.program(of: "\(self.sql.text(0..<term.range.lowerBound)) \(text) \(after)")
    }

    private static func calls(of names: [String], in program: [[String]]) -> Int {
        program.count { $0[0] == "Function" && names.contains(FunctionCall($0[4]).name) }
    }

    /// Returns the parts for the filters and the orders, or else for the filters alone.
    private func confirmedParts() -> [Part]? {
        let filters = self.terms.map { term in
            var switches: [ArgumentCondition] = []
            for condition in term.switches where !switches.contains(condition) { switches.append(condition) }
            // After a unary plus, SQLite tests each row, as it does inside OR.
            return Cut(
                kind: .filter, switches: switches.sorted { $0.parameter < $1.parameter }, range: term.range,
                kept: term.test, ends: (self.becomesSearch(term) ? " +(" : " (", ")"))
        }
        let orders = OrderTerms.all(in: self.sent, self.function.parameters, taken: filters.map(\.range), self.database)
            .map { term in
                Cut(
                    kind: .order(beginsClause: self.sql.isWord(term.range.lowerBound, "ORDER")),
                    switches: term.conditions, range: term.range, kept: term.kept, ends: term.ends)
            }
        return self.confirmedParts((filters + orders).sorted { $0.range.lowerBound < $1.range.lowerBound })
            ?? self.confirmedParts(filters)
    }

    /// Returns the parts if the statement compiles, and binds the right values, with all optional parts and with none.
    private func confirmedParts(_ cuts: [Cut]) -> [Part]? {
        guard !cuts.isEmpty else { return nil }
        let parts: [Part] = self.parts(cuts)
        let isStrict: Bool = self.database.compiles(self.sql.text(0..<self.sql.count)).strictly
        for isSet in [true, false] {
            let kept: [Int] = self.sql.parameters.filter { token in
                cuts.allSatisfy {
                    !$0.range.contains(token) || (isSet || $0.switches.isEmpty) && $0.kept.contains(token)
                }
            }
            guard let bound = RewriteCheck.sent(Self.pieces(of: parts) { _ in isSet }),
                bound.sql.parameters.map({ bound.values[$0] }) == kept.map({ self.sent.values[$0] }),
                case let result = self.database.compiles(bound.sql.text(0..<bound.sql.count)),
                isStrict ? result.strictly : result.atAll
            else { return nil }
        }
        // A virtual table learns of an order only if all terms are its columns, and can then reject it.
        for term in parts.indices where parts[term].kind != .filter && !parts[term].switches.isEmpty {
            let alone = RewriteCheck.sent(Self.pieces(of: parts) { $0 == term || parts[$0].kind == .filter })
            guard let alone, (try? self.database.prepare(alone.numbered())) != nil else { return nil }
        }
        return parts
    }

    // MARK: SQL

    private func parts(_ cuts: [Cut]) -> [Part] {
        let outside: [Int] = self.sql.parameters.filter { token in !cuts.contains { $0.range.contains(token) } }
        let inside: [Int] = self.sql.parameters.filter { token in cuts.contains { $0.kept.contains(token) } }
        var (parts, start): ([Part], Int) = ([], 0)
        func addText(until end: Int) {
            let before: Int = start == 0 ? self.sql.offset(0) : self.end(before: start)
            let pieces: [QueryFunction.Piece] = self.pieces(before..<self.end(before: end), named: outside)
            if !pieces.isEmpty { parts.append(Part(kind: .text, pieces: pieces)) }
        }
        for cut in cuts {
            addText(until: cut.range.lowerBound)
            // SQLite numbers a name where it first occurs, which must not depend on another part.
            let shared = Set(self.values(outside + inside.filter { !cut.kept.contains($0) }))
            let own: [Int] = inside.filter { cut.kept.contains($0) && shared.isDisjoint(with: self.values([$0])) }
            let bytes: Range<Int> = self.sql.offset(cut.kept.lowerBound)..<self.end(before: cut.kept.upperBound)
            let pieces: [QueryFunction.Piece] = self.pieces(bytes, named: own, between: cut.ends)
            parts.append(Part(kind: cut.kind, switches: cut.switches, pieces: pieces))
            start = cut.range.upperBound
        }
        addText(until: self.sql.count)
        return parts
    }

    private func end(before token: Int) -> Int { self.sql.tokens[token - 1].range.upperBound }

    /// Returns the pieces for some bytes of the statement.
    ///
    /// - Parameter named: The parameters that share one placeholder for each value. Each other one becomes a `?`.
    private func pieces(
        _ bytes: Range<Int>, named: [Int], between ends: (String, String) = ("", "")
    ) -> [QueryFunction.Piece] {
        var pieces: [QueryFunction.Piece] = []
        var (text, bound, end): (String, [Int], Int) = (ends.0, [], bytes.lowerBound)
        for (token, value) in self.sent.values.sorted(by: <) where bytes.contains(self.sql.offset(token)) {
            text += self.sql.file.text(end..<self.sql.offset(token))
            end = self.sql.tokens[token].range.upperBound
            if value < self.function.parameters.count, self.function.parameters[value].kind == .list {
                pieces += [.text(text, parameters: bound), .list(parameter: value)]
                (text, bound) = ("", [])
                continue
            }
            let same: [Int] = named.filter { self.sent.values[$0] == value }
            let name: String? = same.map { self.sql.text($0) }.first { !$0.hasPrefix("?") }
            text += name ?? (same.count > 1 ? ":_\(value + 1)" : "?")
            if same.first ?? token == token { bound.append(value) }
        }
        text += self.sql.file.text(end..<bytes.upperBound) + ends.1
        return text.isEmpty ? pieces : pieces + [.text(text, parameters: bound)]
    }
}

/// Finds the parameters that are a whole condition, or a whole term of ORDER BY, GROUP BY, or PARTITION BY.
///
/// Text in such a place is almost certainly meant as SQL. SQLite would convert it to a number, or sort by a constant.
package struct LoneParameters: Sendable {
    package enum Role: Sendable { case condition, term }

    /// The index of each such parameter's value.
    package private(set) var found: [(index: Int, role: Role)] = []
    /// The number of values that the placeholders of all statements take.
    package private(set) var valueCount = 0

    package init(in sql: String) {
        SQLText.withBytes(of: sql) { sql in
            var (numbers, scanner) = (SQLValueNumbers(), Scanner())
            for token in SQLTokens(sql) {
                let piece: Piece = numbers.take(token, in: sql).map(Piece.parameter) ?? Piece(token, in: sql)
                if let lone = scanner.take(piece) { self.found.append(lone) }
            }
            if let lone = scanner.take(.semicolon) { self.found.append(lone) }
            self.valueCount = numbers.count
        }
    }

    /// Returns `true` if each parameter directly follows `=`, `<`, or `>`, so that none in a SELECT is alone. This
    /// needs no tokens, because neither a quote nor a comment ends with one of these characters.
    package static func allAreCompared(in sql: String) -> Bool {
        SQLText.withBytes(of: sql) { sql in
            var followsComparison = false
            for byte in sql {
                switch Unicode.Scalar(byte) {
                case " ": break
                case "=", "<", ">": followsComparison = true
                case "?", ":", "@", "$", "#":
                    guard followsComparison else { return false }
                    followsComparison = false
                default: followsComparison = false
                }
            }
            return true
        }
    }
}

/// A token, reduced to what decides where an expression begins and ends.
private enum Piece: Equatable {
    case parameter(Int)
    case open, close, comma, semicolon, equals
    case and, or, not, `is`, between, collate, iif
    case `case`, when, end
    /// WHERE, HAVING, or ON.
    case filter
    /// ORDER, GROUP, or PARTITION.
    case order
    case by, set
    /// Any other keyword that ends the list of the previous clause.
    case clause
    /// Any other keyword that precedes an expression.
    case prefix
    /// ISNULL or NOTNULL.
    case postfix
    /// Any other operator.
    case operation
    /// A name, a literal, or any other keyword.
    case operand

    init(_ token: SQLToken, in sql: UnsafeRawBufferPointer) {
        func spells(_ word: StaticString) -> Bool { token.isWord(word, in: sql) }
        let first: UInt8 = sql[token.range.lowerBound]
        switch token.kind {
        case .semicolon: self = .semicolon
        case .symbol:
            switch Unicode.Scalar(first) {
            case "(": self = .open
            case ")": self = .close
            case ",": self = .comma
            case "=": self = .equals
            default: self = .operation
            }
        case .word:
            // The first letter spares most comparisons.
            switch Unicode.Scalar(first & 0xdf) {
            case "A" where spells("AND"): self = .and
            case "A" where spells("ALL"), "D" where spells("DISTINCT"): self = .prefix
            case "B" where spells("BETWEEN"): self = .between
            case "B" where spells("BY"): self = .by
            case "C" where spells("CASE"): self = .case
            case "C" where spells("COLLATE"): self = .collate
            case "E" where spells("END"): self = .end
            case "E" where spells("ELSE"), "T" where spells("THEN"): self = .prefix
            case "G" where spells("GROUP"), "O" where spells("ORDER"), "P" where spells("PARTITION"): self = .order
            case "H" where spells("HAVING"), "O" where spells("ON"), "W" where spells("WHERE"): self = .filter
            case "I" where spells("IS"): self = .is
            case "I" where spells("IIF"): self = .iif
            case "I" where spells("IN"): self = .operation
            case "I" where spells("ISNULL"), "N" where spells("NOTNULL"): self = .postfix
            case "G" where spells("GLOB"), "L" where spells("LIKE"), "M" where spells("MATCH"),
                "R" where spells("REGEXP"):
                self = .operation
            case "L" where spells("LIMIT"), "R" where spells("RETURNING"), "S" where spells("SELECT"),
                "V" where spells("VALUES"):
                self = .clause
            case "N" where spells("NOT"): self = .not
            case "O" where spells("OR"): self = .or
            case "S" where spells("SET"): self = .set
            case "W" where spells("WHEN"): self = .when
            default: self = .operand
            }
        default: self = .operand
        }
    }
}

private struct Scanner {
    /// The place of an operand.
    private enum Place {
        case condition, term
        /// It begins another expression, so it is a condition only if AND or OR follows.
        case start
        /// It belongs to the token before it, as in `= ?` or `IN (?)`.
        case bound
    }

    /// The inside of parentheses or of a CASE, or the whole statement.
    private struct Level {
        enum Kind { case statement, parentheses, caseOfConditions, caseOfValues }
        enum List { case other, terms, assignments }

        var kind = Kind.statement
        /// The place of the parentheses themselves, and whether they directly follow another opening one.
        var place = Place.bound
        var isFirst = false
        var list = List.other
        /// Whether the next `=` assigns.
        var awaitsAssignment = false
        /// The number of BETWEENs that still lack their AND.
        var betweens = 0
    }

    private var level = Level()
    private var outer: [Level] = []
    private var previous = Piece.semicolon
    /// The place of the next token.
    private var place = Place.bound
    /// The parameter that has just ended, and whether it directly follows an opening parenthesis.
    private var candidate: (index: Int, place: Place, isFirst: Bool)?

    /// Returns the parameter before this token if it turns out to be alone.
    mutating func take(_ piece: Piece) -> (index: Int, role: LoneParameters.Role)? {
        // A collation changes nothing, and its name can be a keyword.
        let isCollation: Bool = piece == .collate || self.previous == .collate
        let lone = isCollation ? nil : self.endCandidate(at: piece)
        // END is also the name of a column, if no operand precedes it.
        let piece: Piece = self.previous == .collate || piece == .end && !self.followsOperand ? .operand : piece
        self.place = self.advance(past: piece)
        self.previous = piece
        return lone
    }

    private var followsOperand: Bool {
        switch self.previous {
        case .operand, .parameter, .close, .end, .postfix: true
        default: false
        }
    }

    private mutating func endCandidate(at piece: Piece) -> (index: Int, role: LoneParameters.Role)? {
        guard let (index, place, isFirst) = self.candidate.take(), place != .bound else { return nil }
        switch piece {
        case .and, .or: return (index, .condition)
        case .operation, .postfix, .equals, .not, .is, .between: return nil
        case .close where isFirst:
            self.candidate = (index, self.level.place, self.level.isFirst)
            return nil
        default: return place == .start ? nil : (index, place == .term ? .term : .condition)
        }
    }

    /// Returns the place after a token.
    private mutating func advance(past piece: Piece) -> Place {
        switch piece {
        case .parameter(let index): self.candidate = (index, self.place, self.previous == .open)
        case .open:
            self.enter(Level(kind: .parentheses, place: self.place, isFirst: self.previous == .open))
            return self.previous == .iif ? .condition : .start
        case .close:
            while self.level.kind == .caseOfConditions || self.level.kind == .caseOfValues { self.leave() }
            self.leave()
        case .case:
            self.enter(Level(kind: .caseOfValues))
            return .start
        case .when:
            if self.previous == .case { self.level.kind = .caseOfConditions }
            return self.level.kind == .caseOfConditions ? .condition : .start
        case .end: if self.level.kind == .caseOfConditions || self.level.kind == .caseOfValues { self.leave() }
        case .semicolon:
            self.level = Level()
            self.outer = []
        case .between: self.level.betweens += 1
        case .and where self.level.betweens > 0: self.level.betweens -= 1
        case .and, .or: return .condition
        case .not: return self.previous == .is ? .bound : .condition
        case .filter, .clause:
            self.begin(.other)
            return piece == .filter ? .condition : .start
        case .by where self.previous == .order:
            self.begin(.terms)
            return .term
        case .set: self.begin(.assignments)
        case .comma:
            self.begin(self.level.list)
            return self.level.list == .terms ? .term : .start
        case .equals where self.level.awaitsAssignment:
            self.level.awaitsAssignment = false
            return .start
        case .prefix: return .start
        case .equals, .is, .collate, .iif, .order, .by, .postfix, .operation, .operand: break
        }
        return .bound
    }

    /// Begins an item of a list.
    private mutating func begin(_ list: Level.List) {
        self.level.list = list
        self.level.awaitsAssignment = list == .assignments
    }

    private mutating func enter(_ level: Level) { self.outer.append(exchange(&self.level, with: level)) }
    private mutating func leave() { self.level = self.outer.popLast() ?? Level() }
}

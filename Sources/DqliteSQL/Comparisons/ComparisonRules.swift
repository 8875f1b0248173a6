/// Makes comparisons with a ``SQLParameter`` agree with Swift.
///
/// SQLite sorts every number before every text, and converts a parameter only if it meets a column. Unless the
/// generator says what that other value is, each rule is right for numbers and for text. A function returns `nil` if
/// the comparison can stay as it is.
struct ComparisonRules {
    /// The maximum size of an operand. Rules repeat their operands, so nested comparisons grow exponentially.
    private static let maximumPieces = 200_000

    /// Whether the types of the columns are unknown. The generator knows them, and checks their order itself.
    let lacksSchema: Bool
    /// Why the statement cannot be right, or `nil` if it can.
    private(set) var problem: String?
    private(set) var hasChanged = false
    /// See ``AdaptedSQL``.
    private(set) var adapted: Set<Int> = []
    private(set) var orderedWithText: Set<Int> = []
    private(set) var orderedAsText: Set<Int> = []

    init(lacksSchema: Bool) { self.lacksSchema = lacksSchema }

    mutating func reject(_ reason: String) { self.problem = self.problem ?? reason }

    private mutating func change(to expression: SQLExpression, kind: SQLValueKind = .number) -> SQLExpression? {
        if expression.pieces.count > Self.maximumPieces {
            self.reject("comparisons with a Decimal, a Date, or a UUID are nested too deeply; simplify the statement")
        }
        guard self.problem == nil else { return nil }
        self.hasChanged = true
        var changed: SQLExpression = " \(expression) "
        changed.kind = kind
        return changed
    }

    /// Returns the other form that a value must have to equal `other`, or `nil` if its stored form is enough.
    private mutating func form(of type: SQLParameter, toMatch other: SQLExpression) -> SQLParameter.Form? {
        guard type.shape != .array else { return .storedElements }
        switch (type.meaning, type.meets ?? other.kind) {
        case (_, .settled), (.decimal, .cast), (.decimal, .text): return nil
        case (.decimal, .number) where !other.isSimple: return .exactNumber
        case (.decimal, .json) where other.name == nil, (.date, .json), (.uuid, .json): return .json
        // A name needs the number too, because a view can compute it.
        case (.decimal, _): return .number
        case (.date, .number), (.day, .number), (.date, .cast), (.day, .cast):
            self.reject(
                "a date is text, which SQLite sorts after every number; pass a number, such as "
                    + "DqliteStored<DqliteForm.UnixSeconds>, or write unixepoch(…) around the parameter")
            return nil
        default: return nil
        }
    }

    /// Returns the expression with the other forms of its parameters, or `nil` if none needs one.
    ///
    /// - Parameter withElements: Whether elements of arrays get their stored forms.
    private mutating func converted(
        _ expression: SQLExpression, toMatch other: SQLExpression, withElements: Bool = false
    ) -> SQLExpression? {
        var changes = withElements && other.parameters.isEmpty ? expression.elements : []
        // `coalesce(?, 0) = 0` asks whether a parameter is NULL.
        let mayBeDefault = !expression.isSimple && other.isSimple && other.kind == .number
        for parameter in expression.parameters where !mayBeDefault || ![.date, .day].contains(parameter.type.meaning) {
            guard let form = self.form(of: parameter.type, toMatch: other) else { continue }
            changes.append((parameter.piece, parameter.index, .value(parameter.index, form)))
        }
        var result = expression
        for (piece, index, new) in changes {
            result.pieces[piece] = new
            self.adapted.insert(index)
        }
        return changes.isEmpty ? nil : result
    }

    /// Rewrites `=`, IS, IN, or one of their negations. It tries both forms, which lets SQLite use an index for each.
    ///
    /// - Parameter right: For IN, this includes the parentheses.
    mutating func equality(
        _ left: SQLExpression, _ operation: String, _ right: SQLExpression, isNegated: Bool = false
    ) -> SQLExpression? {
        if !left.items.isEmpty, !operation.hasSuffix("in") {
            return self.rows(left.items, operation, right.items, isNegated: isNegated)
        }
        let newLeft = self.converted(left, toMatch: right, withElements: true)
        let newRight = self.converted(right, toMatch: left, withElements: true)
        guard newLeft != nil || newRight != nil else { return nil }
        func comparison(_ left: SQLExpression, _ right: SQLExpression) -> SQLExpression {
            var result: SQLExpression = "\(left) \(sql: operation) "
            result.append(operation.hasSuffix("in") ? right : "\(right)")
            return result
        }
        var first = comparison(left, right)
        if !operation.hasSuffix("in"), let text = Self.textEquals(left, right) ?? Self.textEquals(right, left) {
            first = isNegated ? "NOT \(text)" : text
        }
        return self.change(
            to: "\(first) \(sql: isNegated ? "AND" : "OR") \(comparison(newLeft ?? left, newRight ?? right))")
    }

    /// Returns the condition that `x` is text with a decimal and any trailing zeros, as `<=` and `>=` find it.
    private static func textEquals(_ x: SQLExpression, _ d: SQLExpression) -> SQLExpression? {
        guard x.isSimple, x.parameters.isEmpty, x.kind != .number, d.isSimple, let type = d.parameters.first?.type,
            type.meaning == .decimal, type.meets == nil, !type.canBeNull
        else { return nil }
        let zeros = String(repeating: "0", count: 40)
        return "typeof\(x) = 'text' AND \(x) BETWEEN \(d) AND \(d) || iif(instr(\(d), '.'), '', '.') || '\(sql: zeros)'"
    }

    /// Rewrites `<`, `<=`, `>`, or `>=`.
    mutating func order(_ left: SQLExpression, _ operation: String, _ right: SQLExpression) -> SQLExpression? {
        guard left.items.isEmpty else { return self.rows(left.items, operation, right.items) }
        if (left.kind, right.kind) == (.number, .numberAsText) || (left.kind, right.kind) == (.numberAsText, .number) {
            self.reject(
                "a String is text, which SQLite sorts after every number; pass a number, or write "
                    + "CAST(… AS NUMERIC) around the parameter")
        }
        guard let parameter = right.parameters.first else {
            return left.parameters.isEmpty ? nil : self.order(right, Self.mirrored(operation), left)
        }
        let kind = parameter.type.meets ?? left.kind
        guard kind != .settled, parameter.type.shape == .value else { return nil }
        switch parameter.type.meaning {
        case .decimal where self.lacksSchema && left.isBareColumn:
            // By number, the comparison would disagree with ORDER BY, and pages would miss rows.
            self.reject(
                "a Decimal cannot be less or greater than a bare column, which SQLite may sort as text; use "
                    + "DqliteMoney, or write CAST(… AS NUMERIC) around the column, also in ORDER BY; if the column is "
                    + "numeric, write it around the parameter")
            return nil
        case .decimal:
            guard let number = self.cast(right, toMatch: left) else { return nil }
            let isExact = left.isSimple && right.isSimple && kind != .number
            return self.change(
                to: isExact ? Self.exactOrder(left, operation, right) : "\(left) \(sql: operation) \(number)")
        case .date, .day:
            guard let number = self.converted(right, toMatch: left) else { return nil }
            return self.change(
                to: """
                    CASE typeof\(left) WHEN 'text' THEN \(left) \(sql: operation) \(right) \
                    ELSE \(left) \(sql: operation) \(number) END
                    """)
        case .uuid:
            guard let text = self.converted(right, toMatch: left) else { return nil }
            return self.change(to: "\(left) \(sql: operation) \(text) COLLATE NOCASE")
        case .numberAsText: return nil
        }
    }

    /// Returns a `Decimal` as a number whose affinity also converts text on the other side, or `nil` for other values.
    private mutating func cast(_ expression: SQLExpression, toMatch other: SQLExpression) -> SQLExpression? {
        guard let first = expression.parameters.first, first.type.meaning == .decimal, first.type.shape == .value,
            case let kind = first.type.meets ?? other.kind, kind != .settled, kind != .cast
        else { return nil }
        var number = expression
        for parameter in expression.parameters where parameter.type.meaning == .decimal {
            // For a computed value, the result must not depend on digits that SQLite drops.
            if other.name == nil, !other.isSimple || !expression.isSimple {
                number.pieces[parameter.piece] = .value(parameter.index, .exactNumber)
            }
            self.adapted.insert(parameter.index)
            if kind == .text { self.orderedWithText.insert(parameter.index) }
        }
        return "CAST(\(number) AS NUMERIC)"
    }

    /// Rewrites a comparison of row values as comparisons of their items. A name compares as it does in ORDER BY, so
    /// that the comparison can select the next page.
    private mutating func rows(
        _ left: [SQLExpression], _ operation: String, _ right: [SQLExpression], isNegated: Bool = false
    ) -> SQLExpression? {
        guard left.count == right.count else { return nil }
        let isOrder = ["<", "<=", ">", ">="].contains(operation)
        var (result, hasChanged): (SQLExpression?, Bool) = (nil, false)
        for (x, y) in zip(left, right).reversed() {
            func comparison(_ sign: String) -> SQLExpression {
                let plain: SQLExpression = "\(x) \(sql: sign) \(y)"
                let (value, other) = y.parameters.isEmpty ? (x, y) : (y, x)
                let type = value.parameters.first?.type
                let kind = type?.meets ?? other.kind
                if kind == .column || kind == .text && other.name != nil {
                    if isOrder, kind == .text { self.orderedAsText.formUnion(value.parameters.map(\.index)) }
                    return plain
                }
                let changed: SQLExpression?
                if type?.meaning == .decimal, other.name != nil, let number = self.converted(value, toMatch: other) {
                    let same: SQLExpression = "iif(typeof\(other) = 'text', \(value), \(number))"
                    changed = y.parameters.isEmpty ? "\(same) \(sql: sign) \(y)" : "\(x) \(sql: sign) \(same)"
                } else {
                    changed =
                        isOrder && sign != "="
                        ? self.order(x, sign, y) : self.equality(x, sign, y, isNegated: isNegated)
                }
                guard let changed else { return plain }
                hasChanged = true
                return changed
            }
            let next: SQLExpression
            if let rest = result, isOrder {
                next = "\(comparison(String(operation.prefix(1)))) OR \(comparison("=")) AND \(rest)"
            } else if let rest = result {
                next = "\(comparison(operation)) \(sql: isNegated ? "OR" : "AND") \(rest)"
            } else {
                next = comparison(operation)
            }
            result = next
        }
        guard hasChanged, let result else { return nil }
        return self.change(to: result)
    }

    /// Rewrites the items of a row value before IN, for which the query has a column that is certainly a number.
    mutating func row(_ items: [SQLExpression], in columns: [SQLExpression]) -> SQLExpression? {
        guard items.count == columns.count else { return nil }
        let numbers = zip(items, columns).map { $1.kind == .number ? self.converted($0, toMatch: $1) : nil }
        guard numbers.contains(where: { $0 != nil }) else { return nil }
        var row = SQLExpression()
        for (item, number) in zip(items, numbers) {
            if !row.pieces.isEmpty { row.append(",") }
            row.append(number ?? item)
        }
        return self.change(to: row, kind: .settled)
    }

    private static func mirrored(_ operation: String) -> String {
        (operation.hasPrefix("<") ? ">" : "<") + operation.dropFirst()
    }

    /// Compares as numbers, except for text that is so close that rounding could matter. Such text has the same sign,
    /// so the position of its point and then its digits decide. The first condition lets SQLite use an index. With
    /// LIKE, a node would never run the statement on the caller's thread.
    private static func exactOrder(_ x: SQLExpression, _ operation: String, _ d: SQLExpression) -> SQLExpression {
        let isLess = operation.hasPrefix("<")
        func digits(_ text: SQLExpression) -> SQLExpression { "instr(\(text) || '.', '.'), rtrim(\(text), '0.')" }
        return """
            \(x) \(sql: isLess ? "<=" : ">=") CAST(\(d) \(sql: isLess ? "+" : "-") abs(\(d) * 1e-12) AS NUMERIC) AND \
            CASE WHEN typeof\(x) = 'text' AND abs(\(x) * 1.0 - \(d)) < abs(\(d) * 1e-12) AND NOT instr(\(x), 'e') \
            THEN iif(instr(\(d), '-') = 1, \(digits(x)) \(sql: self.mirrored(operation)) \(digits(d)), \
            \(digits(x)) \(sql: operation) \(digits(d))) ELSE \(x) \(sql: operation) CAST(\(d) AS NUMERIC) END
            """
    }

    mutating func between(
        _ x: SQLExpression, _ lower: SQLExpression, _ upper: SQLExpression, isNegated: Bool
    ) -> SQLExpression? {
        let not = isNegated ? "NOT " : ""
        if !x.isSimple {
            // Evaluate the operand only once, because it may be random.
            let (a, b) = (self.cast(lower, toMatch: x), self.cast(upper, toMatch: x))
            if a != nil || b != nil {
                return self.change(to: "\(x) \(sql: not)BETWEEN \(a ?? lower) AND \(b ?? upper)")
            }
        }
        let (above, below) = (self.order(x, ">=", lower), self.order(x, "<=", upper))
        guard above != nil || below != nil else { return nil }
        let (first, second): (SQLExpression, SQLExpression) = ("\(x) >= \(lower)", "\(x) <= \(upper)")
        return self.change(to: "\(sql: not)(\(above ?? first) AND \(below ?? second))")
    }

    /// Rewrites a call of a function that compares its arguments, which never converts them.
    mutating func call(_ function: String, _ arguments: [SQLExpression]) -> SQLExpression? {
        guard arguments.count >= 2 else { return nil }
        if function == "nullif" {
            var (x, y) = (arguments[0], arguments[1])
            if x.kind == .column { x.kind = .unknown }
            if y.kind == .column { y.kind = .unknown }
            guard let isEqual = self.equality(x, "=", y) else { return nil }
            return self.change(to: "iif(\(isEqual), NULL, \(x))", kind: .unknown)
        }
        guard function == "min" || function == "max" else { return nil }
        for (index, argument) in arguments.enumerated() {
            guard argument.parameters.first?.type.meaning == .decimal else { continue }
            guard arguments.count == 2 else {
                self.reject(
                    "\(function)() would compare a Decimal as text; write CAST(… AS NUMERIC) around each argument")
                return nil
            }
            var x = arguments[1 - index]
            x.kind = .unknown
            x.isBareColumn = false
            guard let wins = self.order(x, function == "min" ? "<" : ">", argument),
                let number = self.cast(argument, toMatch: SQLExpression())
            else { return nil }
            return self.change(
                to: """
                    CASE WHEN typeof\(x) <> 'text' THEN \(sql: function)(\(x), \(number)) \
                    WHEN \(wins) THEN \(x) ELSE \(argument) END
                    """, kind: .unknown)
        }
        return nil
    }
}

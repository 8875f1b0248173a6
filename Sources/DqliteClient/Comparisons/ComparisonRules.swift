#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// Makes comparisons with a ``TypedText`` agree with Swift.
///
/// SQLite sorts every number before every text, and converts a parameter only if it meets a column. The SQL does not
/// reveal whether another value is a number or text, so each rule is right for both. A function returns `nil` if the
/// comparison can stay as it is.
struct ComparisonRules {
    /// The maximum size of an operand. Rules repeat their operands, so nested comparisons grow exponentially.
    private static let maximumPieces = 200_000

    /// Why the statement cannot be right, or `nil` if it can.
    private(set) var problem: String?
    private(set) var hasChanged = false

    mutating func reject(_ reason: String) { self.problem = self.problem ?? reason }

    private mutating func change(to expression: SQLExpression, kind: SQLExpression.Kind = .number) -> SQLExpression? {
        if expression.pieces.count > Self.maximumPieces {
            self.reject("comparisons with a Decimal, a Date, or a UUID are nested too deeply; simplify the statement")
        }
        guard self.problem == nil else { return nil }
        self.hasChanged = true
        var changed: SQLExpression = " \(expression) "
        changed.kind = kind
        return changed
    }

    private mutating func rejectRounding() {
        self.reject(
            "SQLite would have to round a Decimal with more than 15 digits to compare it; round it in Swift, or write "
                + "CAST(… AS NUMERIC) around the parameter")
    }

    /// Returns the other form that a value must have to equal `other`, or `nil` if its stored form is enough.
    private mutating func form(of type: TypedText, toMatch other: SQLExpression) -> SQLExpression.Piece? {
        switch (type, other.kind) {
        case (.array(let stored), _): return .value(.text(stored))
        case (_, .settled): return nil
        case (.list(let elements), _):
            let needed = elements.filter { self.form(of: $0, toMatch: other) != nil }
            return needed.isEmpty ? nil : .value(.text(TypedText.list(needed).json))
        case (.decimal(let number), _):
            // A column needs the number too, because a view can compute it.
            if number.fitsIntoNumber || other.kind == .json && other.name == nil { return .number(number.text) }
            if other.kind == .number, !other.isSimple { self.rejectRounding() }
            return nil
        case (.date, .json): return .number(type.json)
        case (.date, .number), (.day, .number):
            self.reject(
                "a date is text, which SQLite sorts after every number; pass a number, such as "
                    + "DqliteStored<DqliteForm.UnixSeconds>, or write unixepoch(…) around the parameter")
            return nil
        case (.uuid(let uuid), .json): return .value(.text(uuid.uuidString))
        case (.date, _), (.day, _), (.uuid, _): return nil
        }
    }

    /// Returns the expression with the other forms of its parameters, or `nil` if none needs one.
    private mutating func converted(_ expression: SQLExpression, toMatch other: SQLExpression) -> SQLExpression? {
        var result: SQLExpression?
        // `coalesce(?, 0) = 0` asks whether a parameter is NULL.
        let mayBeDefault = !expression.isSimple && other.isSimple && other.kind == .number
        for (piece, type) in expression.parameters {
            if mayBeDefault, case .date = type { continue }
            if mayBeDefault, case .day = type { continue }
            guard let form = self.form(of: type, toMatch: other) else { continue }
            if result == nil { result = expression }
            result?.pieces[piece] = form
        }
        return result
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
        let (newLeft, newRight) = (self.converted(left, toMatch: right), self.converted(right, toMatch: left))
        guard newLeft != nil || newRight != nil else { return nil }
        func comparison(_ left: SQLExpression, _ right: SQLExpression) -> SQLExpression {
            var result: SQLExpression = "\(left) \(sql: operation) "
            result.append(operation.hasSuffix("in") ? right : "\(right)")
            return result
        }
        let (first, second) = (comparison(left, right), comparison(newLeft ?? left, newRight ?? right))
        return self.change(to: "\(first) \(sql: isNegated ? "AND" : "OR") \(second)")
    }

    /// Rewrites `<`, `<=`, `>`, or `>=`.
    mutating func order(_ left: SQLExpression, _ operation: String, _ right: SQLExpression) -> SQLExpression? {
        guard left.items.isEmpty else { return self.rows(left.items, operation, right.items) }
        if (left.kind, right.kind) == (.number, .numberAsText) || (left.kind, right.kind) == (.numberAsText, .number) {
            self.reject(
                "a String is text, which SQLite sorts after every number; pass a number, or write "
                    + "CAST(… AS NUMERIC) around the parameter")
        }
        guard let type = right.parameters.first?.type else {
            return left.parameters.isEmpty ? nil : self.order(right, Self.mirrored(operation), left)
        }
        guard left.kind != .settled else { return nil }
        switch type {
        case .decimal(let number) where left.isSimple && right.isSimple:
            return self.change(to: Self.exactOrder(left, operation, number))
        case .decimal:
            guard let number = self.cast(right, toMatch: left) else { return nil }
            return self.change(to: "\(left) \(sql: operation) \(number)")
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
        case .list, .array: return nil
        }
    }

    /// Returns a `Decimal` as a number whose affinity also converts text on the other side, or `nil` for other values.
    private mutating func cast(_ expression: SQLExpression, toMatch other: SQLExpression) -> SQLExpression? {
        guard case .decimal? = expression.parameters.first?.type else { return nil }
        for case (_, .decimal(let number)) in expression.parameters where !number.fitsIntoNumber {
            if other.kind != .column { self.rejectRounding() }
            return nil
        }
        return "CAST(\(expression) AS NUMERIC)"
    }

    /// Rewrites a comparison of row values as comparisons of their items. An item that meets a column stays as it is,
    /// so that the comparison can select the next page of an ORDER BY with these columns.
    private mutating func rows(
        _ left: [SQLExpression], _ operation: String, _ right: [SQLExpression], isNegated: Bool = false
    ) -> SQLExpression? {
        guard left.count == right.count else { return nil }
        let isOrder = ["<", "<=", ">", ">="].contains(operation)
        var (result, hasChanged): (SQLExpression?, Bool) = (nil, false)
        for (x, y) in zip(left, right).reversed() {
            func comparison(_ sign: String) -> SQLExpression {
                let plain: SQLExpression = "\(x) \(sql: sign) \(y)"
                guard x.kind != .column, y.kind != .column,
                    let changed = isOrder && sign != "="
                        ? self.order(x, sign, y) : self.equality(x, sign, y, isNegated: isNegated)
                else { return plain }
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
    /// so the position of its point and then its digits decide. The first condition lets SQLite use an index.
    private static func exactOrder(_ x: SQLExpression, _ operation: String, _ number: DecimalText) -> SQLExpression {
        let text = number.text
        let value = Double(text) ?? 0
        let (margin, isLess) = (abs(value) * 1e-12, operation.hasPrefix("<"))
        let bound = DqliteValue.real(isLess ? value + margin : value - margin)
        let point = DqliteValue.integer(Int64(text.prefix { $0 != "." }.count + 1))
        return """
            \(x) \(sql: isLess ? "<=" : ">=") CAST(\(value: bound) AS NUMERIC) AND CASE WHEN typeof\(x) = 'text' \
            AND abs(\(x) - \(value: .real(value))) < \(value: .real(margin)) AND NOT instr(\(x), 'e') \
            THEN (instr(\(x) || '.', '.'), rtrim(\(x), '0.')) \(sql: value < 0 ? self.mirrored(operation) : operation) \
            (\(value: point), rtrim(\(value: .text(text)), '0.')) \
            ELSE \(x) \(sql: operation) CAST(\(value: .text(text)) AS NUMERIC) END
            """
    }

    mutating func between(
        _ x: SQLExpression, _ lower: SQLExpression, _ upper: SQLExpression, isNegated: Bool
    ) -> SQLExpression? {
        let not = isNegated ? "NOT " : ""
        if !x.isSimple, x.kind != .settled {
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
            guard case .decimal(let number)? = argument.parameters.first?.type else { continue }
            if !number.fitsIntoNumber { self.rejectRounding() }
            guard arguments.count == 2 else {
                self.reject(
                    "\(function)() would compare a Decimal as text; write CAST(… AS NUMERIC) around each argument")
                return nil
            }
            var x = arguments[1 - index]
            x.kind = .unknown
            guard let wins = self.order(x, function == "min" ? "<" : ">", argument) else { return nil }
            return self.change(
                to: """
                    CASE WHEN typeof\(x) <> 'text' THEN \(sql: function)(\(x), CAST(\(argument) AS NUMERIC)) \
                    WHEN \(wins) THEN \(x) ELSE \(argument) END
                    """, kind: .unknown)
        }
        return nil
    }
}

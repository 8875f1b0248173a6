/// A part of a statement, with what its SQL reveals about its value.
///
/// A `Decimal` is bound as text, and SQLite sorts all text after all numbers, so `sum(price) > ?` would always be
/// false. The parser therefore builds one of these for each side of a comparison. Here, the left one has the ``kind``
/// of a number, and the right one has one of the ``parameters``. ``ComparisonRules`` then replaces that parameter's
/// piece with one that binds a number.
struct SQLExpression: ExpressibleByStringInterpolation {
    /// A part of the SQL. A rule replaces single pieces, and never reads their text again.
    enum Piece {
        case sql(String)
        /// A parameter: the index of the caller's value, and the form in which it is bound, such as text or a number.
        case value(Int, SQLParameter.Form)
        /// Several pieces in the place of one, so that the positions of the others stay the same.
        case group([Piece])

        var flattened: [AdaptedSQL.Piece] {
            switch self {
            case .sql(let sql): [.sql(sql)]
            case .value(let index, let form): [.value(index, form)]
            case .group(let pieces): pieces.flatMap(\.flattened)
            }
        }
    }

    /// A parameter that can be the value of the whole expression, as in `coalesce(?, 0)`, but not in `? + 1`.
    struct Parameter {
        /// Its position in ``pieces``.
        var piece: Int
        /// The index of the caller's value.
        var index: Int
        var type: SQLParameter
    }

    var pieces: [Piece] = []
    /// The type of the value, as far as the SQL shows it without the schema.
    var kind = SQLValueKind.unknown
    /// Whether the expression is a name, a constant, or a part of their JSON, so that repeating it costs little.
    var isSimple = false
    /// The name in lowercase, without its table, if the expression is one.
    var name: String?
    /// Whether the expression is the name of a column whose values the statement has not computed.
    var isBareColumn = false
    var parameters: [Parameter] = []
    /// The same for the elements of an array that `json_each(?)` reads. JSON has a date or a decimal in another form
    /// than a column does, so `stored` is the SQL for the column's form. `array` is the index of the caller's value.
    var elements: [(piece: Int, array: Int, stored: Piece)] = []
    /// The items, if the expression is a row value such as `(a, b)`.
    var items: [SQLExpression] = []

    init() {}

    init(stringLiteral sql: String) { self.pieces = [.sql(sql)] }

    init(stringInterpolation: StringInterpolation) { self.pieces = stringInterpolation.pieces }

    /// Appends the SQL of another expression.
    ///
    /// - Parameter isResult: Whether its value can be that of this expression.
    mutating func append(_ other: SQLExpression, isResult: Bool = false) {
        if isResult {
            let offset = self.pieces.count
            self.parameters += other.parameters.map {
                Parameter(piece: $0.piece + offset, index: $0.index, type: $0.type)
            }
            self.elements += other.elements.map { ($0.piece + offset, $0.array, $0.stored) }
        }
        self.pieces += other.pieces
    }

    /// Forgets what was known about the value, because an operator has changed it.
    mutating func become(_ kind: SQLValueKind, isSimple: Bool = false) {
        self.kind = kind
        self.isSimple = isSimple
        self.name = nil
        self.isBareColumn = false
        self.parameters = []
        self.elements = []
        self.items = []
    }

    struct StringInterpolation: StringInterpolationProtocol {
        var pieces: [Piece] = []

        init(literalCapacity: Int, interpolationCount: Int) {}

        mutating func appendLiteral(_ sql: String) { self.pieces.append(.sql(sql)) }
        mutating func appendInterpolation(sql: String) { self.pieces.append(.sql(sql)) }

        /// Appends an expression in parentheses, which change neither its affinity nor its collation.
        mutating func appendInterpolation(_ expression: SQLExpression) {
            self.pieces += [.sql("(")] + expression.pieces + [.sql(")")]
        }
    }
}

extension [SQLExpression] {
    /// The known kind of a value that is one of these, like the result of CASE or `coalesce`.
    var commonKind: SQLValueKind {
        if self.contains(where: { $0.kind == .json }) { return .json }
        let values = self.filter { $0.kind != .settled || !$0.isSimple }
        return !values.isEmpty && values.allSatisfy { $0.kind == .number || $0.kind == .cast } ? .number : .unknown
    }
}

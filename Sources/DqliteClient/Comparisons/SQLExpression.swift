/// A part of a statement, with what its SQL reveals about its value.
struct SQLExpression: ExpressibleByStringInterpolation {
    enum Piece {
        case sql(String)
        case value(DqliteValue)
        /// Text that SQLite converts to a number, in the same way as stored text and numbers in JSON.
        case number(String)
    }

    enum Kind {
        /// A column. SQLite converts a parameter to its type.
        case column
        /// NULL, or a value whose type the SQL has chosen with CAST.
        case settled
        /// Certainly a number.
        case number
        /// A parameter that is a `String` with a number.
        case numberAsText
        /// A value from JSON.
        case json
        case unknown
    }

    var pieces: [Piece] = []
    var kind = Kind.unknown
    /// Whether the expression is a name, a constant, or a part of their JSON, so that repeating it costs little.
    var isSimple = false
    /// The name in lowercase, without its table, if the expression is one.
    var name: String?
    /// The parameters that can be the value of the whole expression, with the indexes of their pieces.
    var parameters: [(piece: Int, type: TypedText)] = []
    /// The items, if the expression is a row value such as `(a, b)`.
    var items: [SQLExpression] = []

    init() {}

    init(stringLiteral sql: String) { self.pieces = [.sql(sql)] }

    init(stringInterpolation: StringInterpolation) { self.pieces = stringInterpolation.pieces }

    /// Appends the SQL of another expression.
    ///
    /// - Parameter isResult: Whether its value can be that of this expression.
    mutating func append(_ other: SQLExpression, isResult: Bool = false) {
        if isResult { self.parameters += other.parameters.map { ($0.piece + self.pieces.count, $0.type) } }
        self.pieces += other.pieces
    }

    /// Forgets what was known about the value, because an operator has changed it.
    mutating func become(_ kind: Kind, isSimple: Bool = false) {
        (self.kind, self.isSimple, self.name, self.parameters, self.items) = (kind, isSimple, nil, [], [])
    }

    struct StringInterpolation: StringInterpolationProtocol {
        var pieces: [Piece] = []

        init(literalCapacity: Int, interpolationCount: Int) {}

        mutating func appendLiteral(_ sql: String) { self.pieces.append(.sql(sql)) }
        mutating func appendInterpolation(sql: String) { self.pieces.append(.sql(sql)) }
        mutating func appendInterpolation(value: DqliteValue) { self.pieces.append(.value(value)) }

        /// Appends an expression in parentheses, which change neither its affinity nor its collation.
        mutating func appendInterpolation(_ expression: SQLExpression) {
            self.pieces += [.sql("(")] + expression.pieces + [.sql(")")]
        }
    }
}

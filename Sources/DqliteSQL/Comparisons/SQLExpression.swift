/// A part of a statement, with what its SQL reveals about its value.
struct SQLExpression: ExpressibleByStringInterpolation {
    enum Piece {
        case sql(String)
        case value(Int, SQLParameter.Form)
        case group([Piece])

        var flattened: [AdaptedSQL.Piece] {
            switch self {
            case .sql(let sql): [.sql(sql)]
            case .value(let index, let form): [.value(index, form)]
            case .group(let pieces): pieces.flatMap(\.flattened)
            }
        }
    }

    /// A parameter that can be the value of the whole expression.
    struct Parameter {
        var piece: Int
        var index: Int
        var type: SQLParameter
    }

    var pieces: [Piece] = []
    var kind = SQLValueKind.unknown
    /// Whether the expression is a name, a constant, or a part of their JSON, so that repeating it costs little.
    var isSimple = false
    /// The name in lowercase, without its table, if the expression is one.
    var name: String?
    /// Whether the expression is the name of a column whose values the statement has not computed.
    var isBareColumn = false
    var parameters: [Parameter] = []
    /// The elements of arrays that can be the value of the whole expression, with the SQL for their stored forms.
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
    /// The known kind of a value that is one of these.
    var commonKind: SQLValueKind {
        if self.contains(where: { $0.kind == .json }) { return .json }
        let values = self.filter { $0.kind != .settled || !$0.isSimple }
        return !values.isEmpty && values.allSatisfy { $0.kind == .number || $0.kind == .cast } ? .number : .unknown
    }
}

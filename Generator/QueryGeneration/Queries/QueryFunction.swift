/// A function to generate for a statement.
struct QueryFunction {
    struct Parameter {
        /// How the statement uses the parameter.
        enum Kind {
            case value
            /// `IN (:ids)` with any number of values.
            case list
            /// A value of each inserted row.
            case row
        }

        /// The name in Swift, without backticks.
        var name: String
        var type: ValueType
        var kind: Kind
        /// The place among the parameters of the function.
        var position: Int

        init(name: String, _ type: SwiftType, isOptional: Bool, kind: Kind, position: Int) {
            self.name = name
            self.type = ValueType(type, isOptional: isOptional)
            self.kind = kind
            self.position = position
        }
    }

    struct Column: Hashable {
        var name: String
        var type: ValueType
        /// The property of the row that contains the column, or `nil` if the column is a property of the row itself.
        var group: String?
    }

    /// A part of the statement's text, with the indexes of the parameters to bind for it.
    enum Piece {
        case text(String, parameters: [Int])
        /// The values of a list, between the parentheses of IN.
        case list(parameter: Int)
        /// The group of values in a VALUES clause, which is repeated for each row, and the query that replaces the
        /// clause if there are no rows.
        case rows(String, parameters: [Int], ifEmpty: String)
    }

    var name: String
    var command: Query.Command
    var documentation: [String]
    /// The parameters, in the order in which SQLite numbers them.
    var parameters: [Parameter]
    /// The parameters that the first release generated, or `nil` if it rejected the statement.
    var releasedParameters: [Parameter]?
    var columns: [Column]
    /// The type of the rows, or `nil` if the result is a single value for each row.
    var rowType: String?
    /// Whether another statement has defined the type of the rows.
    var sharesRowType = false
    var pieces: [Piece]
    var isReadOnly: Bool

    /// The names in the types of all parameters and columns.
    var typeNames: [String] {
        ((self.parameters + (self.releasedParameters ?? [])).map(\.type) + self.columns.map(\.type)).flatMap(
            \.identifiers)
    }
}

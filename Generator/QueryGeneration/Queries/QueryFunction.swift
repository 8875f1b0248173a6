internal import DqliteSQL

/// A function to generate for a statement.
struct QueryFunction: Sendable {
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
        var isAnnotated = false
        /// Whether the type is that of a column which the parameter is compared with or stored in.
        var hasColumn = false
        /// Whether a list itself can be `nil`. ``type`` describes its elements.
        var isOptionalList = false
        /// Whether the value is a property of ``QueryFunction/record``.
        var isFromRecord = false

        init(name: String, _ type: SwiftType, isOptional: Bool, kind: Kind, position: Int) {
            self.name = name
            self.type = ValueType(type, isOptional: isOptional)
            self.type.isDateAsText = type.name == "Date" && type.form == .standard
            self.kind = kind
            self.position = position
        }
    }

    struct Column: Hashable {
        var name: String
        var type: ValueType
        /// The property of the row that contains the column, or `nil` if the column is a property of the row itself.
        var group: String?
        /// The type of that property if it is the struct of a table, or `nil` if it needs a struct of its own.
        var table: ValueType?
        /// The name without the number of a duplicate, or an empty string if the SQL gives the column no name.
        var key = ""
        /// The name that SQLite reports.
        var sqlName = ""
        var isAnnotated = false
        /// Whether a `!` or a `?` overrides the analysis.
        var choosesNull = false
        /// Whether SQLite reports a declared type, which an expression does not have.
        var hasDeclaredType = false
        /// Whether ``group`` is an array of children.
        var isChild = false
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
    var columns: [Column]
    /// The type of the rows, or `nil` if the result is a single value for each row.
    var rowType: String?
    /// Whether a table or another statement has defined the type of the rows.
    var sharesRowType = false
    /// The index of the column for each property of a table's struct, or an empty array if they are in order.
    var columnOrder: [Int] = []
    /// The whole statement, with both sides of each optional filter.
    var pieces: [Piece]
    /// The SQL that replaces ``pieces`` in a function with optional filters or orders, or else an empty array.
    var parts: [OptionalFilters.Part] = []
    var isReadOnly: Bool
    /// The values that the pieces bind in another form. Their indexes follow those of the parameters.
    var otherForms: [(parameter: Int, form: SQLParameter.Form)] = []
    /// Whether the statement changes a view, for which SQLite counts no rows.
    var changesView = false
    /// Whether the rows may go into several statements, or `nil` if the statement repeats none.
    var splitting: RowSplitting?
    var record: RecordArgument?
    /// This is `nil` unless the rows have children.
    var grouping: Grouping?

    /// Returns the index of the parameter from which a bound value comes, which can be one of ``otherForms``.
    func source(of value: Int) -> Int {
        value < self.parameters.count ? value : self.otherForms[value - self.parameters.count].parameter
    }

    /// The names in the types of the parameters, and of the columns whose struct is not written elsewhere.
    var typeNames: [String] {
        let columns: [Column] = self.sharesRowType ? [] : self.columns.filter { $0.table == nil }
        return (self.parameters.map(\.type) + columns.map(\.type)).flatMap(\.identifiers)
    }
}

/// The rows that a cursor can read: a table, an index, or a temporary table of the statement.
struct Relation {
    struct Field {
        var classes: StorageClasses
        var origin = Origin.unknown
        /// The parameters whose values the field contains.
        var parameters: [Int] = []
        /// The relation whose row the field contains, or -1 if it contains no row. A sorter can store whole rows.
        var record: Int32 = -1
        /// ``Value/isNeverNumber`` for a parameter.
        var isNeverNumber = false
        /// Whether an index sorts the field in descending order.
        var isDescending = false
        /// See ``Value/isJSON``.
        var isJSON = false
        /// Whether the field is the result of arithmetic.
        var isComputed = false
        /// See ``Value/sources``.
        var sources: Sources?
    }

    var fields: [Field] = []
    /// The origin of the rowid.
    var rowID = Origin.unknown
    /// Whether the rows have further fields, about which nothing is known.
    var isOpen = false
    /// Whether the statement itself writes the rows. In this case, the analysis adds the fields.
    var isTemporary = false
    /// The module of a virtual table in lowercase, such as `rtree`.
    var module: String?

    /// A relation about which nothing is known.
    static let unknown = Relation(isOpen: true)
}

/// The origin of a value, which determines its Swift type.
///
/// An origin is a column of the schema, a type, or one of the constants below. If a value can come from several columns
/// with the same type, its origin is the type.
struct Origin: Hashable {
    private var code: Int32

    /// The value is NULL, or it does not exist yet.
    static let none = Origin(code: 0)
    /// An expression, or values of different types.
    static let unknown = Origin(code: -1)

    static func column(_ index: Int) -> Origin { Origin(code: Int32(index) + 1) }

    /// The index of the column in ``Schema/columns``, or `nil` if the origin is not a single column.
    var column: Int? { self.code > 0 ? Int(self.code) - 1 : nil }

    /// The index of a column that has the type, or `nil` if the type is unknown.
    var typeColumn: Int? {
        switch self.code {
        case 1...: Int(self.code) - 1
        case ...(-2): Int(-self.code) - 2
        default: nil
        }
    }

    /// Returns the origin of a value that can come from either origin.
    func joined(with other: Origin, in schema: Schema) -> Origin {
        if self.code == other.code || other == .none { return self }
        if self == .none { return other }
        guard let first = self.typeColumn, let second = other.typeColumn,
            schema.columns[first].type == schema.columns[second].type
        else { return .unknown }
        return Origin(code: -2 - Int32(min(first, second)))
    }
}

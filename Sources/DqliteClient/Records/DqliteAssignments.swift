/// An argument for a column that allows NULL, but has another default. Omit it for that default, or pass `nil` for
/// NULL.
///
/// Swift turns `nil` into the outermost level, and an optional variable into the innermost one. That leaves the level
/// between them for the omitted argument.
public typealias DqliteOrDefault<Value> = Value???

/// The columns that a function of `-- record:` writes, with their values. Only generated code needs this type.
public struct DqliteAssignments: Sendable {
    /// The names in SQL.
    private(set) var columns: [String] = []
    private(set) var bindings = DqliteBindings()

    /// Creates a value without columns.
    public init() {}

    /// Adds a column.
    public mutating func set(_ column: String, to value: some DqliteEncodable) {
        self.columns.append(column)
        self.bindings.append(value)
    }

    /// Adds a column if its stored value would change.
    public mutating func set<Value: DqliteEncodable>(_ column: String, from old: Value, to new: Value) {
        var both = DqliteBindings()
        both.append(old)
        both.append(new)
        if both.problem != nil || !both.values[0].isIdentical(to: both.values[1]) { self.set(column, to: new) }
    }

    /// Appends the names of the columns to some SQL.
    func appendColumns(to sql: inout String, separator: String) {
        for index in self.columns.indices {
            if index > 0 { sql += separator }
            sql += self.columns[index]
        }
    }

    /// Returns the value of an argument, or `nil` if the caller has omitted it.
    public static func given<Value>(_ argument: DqliteOrDefault<Value>) -> Value?? {
        guard let inner = argument else { return .some(nil) }
        return inner
    }
}

extension DqliteValue {
    /// Unlike `==`, this tells apart the Unicode forms of a text, and the two zeros.
    fileprivate func isIdentical(to other: DqliteValue) -> Bool {
        switch (self, other) {
        case (.text(let own), .text(let other)): own.hasSameBytes(as: other)
        case (.real(let own), .real(let other)): own.bitPattern == other.bitPattern
        default: self == other
        }
    }
}

/// An error that occurs when a row or a value cannot be decoded as the requested type.
///
/// It names the column and the types. It does not contain the value, which may be confidential.
public struct DqliteDecodingError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The kind of an error.
    public struct Code: Hashable, Sendable, CustomStringConvertible {
        enum Base: String, Hashable, Sendable {
            case typeMismatch, unexpectedNull, outOfRange, invalidUTF8, noSuchColumn, columnCountMismatch
            case invalidRecord
        }

        let base: Base

        public var description: String { self.base.rawValue }

        /// The cell contains a value of another type.
        public static var typeMismatch: Code { Code(base: .typeMismatch) }
        /// The cell contains NULL, but the requested type is not optional.
        public static var unexpectedNull: Code { Code(base: .unexpectedNull) }
        /// The type cannot represent the value. For example, an integer is too large, or an enumeration has no such raw
        /// value.
        public static var outOfRange: Code { Code(base: .outOfRange) }
        /// The text is not valid UTF-8.
        public static var invalidUTF8: Code { Code(base: .invalidUTF8) }
        /// The row has no column with this name.
        public static var noSuchColumn: Code { Code(base: .noSuchColumn) }
        /// The row has fewer columns than the requested type needs.
        public static var columnCountMismatch: Code { Code(base: .columnCountMismatch) }
        /// The initializer of the requested type threw an error of its own.
        public static var invalidRecord: Code { Code(base: .invalidRecord) }
    }

    /// The kind of the error.
    public var code: Code
    /// The name of the column, or an empty string if the row has too few columns or is invalid as a whole.
    public var columnName: String
    /// The index of the column, starting at zero, or -1 if no column has the requested name or the row is invalid as a
    /// whole.
    public var columnIndex: Int
    /// The name of the requested type.
    public var targetType: String
    /// The storage class of the value, or `nil` if the row has no such column.
    public var valueType: DqliteDataType?
    /// The file that contains the call that decodes the value.
    public var file: String
    /// The line of the call that decodes the value.
    public var line: Int
    /// Why the value is invalid, or `nil` if the code says enough.
    package var reason: String?

    public init(
        _ code: Code, columnName: String, columnIndex: Int, targetType: String, valueType: DqliteDataType?,
        file: String = #fileID, line: Int = #line
    ) {
        self.code = code
        self.columnName = columnName
        self.columnIndex = columnIndex
        self.targetType = targetType
        self.valueType = valueType
        self.file = file
        self.line = line
    }

    public var description: String { "\(self.problem) (\(self.file):\(self.line))" }

    /// The description without the source location. It contains no value.
    package var problem: String {
        let column = "column \(self.columnIndex) \"\(self.columnName)\""
        let holds = self.valueType.map { "\($0)" } ?? "nothing"
        let problem =
            switch self.code.base {
            case .typeMismatch: "\(column) contains \(holds), not \(self.targetType)"
            case .unexpectedNull: "\(column) contains NULL; decode it as \(self.targetType)?"
            case .outOfRange: "\(column) contains a value of type \(holds) that \(self.targetType) cannot represent"
            case .invalidUTF8: "\(column) contains TEXT that is not valid UTF-8"
            case .noSuchColumn:
                self.columnName.isEmpty
                    ? "the row has no column \(self.columnIndex)" : "the row has no column \"\(self.columnName)\""
            case .columnCountMismatch: "the row has \(self.columnIndex) columns, too few for \(self.targetType)"
            case .invalidRecord: "the row is not a valid \(self.targetType)"
            }
        return problem + (self.reason.map { ": \($0)" } ?? "")
    }
}

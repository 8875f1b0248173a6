/// The rows that a query has collected in one column with `json_group_array(json_object(…))`.
///
/// ```swift
/// struct Item: Decodable, DqliteRecord {
///     var id: Int
///     @DqliteChildren var sales: [Sale]
/// }
/// ```
/// Each object is decoded like a row: its keys are the names of columns, and its values have their stored forms. A
/// single object is one child, and NULL is none. For JSON that Swift has stored, use ``DqliteJSON``.
@propertyWrapper
public struct DqliteChildren<Record: DqliteRecord>: DqliteDecodable {
    /// The children.
    public var wrappedValue: [Record]

    /// Wraps the children.
    public init(wrappedValue: [Record]) { self.wrappedValue = wrappedValue }

    @inlinable
    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> DqliteChildren {
        var children: [Record] = []
        let isValid = try ChildReader.read(cell) { rows throws(DqliteDecodingError) in
            if children.isEmpty { children.reserveCapacity(rows.count) }
            var isInOrder = false
            while var row = rows.next(file: cell.file, line: cell.line) {
                if !isInOrder { try row.arrangeColumns(for: Record.self, in: nil) }
                isInOrder = row.reordered == nil
                children.append(try Record(from: &row))
            }
        }
        guard isValid else { throw ChildReader.error(in: cell, as: Self.self) }
        return DqliteChildren(wrappedValue: children)
    }
}

extension DqliteChildren: Equatable where Record: Equatable {}
extension DqliteChildren: Hashable where Record: Hashable {}

/// Other decoders see only the array.
extension DqliteChildren: Decodable where Record: Decodable {
    public init(from decoder: any Decoder) throws { self.init(wrappedValue: try [Record](from: decoder)) }
}

/// Encoders see only the array.
extension DqliteChildren: Encodable where Record: Encodable {
    public func encode(to encoder: any Encoder) throws { try self.wrappedValue.encode(to: encoder) }
}

import DqliteProtocol

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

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

    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> DqliteChildren {
        let json = JSONText(try String?.decode(from: cell) ?? "[]")
        var columns = DqliteColumns(names: [])
        var children: [Record] = []
        for object in json.parts(between: "[", and: "]") ?? [json] {
            // An object that has passed through a subquery arrives as a string.
            guard let text = object.string, let row = JSONText(text).row(reusing: &columns) else {
                var error: DqliteDecodingError = cell.mismatch(.outOfRange, as: Self.self)
                error.reason = "a child is not a JSON object; select json_group_array(json_object(…))"
                throw error
            }
            children.append(try row.decode(Record.self, file: cell.file, line: cell.line))
        }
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

/// The text of a JSON value. `JSONDecoder` would lose the order of keys, the difference between 1 and 1.0, and the text
/// of nested values.
private struct JSONText {
    private var bytes: ArraySlice<UInt8>

    init(_ text: String) { self.init(ArraySlice(text.utf8)) }

    init(_ bytes: ArraySlice<UInt8>) {
        self.bytes = bytes.drop { $0 <= 0x20 }
        while let last = self.bytes.last, last <= 0x20 { self.bytes.removeLast() }
    }

    /// Returns the elements of an array, or the alternating keys and values of an object, or `nil` for anything else.
    func parts(between open: Unicode.Scalar, and close: Unicode.Scalar) -> [JSONText]? {
        guard self.bytes.first == UInt8(ascii: open), self.bytes.last == UInt8(ascii: close) else { return nil }
        let content: ArraySlice<UInt8> = JSONText(self.bytes.dropFirst().dropLast()).bytes
        if content.isEmpty { return [] }
        var (parts, start): ([JSONText], Int) = ([], content.startIndex)
        var (depth, isInString, isEscaped): (Int, Bool, Bool) = (0, false, false)
        for index in content.indices {
            switch Unicode.Scalar(content[index]) {
            case _ where isEscaped: isEscaped = false
            case "\\": isEscaped = true
            case "\"": isInString.toggle()
            case _ where isInString: break
            case "[", "{": depth += 1
            case "]", "}": depth -= 1
            case "," where depth == 0, ":" where depth == 0:
                parts.append(JSONText(content[start..<index]))
                start = index + 1
            default: break
            }
        }
        return depth == 0 && !isInString ? parts + [JSONText(content[start...])] : nil
    }

    private var text: String { String(decoding: self.bytes, as: UTF8.self) }

    /// The content of a string, or the text of an array or an object.
    var string: String? {
        if self.bytes.first == UInt8(ascii: "[") || self.bytes.first == UInt8(ascii: "{") { return self.text }
        guard self.bytes.first == UInt8(ascii: "\""), self.bytes.last == self.bytes.first else { return nil }
        if self.bytes.contains(UInt8(ascii: "\\")) {
            return try? JSONDecoder().decode(String.self, from: Data(self.bytes))
        }
        return String(decoding: self.bytes.dropFirst().dropLast(), as: UTF8.self)
    }

    /// Writes the value that SQLite's `->>` would return, or returns `false` if there is none.
    private func write(to writer: inout CellRowsWriter) -> Bool {
        if var string = self.string { return string.withUTF8 { writer.text(UnsafeRawBufferPointer($0)) } }
        switch self.text {
        case "null": writer.null()
        case "true": writer.integer(1)
        case "false": writer.integer(0)
        case let number:
            guard let real = Double(number) else { return false }
            if let integer = Int64(number) { writer.integer(integer) } else { writer.real(real) }
        }
        return true
    }

    /// Returns an object as a row, or `nil` for anything else.
    func row(reusing columns: inout DqliteColumns) -> DqliteRow? {
        guard let parts = self.parts(between: "{", and: "}") else { return nil }
        let names: [String] = stride(from: 0, to: parts.count, by: 2).compactMap { parts[$0].string }
        guard names.count * 2 == parts.count else { return nil }
        if names != columns.names { columns = DqliteColumns(names: names) }
        // The row begins with one word. Each cell has two, and its text is padded to whole words.
        let size: Int = 8 + 24 * names.count + self.bytes.count
        return withUnsafeTemporaryAllocation(byteCount: size, alignment: 8) { memory -> DqliteRow? in
            var writer = CellRowsWriter(memory.baseAddress!, capacity: size)
            guard writer.beginRow(columnCount: names.count),
                names.indices.allSatisfy({ parts[2 * $0 + 1].write(to: &writer) })
            else { return nil }
            writer.endRow()
            let rows = UnsafeRawBufferPointer(start: memory.baseAddress, count: writer.count)
            return DqliteRow(memory: RowMemory(columns: columns, rows: rows), offset: 0)
        }
    }
}

import DqliteProtocol
import Synchronization

/// Turns the JSON objects of ``DqliteChildren`` into rows, without an allocation for each value or each child.
@usableFromInline
struct ChildReader: ~Copyable {
    /// Consecutive children with the same keys, which share their memory.
    @usableFromInline
    struct Rows {
        fileprivate let memory: RowMemory
        /// The number of rows that are left.
        @usableFromInline fileprivate(set) var count: Int
        fileprivate var offset = 0

        @usableFromInline
        mutating func next(file: String, line: Int) -> DqliteRowDecoder? {
            guard self.count > 0 else { return nil }
            let offset = self.offset
            self.count -= 1
            self.offset += CellRow(at: self.memory.writtenRows + offset).size
            return DqliteRowDecoder(DqliteRow(memory: self.memory, offset: offset), file: file, line: line)
        }
    }

    @usableFromInline typealias Receiver = (inout Rows) throws(DqliteDecodingError) -> Void

    /// The JSON of the current keys, and the columns for which they stand, or `nil` before the first object.
    private var keys: [UInt8]
    private var keyCount: Int
    private var columns: DqliteColumns?
    /// The memory of the rows that the receiver does not have yet.
    private var memory: UnsafeMutableRawBufferPointer
    private var writer: CellRowsWriter
    private var rowCount = 0

    private init(shape: (keys: [UInt8], columns: DqliteColumns)?) {
        self.keys = shape?.keys ?? []
        self.keyCount = shape?.columns.count ?? 0
        self.columns = shape?.columns
        self.memory = .allocate(byteCount: 16 << 10, alignment: 8)
        self.writer = CellRowsWriter(self.memory.baseAddress!, capacity: self.memory.count)
    }

    deinit { self.memory.deallocate() }

    /// Passes the children in a cell to `receive`, in order. Returns `false` at the first one that is not an object.
    @usableFromInline
    static func read(_ cell: DqliteCell, _ receive: Receiver) throws(DqliteDecodingError) -> Bool {
        guard var text = try String?.decode(from: cell) else { return true }
        // The children of all parents share their columns, which remember how a record finds its values.
        let parent = cell.memory.columns
        let known = parent.children.withLock { $0[cell.columnIndex] }
        var reader = ChildReader(shape: known)
        let isValid = try text.withUTF8 { bytes in
            Result { () throws(DqliteDecodingError) in try reader.readAll(UnsafeRawBufferPointer(bytes), receive) }
        }.get()
        try reader.flush(to: receive)
        if let columns = reader.columns, columns !== known?.columns {
            parent.children.withLock { [keys = reader.keys] in $0[cell.columnIndex] = (keys, columns) }
        }
        return isValid
    }

    /// Returns the error for a cell whose text ``read(_:_:)`` has rejected.
    @usableFromInline
    static func error<Value>(in cell: DqliteCell, as type: Value.Type) -> DqliteDecodingError {
        var error = cell.mismatch(.outOfRange, as: type)
        error.reason = "a child is not a JSON object; select json_group_array(json_object(…))"
        return error
    }

    private mutating func readAll(
        _ bytes: UnsafeRawBufferPointer, _ receive: Receiver
    ) throws(DqliteDecodingError) -> Bool {
        var json = JSONScanner(bytes)
        guard json.take("[") else { return try self.readChild(&json, receive) && json.isAtEnd }
        if json.take("]") { return json.isAtEnd }
        repeat {
            guard try self.readChild(&json, receive) else { return false }
        } while json.take(",")
        return json.take("]") && json.isAtEnd
    }

    private mutating func readChild(_ json: inout JSONScanner, _ receive: Receiver) throws(DqliteDecodingError) -> Bool
    {
        if json.take("{") { return try self.readMembers(&json, receive) }
        // An object that has passed through a subquery arrives as a string.
        let result = json.nextValue()?.withString { bytes in
            Result<Bool, DqliteDecodingError> { () throws(DqliteDecodingError) in
                var object = JSONScanner(bytes)
                guard object.take("{"), try self.readMembers(&object, receive) else { return false }
                return object.isAtEnd
            }
        }
        guard let result else { return false }
        return try result.get()
    }

    /// Reads an object after its opening brace, and writes its row.
    private mutating func readMembers(
        _ json: inout JSONScanner, _ receive: Receiver
    ) throws(DqliteDecodingError) -> Bool {
        if self.writeRow(&json) { return true }
        var end = json
        guard let keys = end.keys() else { return false }
        // The row begins with one word. Each cell has two, and its text is padded to whole words.
        try self.flush(to: receive, reserving: 8 + 24 * keys.count + end.position - json.position)
        let text = keys.flatMap { $0.bytes + [JSONScanner.endOfKey] }
        if self.columns == nil || text != self.keys {
            let names = keys.compactMap { $0.withString { String(decoding: $0, as: UTF8.self) } }
            guard names.count == keys.count else { return false }
            self.keys = text
            self.keyCount = keys.count
            self.columns = DqliteColumns(names: names)
        }
        return self.writeRow(&json)
    }

    private mutating func writeRow(_ json: inout JSONScanner) -> Bool {
        guard self.columns != nil,
            self.keys.withUnsafeBytes({ json.writeRow(keys: $0, count: self.keyCount, to: &self.writer) })
        else { return false }
        self.rowCount += 1
        return true
    }

    /// Passes the complete rows on, and makes room for at least `size` bytes.
    private mutating func flush(to receive: Receiver, reserving size: Int = 0) throws(DqliteDecodingError) {
        if self.rowCount > 0, let columns = self.columns {
            let written = UnsafeRawBufferPointer(rebasing: self.memory[..<self.writer.count])
            var rows = Rows(memory: RowMemory(columns: columns, rows: written), count: self.rowCount)
            try receive(&rows)
        }
        if size > self.memory.count {
            self.memory.deallocate()
            self.memory = .allocate(byteCount: size, alignment: 8)
        }
        self.writer = CellRowsWriter(self.memory.baseAddress!, capacity: self.memory.count)
        self.rowCount = 0
    }
}

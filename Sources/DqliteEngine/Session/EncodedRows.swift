internal import CDqliteSQLite
internal import DqliteProtocol

/// Measures each row, and then encodes it directly from SQLite's memory into the memory of a sink.
struct EncodedRows<Encoder: RowsEncoder>: RowOutput {
    private(set) var parts: ResultParts
    private let sink: any RowSink
    private let resumes: ResumeCount
    /// The size in bytes at which a part ends.
    private let partSize: Int
    /// Whether the result contains the declared types of its columns, which only the protobuf encoding supports.
    private let hasDeclaredTypes: Bool
    /// Further fields for the last part, in the protobuf encoding.
    private let trailer: [UInt8]

    init(
        _ parts: ResultParts, _ sink: any RowSink, _ resumes: ResumeCount, partSize: Int,
        hasDeclaredTypes: Bool = false,
        trailer: [UInt8] = []
    ) {
        self.hasDeclaredTypes = hasDeclaredTypes
        self.trailer = trailer
        self.parts = parts
        self.sink = sink
        self.resumes = resumes
        self.partSize = partSize
    }

    static var hasColumnTypes: Bool { Encoder.self == DqliteRowsEncoder.self }

    mutating func add(_ statement: Statement) -> RowOutcome {
        let rowSize: Int
        switch statement.rowSize(in: Encoder.self) {
        case .size(let size): rowSize = size
        case .noMemory: return .noMemory
        case .unsupportedText(let column): return .unsupportedText(column: column)
        }
        guard self.parts.isOpen else { return self.beginPart(statement, rowSize: rowSize) }
        let size = self.parts.size + rowSize
        if size > self.partSize || size + Encoder.finishSize(more: true) > self.parts.limit { return .partIsFull }
        self.sink.write(atLeast: rowSize) { memory in
            var encoder = Encoder(memory, columnCount: statement.columnCount)
            statement.encodeRow(with: &encoder)
            return encoder.count
        }
        self.parts.size = size
        return .accepted
    }

    mutating func end(_ statement: Statement) -> RowOutcome {
        if self.parts.isOpen {
            if !self.trailer.isEmpty, self.parts.size + self.trailer.count > self.parts.limit { return .partIsFull }
            self.finish(more: false)
        } else {
            let outcome = self.beginPart(statement, rowSize: nil)
            guard case .accepted = outcome else { return outcome }
        }
        guard !self.trailer.isEmpty else { return .accepted }
        self.sink.write(atLeast: self.trailer.count) { memory in
            memory.copyBytes(from: self.trailer)
            return self.trailer.count
        }
        return .accepted
    }

    // MARK: Parts

    /// Begins a part with the current row, or with the end of the result if `rowSize` is `nil`.
    private mutating func beginPart(_ statement: Statement, rowSize: Int?) -> RowOutcome {
        let hasColumns = self.parts.begun == 0 || Encoder.self == DqliteRowsEncoder.self
        let columnCount = statement.columnCount
        var size = rowSize ?? self.trailer.count
        // Old versions of go-dqlite loop forever over a result without columns, so add a column without a name.
        let isNameless = columnCount == 0 && Encoder.self == DqliteRowsEncoder.self
        if isNameless { size += Encoder.columnNameSize(byteCount: 0) }
        if hasColumns { size += statement.columnsSize(in: Encoder.self) }
        let types = self.hasDeclaredTypes && hasColumns ? statement.encodedDeclaredTypes : []
        size += types.count
        let needed = size + Encoder.finishSize(more: rowSize != nil)
        let resumes = self.resumes.value
        let limit = self.sink.partLimit
        if needed > limit { return .lacksSpace(bytes: needed, resumes: resumes) }
        // If the previous part was full, this one probably will be too, so reserve its memory in one step.
        let capacity = self.parts.begun == 0 ? needed : max(needed, min(self.partSize, limit))
        if needed > 0 {
            self.sink.write(atLeast: capacity) { memory in
                if !types.isEmpty { memory.copyBytes(from: types) }
                let rest = UnsafeMutableRawBufferPointer(rebasing: memory[types.count...])
                var encoder = Encoder(rest, columnCount: isNameless ? 1 : columnCount)
                if hasColumns {
                    statement.encodeColumns(with: &encoder)
                    if isNameless { encoder.columnName(UnsafeRawBufferPointer(start: nil, count: 0)) }
                }
                if rowSize == nil { encoder.finish(more: false) } else { statement.encodeRow(with: &encoder) }
                return types.count + encoder.count
            }
        }
        self.parts.limit = limit
        self.parts.isOpen = true
        self.parts.size = size
        self.parts.begun += 1
        return .accepted
    }

    private mutating func finish(more: Bool) {
        let size = Encoder.finishSize(more: more)
        if size > 0 {
            self.sink.write(atLeast: size) { memory in
                // This writes only the end of the part, so the number of columns does not matter.
                var encoder = Encoder(memory, columnCount: 0)
                encoder.finish(more: more)
                return encoder.count
            }
        }
        self.parts.isOpen = false
        self.parts.size = 0
    }

    mutating func endPart() -> Int? {
        self.finish(more: true)
        self.parts.ended += 1
        let resumes = self.resumes.value
        return self.sink.endPart(more: true) ? nil : resumes
    }

    func blocked(bytesNeeded: Int) { self.sink.blocked(bytesNeeded: bytesNeeded) }
}

internal import CDqliteSQLite
internal import DqliteProtocol
internal import DqliteWire

/// Encodes rows directly from SQLite's memory.
extension Statement {
    /// The size of a row, or the reason why it cannot be encoded.
    enum RowSize {
        case size(Int)
        case noMemory
        case unsupportedText(column: String)
    }

    /// Returns the size in bytes of the column names in the encoding of `Encoder`.
    func columnsSize<Encoder: RowsEncoder>(in _: Encoder.Type) -> Int {
        (0..<self.columnCount).reduce(Encoder.columnsSize) {
            $0 + Encoder.columnNameSize(byteCount: self.columnName($1).count)
        }
    }

    func encodeColumns(with encoder: inout some RowsEncoder) {
        encoder.beginColumns()
        for column in 0..<self.columnCount { encoder.columnName(self.columnName(column)) }
    }

    /// The declared type of each column, which is empty if it has none.
    var declaredTypes: [String] {
        (0..<Int32(self.columnCount)).map { column in
            sqlite3_column_decltype(self.handle, column).map { String(cString: $0) } ?? ""
        }
    }

    /// The field `declared_types` of a Rows response.
    var encodedDeclaredTypes: [UInt8] {
        var rows = RowsResponse()
        rows.declaredTypes = self.declaredTypes
        return rows.protobufBytes()
    }

    /// Returns the size in bytes of the current row in the encoding of `Encoder`.
    func rowSize<Encoder: RowsEncoder>(in _: Encoder.Type) -> RowSize {
        var size = Encoder.rowSize(columnCount: self.columnCount)
        let values = self.roomForValues()
        for column in 0..<self.columnCount {
            let value = self.value(column)
            values.initializeElement(at: column, to: value)
            switch sqlite3_value_type(value) {
            case SQLITE_INTEGER:
                let integer = sqlite3_value_int64(value)
                switch self.columnType(column) {
                case .plain: size += Encoder.integerSize(integer)
                case .time: size += Encoder.unixTimeSize(integer)
                case .boolean: size += Encoder.booleanSize
                }
            case SQLITE_FLOAT:
                size += Encoder.realSize
            case SQLITE_TEXT:
                guard let text = Self.text(value) else { return .noMemory }
                guard Encoder.canCarry(text: text) else {
                    return .unsupportedText(column: String(decoding: self.columnName(column), as: UTF8.self))
                }
                // In both encodings, a time as text has the same size as other text.
                size += Encoder.textSize(byteCount: text.count)
            case SQLITE_BLOB:
                guard let blob = Self.blob(value) else { return .noMemory }
                size += Encoder.blobSize(byteCount: blob.count)
            default:
                size += Encoder.nullSize
            }
        }
        return .size(size)
    }

    /// Encodes the current row. Call ``rowSize(in:)`` for it first, and provide at least that much memory.
    func encodeRow(with encoder: inout some RowsEncoder) {
        let nothing = UnsafeRawBufferPointer(start: nil, count: 0)
        let values = self.measuredValues
        encoder.beginRow()
        for column in 0..<self.columnCount {
            let value = values[column]
            switch sqlite3_value_type(value) {
            case SQLITE_INTEGER:
                let integer = sqlite3_value_int64(value)
                switch self.columnType(column) {
                case .plain: encoder.integer(integer)
                case .time: encoder.unixTime(integer)
                case .boolean: encoder.boolean(integer != 0)
                }
            case SQLITE_FLOAT:
                encoder.real(sqlite3_value_double(value))
            case SQLITE_TEXT:
                let text = Self.text(value) ?? nothing
                if self.columnType(column) == .time { encoder.iso8601(text) } else { encoder.text(text) }
            case SQLITE_BLOB:
                encoder.blob(Self.blob(value) ?? nothing)
            default:
                encoder.null()
            }
        }
        encoder.endRow()
    }
}

internal import CChecksum
internal import CDqliteSQLite

/// Identifies the result of a query: its rows in order, with the type of each value, and its columns.
///
/// Nodes compare their digests with each other. If this code changed, all checked reads would fail during an upgrade.
final class RowsDigest {
    private var hash = dq_sha256_begin()

    var bytes: [UInt8] {
        var bytes = [UInt8](repeating: 0, count: 32)
        dq_sha256_end(self.hash, &bytes)
        return bytes
    }

    /// Returns `false` if SQLite runs out of memory.
    func addRow(of statement: Statement) -> Bool {
        for column in 0..<statement.columnCount {
            let value = statement.value(column)
            switch sqlite3_value_type(value) {
            case SQLITE_INTEGER: self.add(SQLITE_INTEGER, UInt64(bitPattern: sqlite3_value_int64(value)))
            case SQLITE_FLOAT: self.add(SQLITE_FLOAT, sqlite3_value_double(value).bitPattern)
            case SQLITE_NULL: self.add(SQLITE_NULL, 0)
            case let type:
                guard let bytes = type == SQLITE_TEXT ? Statement.text(value) : Statement.blob(value) else {
                    return false
                }
                self.add(type, bytes)
            }
        }
        return true
    }

    /// Call this after the last row.
    func addColumns(of statement: Statement) {
        for column in 0..<statement.columnCount {
            self.add(0, statement.columnName(column))
            let type = sqlite3_column_decltype(statement.handle, Int32(column)).map { String(cString: $0) } ?? ""
            Array(type.utf8).withUnsafeBytes { self.add(0, $0) }
        }
    }

    private func add(_ type: Int32, _ number: UInt64) {
        var (type, number) = (UInt8(type), number.littleEndian)
        dq_sha256_add(&self.hash, &type, 1)
        dq_sha256_add(&self.hash, &number, 8)
    }

    private func add(_ type: Int32, _ bytes: UnsafeRawBufferPointer) {
        self.add(type, UInt64(bytes.count))
        dq_sha256_add(&self.hash, bytes.baseAddress, bytes.count)
    }
}

/// Drops the rows of a query of which only the digest matters.
struct DroppedRows: RowOutput {
    static let hasColumnTypes = false
    let parts = ResultParts()

    func add(_: Statement) -> RowOutcome { .accepted }
    func end(_: Statement) -> RowOutcome { .accepted }
    func endPart() -> Int? { nil }
    func blocked(bytesNeeded _: Int) {}
}

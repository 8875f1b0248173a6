internal import CDqliteSQLite
internal import DqliteProtocol

/// Identifies the rows of a table in any order. Only digests of the same process are comparable.
struct TableDigest: Equatable {
    struct Column: Equatable {
        /// The number of values other than NULL.
        var count: Int64 = 0
        /// Identifies the values, each with the primary key of its row.
        var sum = 0
    }

    private(set) var count: Int64 = 0
    /// Identifies the whole rows.
    private(set) var sum = 0
    private(set) var columns: [Column]

    /// - Parameters:
    ///   - names: The columns to read. One without a name counts as NULL.
    ///   - key: The positions of the primary key among them.
    init(of table: StoredTable, columns names: [String?], key: [Int], on connection: Connection) throws(EngineError) {
        let list = names.map { $0?.quoted() ?? "NULL" }.joined(separator: ", ")
        var columns = [Column](repeating: Column(), count: names.count)
        var hashes = [Int](repeating: 0, count: names.count)
        var count: Int64 = 0
        var sum = 0
        var lacksMemory = false
        do throws(ResultCode) {
            try connection.forEachRow(of: "SELECT \(list) FROM \(table.path)") { row in
                for index in hashes.indices {
                    let value = sqlite3_column_value(row, Int32(index))
                    if sqlite3_value_type(value) != SQLITE_NULL { columns[index].count += 1 }
                    if let hash = Self.hash(of: value) { hashes[index] = hash } else { lacksMemory = true }
                }
                var ofKey = Hasher()
                for index in key { ofKey.combine(hashes[index]) }
                for index in hashes.indices {
                    var ofValue = ofKey
                    ofValue.combine(hashes[index])
                    columns[index].sum &+= ofValue.finalize()
                }
                count += 1
                sum &+= hashes.hashValue
            }
        } catch {
            throw connection.error(error)
        }
        if lacksMemory { throw EngineError(code: FailureCode.outOfMemory, message: "out of memory") }
        self.count = count
        self.sum = sum
        self.columns = columns
    }

    /// Returns `nil` if SQLite runs out of memory.
    private static func hash(of value: OpaquePointer?) -> Int? {
        var hasher = Hasher()
        let type = sqlite3_value_type(value)
        switch type {
        case SQLITE_NULL: return 0
        case SQLITE_INTEGER: return sqlite3_value_int64(value).hashValue
        case SQLITE_FLOAT:
            // The type of a column decides whether it stores 1 or 1.0.
            if let integer = Int64(exactly: sqlite3_value_double(value)) { return integer.hashValue }
            hasher.combine(sqlite3_value_double(value))
        default:
            guard let bytes = type == SQLITE_TEXT ? Statement.text(value) : Statement.blob(value) else { return nil }
            hasher.combine(bytes: bytes)
        }
        hasher.combine(type)
        return hasher.finalize()
    }
}

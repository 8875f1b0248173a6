import CDqliteSQLite
import Testing

/// A connection of plain SQLite with a version of the ``SampleDefinitions``, which it gets through SQLite's own API.
final class PlainDefinitions {
    private var handle: OpaquePointer?

    init(path: String = ":memory:", version: Int = 1) throws {
        let version = UnsafeMutableRawPointer(bitPattern: version)
        try #require(sqlite3_open(path, &self.handle) == SQLITE_OK)
        sqlite3_create_function(
            self.handle, "fold", 1, SQLITE_UTF8 | SQLITE_DETERMINISTIC, version,
            { context, _, values in
                guard let text = sqlite3_value_text(values![0]) else { return }
                let copies = unsafeBitCast(-1, to: sqlite3_destructor_type.self)
                let version = Int(bitPattern: sqlite3_user_data(context))
                sqlite3_result_text(
                    context, SampleDefinitions.fold(String(cString: text), version: version), -1, copies)
            }, nil, nil)
        sqlite3_create_function(
            self.handle, "squares", 1, SQLITE_UTF8, nil, nil,
            { context, _, values in
                let value = sqlite3_value_int64(values![0])
                sqlite3_aggregate_context(context, 8).assumingMemoryBound(to: Int64.self).pointee += value * value
            }, { sqlite3_result_int64($0, sqlite3_aggregate_context($0, 8).load(as: Int64.self)) })
        sqlite3_create_collation(self.handle, "sorted", SQLITE_UTF8, version) {
            version, leftCount, left, rightCount, right in
            let texts = [(left, leftCount), (right, rightCount)].map { start, count in
                let text = String(decoding: UnsafeRawBufferPointer(start: start, count: Int(count)), as: UTF8.self)
                return SampleDefinitions.key(text, version: Int(bitPattern: version))
            }
            return texts[0] == texts[1] ? 0 : texts[0] < texts[1] ? -1 : 1
        }
        sqlite3_create_collation(self.handle, "backward", SQLITE_UTF8, nil) { _, leftCount, left, rightCount, right in
            let left = UnsafeRawBufferPointer(start: left, count: Int(leftCount))
            let right = UnsafeRawBufferPointer(start: right, count: Int(rightCount))
            return left.elementsEqual(right) ? 0 : left.lexicographicallyPrecedes(right) ? 1 : -1
        }
    }

    deinit { sqlite3_close(self.handle) }

    /// Runs statements. Returns the first column of their rows, and the error or an empty text.
    @discardableResult
    func run(_ sql: String) -> (rows: [String], failure: String) {
        var rows: [String] = []
        let result = withUnsafeMutablePointer(to: &rows) { rows in
            sqlite3_exec(
                self.handle, sql,
                { rows, _, values, _ in
                    rows!.assumingMemoryBound(to: [String].self).pointee.append(
                        values![0].map { String(cString: $0) } ?? "NULL")
                    return 0
                }, rows, nil)
        }
        return (rows, result == SQLITE_OK ? "" : String(cString: sqlite3_errmsg(self.handle)))
    }
}

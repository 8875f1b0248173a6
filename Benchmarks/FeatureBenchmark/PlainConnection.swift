import CDqliteSQLite
import Foundation

/// A new database file that the program uses without dqlite, in WAL mode and with a sync for each transaction.
final class PlainConnection {
    /// A prepared statement, which keeps its connection open.
    final class Statement {
        private let connection: PlainConnection
        private var handle: OpaquePointer?

        fileprivate init(_ sql: String, on connection: PlainConnection) throws {
            self.connection = connection
            try connection.check(sqlite3_prepare_v2(connection.handle, sql, -1, &self.handle, nil))
        }

        deinit { sqlite3_finalize(self.handle) }

        func run(_ parameters: [Int] = [], forEachRow body: () -> Void) throws {
            for (index, value) in parameters.enumerated() {
                sqlite3_bind_int64(self.handle, Int32(index + 1), Int64(value))
            }
            while sqlite3_step(self.handle) == SQLITE_ROW { body() }
            try self.connection.check(sqlite3_reset(self.handle))
        }

        var columnCount: Int32 { sqlite3_column_count(self.handle) }

        func integer(_ column: Int32) -> Int { Int(sqlite3_column_int64(self.handle, column)) }
        func real(_ column: Int32) -> Double { sqlite3_column_double(self.handle, column) }
        func text(_ column: Int32) -> String { String(cString: sqlite3_column_text(self.handle, column)) }
    }

    private var handle: OpaquePointer?

    init(in directory: URL) throws {
        try self.check(sqlite3_open(directory.appending(path: UUID().uuidString).path, &self.handle))
        try self.execute("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL")
    }

    deinit { sqlite3_close(self.handle) }

    var totalChanges: Int { Int(sqlite3_total_changes64(self.handle)) }

    func execute(_ sql: String) throws { try self.check(sqlite3_exec(self.handle, sql, nil, nil, nil)) }
    func prepare(_ sql: String) throws -> Statement { try Statement(sql, on: self) }

    private func check(_ status: Int32) throws {
        guard status != SQLITE_OK else { return }
        throw FeatureBenchmark.Failure(message: String(cString: sqlite3_errmsg(self.handle)))
    }
}

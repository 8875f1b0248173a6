import CDqliteSQLite
import Synchronization

/// A database file that the program uses without dqlite, in WAL mode and with a sync for each transaction. Each read
/// borrows a connection, and all writes share one.
final class PlainDatabase: Sendable {
    private struct Failure: Error { var message: String }

    /// @unchecked: only one thread uses a connection at a time.
    private final class Connection: @unchecked Sendable {
        private let handle: OpaquePointer
        private let select: OpaquePointer
        private let scan: OpaquePointer
        private let insert: OpaquePointer

        init(path: String) throws {
            var handle: OpaquePointer?
            guard sqlite3_open(path, &handle) == SQLITE_OK, let handle else { throw Failure(message: "open") }
            self.handle = handle
            try Self.execute("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL", on: handle)
            try Self.execute("CREATE TABLE IF NOT EXISTS item (id INTEGER PRIMARY KEY, name TEXT NOT NULL)", on: handle)
            try Self.execute(
                """
                CREATE TABLE IF NOT EXISTS event (id INTEGER PRIMARY KEY, name TEXT NOT NULL, item INTEGER NOT NULL)
                """, on: handle)
            self.select = try Self.prepare("SELECT name FROM item WHERE id = ?", on: handle)
            self.scan = try Self.prepare("SELECT id, name FROM item WHERE id >= ? LIMIT 100", on: handle)
            self.insert = try Self.prepare("INSERT INTO event (name, item) VALUES (?, ?)", on: handle)
        }

        deinit {
            for statement in [self.select, self.scan, self.insert] { sqlite3_finalize(statement) }
            sqlite3_close(self.handle)
        }

        private static func prepare(_ sql: String, on handle: OpaquePointer) throws -> OpaquePointer {
            var statement: OpaquePointer?
            guard sqlite3_prepare_v2(handle, sql, -1, &statement, nil) == SQLITE_OK, let statement else {
                throw Failure(message: String(cString: sqlite3_errmsg(handle)))
            }
            return statement
        }

        private static func execute(_ sql: String, on handle: OpaquePointer) throws {
            guard sqlite3_exec(handle, sql, nil, nil, nil) == SQLITE_OK else {
                throw Failure(message: String(cString: sqlite3_errmsg(handle)))
            }
        }

        func execute(_ sql: String) throws { try Self.execute(sql, on: self.handle) }

        func name(of id: Int) throws -> String {
            defer { sqlite3_reset(self.select) }
            sqlite3_bind_int64(self.select, 1, Int64(id))
            guard sqlite3_step(self.select) == SQLITE_ROW, let text = sqlite3_column_text(self.select, 0) else {
                throw Failure(message: "item \(id) is missing")
            }
            return String(cString: text)
        }

        /// Reads 100 rows. Returns the sum of the IDs and the lengths of the names.
        func scan(from id: Int) throws -> Int {
            defer { sqlite3_reset(self.scan) }
            sqlite3_bind_int64(self.scan, 1, Int64(id))
            var size = 0
            while sqlite3_step(self.scan) == SQLITE_ROW, let text = sqlite3_column_text(self.scan, 1) {
                size += Int(sqlite3_column_int64(self.scan, 0)) + String(cString: text).utf8.count
            }
            return size
        }

        func insertEvent(_ item: Int) throws {
            defer { sqlite3_reset(self.insert) }
            // SQLITE_TRANSIENT makes SQLite copy the text.
            sqlite3_bind_text(self.insert, 1, "event", -1, unsafeBitCast(-1, to: sqlite3_destructor_type.self))
            sqlite3_bind_int64(self.insert, 2, Int64(item))
            guard sqlite3_step(self.insert) == SQLITE_DONE else { throw Failure(message: "insert") }
        }
    }

    private let path: String
    private let readers = Mutex<[Connection]>([])
    private let writer: Mutex<Connection>

    init(path: String, rows: Int) throws {
        self.path = path
        let writer = try Connection(path: path)
        try writer.execute(
            """
            INSERT INTO item WITH n (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM n WHERE id < \(rows))
            SELECT id, 'item ' || id FROM n
            """)
        self.writer = Mutex(writer)
    }

    /// Runs an operation, which starts with the row with this ID.
    func run(_ operation: Operation, _ id: Int) throws {
        switch operation {
        case .select: try self.read { _ = try $0.name(of: id) }
        case .scan: try self.read { _ = try $0.scan(from: id) }
        case .insert: try self.writer.withLock { try $0.insertEvent(id) }
        case .bulk:
            try self.writer.withLock { writer in
                try writer.execute("BEGIN IMMEDIATE")
                for item in 0..<Operation.bulkRows { try writer.insertEvent(item) }
                try writer.execute("COMMIT")
            }
        }
    }

    private func read(_ body: (Connection) throws -> Void) throws {
        let connection = try self.readers.withLock { $0.popLast() } ?? Connection(path: self.path)
        try body(connection)
        self.readers.withLock { $0.append(connection) }
    }
}

import CDqliteSQLite
@_exported public import DqliteClient

/// A store in a column of a table in an ordinary SQLite file. With the defaults, go-dqlite can use the same file.
///
/// The table contains only addresses, so the servers that the store returns are voters, numbered from 1.
public struct DqliteSQLiteServerStore: DqliteServerStore {
    private let path: String
    private let table: String
    private let column: String

    /// Creates a store. Its first use creates the file and the table if they are missing.
    ///
    /// - Parameters:
    ///   - path: The path of the SQLite file.
    ///   - table: The name of the table. An update replaces all its rows.
    ///   - column: The name of the column with the addresses.
    public init(path: String, table: String = "servers", column: String = "address") {
        // Unlike a name in double quotes, SQLite never takes this form for text.
        func quoted(_ name: String) -> String { "`" + name.replacing("`", with: "``") + "`" }
        self.path = path
        self.table = quoted(table)
        self.column = quoted(column)
    }

    /// - Throws: ``DqliteServerStoreError``.
    public func servers() async throws -> [DqliteServer] {
        try await self.withDatabase { database in
            try self.run("SELECT \(self.column) FROM \(self.table)", in: database).enumerated().map { index, text in
                guard let address = DqliteAddress(text) else {
                    throw self.error("\(String(reflecting: text)) is not an address of the form HOST:PORT")
                }
                return DqliteServer(id: UInt64(index + 1), address: address)
            }
        }
    }

    /// - Throws: ``DqliteServerStoreError``.
    public func setServers(_ servers: [DqliteServer]) async throws {
        try await self.withDatabase { database in
            try self.run("BEGIN IMMEDIATE", in: database)
            try self.run("DELETE FROM \(self.table)", in: database)
            var inserted: Set<DqliteAddress> = []
            for server in servers where inserted.insert(server.address).inserted {
                try self.run("INSERT INTO \(self.table) (\(self.column)) VALUES (?)", "\(server.address)", in: database)
            }
            try self.run("COMMIT", in: database)
        }
    }

    private func withDatabase<Value: Sendable>(
        _ body: @escaping @Sendable (OpaquePointer?) throws -> Value
    ) async throws -> Value {
        try await blocking {
            var database: OpaquePointer?
            // Closing the connection rolls back a transaction that has failed.
            defer { sqlite3_close(database) }
            guard sqlite3_open_v2(self.path, &database, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE, nil) == SQLITE_OK
            else {
                throw self.error(String(cString: sqlite3_errmsg(database)))
            }
            sqlite3_busy_timeout(database, 5000)
            try self.run(
                "CREATE TABLE IF NOT EXISTS \(self.table) (\(self.column) TEXT, UNIQUE (\(self.column)))", in: database)
            return try body(database)
        }
    }

    /// Runs a statement, and returns the values in its first column.
    @discardableResult
    private func run(_ sql: String, _ parameter: String = "", in database: OpaquePointer?) throws -> [String] {
        var statement: OpaquePointer?
        defer { sqlite3_finalize(statement) }
        return try parameter.withCString { parameter in
            var values: [String] = []
            var result = sqlite3_prepare_v2(database, sql, -1, &statement, nil)
            if sqlite3_bind_parameter_count(statement) > 0 {
                result = sqlite3_bind_text(statement, 1, parameter, -1, nil)
            }
            while result == SQLITE_OK || result == SQLITE_ROW {
                result = sqlite3_step(statement)
                if result == SQLITE_ROW {
                    values.append(sqlite3_column_text(statement, 0).map(String.init(cString:)) ?? "")
                }
            }
            guard result == SQLITE_DONE else { throw self.error(String(cString: sqlite3_errmsg(database))) }
            return values
        }
    }

    private func error(_ message: String) -> DqliteServerStoreError { .init(path: self.path, message: message) }
}

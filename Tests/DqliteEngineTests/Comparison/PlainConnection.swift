import CDqliteSQLite
import DqliteProtocol

/// The result of a statement, in a form that can be compared.
enum StatementOutcome: Equatable {
    case rows(Rows)
    case result(ResultResponse)
    case failure(code: UInt64, message: String)
}

/// A connection of plain SQLite to an ordinary file.
final class PlainConnection {
    private let handle: OpaquePointer
    private var prepared: [OpaquePointer?] = []

    init(path: String) throws {
        var handle: OpaquePointer?
        let flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_EXRESCODE
        guard sqlite3_open_v2(path, &handle, flags, nil) == SQLITE_OK, let handle else {
            throw CannotOpen(path: path)
        }
        self.handle = handle
        _ = dqlite_sqlite3_set(handle, SQLITE_DBCONFIG_DEFENSIVE, 1)
        ComparedDefinitions.register(on: handle)
        let settings = "PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF; PRAGMA foreign_keys = ON"
        sqlite3_exec(handle, settings, nil, nil, nil)
    }

    struct CannotOpen: Error { var path: String }

    deinit {
        for statement in self.prepared { sqlite3_finalize(statement) }
        sqlite3_close_v2(self.handle)
    }

    /// Whether BEGIN or SAVEPOINT has opened a transaction.
    var isInTransaction: Bool { sqlite3_get_autocommit(self.handle) == 0 }

    /// Whether this connection holds the write lock.
    var isWriting: Bool { sqlite3_txn_state(self.handle, "main") == SQLITE_TXN_WRITE }

    /// Whether foreign keys are enforced. Unlike the PRAGMA, this also changes in a transaction.
    var hasKeys: Bool {
        get { dqlite_sqlite3_has_foreign_keys(self.handle) != 0 }
        set { _ = dqlite_sqlite3_set(self.handle, SQLITE_DBCONFIG_ENABLE_FKEY, newValue ? 1 : 0) }
    }

    var hasDeferredViolation: Bool {
        var (current, highest): (Int32, Int32) = (0, 0)
        sqlite3_db_status(self.handle, SQLITE_DBSTATUS_DEFERRED_FKS, &current, &highest, 0)
        return current != 0
    }

    // MARK: Statements

    /// A statement that fails, but for which SQLite compares the schema with the database. It opens no snapshot.
    static let missingTable = "SELECT 1 FROM main.missing"

    /// Reads the schema if another connection has changed it.
    func readSchema() { sqlite3_exec(self.handle, Self.missingTable, nil, nil, nil) }

    func isValid(_ sql: String) -> Bool {
        let statement = self.compile(sql)
        sqlite3_finalize(statement)
        return statement != nil
    }

    /// Compiles a statement. If that fails, reads the schema and tries again, because SQLite does not always notice
    /// that another connection has changed the schema.
    private func compile(_ sql: String) -> OpaquePointer? {
        var statement: OpaquePointer?
        if sqlite3_prepare_v2(self.handle, sql, -1, &statement, nil) == SQLITE_ERROR {
            self.readSchema()
            sqlite3_prepare_v2(self.handle, sql, -1, &statement, nil)
        }
        return statement
    }

    func run(_ statement: RandomStatement) -> StatementOutcome {
        let (parameters, returnsRows) = (statement.parameters, statement.returnsRows)
        if let number = statement.prepared?.plain {
            return self.run(self.prepared[number]!, parameters, returnsRows: returnsRows)
        }
        guard let handle = self.compile(statement.sql) else { return self.failure }
        defer { sqlite3_finalize(handle) }
        return self.run(handle, parameters, returnsRows: returnsRows)
    }

    /// - Returns: The number of the statement, or `nil` if it is not valid.
    func prepare(_ sql: String) -> Int? {
        guard let statement = self.compile(sql) else { return nil }
        self.prepared.append(statement)
        return self.prepared.count - 1
    }

    func finalize(_ number: Int) {
        sqlite3_finalize(self.prepared[number])
        self.prepared[number] = nil
    }

    private var failure: StatementOutcome {
        .failure(
            code: UInt64(sqlite3_extended_errcode(self.handle)), message: String(cString: sqlite3_errmsg(self.handle)))
    }

    private func run(_ statement: OpaquePointer, _ parameters: [Value], returnsRows: Bool) -> StatementOutcome {
        defer {
            sqlite3_reset(statement)
            sqlite3_clear_bindings(statement)
        }
        for (index, value) in parameters.prefix(Int(sqlite3_bind_parameter_count(statement))).enumerated() {
            self.bind(value, to: statement, at: Int32(index + 1))
        }
        var rows = Rows()
        while true {
            let result = sqlite3_step(statement)
            guard result == SQLITE_ROW || result == SQLITE_DONE else { return self.failure }
            let columnCount = sqlite3_column_count(statement)
            if rows.rows.isEmpty {
                rows.columns = (0..<columnCount).map { String(cString: sqlite3_column_name(statement, $0)) }
            }
            if result == SQLITE_DONE { break }
            rows.rows.append((0..<columnCount).map { Self.value(statement, $0) })
            if !returnsRows, sqlite3_stmt_readonly(statement) != 0 { break }
        }
        if returnsRows { return .rows(rows) }
        return .result(
            ResultResponse(
                lastInsertRowID: sqlite3_last_insert_rowid(self.handle),
                rowsAffected: UInt64(sqlite3_changes64(self.handle))))
    }

    private func bind(_ value: Value, to statement: OpaquePointer, at position: Int32) {
        let copy = unsafeBitCast(-1, to: sqlite3_destructor_type.self)
        switch value {
        case .integer(let value): sqlite3_bind_int64(statement, position, value)
        case .real(let value): sqlite3_bind_double(statement, position, value)
        case .text(let value): sqlite3_bind_text(statement, position, value, -1, copy)
        case .blob(let bytes): sqlite3_bind_blob(statement, position, bytes, Int32(bytes.count), copy)
        default: sqlite3_bind_null(statement, position)
        }
    }

    private static func value(_ statement: OpaquePointer, _ column: Int32) -> Value {
        switch sqlite3_column_type(statement, column) {
        case SQLITE_INTEGER: return .integer(sqlite3_column_int64(statement, column))
        case SQLITE_FLOAT: return .real(sqlite3_column_double(statement, column))
        case SQLITE_TEXT: return .text(String(cString: sqlite3_column_text(statement, column)))
        case SQLITE_BLOB:
            let bytes = UnsafeRawBufferPointer(
                start: sqlite3_column_blob(statement, column), count: Int(sqlite3_column_bytes(statement, column)))
            return .blob(Array(bytes))
        default: return .null
        }
    }
}

internal import CDqliteSQLite

/// An error that SQLite reports.
struct SQLError: Error {
    var message: String
    /// The byte offset in the statement at which the error occurred, or `nil` if SQLite does not report it.
    var offset: Int?
    var code = SQLITE_ERROR
}

/// A connection to an in-memory database.
final class Database {
    let connection: OpaquePointer
    /// Whether migrations are running and change rows. Otherwise, they only compile such statements.
    var computesRows = false
    /// The number of times that SQLite has asked for a result which only the application's code has.
    var standInCalls = 0

    init() {
        var connection: OpaquePointer?
        let code = sqlite3_open_v2(
            ":memory:", &connection, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_MEMORY, nil)
        guard code == SQLITE_OK, let connection, dqlite_sqlite3_standardize(connection) == SQLITE_OK else {
            fatalError("SQLite cannot open an in-memory database")
        }
        self.connection = connection
    }

    deinit { sqlite3_close_v2(self.connection) }

    private var lastError: SQLError {
        let offset = sqlite3_error_offset(self.connection)
        return SQLError(
            message: String(cString: sqlite3_errmsg(self.connection)), offset: offset < 0 ? nil : Int(offset))
    }

    /// Rejects direct changes to the schema and to the tables behind virtual tables, as a node does.
    func becomeDefensive() { _ = dqlite_sqlite3_set(self.connection, SQLITE_DBCONFIG_DEFENSIVE, 1) }

    /// Runs a closure in which an unknown name in double quotes is an error instead of a string.
    func withoutQuotedStrings<Result>(_ body: () -> Result) -> Result {
        let wasAllowed = (try? self.prepare("SELECT \"text\"")) != nil
        _ = dqlite_sqlite3_set(self.connection, SQLITE_DBCONFIG_DQS_DML, 0)
        defer { _ = dqlite_sqlite3_set(self.connection, SQLITE_DBCONFIG_DQS_DML, wasAllowed ? 1 : 0) }
        return body()
    }

    /// Runs a closure with another limit for the depth of expressions.
    func withExpressionDepth<Result>(
        _ depth: Int32, _ body: () throws(SQLError) -> Result
    ) throws(SQLError) -> Result {
        let previous = sqlite3_limit(self.connection, SQLITE_LIMIT_EXPR_DEPTH, depth)
        defer { sqlite3_limit(self.connection, SQLITE_LIMIT_EXPR_DEPTH, previous) }
        return try body()
    }

    /// Prepares the first statement in `sql`. SQLite copies all of `sql` unless it ends with a zero byte.
    ///
    /// - Returns: The statement, and the number of bytes that SQLite has read. The statement is `nil` if these bytes
    ///   contain only comments.
    func prepareFirst(_ sql: ArraySlice<UInt8>) throws(SQLError) -> (statement: Statement?, length: Int) {
        var statement: OpaquePointer?
        var length = 0
        let code = sql.withUnsafeBytes { bytes -> Int32 in
            guard let start = bytes.baseAddress?.assumingMemoryBound(to: CChar.self) else { return SQLITE_OK }
            var tail: UnsafePointer<CChar>?
            let code = sqlite3_prepare_v3(self.connection, start, Int32(bytes.count), 0, &statement, &tail)
            length = tail.map { $0 - start } ?? bytes.count
            return code
        }
        guard code == SQLITE_OK else { throw self.lastError }
        return (statement.map { Statement($0, self) }, length)
    }

    /// Prepares a single statement.
    func prepare(_ sql: String) throws(SQLError) -> Statement {
        guard let statement = try self.prepareFirst(Array(sql.utf8)[...]).statement else {
            throw SQLError(message: "the text contains no statement")
        }
        return statement
    }

    /// Runs a statement and passes its rows to a closure.
    func rows(_ sql: String, _ body: (Statement) -> Void) throws(SQLError) {
        let statement = try self.prepare(sql)
        while try statement.step() { body(statement) }
    }

    func run(_ sql: String) throws(SQLError) { try self.rows(sql) { _ in } }

    /// Returns the name of a column's collation, or an empty string for a view.
    func collation(of column: String, in table: String) -> String {
        var name: UnsafePointer<CChar>?
        sqlite3_table_column_metadata(self.connection, "main", table, column, nil, &name, nil, nil, nil)
        return name.map { String(cString: $0) } ?? ""
    }

    /// Returns whether the key of a table has AUTOINCREMENT, or `nil` if there is no such table.
    func hasAutoincrement(_ table: String) -> Bool? {
        func metadata(of column: String?, _ flag: inout Int32) -> Int32 {
            sqlite3_table_column_metadata(self.connection, "main", table, column, nil, nil, nil, nil, &flag)
        }
        var flag: Int32 = 0
        guard metadata(of: nil, &flag) == SQLITE_OK else { return nil }
        // A table can have a column named `rowid`, so ask for the key by its own name.
        try? self.rows("SELECT name FROM pragma_table_info(\(Schema.quoted(table))) WHERE pk = 1") {
            _ = metadata(of: $0.text(0), &flag)
        }
        return flag != 0
    }

    /// Declares a collation, so that the bytecode contains its name. Statements must not use it.
    func declareCollation(_ name: String) {
        sqlite3_create_collation(self.connection, name, SQLITE_UTF8, nil) { _, _, _, _, _ in 0 }
    }

    /// Replaces the content with that of another database.
    func copy(_ source: Database) throws(SQLError) {
        let backup = sqlite3_backup_init(self.connection, "main", source.connection, "main")
        sqlite3_backup_step(backup, -1)
        guard backup != nil, sqlite3_backup_finish(backup) == SQLITE_OK else { throw self.lastError }
    }

    /// Declares a function, so that the bytecode of its calls contains the number of arguments. Statements must not
    /// call it.
    func declareFunction(_ name: String, argumentCount: Int) {
        let flags = SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS
        sqlite3_create_function_v2(
            self.connection, name, Int32(argumentCount), flags, nil,
            { context, _, _ in sqlite3_result_error(context, "this function is only declared", -1) }, nil, nil, nil)
    }
}

/// A prepared statement.
final class Statement {
    private let statement: OpaquePointer
    private let database: Database

    init(_ statement: OpaquePointer, _ database: Database) {
        self.statement = statement
        self.database = database
    }

    deinit { sqlite3_finalize(self.statement) }

    /// Continues with the next row. Returns `false` at the end.
    func step() throws(SQLError) -> Bool {
        switch sqlite3_step(self.statement) {
        case SQLITE_ROW: return true
        case SQLITE_DONE: return false
        case let code: throw SQLError(message: String(cString: sqlite3_errmsg(self.database.connection)), code: code)
        }
    }

    var isReadOnly: Bool { sqlite3_stmt_readonly(self.statement) != 0 }
    var columnCount: Int { Int(sqlite3_column_count(self.statement)) }
    var parameterCount: Int { Int(sqlite3_bind_parameter_count(self.statement)) }

    /// Returns the name of a parameter with its prefix, such as `:id`, or `nil` for `?`. Indexes start at one.
    func parameterName(_ index: Int) -> String? {
        sqlite3_bind_parameter_name(self.statement, Int32(index)).map { String(cString: $0) }
    }

    func columnName(_ index: Int) -> String { String(cString: sqlite3_column_name(self.statement, Int32(index))) }

    /// Returns the declared type of the table column from which a result column comes, or `nil` for an expression. For
    /// a compound SELECT, this describes only the first part.
    func declaredType(_ index: Int) -> String? {
        sqlite3_column_decltype(self.statement, Int32(index)).map { String(cString: $0) }
    }

    // MARK: Values of the current row

    func text(_ column: Int) -> String {
        sqlite3_column_text(self.statement, Int32(column)).map { String(cString: $0) } ?? ""
    }

    func integer(_ column: Int) -> Int { Int(sqlite3_column_int64(self.statement, Int32(column))) }

    func isNull(_ column: Int) -> Bool { sqlite3_column_type(self.statement, Int32(column)) == SQLITE_NULL }

    /// Returns the code of the value's storage class.
    func type(_ column: Int) -> Int32 { sqlite3_column_type(self.statement, Int32(column)) }
}

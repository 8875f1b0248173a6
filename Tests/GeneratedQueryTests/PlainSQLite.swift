import CDqliteSQLite
import DqliteClient
import NIOCore

/// A database in memory that runs the original text of statements.
final class PlainSQLite {
    struct Failure: Error { var message: String }

    struct Result {
        var rows: [[DqliteValue]] = []
        var changes = 0
        /// The rowid of the last row that was inserted or updated, or zero if there is none.
        var rowID = 0
    }

    /// The number of rows of a result that are compared.
    static let maximumRows = 1000

    private var connection: OpaquePointer?
    private var changedRowID = 0

    init() throws {
        sqlite3_open(":memory:", &self.connection)
        try self.execute("PRAGMA foreign_keys = ON")
        sqlite3_update_hook(
            self.connection,
            { context, _, _, _, rowID in
                Unmanaged<PlainSQLite>.fromOpaque(context!).takeUnretainedValue().changedRowID = Int(rowID)
            }, Unmanaged.passUnretained(self).toOpaque())
    }

    deinit { sqlite3_close(self.connection) }

    private var failure: Failure { Failure(message: String(cString: sqlite3_errmsg(self.connection))) }

    func execute(_ script: String) throws {
        guard sqlite3_exec(self.connection, script, nil, nil, nil) == SQLITE_OK else { throw self.failure }
    }

    /// Runs a statement with the arguments of a call. A statement for many rows runs once for each row.
    func run(_ sql: String, _ call: SampleArguments) throws -> Result {
        var result = Result()
        self.changedRowID = 0
        try self.execute("BEGIN")
        do {
            for row in call.rows ?? [[]] {
                result.rows += try self.rows(sql, row + call.arguments)
                result.changes += Int(sqlite3_changes(self.connection))
            }
        } catch {
            try self.execute("ROLLBACK")
            throw error
        }
        try self.execute("COMMIT")
        result.rowID = self.changedRowID
        return result
    }

    func rows(_ sql: String, _ arguments: [SampleArguments.Argument] = []) throws -> [[DqliteValue]] {
        func key(_ name: some StringProtocol) -> String { name.lowercased().filter { $0.isLetter || $0.isNumber } }
        var unused = arguments
        func take(_ name: some StringProtocol) -> SampleArguments.Argument? {
            unused.removeAll { key($0.label) == key(name) }
            return arguments.first { key($0.label) == key(name) }
        }
        // SQLite knows neither macros nor lists, so write their values into the text.
        let text = sql.replacing(/sqlc\.embed\((\w+)\)/) { "\($0.1).*" }
            .replacing(/sqlc\.\w+\(['"]?(\w+)['"]?\)/) { Self.literals(take($0.1)?.values ?? []) }
            .replacing(/IN \(:(\w+)\)/) { "IN (\(Self.literals(take($0.1)?.values ?? [])))" }
        var statement: OpaquePointer?
        guard sqlite3_prepare_v2(self.connection, text, -1, &statement, nil) == SQLITE_OK else { throw self.failure }
        defer { sqlite3_finalize(statement) }
        var positional: [(number: Int32, index: Int32)] = []
        for index in stride(from: 1, through: sqlite3_bind_parameter_count(statement), by: 1) {
            let name = sqlite3_bind_parameter_name(statement, index).map { String(cString: $0).dropFirst() } ?? ""
            if name.first?.isLetter == true, let argument = take(name) {
                Self.bind(argument.values[0], statement, index)
            } else {
                positional.append((Int32(name) ?? index, index))
            }
        }
        precondition(positional.count == unused.count, "\(unused) do not fit the parameters of \(text)")
        for (parameter, argument) in zip(positional.sorted { $0 < $1 }, unused) {
            Self.bind(argument.values[0], statement, parameter.index)
        }
        var rows: [[DqliteValue]] = []
        while rows.count < Self.maximumRows {
            let code = sqlite3_step(statement)
            if code == SQLITE_DONE { break }
            guard code == SQLITE_ROW else { throw self.failure }
            rows.append((0..<sqlite3_column_count(statement)).map { Self.value(statement, $0) })
        }
        return rows
    }

    private static func literals(_ values: [DqliteValue]) -> String {
        values.map { value in
            switch value {
            case .null: "NULL"
            case .integer(let number): "\(number)"
            case .real(let number): "\(number)"
            case .text(let text): "'\(text)'"
            case .blob(let bytes): "x'\(bytes.hexDump(format: .compact))'"
            }
        }.joined(separator: ", ")
    }

    private static func bind(_ value: DqliteValue, _ statement: OpaquePointer?, _ index: Int32) {
        let transient = unsafeBitCast(-1, to: sqlite3_destructor_type.self)
        switch value {
        case .null: sqlite3_bind_null(statement, index)
        case .integer(let number): sqlite3_bind_int64(statement, index, number)
        case .real(let number): sqlite3_bind_double(statement, index, number)
        case .text(let text): sqlite3_bind_text(statement, index, text, -1, transient)
        case .blob(let bytes):
            sqlite3_bind_blob(statement, index, Array(buffer: bytes), Int32(bytes.readableBytes), transient)
        }
    }

    private static func value(_ statement: OpaquePointer?, _ column: Int32) -> DqliteValue {
        switch sqlite3_column_type(statement, column) {
        case SQLITE_INTEGER: return .integer(sqlite3_column_int64(statement, column))
        case SQLITE_FLOAT: return .real(sqlite3_column_double(statement, column))
        case SQLITE_TEXT: return .text(String(cString: sqlite3_column_text(statement, column)))
        case SQLITE_BLOB:
            let start = sqlite3_column_blob(statement, column)
            let count = Int(sqlite3_column_bytes(statement, column))
            return .blob(ByteBuffer(bytes: UnsafeRawBufferPointer(start: start, count: count)))
        default: return .null
        }
    }
}

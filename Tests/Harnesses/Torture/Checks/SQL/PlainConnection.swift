import CDqliteSQLite

/// A connection of plain SQLite that responds to requests as `docs/protocol.md` describes them.
package final class PlainConnection {
    private struct Failure: Error {
        var code: Int
        var message: String
    }

    /// The code and the message of a batch whose statement has changed the wrong number of rows.
    package static let unexpectedChanges = (code: 1043, message: "unexpected changes")
    /// No row has this rowid.
    private static let noRowID = Int64.min

    private var handle: OpaquePointer?

    /// Opens a file, or a copy of a state in memory.
    package init(path: String = ":memory:", state: [UInt8] = []) {
        let flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX
        precondition(sqlite3_open_v2(path, &self.handle, flags, nil) == SQLITE_OK, "SQLite cannot open \(path)")
        if !state.isEmpty {
            let (copy, size) = (sqlite3_malloc64(UInt64(state.count))!, Int64(state.count))
            copy.copyMemory(from: state, byteCount: state.count)
            let result = sqlite3_deserialize(
                self.handle, "main", copy.assumingMemoryBound(to: UInt8.self), size, size,
                UInt32(SQLITE_DESERIALIZE_FREEONCLOSE | SQLITE_DESERIALIZE_RESIZEABLE))
            precondition(result == SQLITE_OK, "SQLite cannot load a state")
        }
        // SQLite 3.40 can lose its tables at ROLLBACK TO in the first transaction of a connection, so read first.
        self.require("PRAGMA foreign_keys = ON; PRAGMA temp_store = MEMORY; SELECT 1 FROM sqlite_schema")
    }

    deinit { sqlite3_close(self.handle) }

    /// The bytes of the database.
    var state: [UInt8] {
        var size: Int64 = 0
        let bytes = sqlite3_serialize(self.handle, "main", &size, 0)
        defer { sqlite3_free(bytes) }
        return Array(UnsafeBufferPointer(start: bytes, count: Int(size)))
    }

    package var isInTransaction: Bool { sqlite3_get_autocommit(self.handle) == 0 }

    /// Whether a transaction is open, but has not looked at the database yet.
    var lacksSnapshot: Bool { self.isInTransaction && sqlite3_txn_state(self.handle, "main") == SQLITE_TXN_NONE }

    /// Runs statements that cannot fail, and returns the rows of the last one.
    @discardableResult
    package func require(_ sql: String) -> [[SQLValue]] {
        do { return try self.run(sql, unit: 0).rows } catch { preconditionFailure("\(sql): \(error.message)") }
    }

    /// Runs a request. An error has the outcome `failed`, even if something was committed before it.
    package func respond(to request: SQLRequest, unit: Int) -> SQLResponse {
        do throws(Failure) {
            switch request {
            case .execute(let statement):
                let result = try self.run(statement.sql, unit: unit, wantsRows: false)
                return .results([SQLResult(changes: result.changes, rowID: result.rowID)])
            case .query(let statement):
                let result = try self.run(statement.sql, unit: unit)
                return .results([SQLResult(columns: result.columns, rows: result.rows)])
            case .prepare(let statement):
                var rest = statement.sql.utf8[...]
                let compiled = try self.compile(&rest)
                defer { sqlite3_finalize(compiled) }
                return .results([SQLResult(rows: [[.integer(Int(sqlite3_bind_parameter_count(compiled)))]])])
            case .batch(let statements): return self.respond(toBatch: statements, unit: unit)
            }
        } catch {
            return .error(code: error.code, message: error.message)
        }
    }

    private func respond(toBatch statements: [SQLStatement], unit: Int) -> SQLResponse {
        let isNested = self.isInTransaction
        var results: [SQLResult] = []
        do throws(Failure) {
            _ = try self.run(isNested ? "SAVEPOINT batch" : "BEGIN IMMEDIATE", unit: unit)
            for statement in statements {
                var result = try self.run(statement.sql, unit: unit, reportsRollback: isNested)
                (result.columns, result.changes) = (nil, result.changes ?? 0)
                guard statement.requiredChanges ?? result.changes == result.changes else {
                    throw Failure(code: Self.unexpectedChanges.code, message: Self.unexpectedChanges.message)
                }
                results.append(result)
            }
            _ = try self.run(isNested ? "RELEASE batch" : "COMMIT", unit: unit)
            return .results(results)
        } catch {
            _ = try? self.run(isNested ? "ROLLBACK TO batch; RELEASE batch" : "ROLLBACK", unit: unit)
            return .error(code: error.code, message: error.message, statement: results.count)
        }
    }

    /// Runs statements, and returns the result of the last one.
    private func run(
        _ sql: String, unit: Int, wantsRows: Bool = true, reportsRollback: Bool = true
    ) throws(Failure) -> SQLResult {
        var (rest, result) = (sql.utf8[...], SQLResult())
        while !rest.isEmpty {
            let (word, wasInTransaction) = (rest.drop { $0 == 0x20 }.prefix(6), self.isInTransaction)
            guard let statement = try self.compile(&rest) else { break }
            defer { sqlite3_finalize(statement) }
            if sqlite3_bind_parameter_count(statement) > 0 { sqlite3_bind_int64(statement, 1, Int64(unit)) }
            sqlite3_set_last_insert_rowid(self.handle, Self.noRowID)
            // A request without rows runs a query only up to its first row.
            let isComplete = wantsRows || sqlite3_stmt_readonly(statement) == 0 || word.elementsEqual("PRAGMA".utf8)
            let columns = 0..<sqlite3_column_count(statement)
            result = SQLResult(columns: columns.map { String(cString: sqlite3_column_name(statement, $0)) })
            var code = sqlite3_step(statement)
            while code == SQLITE_ROW, isComplete {
                result.rows.append(columns.map { Self.value(of: statement, at: $0) })
                code = sqlite3_step(statement)
            }
            guard code == SQLITE_ROW || code == SQLITE_DONE else {
                var failure = self.failure
                if reportsRollback, wasInTransaction, !self.isInTransaction {
                    failure.message += "; the transaction was rolled back"
                }
                throw failure
            }
            // Other statements leave the numbers of earlier ones.
            if ["INSERT", "UPDATE", "DELETE"].contains(where: { word.elementsEqual($0.utf8) }) {
                let rowID = sqlite3_last_insert_rowid(self.handle)
                result.changes = Int(sqlite3_changes(self.handle))
                result.rowID = rowID == Self.noRowID ? nil : Int(rowID)
            }
        }
        return result
    }

    /// Compiles the first statement, and removes it from the text.
    private func compile(_ text: inout Substring.UTF8View) throws(Failure) -> OpaquePointer? {
        var statement: OpaquePointer?
        let (code, length) = Substring(text).withCString { start in
            var tail: UnsafePointer<CChar>? = start
            return (sqlite3_prepare_v2(self.handle, start, -1, &statement, &tail), (tail ?? start) - start)
        }
        guard code == SQLITE_OK else { throw self.failure }
        text = text.dropFirst(length)
        return statement
    }

    private var failure: Failure {
        Failure(code: Int(sqlite3_extended_errcode(self.handle)), message: String(cString: sqlite3_errmsg(self.handle)))
    }

    private static func value(of statement: OpaquePointer, at column: Int32) -> SQLValue {
        switch sqlite3_column_type(statement, column) {
        case SQLITE_INTEGER: return .integer(Int(sqlite3_column_int64(statement, column)))
        case SQLITE_FLOAT: return .real(sqlite3_column_double(statement, column))
        case SQLITE_TEXT: return .text(String(cString: sqlite3_column_text(statement, column)))
        case SQLITE_BLOB:
            let bytes = sqlite3_column_blob(statement, column)
            return .blob(
                Array(UnsafeRawBufferPointer(start: bytes, count: Int(sqlite3_column_bytes(statement, column)))))
        default: return .null
        }
    }
}

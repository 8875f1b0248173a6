internal import CDqliteSQLite
internal import DqliteProtocol

/// Keeps a request without a session from taking 0 for the rowid that an earlier request has inserted.
extension Connection {
    /// The last inserted rowid at the start of such a request. It is not 0, because a row can have that ID.
    static let noRowID = Int64.min + 0x6471_6c69_7465
    static let lacksRowID = Connection.withoutSession("last_insert_rowid()", "inserted a row")

    /// Makes `last_insert_rowid()` fail until a row was inserted. The authorizer cannot do this, because it does not
    /// see the defaults of columns, and does not know whether an INSERT will be ignored.
    func requireInsertedRow() {
        sqlite3_create_function_v2(
            self.handle, "last_insert_rowid", 0, SQLITE_UTF8 | SQLITE_INNOCUOUS, nil,
            { call, _, _ in
                let id = sqlite3_last_insert_rowid(sqlite3_context_db_handle(call))
                guard id == Connection.noRowID else { return sqlite3_result_int64(call, id) }
                sqlite3_result_error(call, Connection.lacksRowID, -1)
            }, nil, nil, nil)
    }

    /// Returns the message for a function that would describe an earlier request.
    static func withoutSession(_ function: String, _ action: String) -> String {
        "\(function) has no value, because this request has not \(action), and requests without a session share no "
            + "state; run the statements in one transaction, or use RETURNING or the result of the earlier call"
    }
}

/// Notices the random rowids that SQLite chooses if a table has the largest possible one.
extension Connection {
    func watchRowIDs() {
        sqlite3_update_hook(
            self.handle,
            { context, operation, _, table, rowID in
                // A random rowid has 62 bits, so only one in a billion is smaller than this.
                guard operation == SQLITE_INSERT, rowID >= 1 << 32, let context, let table else { return }
                let connection = Unmanaged<Connection>.fromOpaque(context).takeUnretainedValue()
                connection.tablesWithLargeRowIDs.insert(String(cString: table))
            }, Unmanaged.passUnretained(self).toOpaque())
    }

    /// Returns `true` if an insert since the last call may have got a random rowid. If this misses one, because a
    /// column has the name `_rowid_`, the leader still refutes the transaction (rule 86).
    func takeRandomRowID() -> Bool {
        exchange(&self.tablesWithLargeRowIDs, with: []).contains { table in
            let sql = "SELECT 1 FROM main.\(table.quoted()) WHERE _rowid_ = \(Int64.max)"
            return (try? self.texts(of: sql))?.isEmpty != true
        }
    }
}

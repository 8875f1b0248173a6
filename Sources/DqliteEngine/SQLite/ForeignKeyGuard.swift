internal import CDqliteSQLite

/// Notices that the action of a foreign key changes a row, in a transaction whose `PRAGMA foreign_keys = OFF` SQLite
/// has ignored. The program relies on keeping such rows.
///
/// SQLite runs an action as a trigger without a name, and traces its start like that of the statement. At the end of
/// each trigger, it restores the last inserted rowid. A mark in that value therefore lasts as long as the action.
final class ForeignKeyGuard {
    static let code = SQLITE_CONSTRAINT | 3 << 8
    static let message: String =
        "FOREIGN KEY constraint failed: the statement would delete or change rows through ON DELETE or ON UPDATE, "
        + "because PRAGMA foreign_keys = OFF has no effect in a transaction; run the PRAGMA before BEGIN"
    private static let mark = Connection.noRowID + 1

    /// Whether the transaction has asked for OFF in vain, and has not asked for ON since.
    var isActive = false
    /// Whether an action has changed a row, so that its statement has to be undone.
    var hasRefused = false
    /// The statement that is running its first step, in which it makes all its changes.
    private(set) var watched: OpaquePointer?
    private var hasBegun = false

    /// Runs the first step of a statement. The connection must have read the current schema.
    func step(_ statement: OpaquePointer, authorizer: Authorizer) -> Int32 {
        guard let connection = sqlite3_db_handle(statement) else { return SQLITE_MISUSE }
        // SQLite traces nothing if it starts a statement again because of a newer schema. This makes it compile first.
        authorizer.install(on: connection)
        authorizer.installTrace()
        dqlite_sqlite3_watch_rows(
            connection,
            { context, _, _, _, _ in Unmanaged<ForeignKeyGuard>.fromOpaque(context!).takeUnretainedValue().noteRow() },
            { context, _, _, _, _, _, _ in
                Unmanaged<ForeignKeyGuard>.fromOpaque(context!).takeUnretainedValue().noteRow()
            }, Unmanaged.passUnretained(self).toOpaque())
        self.watched = statement
        self.hasBegun = false
        let result = sqlite3_step(statement)
        self.watched = nil
        dqlite_sqlite3_watch_rows(connection, nil, nil, nil)
        guard self.hasRefused, result == SQLITE_ROW || result == SQLITE_DONE else { return result }
        authorizer.rejection = Self.message
        return Self.code
    }

    /// Handles an event of the trace. Returns `true` if it is about a trigger or an action of the watched statement.
    func noteTrace(of statement: OpaquePointer?, text: UnsafeRawPointer?) -> Bool {
        guard statement == self.watched, exchange(&self.hasBegun, with: true) else { return false }
        if text == UnsafeRawPointer(sqlite3_sql(statement)) {
            sqlite3_set_last_insert_rowid(sqlite3_db_handle(statement), Self.mark)
        }
        return true
    }

    private func noteRow() {
        if sqlite3_last_insert_rowid(sqlite3_db_handle(self.watched)) == Self.mark { self.hasRefused = true }
    }
}

internal import CDqliteSQLite
internal import DqliteSQL

/// Lets a transaction turn foreign keys off until it ends (rule 92). SQLite ignores the PRAGMA in a transaction, but
/// not the call of `sqlite3_db_config` that changes the same setting.
extension Writer {
    /// The state of foreign keys that ends with the open transaction.
    struct TransactionKeys {
        /// Whether the transaction has turned off the keys of a session that has them on.
        var areSuspended = false
        var drops = DropLedger()
    }

    /// Whether SQLite enforces foreign keys now. Changing this makes it compile all statements again.
    private(set) var enforcesKeys: Bool {
        get { dqlite_sqlite3_has_foreign_keys(self.connection.handle) != 0 }
        set { _ = dqlite_sqlite3_set(self.connection.handle, SQLITE_DBCONFIG_ENABLE_FKEY, newValue ? 1 : 0) }
    }

    /// The session's own setting, which holds after the transaction.
    var sessionHasKeys: Bool {
        get { self.keys.areSuspended || self.enforcesKeys }
        set {
            guard newValue != self.sessionHasKeys else { return }
            self.keys.areSuspended = newValue && !self.connection.isInAutocommit
            self.enforcesKeys = newValue && !self.keys.areSuspended
        }
    }

    /// Turns the keys off for the transaction, or undoes that. Does nothing if the session has turned them off.
    func suspendKeys(_ areSuspended: Bool) {
        guard self.sessionHasKeys else { return }
        self.keys.areSuspended = areSuspended
        self.enforcesKeys = !areSuspended
    }

    /// Returns the tables that a statement opens for other reasons than foreign keys. To check those, even an INSERT
    /// into a parent searches its children.
    func tables(of statement: Statement) throws(EngineError) -> Bytecode.Tables {
        // EXPLAIN compiles without limits.
        try self.connection.compileAgain(statement)
        let enforcesKeys = self.enforcesKeys
        let counts = self.connection.counts
        self.enforcesKeys = false
        defer {
            self.enforcesKeys = enforcesKeys
            self.connection.counts = counts
        }
        let sql = SQLText.withBytes(of: statement.sql) { sql in
            String(decoding: sql[SQLText.firstToken(in: sql)...], as: UTF8.self)
        }
        return try Bytecode.tables(of: sql, in: self.connection)
    }

    func restore(_ keys: TransactionKeys) {
        self.suspendKeys(keys.areSuspended)
        self.keys.drops = keys.drops
    }

    /// Forgets a transaction that has ended. Errors and limits end one in many places, so call this before each
    /// statement is compiled instead.
    func forgetEndedTransaction() {
        if self.reads != nil, self.connection.isInAutocommit { self.reads = nil }
        guard self.keys.areSuspended || self.keys.drops.isActive, self.connection.isInAutocommit else { return }
        self.restore(TransactionKeys())
    }
}

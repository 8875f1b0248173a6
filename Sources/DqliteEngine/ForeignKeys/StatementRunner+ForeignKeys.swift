internal import CDqliteSQLite
internal import DqliteProtocol
internal import DqliteSQL

/// Keeps DROP TABLE from costing other tables their rows (rule 91), and runs `PRAGMA foreign_keys` in a transaction
/// (rule 92).
extension StatementRunner {
    private static let violation = UInt64(SQLITE_CONSTRAINT | 3 << 8)

    /// Call this just before a statement runs.
    func prepareKeys(for statement: Statement, on connection: Connection) throws(EngineError) {
        guard connection.view == .overlay, let writer = self.overlay else { return }
        let traits: Statement.Traits = statement.traits
        if traits.contains(.isSavepoint), connection.isInAutocommit { writer.keys.drops.beginWithSavepoint() }
        if writer.keys.drops.hasLosses {
            if traits.contains(.isSavepoint) { try writer.keys.drops.checkSize() }
            if traits.contains(.mayCommit), let step = statement.transactionStep, writer.keys.drops.isCommit(step) {
                try self.checkDrops(on: connection)
            }
            if traits.contains(.writes) {
                try self.perform(on: connection) { () throws(EngineError) in
                    let definitions: [String] = try connection.definitions(usedBy: statement)
                    try writer.keys.drops.willWrite(statement, through: definitions, on: connection)
                }
            }
        }
        if traits.contains(.dropsTable), writer.enforcesKeys { try self.countRows(before: statement, with: writer) }
        if traits.contains(.turnsKeysOff), writer.enforcesKeys, connection.hasDeferredViolation {
            // Without the keys, SQLite would not notice that a later statement corrects the row.
            throw EngineError(
                code: Self.violation,
                message: "FOREIGN KEY constraint failed: the keys cannot be turned off while the transaction violates "
                    + "a deferred one; correct the rows first, or run the PRAGMA earlier")
        }
    }

    /// Call this when a statement has succeeded. It still fails if this throws.
    func endKeys(after statement: Statement, on connection: Connection) throws(EngineError) {
        guard connection.view == .overlay, !connection.isInAutocommit, let writer = self.overlay else { return }
        let traits: Statement.Traits = statement.traits
        if !traits.isDisjoint(with: [.turnsKeysOn, .turnsKeysOff]) {
            writer.suspendKeys(traits.contains(.turnsKeysOff))
            self.running.effects.hasChangedTransaction = true
        }
        guard writer.keys.drops.isActive else { return }
        if traits.contains(.isTransactionControl), let step = statement.transactionStep {
            writer.keys.drops.follow(step)
        }
        if traits.contains(.isDefinition), writer.keys.drops.hasLosses {
            writer.keys.drops.follow(definition: statement)
        }
        guard self.running.run.hasOwnTransaction else { return }
        try self.checkDrops(on: connection)
        try self.perform(on: connection) { () throws(EngineError) in try connection.execute("COMMIT") }
    }

    /// Throws if a commit would keep the loss of rows through DROP TABLE. The transaction stays open.
    func checkDrops(on connection: Connection) throws(EngineError) {
        guard let drops = self.overlay?.keys.drops, drops.hasLosses else { return }
        var loss: (dropped: String, table: String)?
        try self.perform(on: connection) { () throws(EngineError) in loss = try drops.firstLoss(on: connection) }
        guard let (dropped, table) = loss else { return }
        throw EngineError(
            code: Self.violation,
            message: "FOREIGN KEY constraint failed: DROP TABLE \(dropped.quoted()) would delete or change rows of "
                + "\(table.quoted()); to keep them, run PRAGMA foreign_keys = OFF before the DROP; to give them up, "
                + "run DELETE FROM \(dropped.quoted()) before it")
    }

    private func countRows(before statement: Statement, with writer: Writer) throws(EngineError) {
        let connection: Connection = writer.connection
        try self.perform(on: connection) { () throws(EngineError) in
            try connection.compileAgain(statement)
            // Without the write lock, a DROP in the database is denied, and gets here again with the lock.
            guard let drop = connection.authorizer.findings.drop, self.holdsWriteLock || drop.table.schema == "temp"
            else { return }
            let rows: [RowsAtRisk] = try RowsAtRisk.all(of: drop, on: connection)
            guard !rows.isEmpty else { return }
            try writer.keys.drops.add(rows)
            guard connection.isInAutocommit else { return }
            try connection.execute("BEGIN")
            self.running.run.hasOwnTransaction = true
        }
    }
}

extension Connection {
    /// Renews the authorizer's findings. The schema can have changed since the statement was compiled, for example
    /// while it awaited the lock.
    fileprivate func compileAgain(_ statement: Statement) throws(EngineError) {
        self.refreshSchema()
        let compiled = SQLText.withBytes(of: statement.sql) { sql in
            Result { () throws(ResultCode) in try Statement.compile(sql, from: 0, on: self, keep: false) }
        }
        if case .failure(let code) = compiled { throw self.error(code) }
    }

    /// Returns the SQL of the views and triggers that SQLite compiles into a statement, at any depth.
    fileprivate func definitions(usedBy statement: Statement) throws(EngineError) -> [String] {
        // A PRAGMA uses none, and can take effect when it is compiled.
        if statement.traits.contains(.isPragma) { return [] }
        self.authorizer.usedDefinitions = []
        defer { self.authorizer.usedDefinitions = nil }
        try self.compileAgain(statement)
        guard let names = self.authorizer.usedDefinitions.take(), !names.isEmpty else { return [] }
        let list: String = names.map { String(decoding: $0, as: UTF8.self).quoted(with: "'") }.joined(separator: ", ")
        let selects: [String] = ["sqlite_master", "sqlite_temp_master"].map { table in
            "SELECT sql FROM \(table) WHERE type IN ('view', 'trigger') AND name COLLATE NOCASE IN (\(list))"
        }
        return try self.texts(of: selects.joined(separator: " UNION ALL ")).map { $0[0] }
    }
}

extension Statement {
    fileprivate var transactionStep: SQLTransactionStep? { SQLTransactionStep.all(in: self.sql).first }
}

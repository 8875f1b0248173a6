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
            if traits.isDisjoint(with: [.isTransactionControl, .isPragma, .isExplain]) {
                var drops = writer.keys.drops
                try self.perform(on: connection) { () throws(EngineError) in try drops.willRun(statement, with: writer)
                }
                writer.keys.drops = drops
            }
        }
        if traits.contains(.dropsTable), writer.enforcesKeys { try self.noteRows(before: statement, with: writer) }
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
        guard self.running.run.hasOwnTransaction else { return }
        try self.checkDrops(on: connection)
        try self.perform(on: connection) { () throws(EngineError) in try connection.execute("COMMIT") }
    }

    /// Throws if a commit would keep the loss of rows through DROP TABLE. The transaction stays open.
    func checkDrops(on connection: Connection) throws(EngineError) {
        guard let writer = self.overlay, writer.keys.drops.hasLosses else { return }
        var loss: RowsAtRisk?
        try self.perform(on: connection) { () throws(EngineError) in
            loss = try writer.keys.drops.firstLoss(on: connection)
        }
        guard let loss else { return }
        let dropped = loss.dropped.quoted()
        throw EngineError(
            code: Self.violation,
            message: "FOREIGN KEY constraint failed: DROP TABLE \(dropped) would delete or change rows of "
                + "\(loss.table.name.quoted())\(loss.isGone ? " before a later statement uses them" : ""); to keep "
                + "them, run PRAGMA foreign_keys = OFF before the DROP; to give them up, run DELETE FROM \(dropped) "
                + "before it\(loss.isGone ? "" : ", or drop both tables in one transaction")")
    }

    private func noteRows(before statement: Statement, with writer: Writer) throws(EngineError) {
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
    func compileAgain(_ statement: Statement) throws(EngineError) {
        self.refreshSchema()
        let compiled = SQLText.withBytes(of: statement.sql) { sql in
            Result { () throws(ResultCode) in try Statement.compile(sql, from: 0, on: self, keep: false) }
        }
        if case .failure(let code) = compiled { throw self.error(code) }
    }
}

extension Statement {
    fileprivate var transactionStep: SQLTransactionStep? { SQLTransactionStep.all(in: self.sql).first }
}

internal import CDqliteSQLite
internal import DqliteProtocol

/// Keeps dates away from the columns for numbers (rule 94).
extension StatementRunner {
    /// Throws an error if the statement would store one of its dates in an INTEGER or REAL column, or compare it with
    /// one. Call this after its parameters are bound.
    func checkDates(of statement: Statement, on connection: Connection, at thread: SliceThread) throws(EngineError) {
        guard self.hasDates(statement) else { return }
        // Its trial has shown that the schema is unchanged.
        if case .callerInLane = thread, statement.hasOnlyAllowedDates { return }
        try self.perform(on: connection) { () throws(EngineError) in try self.judge(statement, on: connection) }
        if let refusal = statement.dateVerdict?.refusal(ofDatesAt: statement.boundDates) { throw refusal }
    }

    /// Does the same for a read, because the schema can have changed just before its snapshot opened.
    func checkDates(afterFirstStepOf statement: Statement, on connection: Connection) throws(EngineError) {
        guard self.hasDates(statement), !statement.hasOnlyAllowedDates else { return }
        do { try self.judge(statement, on: connection) } catch {
            throw self.failure(ResultCode(Int32(clamping: error.code)))
        }
        if let refusal = statement.dateVerdict?.refusal(ofDatesAt: statement.boundDates) { throw refusal }
    }

    private func hasDates(_ statement: Statement) -> Bool {
        // go-dqlite marks each `time.Time`, and its programs expect the behavior of dqlite.
        !statement.boundDates.isEmpty && self.encoding == .protobuf && !statement.traits.contains(.isExplain)
    }

    /// Gives the statement a verdict for the current schema, unless it has one.
    private func judge(_ statement: Statement, on connection: Connection) throws(EngineError) {
        // Without a snapshot or the write lock, the schema can change again and again.
        while try statement.dateVerdict?.isCurrent(on: connection) != true {
            if self.stopFlag.isSet { throw connection.error(ResultCode(SQLITE_INTERRUPT)) }
            statement.dateVerdict = try DateVerdict(of: statement, on: connection)
        }
        statement.dateVerdict?.compilations = statement.recompilations
    }
}

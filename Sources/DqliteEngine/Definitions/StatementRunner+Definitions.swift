/// Keeps the definitions of a session's connections in line with the record of the database (rule 67).
extension StatementRunner {
    /// Updates the definitions of a connection before it compiles a statement, unless a transaction has begun.
    func updateDefinitions(of connection: Connection) throws(EngineError) {
        guard let definitions = connection.definitions, definitions.isOutdated, !connection.hasSnapshot,
            connection.isInAutocommit || connection.view == .committed
        else { return }
        try self.perform(on: connection) { () throws(EngineError) in try definitions.update(connection) }
    }

    /// Call this just before a statement runs. A writer may have waited for the write lock while the record changed.
    func prepareDefinitions(for statement: Statement, on connection: Connection) throws(EngineError) {
        if let definitions = connection.definitions, definitions.isOutdated {
            if self.holdsWriteLock, statement.traits.contains(.writes) {
                try self.perform(on: connection) { () throws(EngineError) in try definitions.update(connection) }
            } else {
                try self.updateDefinitions(of: connection)
            }
        }
        let isDefinition = statement.traits.isSuperset(of: [.isDefinition, .writes])
        guard isDefinition && !statement.traits.contains(.isTemporary) || self.running.replacement != nil else {
            return
        }
        try connection.definitions?.willChangeSchema(with: statement.dumpedTable?.definition ?? statement.sql)
    }

    /// Does the work for which a statement only stands, if it is such a statement.
    func work(for statement: Statement, on connection: Connection) throws(EngineError) {
        guard statement.traits.contains(.rebuildsIndexes) || statement.dumpedTable != nil else { return }
        try self.perform(on: connection) { () throws(EngineError) in
            if let (definition, existing) = statement.dumpedTable {
                try connection.createVirtualTable(definition, keeping: existing)
            } else {
                try connection.definitions?.rebuildIndexes(on: connection)
            }
        }
    }

    private func perform(on connection: Connection, _ body: () throws(EngineError) -> Void) throws(EngineError) {
        self.stopFlag.attach(connection.handle)
        connection.isBrief = false
        connection.beginMemory()
        connection.progress.begin(isBrief: false)
        do throws(EngineError) {
            try body()
        } catch {
            let code = ResultCode(Int32(clamping: error.code))
            var failure = self.failure(code)
            // The connection may no longer know the reason.
            if failure.message == code.text { (failure.message, failure.mayQuote) = (error.message, error.mayQuote) }
            throw failure
        }
    }
}

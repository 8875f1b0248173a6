internal import DqliteSQL

/// Keeps the definitions of a session's connections in line with the record of the database (rule 67).
extension StatementRunner {
    /// Updates the definitions of a connection before it compiles a statement, unless a transaction has begun.
    ///
    /// - Parameter isReindex: Returns whether that statement is a REINDEX of everything.
    func updateDefinitions(of connection: Connection, isReindex: () -> Bool) throws(EngineError) {
        if connection.indexes == nil {
            let overlay = connection.view == .overlay && !connection.isPrivate ? self.overlay?.generation : nil
            connection.indexes = ConnectionIndexes(self.database.definitions.indexes, overlay: overlay)
        }
        connection.indexes?.update(for: connection)
        guard let definitions = connection.definitions else { return }
        if definitions.isAdopting {
            try self.perform(on: connection) { () throws(EngineError) in try definitions.followRollback(on: connection)
            }
        }
        guard definitions.isOutdated, !connection.hasSnapshot,
            connection.isInAutocommit || connection.view == .committed
        else { return }
        try self.update(definitions, on: connection, beforeReindex: isReindex())
    }

    private func update(
        _ definitions: ConnectionDefinitions, on connection: Connection, beforeReindex: Bool
    ) throws(EngineError) {
        try self.perform(on: connection) { () throws(EngineError) in
            try definitions.update(connection, beforeReindex: beforeReindex)
        }
    }

    /// Gives up the session's connection if a request needs definitions of SQLite that it has lost. Call this before
    /// the first statement is compiled.
    func replaceConnection(before sql: UnsafeRawBufferPointer) {
        guard self.database.definitions.hasHadRecord, !self.isPinned, !self.holdsWriteLock else { return }
        let isReindex = SQLText.end(ofOnly: "REINDEX", in: sql, from: 0) != nil
        guard let definitions = (isReindex ? self.findWriter() : self.overlay)?.connection.definitions,
            isReindex ? !definitions.hidden.isEmpty : definitions.isSpent
        else { return }
        self.dropOverlay()
        if isReindex { self.database.closeSpareWriters() }
    }

    /// Call this just before a statement runs. A writer may have waited for the write lock while the record changed.
    func prepareDefinitions(for statement: Statement, on connection: Connection) throws(EngineError) {
        let traits = statement.traits
        try self.updateDefinitions(of: connection) { traits.contains(.rebuildsIndexes) }
        guard let definitions = connection.definitions else { return }
        if definitions.isOutdated, self.holdsWriteLock, traits.contains(.writes) {
            try self.update(definitions, on: connection, beforeReindex: traits.contains(.rebuildsIndexes))
        }
        if traits.contains(.mayCommit) { try definitions.checkCommit() }
        connection.authorizer.keepsTransaction = definitions.isAdopting && !traits.contains(.isTransactionControl)
        guard traits.isSuperset(of: [.isDefinition, .writes]) || self.running.replacement != nil else { return }
        let sql = statement.dumpedTable?.definition ?? statement.sql
        try definitions.checkModule(in: sql)
        if traits.contains(.isTemporary) { return }
        definitions.willChangeSchema(with: sql)
        connection.indexes?.willChangeSchema(indexing: statement.indexedTable, on: connection)
    }

    /// Does the work for which a statement only stands, if it is such a statement.
    func work(for statement: Statement, on connection: Connection) throws(EngineError) {
        if let check = self.indexCheck {
            return try self.perform(on: connection) { () throws(EngineError) in try check.work(on: connection) }
        }
        let traits = statement.traits
        guard !traits.isDisjoint(with: [.rebuildsIndexes, .defersReindex]) || statement.dumpedTable != nil else {
            return
        }
        try self.perform(on: connection) { () throws(EngineError) in
            if let (definition, existing) = statement.dumpedTable {
                try connection.createVirtualTable(definition, keeping: existing)
            } else {
                try connection.definitions?.reindex(on: connection, isDeferred: traits.contains(.defersReindex))
            }
        }
    }

    /// Runs the engine's own statements as a part of the request.
    func perform(on connection: Connection, _ body: () throws(EngineError) -> Void) throws(EngineError) {
        self.stopFlag.attach(connection.handle)
        connection.isBrief = false
        connection.beginMemory()
        connection.progress.begin(isBrief: false)
        do throws(EngineError) {
            try body()
        } catch {
            let code = ResultCode(Int32(clamping: error.code))
            let failure = self.failure(code)
            // The connection may no longer know the reason.
            throw failure.message == code.text ? error : failure
        }
    }
}

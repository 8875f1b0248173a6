internal import CDqliteSQLite
internal import DqliteProtocol
internal import DqliteSQL

/// Compiles statements, and keeps those that are prepared.
extension StatementRunner {
    /// Prepares the first statement of the request.
    func prepare() throws(EngineError) -> StatementResponse {
        let execution = self.running
        guard let sql = execution.script.sql else { preconditionFailure("Prepare contains SQL") }
        if self.isStateless {
            throw EngineError(
                code: FailureCode.notAuthorized,
                message: "Prepare needs a session, because requests without one leave no state behind")
        }
        guard self.registry.count < self.configuration.maximumStatementsPerSession else {
            throw EngineError(
                code: FailureCode.full,
                message: "the session has \(self.registry.count) prepared statements, which is the limit; finalize some"
            )
        }
        self.beginCall()
        self.overlay?.forgetEndedTransaction()
        var connection = try self.use(self.isPinned ? .overlay : .committed)
        let compiled: Statement.Compiled
        do throws(EngineError) {
            compiled = try self.compile(sql, from: 0, on: connection, keep: true)
        } catch {
            guard connection.authorizer.needsOverlay else { throw error }
            connection = try self.use(.overlay)
            compiled = try self.compile(sql, from: 0, on: connection, keep: true)
        }
        guard let statement = compiled.statement else { throw Self.emptyStatement }
        self.meter.call?.label = statement.label
        self.statementText.set(statement.label)
        guard compiled.tail <= self.configuration.maximumStatementBytesPerSession - self.registry.byteCount else {
            throw EngineError(
                code: FailureCode.full,
                message: "\(compiled.tail) bytes of SQL would exceed the limit for prepared statements, which is "
                    + "\(self.configuration.maximumStatementBytesPerSession) bytes for a session; finalize some")
        }
        let memory = self.database.parts.sessionMemory
        guard compiled.tail + self.registry.byteCount <= SessionMemory.harmless || compiled.tail <= memory.available
        else {
            throw EngineError(
                code: FailureCode.full,
                message: "the prepared statements and the unread results of all sessions use too much memory; "
                    + "try again later, or use shorter statements")
        }
        let isLast = SQLText.isBlank(sql, from: compiled.tail)
        if execution.revision == 0, !isLast { throw Self.nonemptyTail }
        let text = [UInt8](UnsafeRawBufferPointer(rebasing: sql[..<compiled.tail]))
        let prepared = StatementRegistry.Prepared(sql: text, memory: memory)
        self.keep(statement, of: prepared, on: connection.view)
        let number = self.registry.insert(prepared)
        var response = StatementResponse(
            databaseID: 0, statementID: number, parameterCount: UInt64(statement.parameterCount),
            tailOffset: UInt64(isLast ? sql.count : compiled.tail))
        guard self.encoding == .protobuf else { return response }
        response.columns = (0..<statement.columnCount).map { String(decoding: statement.columnName($0), as: UTF8.self) }
        if execution.context.wantsDeclaredTypes { response.declaredTypes = statement.declaredTypes }
        return response
    }

    /// Caches the compiled form of a prepared statement for a view.
    func keep(_ statement: Statement, of prepared: StatementRegistry.Prepared, on view: Connection.View) {
        switch view {
        case .overlay:
            // If the compiled statements of the session are too large, compile this one for each run instead.
            let size = self.registry.compiledByteCount + statement.memory
            if size <= self.configuration.maximumStatementBytesPerSession { prepared.overlay = statement }
        case .committed:
            prepared.needsOverlay = statement.traits.contains(.needsOverlay)
            if !prepared.needsOverlay, statement.traits.isDisjoint(with: .isCompiledForEachRun) {
                prepared.sql.withUnsafeBytes { self.reader?.prepared.insert(statement, for: $0) }
            }
        }
    }

    func finalize(_ number: UInt32) -> Execution.Response {
        self.registry.remove(number) ? .empty : .rejection(Self.unknownStatement(number))
    }

    /// Compiles a statement. SQLite uses the schema that the connection has read last, and notices changes only when a
    /// statement opens a snapshot. If the response comes from the compilation alone, this checks the schema instead.
    func compile(
        _ sql: UnsafeRawBufferPointer, from start: Int, on connection: Connection, keep: Bool
    ) throws(EngineError) -> Statement.Compiled {
        let first = Result { () throws(EngineError) in
            try self.compileOnce(sql, from: start, on: connection, keep: keep)
        }
        let isResponse =
            switch first {
            case .success(let compiled):
                self.running.kind == .prepare || compiled.statement?.traits.contains(.isExplain) == true
            case .failure: !connection.authorizer.needsOverlay && !self.stopFlag.isSet
            }
        guard isResponse, connection.refreshSchema() else { return try first.get() }
        return try self.compileOnce(sql, from: start, on: connection, keep: keep)
    }

    private func compileOnce(
        _ sql: UnsafeRawBufferPointer, from start: Int, on connection: Connection, keep: Bool
    ) throws(EngineError) -> Statement.Compiled {
        self.stopFlag.attach(connection.handle)
        connection.isBrief = false
        connection.progress.begin(isBrief: false)
        try self.updateDefinitions(of: connection) { SQLText.end(ofOnly: "REINDEX", in: sql, from: start) != nil }
        connection.authorizer.findings.pragmaIsSetting = false
        // A setting takes effect while it is compiled, even below EXPLAIN or before a syntax error.
        defer {
            if connection.authorizer.findings.pragmaIsSetting {
                self.overlay?.hasOwnState = true
                self.running.effects.hasChangedSession = true
            }
        }
        do {
            // A REINDEX that finds no index in an old schema does nothing, so SQLite never notices the new one.
            let text = UnsafeRawBufferPointer(rebasing: sql[start...])
            if SQLText.begins(text, with: "PRAGMA") || SQLText.begins(text, with: "REINDEX") {
                connection.refreshSchema()
            }
            if self.running.context.isFromGo { self.keepSettingsInGo(before: text) }
            connection.authorizer.hasOwnState = self.overlay?.hasOwnState ?? false
            connection.authorizer.isInBatch = self.running.context.isBatch
            connection.authorizer.busyTimeout = Int(self.writeTimeout / .milliseconds(1))
            connection.authorizer.usedNames.removeAll()
            let compiled = try Statement.compile(sql, from: start, on: connection, keep: keep)
            compiled.statement?.label = AccountLabel(
                statement: UnsafeRawBufferPointer(rebasing: sql[start..<compiled.tail]), connection.authorizer.usedNames
            )
            // Like SQLite's own settings, this takes effect when the PRAGMA is compiled.
            if let restoresDump = connection.authorizer.findings.restoresDump { connection.restoresDump = restoresDump }
            if let timeout = connection.authorizer.findings.busyTimeout {
                self.writeTimeout = .milliseconds(timeout)
                self.stateChanges += 1
            }
            // SQLite reads the schema when it compiles the first statement, so measure the connection only now.
            if connection.view == .overlay, let size = connection.takeNewSize() {
                self.database.overlayOpened(by: self.number, memory: size)
            }
            return compiled
        } catch {
            throw self.failure(error)
        }
    }

    /// Compiles the statement at the execution's offset, and caches it if it is the last one. Returns `nil` if the SQL
    /// contains no more statements.
    func compileNext(
        _ sql: UnsafeRawBufferPointer, on connection: Connection
    ) throws(EngineError) -> Statement? {
        let execution = self.running
        let offset = execution.script.offset
        let compiled = try self.compile(sql, from: offset, on: connection, keep: false)
        guard let statement = compiled.statement else { return nil }
        let isLast = SQLText.isBlank(sql, from: compiled.tail)
        if !isLast, execution.kind == .querySQL { throw Self.nonemptyTail }
        execution.run.statement = statement
        execution.rest.offset = isLast ? sql.count : compiled.tail
        if isLast, statement.traits.isDisjoint(with: [.isCompiledForEachRun, .isDefinition]) {
            let text = UnsafeRawBufferPointer(rebasing: sql[offset...])
            switch connection.view {
            case .committed: self.reader?.statements.insert(statement, for: text)
            case .overlay: self.overlay?.statements.insert(statement, for: text)
            }
        }
        return statement
    }

    /// Removes a compiled statement from all caches.
    func forget(_ statement: Statement) {
        let execution = self.running
        switch execution.run.view {
        case .committed:
            self.reader?.statements.remove(statement)
            self.reader?.prepared.remove(statement)
        case .overlay:
            self.overlay?.statements.remove(statement)
            self.prepared?.overlay = nil
        }
    }
}

internal import CDqliteSQLite
internal import DqliteProtocol
internal import DqliteSQL

/// Finds or compiles a statement, and decides on which view it runs.
///
/// Only statements that are certain to be read-only run on the committed view. All others run on the session's own
/// connection on the overlay; see ``Statement/Traits/needsOverlay``.
extension StatementRunner {
    enum Search {
        case found
        /// The SQL contains no more statements.
        case none
        /// The statement has to be compiled, for which SQLite may have to wait for the disk.
        case needsPool
    }

    /// Finds or compiles the next statement, for the connection on which it has to run.
    func findStatement(at thread: SliceThread) throws(EngineError) -> Search {
        let execution = self.running
        let kind = execution.kind
        // Exec requests nearly always write, and queries almost never do.
        let isForOverlay =
            self.isPinned || kind == .exec || kind == .execSQL || execution.run.needsOverlay
            || execution.context.isBatch && !self.holdsSnapshot
        var view = isForOverlay ? Connection.View.overlay : .committed
        guard let sql = execution.script.sql else {
            guard let prepared = self.prepared else { throw Self.unknownStatement(execution.script.statementID) }
            if prepared.needsOverlay { view = .overlay }
            return try self.findPrepared(prepared, view, at: thread)
        }
        let offset = execution.script.offset
        guard offset < sql.count || kind == .querySQL else { return .none }
        let text = UnsafeRawBufferPointer(rebasing: sql[offset...])
        if view == .committed, let statement = self.findReader()?.statements.statement(for: text) {
            if !self.needsOverlay(statement) {
                return try self.found(statement, tail: sql.count, on: .committed)
            }
            view = .overlay
        }
        if view == .overlay, let statement = self.findWriter()?.statements.statement(for: text), !statement.isOutdated {
            return try self.found(statement, tail: sql.count, on: .overlay)
        }
        guard thread.mayCompile else { return .needsPool }
        if kind == .querySQL, SQLText.isBlank(sql, from: offset) { throw Self.emptyStatement }
        if offset == 0 { self.replaceConnection(before: sql) }
        let statement: Statement?
        do throws(EngineError) {
            statement = try self.compileNext(sql, on: try self.use(view))
        } catch {
            // The view was only a guess, because SQLite's authorizer reports what a statement uses while it is
            // compiled. If the statement needs the session's own connection, compile it there again.
            guard view == .committed, self.reader?.connection.authorizer.needsOverlay ?? false else { throw error }
            view = .overlay
            statement = try self.compileNext(sql, on: try self.use(view))
        }
        guard let statement else {
            if kind == .querySQL { throw Self.emptyStatement }
            return .none
        }
        if view == .committed, self.needsOverlay(statement) {
            execution.run.statement = nil
            guard try self.compileNext(sql, on: try self.use(.overlay)) != nil else { return .none }
        }
        return .found
    }

    /// The prepared statement that the request names, or `nil` if it contains SQL or if the statement is missing.
    var prepared: StatementRegistry.Prepared? {
        let script = self.running.script
        return script.sql == nil ? self.registry[script.statementID] : nil
    }

    private func found(
        _ statement: Statement, tail: Int, on view: Connection.View
    ) throws(EngineError) -> Search {
        let execution = self.running
        _ = try self.use(view)
        execution.run.statement = statement
        execution.rest.offset = tail
        return .found
    }

    private func findPrepared(
        _ prepared: StatementRegistry.Prepared, _ view: Connection.View,
        at thread: SliceThread
    ) throws(EngineError) -> Search {
        let execution = self.running
        let found =
            switch view {
            case .overlay: prepared.overlay
            case .committed: prepared.sql.withUnsafeBytes { self.findReader()?.prepared.statement(for: $0) }
            }
        if let found, found.traits.isDisjoint(with: .isCompiledForEachRun), !found.isOutdated {
            return try self.found(found, tail: 0, on: view)
        }
        guard thread.mayCompile else { return .needsPool }
        let connection = try self.use(view)
        if view == .overlay { prepared.overlay = nil }
        let result = prepared.sql.withUnsafeBytes { bytes -> Result<Statement.Compiled, EngineError> in
            do throws(EngineError) {
                return .success(try self.compile(bytes, from: 0, on: connection, keep: true))
            } catch {
                return .failure(error)
            }
        }
        if case .failure = result, view == .committed, connection.authorizer.needsOverlay {
            return try self.findPrepared(prepared, .overlay, at: thread)
        }
        guard let statement = try result.get().statement else { throw Self.emptyStatement }
        self.keep(statement, of: prepared, on: view)
        if view == .committed, prepared.needsOverlay {
            return try self.findPrepared(prepared, .overlay, at: thread)
        }
        execution.run.statement = statement
        return .found
    }

    /// Returns `true` if the statement turned out to need the session's own connection. This happens if a view has
    /// changed since the statement was compiled, or if an extension runs SQL. When the statement is compiled again, it
    /// runs on that connection.
    func turnsOutToNeedOverlay(_ connection: Connection) -> Bool {
        let execution = self.running
        guard connection.authorizer.needsOverlay, !execution.run.needsOverlay else { return false }
        execution.run.needsOverlay = true
        return true
    }
}

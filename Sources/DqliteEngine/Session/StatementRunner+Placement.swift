internal import CDqliteSQLite
internal import DqliteProtocol
internal import DqliteSQL

/// Decides on which view and on which thread a statement runs.
///
/// Only statements that are certain to be read-only run on the committed view. All others run on the session's own
/// connection on the overlay; see ``Statement/Traits/needsOverlay``.
extension StatementRunner {
    /// Returns where the statement has to run, or `nil` if it can run on the current thread.
    ///
    /// The session that holds the write lock runs in the lane. Reads run on any pool thread.
    func place(from thread: SliceThread) -> SlicePlace? {
        let execution = self.running
        if self.holdsWriteLock {
            switch thread {
            case .lane: return nil
            case .lentToLane: return self.isWritingInTransaction ? nil : .lane
            case .callerInLane:
                // Only a statement that has begun on this thread gets here with its rows.
                if case .rows = execution.stage { return nil }
                return self.isBriefInTransaction ? nil : .lane
            case .caller, .pool, .ending, .preparation, .completion: return .lane
            }
        }
        switch thread {
        case .pool, .ending: return nil
        case .preparation:
            return execution.run.statement?.traits.contains(.isTransactionControl) ?? true ? nil : .pool(.query)
        // Reads must not delay writers or the caller. Short ones do not get here; see ``ImmediateRead``.
        case .lane, .callerInLane, .lentToLane, .completion, .caller: return .pool(.query)
        }
    }

    /// Checks in debug builds that the session holds the write lock and runs in the lane. Only then can no commit group
    /// be cut between two of its steps.
    func assertMayWrite(file: StaticString = #fileID, line: UInt = #line) {
        assert(self.holdsWriteLock, "this needs the write lock", file: file, line: line)
        self.database.lane.assertIsRunning(file: file, line: line)
    }

    /// The role in which the caller's thread can run the next statement in the lane, or `nil` if it cannot.
    var callerInLane: SliceThread? {
        if self.running.context.lendsThread, self.isWritingInTransaction { return .lentToLane }
        return self.isBriefInTransaction ? .callerInLane : nil
    }

    /// Whether the lane has admitted the open transaction, whose statements then need not wait for anything there.
    private var isWritingInTransaction: Bool { self.isInTransaction && self.overlay?.connection.isWriting == true }

    /// Whether the next statement inserts, selects, or updates one row in an open transaction, so that the caller's
    /// thread can run it if it passes ``passesTrial()``.
    ///
    /// A write cannot be stopped and then run again, because SQLite rolls back the whole transaction after some errors.
    /// The caller's thread therefore runs only statements that are certain to be brief. Only the few pages to which a
    /// write adds data can delay it, if they are not in memory. After such a delay, the next run is in the lane.
    private var isBriefInTransaction: Bool {
        guard let execution, case .ready = execution.stage, execution.run.view == .overlay, self.isInTransaction,
            execution.size <= Connection.maximumBriefValueSize, let connection = self.overlay?.connection,
            connection.definitions?.allowsBriefWrites != false, connection.indexes?.areChecked == true,
            let statement = execution.run.statement,
            statement.isBrief, self.overlay?.keys.drops.hasLosses == false
        else { return false }
        // A trial reads the database in advance, so it must run only if the transaction already has its snapshot.
        // Otherwise, it would open one for a statement that may never run.
        if execution.context.isBatch || !connection.isWriting { return false }
        switch execution.kind {
        case .exec, .execSQL, .query, .querySQL: return true
        default: return false
        }
    }

    /// Returns `true` if the row that the next statement selects or updates is small, in memory, and does not grow,
    /// and if the statement need not be compiled again. This changes nothing, and never waits for the disk.
    ///
    /// - Throws: The error of the trial, if SQLite has rolled back the transaction because of it.
    func passesTrial() throws(EngineError) -> Bool {
        let execution = self.running
        guard let trial = execution.run.statement?.trial, let connection = self.connection else { return false }
        // To read a page, SQLite may evict a changed one, which a large transaction writes to the disk.
        if trial.readsRow, connection.evictedPages() > self.configuration.memoryPages / 2 { return false }
        var parameters = execution.script.parameters
        let query = trial.query
        defer { query.reset() }
        connection.isBrief = false
        guard (try? query.bind(&parameters, available: execution.script.parameterCount)) != nil else { return false }
        connection.beginMemory(valueSize: execution.size)
        connection.isBrief = true
        defer { connection.isBrief = false }
        connection.progress.begin(isBrief: true)
        var size = 0
        while size <= Connection.maximumBriefValueSize {
            switch connection.charged({ query.step() }) {
            case SQLITE_ROW where trial.rowGrows: return false
            case SQLITE_ROW: size += trial.rowSize
            case SQLITE_DONE: return true
            case let result where connection.isInAutocommit: throw self.failure(ResultCode(result))
            default: return false
            }
        }
        return false
    }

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
        switch thread {
        case .caller, .lane, .callerInLane, .lentToLane, .completion: return .needsPool
        case .pool, .ending, .preparation: break
        }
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
        switch thread {
        case .caller, .lane, .callerInLane, .lentToLane, .completion: return .needsPool
        case .pool, .ending, .preparation: break
        }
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

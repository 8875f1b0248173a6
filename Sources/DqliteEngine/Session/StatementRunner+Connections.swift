internal import CDqliteSQLite
internal import DqliteProtocol
internal import Synchronization

extension StatementRunner {
    /// Returns the connection on a view, and opens it if necessary. Opening a connection may wait for the disk.
    func openConnection(_ view: Connection.View) throws(EngineError) -> Connection {
        switch view {
        case .committed:
            let reader = try self.openReader()
            if self.holdsSnapshot {
                try self.snapshot.open(on: reader, recordsPages: self.running.context.mayAwaitChange)
            }
            return reader.connection
        case .overlay where self.holdsSnapshot:
            throw EngineError(
                code: FailureCode.readOnly,
                message: "attempt to write a readonly database: a snapshot can only read, but this statement writes, "
                    + "or needs a session, as in a deferred transaction")
        case .overlay:
            if let writer = self.findWriter() { return writer.connection }
            if self.isOnCopy {
                let writer: Writer = try self.connectCopy()
                self.own(writer)
                return writer.connection
            }
            let generation = try self.database.beginOverlay()
            let connection = try self.connectOverlay()
            // A statement that only read when it was compiled may write when it runs.
            if self.mode == .readOnly { try connection.execute("PRAGMA query_only = ON") }
            if self.isStateless { connection.requireInsertedRow() }
            let capacity = self.configuration.statementCacheCapacity
            self.own(Writer(connection: connection, generation: generation, statementCapacity: capacity))
            return connection
        }
    }

    /// Whether the session's connection on the overlay is set up like that of any other such session.
    var sharesWriters: Bool { !self.isStateless && self.mode != .readOnly }

    /// Returns the session's connection on the overlay, or takes a spare one. Returns `nil` if there is none.
    func findWriter() -> Writer? {
        if self.overlay == nil, self.sharesWriters, !self.holdsSnapshot,
            let spare = self.database.takeWriter(isPrivate: self.isOnCopy)
        {
            self.own(spare)
        }
        return self.overlay
    }

    func own(_ writer: Writer) {
        writer.connection.progress.stopFlag = self.stopFlag
        sqlite3_set_last_insert_rowid(writer.connection.handle, self.lastInsertRowID)
        writer.connection.counts = self.counts
        self.overlay = writer
        self.database.overlayOpened(by: self.number, memory: writer.connection.lastSize)
    }

    private func openReader() throws(EngineError) -> Reader {
        if let reader = self.findReader() { return reader }
        let reader = Reader(
            connection: try self.connect(.committed),
            statementCapacity: 4 * min(self.configuration.statementCacheCapacity, 1 << 20))
        reader.connection.authorizer.isOfNewSession = self.readsNewSession
        self.reader = reader
        return reader
    }

    /// Whether a reader may answer what a statement asks about its session. The session has written nothing, and has
    /// the default settings, like each reader.
    var readsNewSession: Bool { self.holdsSnapshot && self.running.context.replacesLeader }

    /// Returns `true` if a statement that was compiled on the committed view cannot run there.
    func needsOverlay(_ statement: Statement) -> Bool {
        statement.traits.contains(.needsOverlay) && !(statement.traits.contains(.readsSession) && self.readsNewSession)
    }

    /// Opens a connection on the overlay of the session's own one, like that of a new session.
    func connectWriter() throws(EngineError) -> Writer {
        Writer(
            connection: try self.connect(.overlay), generation: self.overlay?.generation ?? 0,
            statementCapacity: self.configuration.statementCacheCapacity)
    }

    private func connectOverlay() throws(EngineError) -> Connection {
        #if PlantedDefects
            if self.configuration.defects.contains(.sharesWriter) {
                if let shared = self.database.sharedWriter.withLock({ $0.connection }) { return shared }
                let connection = try self.connect(.overlay)
                self.database.sharedWriter.withLock { $0.connection = connection }
                return connection
            }
        #endif
        return try self.connect(.overlay)
    }

    /// Returns the connection on the committed view that the session has borrowed, or borrows an idle one. Returns
    /// `nil` if there is none.
    func findReader() -> Reader? {
        if let reader = self.reader { return reader }
        let held = self.holdsSnapshot ? self.snapshot.borrow() : nil
        guard let reader = held ?? self.database.takeReader() else { return nil }
        reader.connection.progress.stopFlag = self.stopFlag
        reader.connection.authorizer.isStateless = self.isStateless
        reader.connection.authorizer.isReadOnly = self.mode == .readOnly
        reader.connection.authorizer.isOfNewSession = self.readsNewSession
        self.reader = reader
        return reader
    }

    /// Makes the connection on the committed view available to other sessions. Its statements must have ended.
    func returnReader() {
        guard let reader = self.reader.take() else { return }
        self.stopFlag.attach(nil)
        if self.holdsSnapshot, self.snapshot.takeBack(reader) { return }
        self.database.returnReader(reader)
    }

    private func connect(_ view: Connection.View) throws(EngineError) -> Connection {
        let authorizer = Authorizer(
            isStateless: self.isStateless, isReadOnly: self.mode == .readOnly,
            maximumCacheSize: self.configuration.maximumCacheSize, view: view)
        do throws(EngineError) {
            return try Connection(
                view, of: self.database.pager, authorizer: authorizer, stopFlag: self.stopFlag,
                limits: self.configuration, definitions: ConnectionDefinitions(of: self.database, view))
        } catch {
            try self.database.checkDamage()
            throw error
        }
    }

    /// Whether the overlay of the session's connection was discarded.
    var overlayIsVoid: Bool {
        guard let generation = self.overlay?.generation else { return false }
        return generation != self.database.generation
    }

    /// Closes a connection whose overlay was discarded.
    func checkOverlay() {
        if self.overlayIsVoid { self.loseOverlay(self.database.lastLoss) }
    }

    /// Closes the connection with its transaction, TEMP objects, and settings, because they may depend on changes that
    /// are lost. Unless the current operation reports the loss of the transaction, the session's next request does.
    func loseOverlay(_ loss: OverlayLoss) {
        guard let overlay = self.overlay else { return }
        self.stopFlag.attach(nil)
        if self.isInTransaction {
            self.transactionEnd = .unreported(loss.errorOfBystander)
            // The next writer of an overlay that still exists must find it unlocked.
            if !self.overlayIsVoid { overlay.connection.rollBack() }
        }
        if overlay.isIrreplaceable { self.stateLoss = loss }
        #if PlantedDefects
            if self.has(.hidesLostSession), case .noSpace = loss { self.stateLoss = nil }
        #endif
        self.dropOverlay()
        if self.holdsWriteLock {
            self.holdsWriteLock = false
            self.database.releaseWriteLock(self.number)
        }
    }

    /// Prepares the operation to continue after its overlay was discarded.
    ///
    /// - Returns: The reason if the operation has lost anything, and therefore cannot continue.
    func continueWithoutOverlay() -> OverlayLoss? {
        guard self.overlayIsVoid else { return nil }
        let (execution, wasPinned) = (self.running, self.isPinned)
        self.checkOverlay()
        // A request that has not begun finds the loss in `checkSession`.
        if case .begin = execution.stage { return nil }
        // One that has only waited for a thread to compile its statement has no view yet.
        guard execution.run.view == .overlay || wasPinned else { return nil }
        if case .awaitsWriteLock = execution.stage { self.database.releaseWriteLock(self.number) }
        let isReturningRows = if case .rows = execution.stage { true } else { false }
        if wasPinned || isReturningRows || execution.script.offset > 0 { return self.database.lastLoss }
        // The operation was only waiting for the write lock or for a thread, so it can compile its statement again.
        execution.stage = .compile
        return nil
    }

    /// Gives up the overlay connection and everything that belongs to it.
    ///
    /// - Parameter reusing: Whether another session may get the connection. No statement may be running then.
    func dropOverlay(reusing: Bool = false) {
        guard let writer = self.overlay else { return }
        let connection = writer.connection
        self.lastInsertRowID = sqlite3_last_insert_rowid(connection.handle)
        self.counts = connection.counts
        self.stateChanges += exchange(&connection.authorizer.stateChanges, with: 0)
        self.stopFlag.attach(nil)
        self.registry.forgetCompiled()
        if self.execution?.run.view == .overlay { self.execution?.run.statement = nil }
        self.overlay = nil
        self.database.overlayClosed(by: self.number)
        guard reusing, self.sharesWriters, writer.generation == self.database.generation, writer.clean() else { return }
        self.database.returnWriter(writer)
    }

    /// Gives up the overlay connection to make space for others, unless the session still needs it.
    func releaseOverlay() {
        if !self.isPinned, !self.holdsWriteLock { self.dropOverlay(reusing: self.execution == nil) }
    }

    /// Selects the view for the current statement, and returns the connection on it.
    func use(_ view: Connection.View) throws(EngineError) -> Connection {
        let connection = try self.openConnection(view)
        self.execution?.run.view = view
        return connection
    }
}

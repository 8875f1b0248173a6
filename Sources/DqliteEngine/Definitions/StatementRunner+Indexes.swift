internal import DqliteProtocol
internal import DqliteRaft
internal import DqliteSQL
internal import Synchronization

/// Keeps statements away from indexes that another version of SQLite may have built (rule 67).
extension StatementRunner {
    /// Call this just before a statement runs.
    ///
    /// - Returns: The end of the slice if the statement has to wait for the check of an index.
    func awaitIndexes(for statement: Statement, on connection: Connection) throws(EngineError) -> SliceEnd? {
        guard let indexes = connection.indexes, !indexes.areChecked, self.indexCheck == nil,
            statement.traits.isDisjoint(with: [.isPragma, .isExplain]), self.running.replacement == nil
        else { return nil }
        let rebuilds = !statement.traits.isDisjoint(with: [.isReindex, .rebuildsIndexes, .defersReindex])
        let needsNone = rebuilds || statement.traits.contains(.isTransactionControl)
        if rebuilds { indexes.mayRebuild = true }
        let progress = self.database.indexWaits.withLock { $0.progress }
        var (unchecked, needed): (IndexLedger.Roots, IndexLedger.Roots) = ([], [])
        do throws(EngineError) {
            try self.perform(on: connection) { () throws(EngineError) in
                unchecked = try indexes.unchecked(on: connection)
                guard !unchecked.isEmpty, !needsNone else { return }
                connection.refreshSchema()
                needed = self.indexes(among: unchecked, usedBy: statement, on: connection)
            }
        } catch {
            guard needsNone, error.isMalformedSchema else { throw error }
        }
        let failures = self.database.definitions.indexes.verdicts.failures
        guard !needed.isEmpty else {
            // Without a record, followers would leave the reads to the leader until a statement needs an index.
            if !connection.hasSnapshot, failures[IndexCheck.allIndexes] == nil,
                unchecked.contains(where: { failures[$0] == nil }), self.database.isLeading
            {
                self.database.beginIndexCheck()
            }
            return nil
        }
        try self.checkLeadershipForIndex()
        let now = self.database.parts.clock.now
        for root in needed.sorted() + [IndexCheck.allIndexes] {
            if let (error, retry) = failures[root], retry.map({ now < $0 }) ?? true { throw error }
        }
        if connection.hasSnapshot {
            let blocksWriters =
                connection.isWriting && self.database.indexWaits.withLock { $0.blocksWriters(waitingFor: needed) }
            guard !blocksWriters, indexes.canBeCleared(needed, on: connection, overlay: self.database.generation) else {
                throw EngineError(
                    code: FailureCode.busySnapshot,
                    message: "database is locked: the transaction began before the leader had checked an index with "
                        + "SQLite \(SQLiteVersion.running); run it again")
            }
        }
        self.releaseWriteLockUnlessWriting()
        self.running.stage = .writeLock
        return .awaitsIndexes(needed, progress: progress)
    }

    /// Throws an error if a read has used an index that became unchecked just before its snapshot opened.
    func checkIndexes(afterFirstStepOf statement: Statement, on connection: Connection) throws(EngineError) {
        guard let indexes = connection.indexes, !indexes.areChecked,
            statement.traits.isDisjoint(with: [.isPragma, .isExplain, .isTransactionControl]),
            case let unchecked = try indexes.unchecked(on: connection), !unchecked.isEmpty,
            !self.indexes(among: unchecked, usedBy: statement, on: connection).isEmpty
        else { return }
        try self.checkLeadershipForIndex()
        throw EngineError(
            code: FailureCode.busySnapshot, message: "database is locked: an index has just changed; try again")
    }

    private func checkLeadershipForIndex() throws(EngineError) {
        if self.isOnCopy { throw Self.notOnCopy }
        guard !self.database.isLeading else { return }
        // With this code, clients repeat a local read on the leader.
        throw EngineError(
            code: FailureCode.notLeader,
            message: "not leader: the statement needs an index that is not checked with SQLite "
                + "\(SQLiteVersion.running), which \(self.configuration.nodeName) has")
    }

    /// Returns the indexes that a statement or its triggers can read or change. If in doubt, returns all.
    private func indexes(
        among roots: IndexLedger.Roots, usedBy statement: Statement, on connection: Connection
    ) -> IndexLedger.Roots {
        // VACUUM gives all indexes new roots.
        if statement.traits.contains(.isVacuum) { return roots }
        // Explaining a write resets the result of `changes()`.
        let counts = connection.counts
        defer { connection.counts = counts }
        var text = statement.sql
        let sql = text.withUTF8 { bytes in
            String(decoding: bytes[SQLText.firstToken(in: UnsafeRawBufferPointer(bytes))...], as: UTF8.self)
        }
        guard let program = Statement.ofEngine("EXPLAIN " + sql, on: connection) else { return roots }
        // The values of the parameters decide whether SQLite uses a partial index.
        var parameters = self.running.script.parameters
        _ = try? program.bind(&parameters, available: self.running.script.parameterCount)
        guard let used = Bytecode.trees(usedBy: program, on: connection) else { return roots }
        // With a query of no table, a client opens the snapshot for a closure that cannot move to the leader once it
        // has started, and that may need any index (rule 82).
        if used.isEmpty, self.holdsSnapshot, !self.database.isLeading { return roots }
        return used.intersection(roots)
    }
}

internal import CReplicaPager
internal import DqliteProtocol
package import DqliteRaft
internal import DqliteWire
internal import Synchronization

/// Replaces one damaged database while the others continue (rule 45). The repair of a database calls these methods one
/// at a time, and begins with ``closeDamaged(_:)``.
extension Engine {
    /// Returns the problem of a database, or `nil` if it is not known to be damaged.
    package func problem(of key: DatabaseKey) -> String? { self.parts.damaged[key]?.problem }

    /// Throws if the engine is closed or has not recovered yet.
    package func checkOpen() throws(EngineError) {
        try self.state.withLock { state throws(EngineError) in try Self.checkOpen(state) }
    }

    /// Closes the sessions and the file of a damaged database.
    ///
    /// - Returns: The index after which the log keeps all entries of the database, so that a copy may start there or
    ///   later. Returns `nil` if the database is still in use; call this again then.
    package func closeDamaged(_ key: DatabaseKey) throws(EngineError) -> LogIndex? {
        let (database, sessions) = try self.state.withLock { state throws(EngineError) in
            try Self.checkOpen(state)
            let database = state.databases[key]?.database
            return (database, state.sessions.values.filter { $0.database === database })
        }
        if let database, let problem = self.problem(of: key) {
            database.setDamaged(problem)
            database.doomOverlay(.leadershipLost)
            for session in sessions { session.closeBecauseDamaged() }
        }
        return self.state.withLock { state in
            guard self.closeUnused(key, &state) else { return nil }
            let done = state.checkpoints[key]?.done ?? .zero
            self.parts.damaged.change(key) { if $0.deletion ?? .zero <= done { $0.deletion = nil } }
            return done > .zero ? done : self.savedIndex(&state)
        }
    }

    private func closeUnused(_ key: DatabaseKey, _ state: inout State) -> Bool {
        guard let open = state.databases[key] else { return true }
        let database = open.database
        // The lane still has to tell the other nodes that a commit group in parts is abandoned.
        guard open.sessions == 0, database !== state.applying, !database.isUnsettled,
            database.state.withLock({ $0.unfinishedTerm == nil })
        else { return false }
        let (needed, newest, progress) = database.state.withLock {
            ($0.oldestNeeded, $0.newestEntry, $0.checkpoint.progress)
        }
        if let needed {
            self.parts.damaged.change(key) { damage in
                for index in [needed, max(needed, newest, database.newestPart)] { damage.skip(index) }
            }
        }
        guard database.close() else { return false }
        state.databases[key] = nil
        state.appliedIndex = max(state.appliedIndex, newest)
        if progress.intent > .zero { state.record(progress, of: key) }
        return true
    }

    /// Returns the newest skipped entry that deletes a damaged database, or `nil` if there is none.
    package func skippedDeletion(of key: DatabaseKey) -> LogIndex? { self.parts.damaged[key]?.deletion }

    /// Whether a client waits for this leader to delete a damaged database.
    package var isDeletingDamagedDatabase: Bool { self.parts.damaged.isDeleting }

    /// Records whether no member that responds has a good copy. The leader then reports SQLITE_CORRUPT to clients, and
    /// lets them delete or replace the database.
    package func setUnavailable(_ isUnavailable: Bool, _ key: DatabaseKey) {
        self.parts.damaged.change(key) { $0.isUnavailable = isUnavailable && $0.deletion == nil }
    }

    /// Lets the log remove the entries that a closed database lacks, up to an applied and durable one.
    ///
    /// - Parameter save: Durably replaces the checkpoint record. Without the new record, a restart could take the file
    ///   for current.
    /// - Returns: `false` if the database keeps no such entries in the log.
    package func dropEntries(
        of key: DatabaseKey, through index: LogIndex, save: (CheckpointProgress) throws -> Void
    ) throws -> Bool {
        guard let damage = self.parts.damaged[key], damage.deletion == nil,
            let skipped = damage.skipped, skipped.lowerBound <= index
        else { return false }
        // A copy needs only the entries of this database, so a member that was down since then still has a good one.
        let index = min(index, skipped.upperBound)
        try self.changeFiles { try save(.lost(at: index)) }
        self.state.withLock { $0.record(.lost(at: index), of: key) }
        self.parts.damaged.change(key) { damage in
            damage.skipped = damage.skipped.flatMap { $0.upperBound > index ? index.next...$0.upperBound : nil }
        }
        self.releaseEntries()
        return true
    }

    /// Replaces the file of a closed database with a verified copy. Blocks on disk I/O.
    ///
    /// - Parameters:
    ///   - progress: The state of the copy. The entries up to its intent must be applied and durable.
    ///   - save: Durably replaces the checkpoint record.
    ///   - move: Durably replaces the file.
    package func restore(
        _ key: DatabaseKey, _ progress: CheckpointProgress, save: () throws -> Void, move: () throws -> Void
    ) throws -> RestoredDatabase {
        try self.changeFiles {
            try self.checkOpen()
            self.skip(progress.intent)
            try save()
            self.state.withLock { $0.record(progress, of: key) }
            try move()
            let database = try self.openDatabase(key, exists: true, checkpoint: progress)
            try self.state.withLock { state in
                guard state.closeReason == nil else {
                    _ = database.close()
                    return try Self.checkOpen(state)
                }
                state.databases[key] = OpenDatabase(database: database, lastUse: state.uses, isRestoring: true)
            }
            return RestoredDatabase(database, in: self)
        }
    }

    /// Runs `body`, unless the engine is closed. A snapshot cannot replace the files or the log meanwhile.
    private func changeFiles<Value>(_ body: () throws -> Value) throws -> Value {
        var result: Result<Value, any Error>?
        try self.parts.checkpointGate.pass { () throws(ReplicationFailure) in result = Result(catching: body) }
        return try result!.get()
    }

    // MARK: Databases without a good copy

    /// Deletes a database of which no good copy is left. An ordinary deletion would read its pages, so this method
    /// proposes the resulting blank page itself. `completion` is called when this node has tried to repair the database
    /// from that entry.
    ///
    /// - Returns: `false` if the database is not in that state, or if this node is not the leader.
    func deleteIfUnavailable(_ text: String, completion: @escaping @Sendable (Result<Void, EngineError>) -> Void)
        -> Bool
    {
        guard let name = try? DatabaseName(text), name.mode != .readOnly, let term = self.state.withLock({ $0.term })
        else { return false }
        let (key, damaged) = (DatabaseKey(name.file), self.parts.damaged)
        let isUnavailable = damaged.change(key) { damage in
            if damage.isUnavailable { damage.proposedDeletions += 1 }
            return damage.isUnavailable
        }
        guard isUnavailable == true else { return false }
        @Sendable func fail(_ error: EngineError) {
            damaged.change(key) { $0.proposedDeletions -= 1 }
            self.clock.perform { completion(.failure(error)) }
        }
        let job = DatabaseJob {
            let command = FramesCommand.deletion(of: key.name, schemaVersion: self.configuration.newSchemaVersion())
            do throws(ProposalRejection) {
                try self.parts.replicator.propose(command, demand: SpaceDemand(), term: term) { result in
                    switch result {
                    case .failure(let failure): fail(OverlayLoss(failure).error(outcome: .unknown))
                    case .success(let index):
                        damaged.change(key) { damage in
                            damage.skip(index, deletes: true)
                            damage.proposedDeletions -= 1
                            damage.waiters.append { completion(.success(())) }
                        }
                        self.skip(index)
                        if self.state.withLock({ $0.closeReason != nil }) { self.endWaitsForRepair(of: key) }
                    }
                }
            } catch {
                fail(OverlayLoss(error).error(outcome: .notCommitted))
            }
        }
        if !self.pool.submit(job, isOptional: true) { fail(EngineError(StopReason.overloaded)) }
        return true
    }

    /// Completes the deletions that wait for a repair, because it has failed.
    package func endWaitsForRepair(of key: DatabaseKey) {
        for waiter in self.parts.damaged.change(key, { exchange(&$0.waiters, with: []) }) ?? [] {
            self.clock.perform(waiter)
        }
    }
}

extension Database {
    /// The index of the newest part of an unfinished group, or zero if there is none.
    fileprivate var newestPart: LogIndex { self.state.withLock { $0.parts?.last ?? .zero } }
}

extension FramesCommand {
    /// Encodes a command that leaves a database empty, whatever it contains.
    fileprivate static func deletion(of database: String, schemaVersion: Int32) -> [UInt8] {
        var page = DatabaseFile.blankPage
        // Open connections recognize the change of the schema by its version.
        withUnsafeBytes(of: schemaVersion.bigEndian) { page.replaceSubrange(40..<44, with: $0) }
        let command = FramesCommand(
            name: database, isCommit: true, pageCount: 1, pageSize: UInt32(RP_PAGE_SIZE), pageNumbers: [1], pages: page)
        guard let bytes = try? command.dqliteBytes() else { preconditionFailure("a database name contains no NUL") }
        return bytes
    }
}

internal import DqliteProtocol
package import DqliteRaft
internal import Synchronization

/// Applies committed entries. All nodes apply the same ones, so an entry that fails must not stop the node.
extension Engine {
    /// Applies a committed entry. Pass the entries in log order, one at a time, but omit those that the completion of a
    /// proposal applies. Entries that were applied before are skipped. Waits while disk space or memory is lacking.
    ///
    /// - Throws: An error if this version does not support the entry or cannot apply it. After an error, apply no later
    ///   entry.
    package func apply(_ command: [UInt8], at index: LogIndex) throws(EngineError) {
        try self.apply(Entry(index: index, term: .zero, kind: .command, data: command))
    }

    /// Applies a committed entry of any kind. Only commands change databases.
    package func apply(_ entry: Entry) throws(EngineError) {
        while let obstacle = try self.attempt(entry) {
            guard obstacle.database != nil, self.state.withLock({ $0.closeReason == nil }) else { throw obstacle.error }
            obstacle.wait()
        }
    }

    /// Applies a committed entry of any kind, unless it would have to wait.
    ///
    /// - Returns: The reason why the entry has to be passed again, or `nil` if it is applied.
    /// - Throws: SQLITE_MISUSE (21) if the caller has broken the order of entries and leadership changes.
    package func attempt(_ entry: Entry) throws(EngineError) -> Obstacle? {
        guard entry.kind == .command else {
            if entry.kind == .barrier {
                for database in self.openDatabases { database.discardParts() }
                self.parts.changes?.began(entry.term, at: entry.index)
            }
            self.skip(entry.index)
            return nil
        }
        let result = entry.data.withUnsafeBytes { bytes in
            Result { () throws(EngineError) in try self.attempt(bytes, at: entry.index) }
        }
        let obstacle: Obstacle?
        do throws(EngineError) {
            obstacle = try result.get()
        } catch {
            guard error.code != FailureCode.misuse else { throw error }
            obstacle = Obstacle(error: error)
        }
        if let obstacle { self.freeResources(for: obstacle) } else { self.skip(entry.index) }
        return obstacle
    }

    private func attempt(_ command: UnsafeRawBufferPointer, at index: LogIndex) throws(EngineError) -> Obstacle? {
        let frames: FramesView
        do {
            frames = try FramesView(command)
        } catch {
            // The entry has matched its checksum, so it is not damaged.
            throw EngineError(
                code: FailureCode.unsupportedFormat,
                message: "entry \(index) was written by a newer version, and cannot be read: \(error)")
        }
        let name = try DatabaseName(entry: frames.database, at: index).file
        self.parts.receipts.begin(after: index.previous)
        defer { self.state.withLock { $0.applying = nil } }
        do throws(EngineError) {
            let database = try self.state.withLock { state throws(EngineError) in
                let database = try self.database(named: name, isNeeded: true, &state)
                state.applying = database
                database.noteUse()
                self.countGrowth(command.count, &state)
                return database
            }
            if database.state.withLock({ $0.unapplied != nil }) { return database.retryUnapplied() }
            if let obstacle = try database.apply(frames, at: index) { return obstacle }
        } catch {
            let key = DatabaseKey(name)
            let isSaved = self.state.withLock { index <= $0.progress(of: key)?.done ?? .zero }
            guard self.parts.damaged.skips(isSaved ? nil : index, of: key, deletes: frames.leavesBlank) else {
                throw error
            }
        }
        // Keep the receipts even if the file already had the pages.
        if let receipts = frames.receipts { self.parts.receipts.add(Array(receipts), of: DatabaseKey(name), at: index) }
        return nil
    }

    /// Frees memory and file descriptors that other databases hold. A file can be closed only after its checkpoint.
    private func freeResources(for obstacle: Obstacle) {
        guard [FailureCode.outOfMemory, FailureCode.cannotOpen].contains(obstacle.error.code) else { return }
        self.state.withLock { state in
            for key in state.databases.keys.sorted() { _ = Self.closeIfComplete(key, &state) }
        }
        for database in self.openDatabases where database.state.withLock({ $0.checkpoint.oldestUnsaved != nil }) {
            database.forceCheckpoint()
        }
    }

    /// Returns `true` if the last completion of a proposal could not apply its committed entry. Pass that entry to
    /// ``attempt(_:)`` before any other.
    package func takeUnappliedGroup() -> Bool { self.parts.unappliedGroup.exists.exchange(false, ordering: .acquiring) }

    /// The index up to which all entries are known to be applied.
    package var appliedIndex: LogIndex { self.state.withLock { $0.appliedIndex } }

    /// The name of a database whose last checkpoint has failed, or `nil` if there is none.
    package var failingCheckpoint: String? {
        self.openDatabases.filter { $0.state.withLock { $0.checkpoint.isFailing } }.map(\.name).min()
    }
}

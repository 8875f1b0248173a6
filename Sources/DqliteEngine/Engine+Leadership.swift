package import DqliteRaft
internal import DqliteThreads
internal import Synchronization

/// Begins, transfers, and ends the leadership of an engine.
extension Engine {
    /// Lets sessions write, because this node is the leader. Call this after the first entry of `term` is committed and
    /// applied.
    package func lead(in term: Term) {
        // Do this first, so that no write of an earlier term runs on an overlay of this one.
        self.parts.writeSessions.withLock { $0 = WriteSessions(term: term, count: self.configuration.sessionsPerTerm) }
        let databases = self.state.withLock { state in
            state.term = term
            self.parts.changes?.began(term, at: state.appliedIndex)
            self.parts.damaged.isLeader.store(true, ordering: .relaxed)
            return state.databasesByName
        }
        for database in databases {
            database.discardParts()
            database.lead(in: term)
        }
    }

    /// Discards open transactions and everything that was not proposed. Call this when the node loses leadership,
    /// before applying any entry from another leader.
    package func stepDown() {
        self.parts.writeSessions.withLock { $0 = WriteSessions() }
        let databases = self.state.withLock { state in
            state.term = nil
            self.parts.damaged.isLeader.store(false, ordering: .relaxed)
            return state.databasesByName
        }
        for database in databases { database.stepDown() }
    }

    /// Prepares a leadership transfer (rule 30). Stops admitting transactions, gives open ones at least a quarter of
    /// `limit` to end, rolls back the others, and waits until everything that was committed on overlays is applied.
    /// After the transfer, call ``stepDown()``, or ``resumeWrites()`` if it failed. Do not call this on a thread of the
    /// engine.
    ///
    /// - Returns: `true` if all writes finished in time.
    package func pause(atMost limit: Duration) -> Bool {
        let start = Instant.now
        // A deferred transaction can wait for the write lock behind others, so the lane must still run those.
        for database in self.openDatabases { database.closeAdmission() }
        _ = self.wait(until: start + limit / 4) { !$0.hasAdmittedTransaction }
        for database in self.openDatabases where database.hasAdmittedWaiter {
            database.abortHolder(after: limit / 4)
        }
        _ = self.wait(until: start + limit) { !$0.hasAdmittedWaiter }
        let middle = Instant.now
        for database in self.openDatabases { database.pause() }
        _ = self.wait(until: middle + limit / 4) { !$0.hasActiveWriter }
        self.beginPause()
        return self.wait(until: middle + limit, for: \.isIdle)
    }

    /// Returns `true` if a condition holds for each database before `end`.
    private func wait(until end: Instant, for condition: (Database) -> Bool) -> Bool {
        self.openDatabases.allSatisfy { database in
            database.settled.withLock {
                while !condition(database) {
                    guard Instant.now < end else { return false }
                    // Wait only briefly, because neither the lane nor a session signals when it becomes idle.
                    _ = database.settled.wait(atMost: .milliseconds(2))
                }
                return true
            }
        }
    }

    /// Does the same as ``pause(atMost:)``, but does not wait. ``isIdle`` becomes `true` when all writes have ended.
    package func beginPause() {
        for database in self.openDatabases {
            database.pause()
            database.abortTransactions()
        }
    }

    /// Whether all admitted transactions are committed and applied.
    package var isIdle: Bool { self.openDatabases.allSatisfy(\.isIdle) }

    var openDatabases: [Database] { self.state.withLock { $0.databasesByName } }

    /// Admits transactions again.
    package func resumeWrites() { for database in self.openDatabases { database.resumeWrites() } }
}

extension Engine.State {
    /// The open databases in a fixed order, so that a seed of the simulator always produces the same run.
    fileprivate var databasesByName: [Database] {
        self.databases.filter { !$0.value.isRestoring }.sorted { $0.key < $1.key }.map(\.value.database)
    }
}

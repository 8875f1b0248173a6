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

    /// How long a call may take, and still not notice a planned transfer or stop (rule 30).
    package static let grace = Duration.seconds(2)

    /// Prepares a leadership transfer (rule 30). Stops admitting transactions, lets open ones end, rolls back the
    /// others, and waits until everything that was committed on overlays is applied. After the transfer, call
    /// ``stepDown()``, or ``resumeWrites()`` if it failed. Do not call this on a thread of the engine.
    ///
    /// - Parameters:
    ///   - grace: Each transaction gets at least this time. Waiting for all of them takes at most twice as long.
    ///   - limit: The further time for the writes that have committed.
    /// - Returns: `true` if all writes finished in time.
    package func pause(grace: Duration, atMost limit: Duration) -> Bool {
        self.awaitTransactions(grace: grace)
        self.beginPause()
        return self.wait(until: .now + limit) { !$0.isIdle }
    }

    /// Prepares a planned stop. Holds back new transactions, refuses new snapshots, and waits for the open ones as
    /// ``pause(grace:atMost:)`` does. Call ``refuseTransactions()`` when the node refuses new requests.
    package func prepareToStop(grace: Duration) {
        let end: Instant = .now + grace * 1.5
        self.parts.refusesSnapshots.withLock { $0 = true }
        self.awaitTransactions(grace: grace)
        _ = self.wait(until: end) { $0.hasSnapshot(usedWithin: grace) }
    }

    /// Fails each BEGIN that is held back, or that comes later. Single statements run.
    package func refuseTransactions() { for database in self.openDatabases { database.releaseAdmission(to: .ended) } }

    /// Holds back new transactions, and waits for those that were used within `grace`. One that has been idle for
    /// longer, such as a forgotten session of an ORM, may never continue.
    private func awaitTransactions(grace: Duration) {
        let start = Instant.now
        _ = self.wait(until: start + grace) { database in
            database.restrictAdmission(to: .writers)
            database.abortHolder(after: grace, onlyIfIdle: true)
            return database.hasDeferredTransaction(usedWithin: grace)
        }
        let middle = Instant.now
        _ = self.wait(until: start + grace * 1.5) { database in
            database.restrictAdmission(to: .closed)
            database.abortHolder(after: grace, onlyIfIdle: Instant.now < start + grace)
            return database.hasTransaction(usedWithin: grace)
        }
        // A writer may have begun just before the middle.
        _ = self.wait(until: middle + grace) { $0.lockAge ?? grace < grace }
    }

    /// Returns `true` if no database is busy at some moment before `end`.
    ///
    /// - Parameter isBusy: Called for each database in each round.
    private func wait(until end: Instant, while isBusy: (Database) -> Bool) -> Bool {
        while true {
            guard let busy = self.openDatabases.filter(isBusy).first else { return true }
            guard Instant.now < end else { return false }
            // Wait only briefly, because neither the lane nor a session signals when it becomes idle.
            busy.settled.withLock { _ = busy.settled.wait(atMost: .milliseconds(2)) }
        }
    }

    /// Does the same as ``pause(grace:atMost:)``, but does not wait. ``isIdle`` shows when all writes have ended.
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

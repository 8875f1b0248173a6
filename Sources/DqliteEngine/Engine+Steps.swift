package import DqliteRaft
internal import Synchronization

/// The threads of an engine, by purpose.
package enum EngineThreads: Int, CaseIterable, Sendable { case readers, lanes, checkpoints }

/// Runs an engine without threads, for simulations. The caller runs its jobs and sets its time; see
/// ``EngineConfiguration/time``.
extension Engine {
    /// Returns the next job for `threads`, which the caller has to run, or `nil` if there is none.
    package func takeJob(_ threads: EngineThreads) -> (() -> Void)? {
        let pool =
            switch threads {
            case .readers: self.pool
            case .lanes: self.lanePool
            case .checkpoints: self.checkpointPool
            }
        return pool.takeJob().map { job in { job.runJob() } }
    }

    /// The time at which to call ``ring()``, or `nil` if nothing is scheduled.
    package var nextAlarm: MonotonicInstant? { self.clock.next }

    /// Runs the waiting tasks, and fires the alarms that are due.
    package func ring() { self.clock.ring() }

    /// Releases all resources without changing any file, as if the process had crashed. Call this while no job is
    /// running, and after releasing the completions of all proposals.
    package func abandon() {
        self.stepDown()
        for session in self.openSessions { session.close {} }
        var isBusy = true
        while isBusy {
            isBusy = false
            for threads in [EngineThreads.readers, .lanes] {
                while let job = self.takeJob(threads) {
                    job()
                    isBusy = true
                }
            }
        }
        self.ring()
        let isClosed = self.closeDatabases()
        precondition(isClosed, "a database of an abandoned engine is still in use")
        // Drop the remaining jobs, which keep the engine alive.
        for threads in EngineThreads.allCases { while self.takeJob(threads) != nil {} }
    }

    /// Returns all pages of a database's committed view. Unlike a copy, this needs no disk space.
    package func content(of key: DatabaseKey) throws(EngineError) -> [UInt8] {
        let database = try self.beginUse(of: key)
        defer { self.endUse(of: database) }
        var content: [UInt8] = []
        try PageSnapshot(of: database).read { content += $0 }
        return content
    }
}

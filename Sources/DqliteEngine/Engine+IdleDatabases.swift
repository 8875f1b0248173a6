internal import CReplicaPager
internal import DqliteRaft
internal import Synchronization

/// Keeps the connections and files of the most recently used databases, within one budget for the node (rule 80).
///
/// A request only marks its database as used. A sweep sorts the open databases once a second, or when an eighth of
/// their limit has been opened.
extension Engine {
    /// The number of databases that stay open however long they are idle.
    static let lastingCount: Int = 16
    private static let idleLimit: Duration = .seconds(60)
    /// The memory of an open file with both its views, but without pages or connections, in bytes.
    private static let fileMemory: Int = 320 << 10

    /// Notes that a database has been opened.
    func countOpening(_ state: inout State) {
        state.openings += 1
        let isUrgent = state.openings == self.configuration.maximumIdleDatabases / 8 + 1
        self.parts.sweeper.request(atOnce: isUrgent)
    }

    func sweep() {
        let now: Instant = self.clock.now
        let open: [OpenDatabase] = self.state.withLock { state in
            state.openings = 0
            guard state.closeReason == nil, state.databases.count > 1 else { return [] }
            for position in state.databases.values.indices
            where state.databases.values[position].database.wasUsed.exchange(false, ordering: .relaxed) {
                (state.databases.values[position].lastSeen, state.databases.values[position].isSurplus) = (now, false)
            }
            return state.databases.values.filter { !$0.isRestoring }
        }
        var (memory, isUnfinished): (Int, Bool) = (0, false)
        let order = open.sorted {
            ($0.lastSeen?.nanoseconds ?? 0, $0.lastUse) > ($1.lastSeen?.nanoseconds ?? 0, $1.lastUse)
        }
        // The limits for each database suffice for one of them.
        for (position, entry) in order.enumerated().dropFirst() {
            let (database, idleTime) = (entry.database, entry.lastSeen.map { now - $0 } ?? Self.idleLimit)
            // The pages of a busy database have their own limits.
            let pages = idleTime > Sweeper.interval ? database.pager.statistics.memory : 0
            let (size, mayExpire) = (Self.fileMemory + database.idleMemory + pages, position >= Self.lastingCount)
            let isUnwanted = memory + size > self.configuration.idleMemory || mayExpire && idleTime >= Self.idleLimit
            if !isUnwanted { memory += size }
            if isUnwanted || entry.isSurplus || position >= self.configuration.maximumIdleDatabases {
                if self.evict(database) { isUnfinished = true } else if isUnwanted { database.closeIdleConnections() }
            } else if mayExpire {
                isUnfinished = true
            }
        }
        if isUnfinished { self.parts.sweeper.request() }
    }

    /// Closes a database after its checkpoint, unless a client keeps it open. Returns `true` if that is still to come.
    private func evict(_ database: Database) -> Bool {
        let key = DatabaseKey(database.name)
        var retired: [EngineSession] = []
        defer { for session in retired { session.close {} } }
        let remains = self.state.withLock { state -> Bool in
            guard state.closeReason == nil, let open = state.databases[key], open.database === database,
                !database.wasUsed.load(ordering: .relaxed), Self.retire(open, in: state, into: &retired)
            else { return false }
            state.databases[key]?.isSurplus = true
            self.closeIfUnwanted(key, &state)
            return state.databases[key] != nil
        }
        guard remains else { return false }
        database.closeIdleConnections()
        let (isBroken, isDue) = database.state.withLock {
            ($0.checkpoint.isBroken, !$0.checkpoint.isFailing && !$0.checkpoint.isScheduled)
        }
        if isDue, !isBroken { database.hastenCheckpoint() }
        return !isBroken
    }
}

/// Runs the sweeps of an engine, one at a time.
final class Sweeper: AlarmTarget, Job {
    static let interval: Duration = .seconds(1)

    let work: Mutex<@Sendable () -> Void> = Mutex({})
    private let hasAlarm: Atomic<Bool> = Atomic(false)
    private let isSubmitted: Atomic<Bool> = Atomic(false)
    private let clock: AlarmClock
    private let pool: WorkerPool

    init(clock: AlarmClock, pool: WorkerPool) { (self.clock, self.pool) = (clock, pool) }

    func request(atOnce: Bool = false) {
        if atOnce {
            if !self.isSubmitted.exchange(true, ordering: .relaxed) { _ = self.pool.submit(self, isOptional: false) }
        } else if !self.hasAlarm.exchange(true, ordering: .relaxed) {
            self.clock.schedule(self, at: self.clock.now + Self.interval)
        }
    }

    func alarm(for _: UInt64?, now _: Instant) {
        self.hasAlarm.store(false, ordering: .relaxed)
        self.request(atOnce: true)
    }

    func runJob() {
        self.work.withLock { work in
            self.isSubmitted.store(false, ordering: .relaxed)
            work()
        }
    }
}

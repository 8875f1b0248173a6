internal import CReplicaPager
internal import DqliteRaft
internal import Synchronization

/// Keeps the connections and files of the most recently used databases, within one budget for the node (rule 80).
///
/// A request only marks its database as used. A sweep sorts the open databases once a second, or when an eighth of
/// their limit has been opened, or an eighth of their budget has been applied.
extension Engine {
    /// The number of databases that stay open however long they are idle.
    static let lastingCount = 16
    private static let idleLimit: Duration = .seconds(60)
    /// The memory of an open file without its tables, pages, and connections, in bytes.
    private static let fileMemory = 12 << 10
    /// The most that the tables of a recently used database count, so that its size alone does not close it.
    private static let recentTableMemory = 320 << 10
    /// The number of databases that a sweep closes each time it holds the engine's lock. Many threads can open a
    /// database each while the sweep waits for that lock, so closing only one at a time would not keep up.
    private static let evictionsPerLock = 32

    /// A database that should close, and whether it loses its idle connections even if a client keeps it open.
    private typealias Surplus = (database: Database, losesConnections: Bool)

    /// Notes that a database has been opened.
    func countOpening(_ state: inout State) {
        state.openings += 1
        let isUrgent = state.openings == self.configuration.maximumIdleDatabases / 8 + 1
        self.parts.sweeper.request(atOnce: isUrgent)
    }

    /// Notes the size of an entry that is being applied.
    func countGrowth(_ size: Int, _ state: inout State) {
        state.growth += size
        if state.growth > self.configuration.idleMemory / 8 { self.parts.sweeper.request(atOnce: true) }
    }

    func sweep() {
        let (now, limits): (Instant, EngineConfiguration) = (self.clock.now, self.configuration)
        let order: [OpenDatabase] = self.databasesByUse(now: now)
        // The node has a descriptor for each of `maximumDatabases`.
        let restLimit: Int = min(limits.maximumIdleDatabases + limits.maximumRestingDatabases, limits.maximumDatabases)
        let tired: [Database] = order.prefix(restLimit).dropFirst(limits.maximumIdleDatabases)
            .filter { !$0.isResting && !$0.isSurplus && $0.database.hasUnsavedPages }.map(\.database)
        for start in stride(from: 0, to: tired.count, by: Self.evictionsPerLock) {
            self.putToRest(tired[start...].prefix(Self.evictionsPerLock))
        }
        var (memory, isUnfinished, surplus): (Int, Bool, [Surplus]) = (0, false, [])
        // Skip the most recently used database, because the limits for a single database already bound its memory.
        for (position, entry) in order.enumerated().dropFirst() {
            let (database, idleTime) = (entry.database, entry.lastSeen.map { now - $0 } ?? Self.idleLimit)
            let statistics: rp_statistics = database.pager.statistics
            let isRecent: Bool = position < limits.maximumIdleDatabases
            // The pages of a busy database have their own limits.
            let isBusy: Bool = idleTime <= Sweeper.interval && (isRecent || entry.sessions > 0)
            let pages: Int = isBusy ? 0 : statistics.memory
            let tables: Int = min(Int(statistics.table_size), isRecent ? Self.recentTableMemory : .max)
            let size: Int = Self.fileMemory + tables + database.idleMemory + pages
            let mayExpire: Bool = position >= Self.lastingCount
            let isUnwanted = memory + size > limits.idleMemory || mayExpire && idleTime >= Self.idleLimit
            if !isUnwanted { memory += size }
            let mayStay: Bool = isRecent || position < restLimit && statistics.unsavedFrames > 0
            if isUnwanted || entry.isSurplus || !mayStay {
                surplus.append((database, losesConnections: isUnwanted))
            } else if mayExpire || !isRecent {
                isUnfinished = true
            }
        }
        self.parts.sweeper.lacksRoom.store(surplus.contains { $0.database.hasUnsavedPages }, ordering: .relaxed)
        for start in stride(from: 0, to: surplus.count, by: Self.evictionsPerLock) {
            isUnfinished = self.evict(surplus[start...].prefix(Self.evictionsPerLock)) || isUnfinished
        }
        if isUnfinished { self.parts.sweeper.request() }
    }

    /// Notes which databases were used since the last sweep, and returns all, the most recently used first.
    private func databasesByUse(now: Instant) -> [OpenDatabase] {
        let open: [OpenDatabase] = self.state.withLock { state in
            state.openings = 0
            state.growth = 0
            guard state.closeReason == nil, state.databases.count > 1 else { return [] }
            for position in state.databases.values.indices
            where state.databases.values[position].database.wasUsed.exchange(false, ordering: .relaxed) {
                state.databases.values[position].lastSeen = now
                state.databases.values[position].isSurplus = false
                state.databases.values[position].isResting = false
            }
            return state.databases.values.filter { !$0.isRestoring }
        }
        return open.sorted { ($0.lastSeen?.nanoseconds ?? 0, $0.lastUse) > ($1.lastSeen?.nanoseconds ?? 0, $1.lastUse) }
    }

    /// Lets databases *rest*, unless clients keep them open: they free everything but the pages that their files lack.
    /// If a database still has idle sessions, this closes them, and the next sweep frees the memory.
    private func putToRest(_ databases: ArraySlice<Database>) {
        var retired: [EngineSession] = []
        let unused: [Database] = self.state.withLock { state in
            databases.filter { database in
                let key = DatabaseKey(database.name)
                guard state.closeReason == nil, let open = state.databases[key], open.database === database,
                    database !== state.applying, Self.retire(open, in: state, into: &retired)
                else { return false }
                if open.sessions == 0, database.rest() { state.databases[key]?.isResting = true }
                return true
            }
        }
        for session in retired { session.close {} }
        for database in unused { database.closeIdleConnections() }
    }

    /// Closes databases after their checkpoints, unless clients keep them open. Returns `true` if that is still to come
    /// for any of them.
    private func evict(_ surplus: ArraySlice<Surplus>) -> Bool {
        var retired: [EngineSession] = []
        defer { for session in retired { session.close {} } }
        let areLeaving: [Bool] = self.state.withLock { state in
            surplus.map { self.beginClosing($0.database, &state, retiring: &retired) }
        }
        var isUnfinished = false
        for ((database, losesConnections), isLeaving) in zip(surplus, areLeaving) {
            if isLeaving || losesConnections { database.closeIdleConnections() }
            guard isLeaving else { continue }
            let (isBroken, isDue) = database.state.withLock {
                ($0.checkpoint.isBroken, !$0.checkpoint.isFailing && !$0.checkpoint.isScheduled)
            }
            if isDue, !isBroken { database.hastenCheckpoint() }
            if !isBroken { isUnfinished = true }
        }
        return isUnfinished
    }

    /// Closes an unused database. Returns `true` if it has to wait for its checkpoint or for the retired sessions.
    private func beginClosing(_ database: Database, _ state: inout State, retiring retired: inout [EngineSession])
        -> Bool
    {
        let key = DatabaseKey(database.name)
        guard state.closeReason == nil, let open = state.databases[key], open.database === database,
            !database.wasUsed.load(ordering: .relaxed), Self.retire(open, in: state, into: &retired)
        else { return false }
        state.databases[key]?.isSurplus = true
        self.closeIfUnwanted(key, &state)
        return state.databases[key] != nil
    }
}

extension Database {
    fileprivate var hasUnsavedPages: Bool { self.state.withLock { $0.checkpoint.oldestUnsaved != nil } }
}

/// Runs the sweeps of an engine, one at a time.
final class Sweeper: AlarmTarget, Job {
    static let interval: Duration = .seconds(1)

    let work: Mutex<@Sendable () -> Void> = Mutex({})
    /// Whether the last sweep has found no room for a database with unsaved pages.
    let lacksRoom: Atomic<Bool> = Atomic(false)
    private let hasAlarm: Atomic<Bool> = Atomic(false)
    private let isSubmitted: Atomic<Bool> = Atomic(false)
    private let clock: AlarmClock
    private let pool: WorkerPool

    init(clock: AlarmClock, pool: WorkerPool) {
        self.clock = clock
        self.pool = pool
    }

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

internal import DequeModule
internal import DqliteRaft

/// The client and the database for which a job runs.
struct JobOwner: Equatable, Sendable {
    var connection: ObjectIdentifier
    var database: ObjectIdentifier
}

/// Jobs that wait for a limited number of threads, which their owners share.
///
/// A connection may use another thread only if it uses fewer than are free. One connection therefore gets at most half
/// of the threads, the next one at most half of the rest, and so on. All connections to a database together get three
/// quarters. Some threads of each database are reserved for connections that use none. Connections with waiting jobs
/// alternate.
///
/// Many connections together can still occupy all threads for a long time. ``jobToStop(for:now:)`` then finds a job
/// that has to end.
struct FairQueue<Element> {
    /// A job that uses a thread.
    struct Running {
        var element: Element
        var owner: JobOwner
        fileprivate var number: UInt64
        fileprivate var start: Instant
        /// Whether ``FairQueue/jobToStop(for:now:)`` has returned the job.
        fileprivate var mustEnd = false
    }

    private let threads: Int
    /// The maximum number of threads for a database, or `nil` if only connections share the threads.
    private let threadsOfDatabase: Int?
    private let reservedThreads: Int
    private let maximumTime: Duration
    private var lines: [ObjectIdentifier: Deque<(element: Element, database: ObjectIdentifier)>] = [:]
    /// The connections with waiting jobs, in the order in which they are served.
    private var rotation = Deque<ObjectIdentifier>()
    private var running: [Running] = []
    private var lastNumber: UInt64 = 0
    /// The numbers of threads that each connection and each database uses.
    private var used: [ObjectIdentifier: Int] = [:]
    /// The number of waiting jobs.
    private(set) var count = 0

    /// - Parameters:
    ///   - threads: The maximum number of threads for these jobs.
    ///   - maximumTime: The total time that the running jobs of a connection may have used their threads while others
    ///     wait for one.
    ///   - reservesThreadsOfDatabase: Whether the connections to a database leave threads for other databases.
    init(threads: Int, maximumTime: Duration = .zero, reservesThreadsOfDatabase: Bool = true) {
        self.threads = max(1, threads)
        self.threadsOfDatabase = reservesThreadsOfDatabase ? self.threads - self.threads / 4 : nil
        self.reservedThreads = self.threads / 8
        self.maximumTime = maximumTime
    }

    mutating func append(_ element: Element, for owner: JobOwner) {
        if self.lines[owner.connection] == nil { self.rotation.append(owner.connection) }
        self.lines[owner.connection, default: Deque()].append((element, owner.database))
        self.count += 1
    }

    /// The number of waiting and running jobs.
    var total: Int { self.count + self.running.count }

    /// Returns the jobs that have run for at least this long.
    func running(for time: Duration, now: Instant) -> [Running] { self.running.filter { now - $0.start >= time } }

    /// Whether a connection has waiting or running jobs.
    func contains(jobsOf connection: ObjectIdentifier) -> Bool {
        self.lines[connection] != nil || self.used[connection] != nil
    }

    /// Removes the waiting jobs of a client that satisfy the condition.
    mutating func remove(for owner: JobOwner, where isUnwanted: (Element) -> Bool) {
        guard var line = self.lines[owner.connection] else { return }
        self.count -= line.count
        line.removeAll { isUnwanted($0.element) }
        self.count += line.count
        self.lines[owner.connection] = line.isEmpty ? nil : line
        if line.isEmpty { self.rotation.removeAll { $0 == owner.connection } }
    }

    /// Removes and returns the next job that may run. Call ``finished(_:)`` when it has ended.
    mutating func popFirst(now: @autoclosure () -> Instant) -> Running? {
        guard self.count > 0, self.running.count < self.threads else { return nil }
        for _ in 0..<self.rotation.count {
            guard let connection = self.rotation.popFirst(), let (element, database) = self.lines[connection]?.first
            else { return nil }
            let owner = JobOwner(connection: connection, database: database)
            guard self.mayRun(owner) else {
                self.rotation.append(connection)
                continue
            }
            return self.start(element, for: owner, now: now())
        }
        return nil
    }

    /// Does the same as ``popFirst(now:)``, but chooses the connection whose next job has the lowest rank.
    mutating func popLowest(now: @autoclosure () -> Instant, rank: (Element) -> Int) -> Running? {
        guard self.count > 0, self.running.count < self.threads else { return nil }
        var lowest: (rank: Int, element: Element, owner: JobOwner)?
        for index in 0..<self.rotation.count {
            let connection = self.rotation[index]
            guard let (element, database) = self.lines[connection]?.first else { continue }
            let (rank, owner) = (rank(element), JobOwner(connection: connection, database: database))
            if rank < lowest?.rank ?? .max, self.mayRun(owner) { lowest = (rank, element, owner) }
        }
        guard let lowest else { return nil }
        self.rotation.removeAll { $0 == lowest.owner.connection }
        return self.start(lowest.element, for: lowest.owner, now: now())
    }

    /// Starts the next job of a connection that was removed from ``rotation``.
    private mutating func start(_ element: Element, for owner: JobOwner, now: Instant) -> Running {
        _ = self.lines[owner.connection]?.popFirst()
        if self.lines[owner.connection]?.isEmpty ?? true {
            self.lines[owner.connection] = nil
        } else {
            self.rotation.append(owner.connection)
        }
        self.count -= 1
        self.used[owner.connection, default: 0] += 1
        self.used[owner.database, default: 0] += 1
        self.lastNumber += 1
        let job = Running(element: element, owner: owner, number: self.lastNumber, start: now)
        self.running.append(job)
        return job
    }

    private func mayRun(_ owner: JobOwner) -> Bool {
        let free = self.threads - self.running.count
        let freeOfDatabase = self.threadsOfDatabase.map { $0 - (self.used[owner.database] ?? 0) } ?? free
        guard let used = self.used[owner.connection] else { return free > 0 && freeOfDatabase > 0 }
        return used + self.reservedThreads < free && self.reservedThreads < freeOfDatabase
    }

    /// Makes the thread of a job available to others.
    mutating func finished(_ job: Running) {
        self.running.removeAll { $0.number == job.number }
        for key in [job.owner.connection, job.owner.database] {
            let used = (self.used[key] ?? 1) - 1
            self.used[key] = used == 0 ? nil : used
        }
    }

    /// Returns the job that has to end because a connection waits for a thread although it uses none. This is the
    /// longest-running job of the connection whose jobs have used their threads for the longest time in total. Returns
    /// each job only once, and `nil` if no connection has exceeded the maximum time.
    mutating func jobToStop(for owner: JobOwner, now: Instant) -> Element? {
        guard self.lines[owner.connection] != nil, self.used[owner.connection] == nil, !self.mayRun(owner) else {
            return nil
        }
        var jobs = self.running.filter { !$0.mustEnd }
        if let threadsOfDatabase, self.used[owner.database] ?? 0 >= threadsOfDatabase {
            jobs.removeAll { $0.owner.database != owner.database }
        }
        var times: [ObjectIdentifier: Duration] = [:]
        for job in jobs { times[job.owner.connection, default: .zero] += now - job.start }
        guard let time = times.values.max(), time >= self.maximumTime else { return nil }
        let oldest = jobs.filter { times[$0.owner.connection] == time }.min { $0.start < $1.start }
        guard let index = self.running.firstIndex(where: { $0.number == oldest?.number }) else { return nil }
        self.running[index].mustEnd = true
        return self.running[index].element
    }
}

internal import DequeModule
internal import DqliteRaft
internal import DqliteThreads

/// A unit of work for a pool thread.
protocol Job: AnyObject, Sendable {
    func runJob()
    /// Runs a job that was submitted for a client.
    ///
    /// - Parameter query: The query that the job runs, or `nil` if it is a preparation.
    func runJob(as query: RunningQuery?)
    /// Ends a running job soon, because other clients wait for its thread.
    func stopJob()
}

extension Job {
    func runJob(as query: RunningQuery?) { self.runJob() }
    func stopJob() {}
}

/// The kind of work that a client's job does, which determines the threads that it may use.
enum JobKind: Sendable {
    /// Compiles a statement that probably writes, or a statement of a Prepare request. These jobs are short, and have
    /// some threads of their own, so that long queries cannot prevent writes.
    case preparation
    /// Runs a statement, which can take any time.
    case query
}

/// Runs jobs on threads. The pool starts a thread when none is idle, up to a limit, and ends the threads that it has
/// not needed for a while.
///
/// Clients share the threads; see ``FairQueue``. Jobs without an owner run first, in the order in which they were
/// submitted.
///
/// @unchecked: `condition` guards everything that changes.
final class WorkerPool: @unchecked Sendable {
    private let maximumThreads: Int
    private let maximumWaiting: Int
    private let idleLimit: Duration
    /// See ``EngineConfiguration/maximumShortRead``.
    let maximumShortRead: Duration
    /// Whether the pool has no threads and the caller takes and runs the jobs; see ``takeJob()``.
    private let isStepped: Bool
    private let condition = Condition()
    /// The jobs without an owner.
    private var queue = Deque<any Job>()
    private var preparations: FairQueue<any Job>
    private var queries: FairQueue<any Job>
    /// The long queries, which share the processors. They keep their threads while they wait.
    private var longQueries: FairQueue<RunningQuery>
    /// The time after which a waiting query ends the quantum of another one, or `nil` if no quantum can take long.
    private let maximumQuantum: Duration?
    /// The long queries that still run although their quantum was ended.
    private var overdue: [RunningQuery] = []
    /// The number of quanta that long queries had.
    private var quantumCount = 0
    private var threadCount = 0
    private var idleCount = 0
    /// The number of idle threads that were woken for a job and have not taken it yet.
    private var wokenCount = 0
    /// The last time at which a job found no idle thread.
    private var lastShortage = Instant.now
    private var isStopping = false

    /// - Parameters:
    ///   - maximumThreads: The maximum number of threads for queries and for jobs without an owner.
    ///   - preparationThreads: The number of additional threads for preparations.
    ///   - longQueries: The maximum number of long queries that run at the same time; see ``RunningQuery``.
    ///   - maximumQuantum: The time after which a long query no longer keeps others waiting, even if it is in a call of
    ///     the application's code. With `nil`, they wait for it.
    ///   - maximumTime: The total time that the running jobs of a connection may use their threads while others wait;
    ///     see ``makeSpace(for:kind:)``.
    init(
        maximumThreads: Int, preparationThreads: Int = 0, longQueries: Int = 1, maximumWaiting: Int,
        idleLimit: Duration, maximumShortRead: Duration = .zero, maximumQuantum: Duration? = nil,
        maximumTime: Duration = .zero, isStepped: Bool = false
    ) {
        self.maximumQuantum = maximumQuantum
        self.isStepped = isStepped
        self.maximumShortRead = maximumShortRead
        self.preparations = FairQueue(threads: preparationThreads, maximumTime: maximumTime / 20)
        self.queries = FairQueue(threads: maximumThreads, maximumTime: maximumTime)
        self.longQueries = FairQueue(threads: longQueries, reservesThreadsOfDatabase: false)
        // Some jobs without an owner end requests and sessions. One more thread ensures that jobs of clients cannot
        // delay them.
        self.maximumThreads = max(1, maximumThreads) + (preparationThreads > 0 ? preparationThreads + 1 : 0)
        self.maximumWaiting = max(1, maximumWaiting)
        self.idleLimit = idleLimit
    }

    /// Starts the first thread. The pool then always keeps at least one, so that every job is eventually run.
    ///
    /// - Returns: `false` if the system could not create a thread.
    func start() -> Bool {
        if self.isStepped { return true }
        return self.condition.withLock {
            if self.startWorker() { self.threadCount = 1 }
            return self.threadCount == 1
        }
    }

    /// Submits a job, which runs as soon as a thread is available.
    ///
    /// - Parameters:
    ///   - isOptional: Whether the pool may reject the job if too many are waiting. This must be `false` for jobs that
    ///     a session needs in order to end; there is at most one per session.
    ///   - owner: The client for which the job runs, or `nil` if the job must not wait for jobs of clients.
    /// - Returns: `false` if the job was rejected or the pool has stopped.
    func submit(_ job: any Job, isOptional: Bool, for owner: JobOwner? = nil, kind: JobKind = .query) -> Bool {
        self.condition.lock()
        if isOptional, self.waitingCount >= self.maximumWaiting {
            self.condition.unlock()
            return false
        }
        if !self.isStopping, self.wokenCount < self.idleCount {
            self.append(job, owner, kind)
            self.wokenCount += 1
            self.condition.unlock()
            // Signal after unlocking, so that the woken thread finds the lock free.
            self.condition.signal()
            return true
        }
        defer { self.condition.unlock() }
        if self.isStopping { return false }
        if self.isStepped {
            self.queue.append(job)
            return true
        }
        self.startWorkerIfAllowed()
        self.append(job, owner, kind)
        return true
    }

    private func append(_ job: any Job, _ owner: JobOwner?, _ kind: JobKind) {
        switch (owner, kind) {
        case (nil, _): self.queue.append(job)
        case (let owner?, .preparation): self.preparations.append(job, for: owner)
        case (let owner?, .query): self.queries.append(job, for: owner)
        }
    }

    private var waitingCount: Int { self.queue.count + self.preparations.count + self.queries.count }

    /// Stops a job of another client if this one has waited for a thread although it uses none, and if the other one
    /// has used its threads for a long time.
    func makeSpace(for owner: JobOwner, kind: JobKind) {
        let job = self.condition.withLock {
            switch kind {
            case .preparation: self.preparations.jobToStop(for: owner, now: .now)
            case .query: self.queries.jobToStop(for: owner, now: .now)
            }
        }
        job?.stopJob()
    }

    /// Suspends a query until it has a quantum, or until it has to stop. Call this on the query's own thread.
    func awaitQuantum(of query: RunningQuery, _ stopFlag: StopFlag) {
        let isSuspended = self.condition.withLock {
            switch query.share {
            case .thread(let job):
                guard self.mayBeLong(query) else { return false }
                self.queries.finished(job)
            case .quantum(let quantum):
                if self.longQueries.count == 0 { return false }
                self.longQueries.finished(quantum)
            case .overdue: self.overdue.removeAll { $0 === query }
            case .none: break
            }
            query.share = .none
            self.longQueries.append(query, for: query.owner)
            self.grantQuanta()
            // A short query can use the thread that this one used until now.
            if self.waitingCount > 0 { self.wakeWorker() }
            return true
        }
        guard isSuspended else { return }
        while true {
            stopFlag.wait(atMost: self.maximumQuantum)
            let isOver = self.condition.withLock {
                self.endOverdueQuanta()
                guard case .none = query.share else { return true }
                guard stopFlag.isSet else { return false }
                self.longQueries.remove(for: query.owner) { $0 === query }
                return true
            }
            if isOver { return }
        }
    }

    /// Whether a query may make its thread available to short queries, and share the processors with the long ones.
    /// This needs another thread, so a connection with several long queries may do this only while there are few in
    /// total.
    private func mayBeLong(_ query: RunningQuery) -> Bool {
        let connection = query.owner.connection
        return self.longCount < 4 * self.maximumThreads
            || !self.longQueries.contains(jobsOf: connection)
                && !self.overdue.contains { $0.owner.connection == connection }
    }

    /// The number of long queries, each of which has a thread.
    private var longCount: Int { self.longQueries.total + self.overdue.count }

    /// Passes on the quanta that have taken too long. Their queries continue until they can wait for another one.
    private func endOverdueQuanta() {
        guard let maximumQuantum, self.longQueries.count > 0 else { return }
        for quantum in self.longQueries.running(for: maximumQuantum, now: .now) {
            self.longQueries.finished(quantum)
            quantum.element.share = .overdue
            self.overdue.append(quantum.element)
        }
        self.grantQuanta()
    }

    /// Returns the next quantum. Every other quantum goes to the query that had the fewest, so that a query that takes
    /// 100 ms need not wait for all endless ones before each of its quanta.
    private func nextQuantum() -> FairQueue<RunningQuery>.Running? {
        self.quantumCount.isMultiple(of: 2)
            ? self.longQueries.popLowest(now: .now) { $0.quantumCount } : self.longQueries.popFirst(now: .now)
    }

    /// Wakes the long queries that get the next quanta.
    private func grantQuanta() {
        while let quantum = self.nextQuantum() {
            self.quantumCount += 1
            quantum.element.quantumCount += 1
            quantum.element.share = .quantum(quantum)
            quantum.element.stopFlag?.wake()
        }
    }

    /// Rejects further jobs. The threads end after they have run the waiting jobs.
    func stop() {
        self.condition.withLock {
            self.isStopping = true
            self.condition.broadcast()
        }
    }

    /// Waits for the threads to end.
    ///
    /// - Returns: `false` if some are still running after `duration`.
    func waitUntilStopped(atMost duration: Duration) -> Bool {
        let end = Instant.now + duration
        return self.condition.withLock {
            while self.threadCount > 0 {
                if !self.condition.wait(atMost: end - .now), Instant.now >= end {
                    return self.threadCount == 0
                }
            }
            return true
        }
    }

    /// Removes and returns the next job of a pool without threads, or returns `nil` if no job is waiting.
    func takeJob() -> (any Job)? { self.condition.withLock { self.queue.popFirst() } }

    /// Whether more jobs are waiting than there are idle threads.
    var isBusy: Bool { self.condition.withLock { self.waitingCount > self.idleCount } }

    /// The number of threads.
    var threads: Int { self.condition.withLock { self.threadCount } }

    /// Lets an idle or a new thread look for a job.
    private func wakeWorker() {
        if self.wokenCount < self.idleCount {
            self.wokenCount += 1
            self.condition.signal()
        } else {
            self.startWorkerIfAllowed()
        }
    }

    private func startWorkerIfAllowed() {
        self.lastShortage = .now
        guard self.threadCount - self.longCount < self.maximumThreads else { return }
        self.threadCount += 1
        if !self.startWorker() { self.threadCount -= 1 }
    }

    private func startWorker() -> Bool { startThread(stackSize: stackSizeForSQL) { self.work() } }

    private func work() {
        self.condition.lock()
        while true {
            if self.runNext() { continue }
            // If jobs are still waiting, their clients already use their share of the threads. Those threads run the
            // jobs later, so this thread may wait or end.
            if self.isStopping { break }
            // Idle threads are woken in rotation, so under steady load, none of them would ever wait long enough to
            // end.
            if self.idleCount > self.wokenCount, Instant.now - self.lastShortage > self.idleLimit { break }
            self.idleCount += 1
            let isWoken = self.condition.wait(atMost: self.idleLimit)
            self.idleCount -= 1
            if self.wokenCount > 0 { self.wokenCount -= 1 }
            if !isWoken, self.waitingCount == 0, self.threadCount > 1 { break }
        }
        self.threadCount -= 1
        if self.threadCount == 0 { self.condition.broadcast() }
        self.condition.unlock()
    }

    /// Runs the next job that may run. Call this with the lock, which is released while the job runs.
    ///
    /// - Returns: `false` if there is none.
    private func runNext() -> Bool {
        if let job = self.queue.popFirst() {
            self.condition.unlock()
            job.runJob()
            self.condition.lock()
        } else if let job = self.preparations.popFirst(now: .now) {
            self.run(job.element, as: nil)
            self.preparations.finished(job)
        } else if let job = self.queries.popFirst(now: .now) {
            let query = RunningQuery(job, pool: self)
            self.run(job.element, as: query)
            self.finished(query)
        } else {
            return false
        }
        // The end of a job can allow several others to run, so wake another thread.
        if self.waitingCount > 1, self.wokenCount < self.idleCount {
            self.wokenCount += 1
            self.condition.signal()
        }
        return true
    }

    private func run(_ job: any Job, as query: RunningQuery?) {
        self.condition.unlock()
        job.runJob(as: query)
        self.condition.lock()
    }

    private func finished(_ query: RunningQuery) {
        switch query.share {
        case .thread(let job): self.queries.finished(job)
        case .quantum(let quantum):
            self.longQueries.finished(quantum)
            self.grantQuanta()
        case .overdue: self.overdue.removeAll { $0 === query }
        case .none: break
        }
        // The share refers to the query.
        query.share = .none
    }
}

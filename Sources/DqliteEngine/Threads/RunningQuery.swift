internal import DqliteRaft

/// A client's query that runs on a thread of ``WorkerPool``.
///
/// Queries that take longer than ``EngineConfiguration/maximumShortRead`` run for one quantum of time after another, so
/// that only a few of them run at the same time. Short requests therefore find a thread and a CPU, no matter how many
/// long queries there are. A suspended query keeps its thread and its snapshot, but no lock that others need.
///
/// @unchecked: the lock of the pool guards `share` and `quantumCount`. Only the query's thread uses the other
/// variables.
final class RunningQuery: @unchecked Sendable {
    enum Share {
        /// The query uses one of the threads for short queries.
        case thread(FairQueue<any Job>.Running)
        /// The query is long, and has a quantum.
        case quantum(FairQueue<RunningQuery>.Running)
        /// The query is long, and has lost its quantum during a call that it cannot interrupt.
        case overdue
        /// The query is long, and waits for a quantum or has to end.
        case none
    }

    let owner: JobOwner
    var share: Share
    /// The number of quanta that the query had.
    var quantumCount = 0
    private let pool: WorkerPool
    private var start = Instant.now
    /// Whether the query has taken so long that it has to let others run.
    private(set) var isLong = false
    /// Tells the query to stop, and wakes it when it has a quantum.
    private(set) var stopFlag: StopFlag?

    init(_ job: FairQueue<any Job>.Running, pool: WorkerPool) {
        self.owner = job.owner
        self.share = .thread(job)
        self.pool = pool
    }

    /// Lets other long queries run if this one has run for a while. Returns when it has its next quantum, or when it
    /// has to stop.
    ///
    /// - Parameter isLong: Whether the query is known to be long, because its statement has already run on other
    ///   threads.
    func yieldToOthers(isLong: Bool = false, _ stopFlag: StopFlag) {
        guard isLong && !self.isLong || Instant.now - self.start >= self.pool.maximumShortRead else { return }
        self.isLong = true
        self.stopFlag = stopFlag
        self.pool.awaitQuantum(of: self, stopFlag)
        self.start = .now
    }
}

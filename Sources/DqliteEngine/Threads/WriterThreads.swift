internal import Dispatch
internal import Synchronization

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

/// Runs the tasks of write transactions in the node's process, on threads that also run their statements (rule 85).
///
/// When such a task suspends for a statement, its thread runs the lane, and then resumes the task. A statement thus
/// wakes no other thread. The threads belong to no engine, so a task that blocks one delays no lane and no shutdown.
package final class WriterThreads: TaskExecutor {
    package static let shared: WriterThreads = WriterThreads()

    private let limit: Int
    private let pool: WorkerPool
    /// The number of jobs that have a thread of the pool.
    private let running: Atomic<Int> = Atomic(0)

    private init() {
        self.limit = max(2, sysconf(Int32(_SC_NPROCESSORS_ONLN)))
        self.pool = WorkerPool(maximumThreads: self.limit, maximumWaiting: self.limit, idleLimit: .seconds(10))
        // Without a first thread, a job could wait forever.
        if !self.pool.start() { self.pool.stop() }
    }

    package func enqueue(_ job: consuming ExecutorJob) {
        let job: UnownedJob = UnownedJob(job)
        guard let run = Run.current, run.phase != .task, run.task == nil else { return self.start(job) }
        run.task = job
    }

    /// Never lets a job wait for one of these threads, which blocked tasks and long statements may all occupy.
    private func start(_ job: UnownedJob) {
        if self.running.add(1, ordering: .relaxed).newValue <= self.limit,
            self.pool.submit(Run(job), isOptional: false)
        {
            return
        }
        self.running.subtract(1, ordering: .relaxed)
        // On Swift's own executor, the task would return here after each call of an asynchronous function.
        DispatchQueue.global().async { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }

    /// Whether the caller runs on one of these threads.
    package static var isCurrent: Bool { Run.current != nil }

    /// Sends a request for which the current task is about to wait. On these threads, that happens after the task has
    /// suspended, so that the thread is free for the statement.
    package static func send(_ request: @escaping () -> Void) {
        guard let run = Run.current, run.phase == .task else { return request() }
        run.requests.append(request)
    }

    /// Returns `true` if the current thread will run the lane next, because it is sending such a request.
    static func take(_ lane: Lane) -> Bool {
        guard let run = Run.current, run.phase == .request, run.lane == nil else { return false }
        run.lane = lane
        return true
    }

    /// Passes a task that waits for the current thread to another one. Call this before work that can take long.
    static func releaseTask() {
        if let job = Run.current?.task.take() { Self.shared.start(job) }
    }

    /// The work of one thread, from a job of a task until nothing follows from it.
    ///
    /// @unchecked: only that thread uses it.
    private final class Run: Job, @unchecked Sendable {
        enum Phase { case task, request, lane }

        private static let key: pthread_key_t = {
            var key: pthread_key_t = pthread_key_t()
            precondition(pthread_key_create(&key, nil) == 0, "the process has too many thread-local values")
            return key
        }()

        static var current: Run? {
            pthread_getspecific(Self.key).map { Unmanaged<Run>.fromOpaque($0).takeUnretainedValue() }
        }

        var phase: Phase = .task
        var task: UnownedJob?
        var requests: [() -> Void] = []
        var lane: Lane?

        init(_ task: UnownedJob) { self.task = task }

        func runJob() {
            pthread_setspecific(Self.key, Unmanaged.passUnretained(self).toOpaque())
            while let task = self.task.take() {
                self.phase = .task
                task.runSynchronously(on: WriterThreads.shared.asUnownedTaskExecutor())
                self.phase = .request
                for request in exchange(&self.requests, with: []) { request() }
                self.phase = .lane
                self.lane.take()?.runJob()
            }
            pthread_setspecific(Self.key, nil)
            WriterThreads.shared.running.subtract(1, ordering: .relaxed)
        }
    }
}

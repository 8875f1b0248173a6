import Dispatch
import DqliteThreads
import NIOCore
import NIOPosix

/// Runs the closures that can hold a write lock, so that they do not wait behind the program's other tasks (rule 90).
///
/// Its threads run nothing but jobs of tasks, in the order of their arrival. They start when needed, and last as long
/// as the process.
package final class ClosureExecutor: TaskExecutor {
    private struct State {
        /// The jobs that wait for a thread. Each task has at most one.
        var jobs = CircularBuffer<UnownedJob>()
        /// The semaphores of the idle threads. The last one has run most recently.
        var idleThreads: [DispatchSemaphore] = []
        /// The number of threads that are neither idle nor lent.
        var runningThreads = 1
        var lentThreads = 0
        /// Whether a thread was started or woken, and has not looked for a job yet.
        var isWaking = true
    }

    /// Closures also compute before they have the lock, and in child tasks, so they need all processors. With twice as
    /// many threads, such child tasks were a tenth slower.
    package static let maximumThreads: Int = max(2, System.coreCount)

    /// The number of statements that may run on the executor's threads at a time.
    package static let maximumLentThreads: Int = 64

    /// The executor of all clients' transactions.
    static let forTransactions = ClosureExecutor.start()
    /// The closures of `withConnection` often hold no lock, so their computing must not delay transactions.
    static let forConnections = ClosureExecutor.start()
    /// Has a value only on the executor's threads.
    private static let current = ThreadSpecificVariable<ClosureExecutor>()

    private let state = Monitor(State())

    /// Returns `nil` if the system cannot create the first thread.
    private static func start() -> ClosureExecutor? {
        let executor = ClosureExecutor()
        return executor.addThread() ? executor : nil
    }

    /// Runs `body` and its child tasks on an executor, unless the task already prefers one. `body` stays on the
    /// caller's actor (rule 82).
    static func run<Value>(
        on executor: ClosureExecutor? = forTransactions, isolation: isolated (any Actor)? = #isolation,
        _ body: () async throws -> Value
    ) async throws -> Value {
        guard withUnsafeCurrentTask(body: { $0?.unownedTaskExecutor == nil }) else { return try await body() }
        let result: Result<Value, any Error> = await withTaskExecutorPreference(executor) {
            _ = isolation
            return await Result.of(body)
        }
        // An actor can keep its thread when the preference ends, and the rest of the task would then compute on it.
        if self.isCurrent { await self.leaveThread() }
        return try result.get()
    }

    /// Whether the caller runs on one of the executor's threads.
    @inline(never) package static var isCurrent: Bool { self.current.currentValue != nil }

    @concurrent private static func leaveThread() async { await Task.yield() }

    /// Lets the calling thread run a statement, however long that takes (rule 96). Another thread runs jobs meanwhile.
    ///
    /// - Returns: The executor for ``takeBackThread()``, or `nil` if this is none of its threads, or too many are lent.
    @inline(never) package static func lendThread() -> ClosureExecutor? {
        guard let executor = self.current.currentValue else { return nil }
        let (isLent, thread): (Bool, DispatchSemaphore?) = executor.state.withLock { state in
            guard state.lentThreads < Self.maximumLentThreads else { return (false, nil) }
            state.lentThreads += 1
            state.runningThreads -= 1
            return (true, executor.findThread(&state))
        }
        thread?.signal()
        return isLent ? executor : nil
    }

    package func takeBackThread() {
        self.state.withLock { state in
            state.lentThreads -= 1
            state.runningThreads += 1
        }
    }

    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        let thread: DispatchSemaphore? = self.state.withLock { state in
            state.jobs.append(job)
            return self.findThread(&state)
        }
        thread?.signal()
    }

    /// Starts a thread if a job needs one, or returns an idle one, which the caller wakes after unlocking.
    ///
    /// Only one thread wakes at a time, and wakes the next one if jobs are left. A group commit resumes many short jobs
    /// at once, for which waking all threads would cost more than it saves.
    private func findThread(_ state: inout State) -> DispatchSemaphore? {
        guard !state.jobs.isEmpty, !state.isWaking, state.runningThreads < Self.maximumThreads else { return nil }
        let thread: DispatchSemaphore? = state.idleThreads.popLast()
        // If no further thread starts, the job waits for one of the others.
        guard thread != nil || self.addThread() else { return nil }
        state.runningThreads += 1
        state.isWaking = true
        return thread
    }

    private func addThread() -> Bool { startThread(stackSize: stackSizeForSQL) { self.work() } }

    private func work() {
        Self.current.currentValue = self
        let semaphore = DispatchSemaphore(value: 0)
        var hasWoken = true
        while true {
            let (job, next): (UnownedJob?, DispatchSemaphore?) = self.state.withLock { state in
                if hasWoken { state.isWaking = false }
                if state.runningThreads <= Self.maximumThreads, let job = state.jobs.popFirst() {
                    return (job, self.findThread(&state))
                }
                state.runningThreads -= 1
                state.idleThreads.append(semaphore)
                return (nil, nil)
            }
            next?.signal()
            if let job { self.perform(job) } else { semaphore.wait() }
            hasWoken = job == nil
        }
    }

    private func perform(_ job: UnownedJob) {
        #if canImport(ObjectiveC)
            autoreleasepool { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
        #else
            job.runSynchronously(on: self.asUnownedTaskExecutor())
        #endif
    }
}

import DqliteThreads
import NIOCore
import NIOPosix

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
    import ObjectiveC
#endif

/// Runs the closures that can hold a write lock, so that they do not wait behind the program's other tasks (rule 90).
///
/// Its threads run nothing but jobs of tasks, in the order of their arrival. They start when needed, and last as long
/// as the process.
///
/// @unchecked: `condition` guards everything that changes.
package final class ClosureExecutor: TaskExecutor, @unchecked Sendable {
    /// Closures also compute before they have the lock, and in child tasks. They can then use all processors, and still
    /// leave a thread to the one that has the lock.
    package static let maximumThreads: Int = 2 * max(1, sysconf(CInt(_SC_NPROCESSORS_ONLN)))

    /// The executor of all clients, or `nil` if the system could not create its first thread.
    private static let shared: ClosureExecutor? = {
        let executor = ClosureExecutor()
        return startThread { executor.work() } ? executor : nil
    }()
    /// Has a value only on the executor's threads.
    private static let current = ThreadSpecificVariable<ClosureExecutor>()

    private let condition = Condition()
    /// The jobs that wait for a thread. Each task has at most one.
    private var jobs = CircularBuffer<UnownedJob>()
    private var threads = 1
    /// The number of threads that wait for a job, or were woken and have not taken one yet.
    private var idleThreads = 0

    /// Runs `body` and its child tasks on this executor, unless the task already prefers one. `body` stays on the
    /// caller's actor (rule 82).
    static func run<Value>(
        isolation: isolated (any Actor)? = #isolation, _ body: () async throws -> Value
    ) async throws -> Value {
        guard withUnsafeCurrentTask(body: { $0?.unownedTaskExecutor == nil }) else { return try await body() }
        let result: Result<Value, any Error> = await withTaskExecutorPreference(self.shared) {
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

    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        let hasIdleThread: Bool = self.condition.withLock {
            self.jobs.append(job)
            if self.jobs.count <= self.idleThreads { return true }
            // If no further thread starts, the job waits for one of the others.
            if self.threads < Self.maximumThreads, startThread({ self.work() }) { self.threads += 1 }
            return false
        }
        // Signal after unlocking, so that the woken thread finds the lock free.
        if hasIdleThread { self.condition.signal() }
    }

    private func work() {
        Self.current.currentValue = self
        while true {
            let job: UnownedJob = self.nextJob()
            #if canImport(ObjectiveC)
                autoreleasepool { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
            #else
                job.runSynchronously(on: self.asUnownedTaskExecutor())
            #endif
        }
    }

    private func nextJob() -> UnownedJob {
        self.condition.withLock {
            self.idleThreads += 1
            while self.jobs.isEmpty { self.condition.wait() }
            self.idleThreads -= 1
            return self.jobs.removeFirst()
        }
    }
}

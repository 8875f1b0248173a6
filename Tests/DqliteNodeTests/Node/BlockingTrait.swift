import NIOCore
import NIOPosix
import Testing

/// Runs tests that block their thread, for example while they wait for a program, on threads of their own.
///
/// Swift has one thread for tasks on each processor. If tests block all of them, the nodes of other tests in this
/// process stand still, and their clients time out.
struct BlockingTrait: SuiteTrait, TestTrait, TestScoping {
    private final class Threads: TaskExecutor {
        private let pool = NIOThreadPool(numberOfThreads: 4 * System.coreCount)

        init() { self.pool.start() }

        func enqueue(_ job: consuming ExecutorJob) {
            let job = UnownedJob(job)
            self.pool.submit { _ in job.runSynchronously(on: self.asUnownedTaskExecutor()) }
        }
    }

    private static let threads = Threads()

    var isRecursive: Bool { true }

    func provideScope(
        for test: Test, testCase: Test.Case?, performing function: @Sendable @concurrent () async throws -> Void
    ) async throws {
        try await withTaskExecutorPreference(Self.threads) { try await function() }
    }
}

extension Trait where Self == BlockingTrait {
    static var blocking: Self { Self() }
}

/// Owns the tasks that synchronous code starts. Its callers limit their number, usually to that of their requests.
final class TaskOwner: Sendable {
    private let queue = AsyncStream.makeStream(of: (@Sendable () async -> Void).self)

    /// Starts a task during ``run(during:)``. Returns `false` if that has ended or was canceled.
    func start(_ work: @escaping @Sendable () async -> Void) -> Bool {
        if case .enqueued = self.queue.continuation.yield(work) { true } else { false }
    }

    /// Runs the tasks until `body` ends. Then cancels them, and waits for them. Call this only once.
    func run(during body: () async throws -> Void) async rethrows {
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask {
                await withDiscardingTaskGroup { tasks in
                    for await work in self.queue.stream { tasks.addTask { await work() } }
                }
            }
            defer { group.cancelAll() }
            try await body()
        }
    }
}

import Logging
import NIOCore
import Synchronization

/// Applies the migrations of databases that are opened on demand. They run in the client's own task, so they continue
/// when their caller leaves, and all callers share them.
final class SharedMigrations: Sendable {
    private struct Job: Hashable {
        /// Names of databases are compared as bytes.
        var database: [UInt8]
        var migrations: DqliteMigrations
    }

    /// The callers that wait for each unfinished job, by their numbers.
    private typealias Waiters = [Job: [Int: Completion<Void>]]

    /// The largest number of unfinished jobs.
    static let limit = 1024

    /// The waiters, or `nil` after the client has stopped.
    private let waiters = Mutex<Waiters?>([:])
    private let callers = Atomic<Int>(0)
    /// The jobs that have exceeded a time limit of the node. Without a pause, each request would start one again, and
    /// block all writes to its database.
    private let paused: Mutex<[Job: (error: DqliteError, end: NIODeadline)]> = Mutex([:])
    private let queue = AsyncStream.makeStream(of: (Job, DqliteClient).self)

    /// Runs the jobs until the task is canceled.
    func run() async {
        await withDiscardingTaskGroup { group in
            for await (job, client) in self.queue.stream { group.addTask { await self.run(job, with: client) } }
        }
        for waiter in (self.waiters.withLock { $0.take() } ?? [:]).values.flatMap(\.values) {
            waiter.complete(.failure(LeaderBoard.shutDown))
        }
    }

    private func run(_ job: Job, with client: DqliteClient) async {
        let result = await Result.of { () throws(DqliteError) in
            try await client.migrate(job.migrations, within: nil)
        }
        if case .failure = result, Task.isCancelled { return }
        if case .failure(let error) = result, error.code == .invalidMigration, error.isTooLong {
            self.paused.withLock { paused in
                paused[job] = (error, client.now + .hours(1))
                guard paused.count > Self.limit, let oldest = paused.min(by: { $0.value.end < $1.value.end }) else {
                    return
                }
                paused[oldest.key] = nil
            }
        }
        let waiters = self.waiters.withLock { $0?.removeValue(forKey: job) } ?? [:]
        if case .failure(let error) = result {
            client.logger.warning(
                "Cannot migrate a database",
                metadata: ["dqlite.database": "\(client.configuration.database)", "error": "\(error)"])
        }
        for waiter in waiters.values { waiter.complete(result) }
    }

    /// Waits until the database of `client` has the migrations, or until the task is canceled.
    func apply(_ migrations: DqliteMigrations, with client: DqliteClient) async throws(DqliteError) {
        let job = Job(database: Array(client.openedDatabase.utf8), migrations: migrations)
        let waiter = Completion<Void>()
        let number = self.callers.add(1, ordering: .relaxed).newValue
        let isNew = try self.waiters.withLock { waiters throws(DqliteError) -> Bool in
            guard let count = waiters?.count else { throw LeaderBoard.shutDown }
            if let pause = self.paused.withLock({ $0[job] }), client.now < pause.end { throw pause.error }
            let isNew = waiters?[job] == nil
            guard !isNew || count < Self.limit else {
                throw DqliteError(.tooManyRequests, reason: "\(count) databases are being migrated; try again later")
            }
            waiters?[job, default: [:]][number] = waiter
            return isNew
        }
        defer { self.waiters.withLock { $0?[job]?[number] = nil } }
        if isNew { self.queue.continuation.yield((job, client)) }
        try await waiter.wait(onCancel: {}).get()
    }
}

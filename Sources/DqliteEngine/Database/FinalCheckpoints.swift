internal import DqliteRaft
internal import DqliteThreads

/// Finishes the databases of an engine that closes. Each one waits for several syncs, which the log and the file system
/// share between those that run at the same time.
final class FinalCheckpoints: Job {
    private static let maximumThreads = 32

    private let end: Instant
    private let state: Monitor<(waiting: [Database], unfinished: Int)>

    init(of databases: [Database], by end: Instant) {
        self.end = end
        self.state = Monitor((databases, databases.count))
    }

    /// Returns when all databases are finished. The calling thread does all the work if the pool has none to spare.
    func run(withHelpOf pool: WorkerPool?) {
        let threads = min(self.state.withLock { $0.unfinished }, Self.maximumThreads)
        for _ in 0..<max(0, threads - 1) { _ = pool?.submit(self, isOptional: false) }
        self.runJob()
        self.state.wait { $0.unfinished == 0 ? () : nil }
    }

    func runJob() {
        while let database = self.state.withLock({ $0.waiting.popLast() }) {
            database.finish(by: self.end)
            self.state.withLock { $0.unfinished -= 1 }
            self.state.wake()
        }
    }
}

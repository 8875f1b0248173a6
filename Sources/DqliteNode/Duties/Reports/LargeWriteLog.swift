import DqliteProtocol
import Logging
import Synchronization

/// Follows the transactions that are replicated in parts, and logs those that take more than a few seconds.
final class LargeWriteLog: Sendable {
    private static let interval = Duration.seconds(5)
    /// The maximum number of writes to remember. One that fails is never reported as finished.
    private static let maximumWrites = 1024

    private struct Write {
        var work: RunningWork
        /// The time of the next message.
        var due = ContinuousClock.now + LargeWriteLog.interval
        var lastProgress = ContinuousClock.now
        var isLogged = false
    }

    private let logger: Logger
    private let writes = Mutex<[String: Write]>([:])

    init(logger: Logger) { self.logger = logger }

    /// The number of unfinished writes that this log remembers.
    var count: Int { self.writes.withLock { $0.count } }

    /// The unfinished writes that have made progress in the last few seconds.
    var reports: [WorkReport] {
        self.writes.withLock { $0.values.filter { .now < $0.lastProgress + Self.interval }.map(\.work.report) }
    }

    /// Records that `done` of `total` bytes are committed.
    func progressed(_ database: String, done: Int, total: Int) {
        let isShown = self.writes.withLock { writes in
            if writes.count >= Self.maximumWrites, writes[database] == nil { writes = [:] }
            var write =
                writes[database].flatMap { $0.work.done < done && $0.work.total == total ? $0 : nil }
                ?? Write(work: RunningWork(.largeWrite, in: database, total: total))
            let isDue = .now >= write.due
            if isDue { write = Write(work: write.work, isLogged: true) }
            (write.work.done, write.lastProgress) = (done, .now)
            writes[database] = done == total ? nil : write
            return isDue || (done == total && write.isLogged)
        }
        guard isShown else { return }
        self.logger.notice(
            "Replicating a large transaction",
            metadata: [
                "dqlite.database": "\(database)", "dqlite.bytes": "\(total)", "dqlite.percent": "\(done * 100 / total)",
            ])
    }
}

import Logging
import Synchronization

/// Logs the progress of transactions whose replication takes more than a few seconds.
final class LargeWriteLog: Sendable {
    private static let interval = Duration.seconds(5)
    /// The maximum number of writes to remember. One that fails is never reported as finished.
    private static let maximumWrites = 1024

    private struct Write {
        /// The time of the next message.
        var due = ContinuousClock.now + LargeWriteLog.interval
        var done = 0
        var isLogged = false
    }

    private let logger: Logger
    private let writes = Mutex<[String: Write]>([:])

    init(logger: Logger) { self.logger = logger }

    /// The number of unfinished writes that this log remembers.
    var count: Int { self.writes.withLock { $0.count } }

    /// Records that `done` of `total` bytes are committed.
    func progressed(_ database: String, done: Int, total: Int) {
        let isShown = self.writes.withLock { writes in
            if writes.count >= Self.maximumWrites, writes[database] == nil { writes = [:] }
            var write = writes[database].flatMap { $0.done < done ? $0 : nil } ?? Write()
            let isDue = .now >= write.due
            if isDue { write = Write(isLogged: true) }
            write.done = done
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

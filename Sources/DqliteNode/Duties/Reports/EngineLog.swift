import DqliteEngine
import Logging

/// Tells the operator about the events of an engine.
struct EngineLog: Sendable {
    private let logger: Logger
    private let writes: LargeWriteLog
    private let sessions: SessionLog

    init(logger: Logger, writes: LargeWriteLog, metrics: NodeMetrics) {
        self.logger = logger
        self.writes = writes
        self.sessions = SessionLog(logger: logger, metrics: metrics)
    }

    func record(_ event: EngineEvent) {
        switch event {
        case .checkpointFailed(let database, let reason):
            self.logger.warning(
                "Cannot write a checkpoint; retrying later",
                metadata: ["dqlite.database": "\(database)", "error": "\(reason)"])
        case .checkpointRecovered(let database):
            self.logger.notice("Checkpoints work again", metadata: ["dqlite.database": "\(database)"])
        case .fileRemoved(let path):
            self.logger.error(
                "A database file was removed; save a backup before this node stops, because it will not start again",
                metadata: ["file.path": "\(path)"])
        case .snapshotClosed(let database, let pages):
            self.logger.warning(
                "Closed an old read snapshot to free memory",
                metadata: ["dqlite.database": "\(database)", "dqlite.pages": "\(pages)"])
        case .overlayLost(let database, let reason):
            self.logger.log(
                level: event.isChangeOfLeader ? .notice : .error, "Discarded writes that were not replicated",
                metadata: ["dqlite.database": "\(database)", "error": "\(reason)"])
        case .progressed(let database, let done, let total): self.writes.progressed(database, done: done, total: total)
        case .session(let event): self.sessions.log(event)
        // The repair and the end of the node report these.
        case .damaged, .failed: break
        }
    }
}

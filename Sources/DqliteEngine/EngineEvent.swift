/// All that the engine tells its node.
package enum EngineEvent: Sendable {
    /// A checkpoint of a database file failed, for example because the disk is full. The engine tries again, and does
    /// not report further failures until a checkpoint succeeds.
    case checkpointFailed(database: String, reason: String)
    /// A checkpoint succeeded after at least one had failed.
    case checkpointRecovered(database: String)
    /// The file of an open database no longer has its name, and no other node has a copy. The engine keeps it open.
    case fileRemoved(path: String)
    /// The engine no longer serves or changes a database. `problem` names its file, and says what is wrong.
    case damaged(database: String, problem: String)
    /// The engine closed the oldest snapshot of a database, because the database had too many pages in memory. `pages`
    /// is the number of these pages.
    case snapshotClosed(database: String, pages: Int)
    /// Writes that were not replicated were discarded. Their clients received errors. This event does not occur if the
    /// log has no disk space, because there would be one for each write. The ``Replicator`` reports that instead.
    case overlayLost(database: String, reason: String)
    /// Another part of a large commit group is committed, so that `done` of its `total` bytes are.
    case progressed(database: String, done: Int, total: Int)
    case session(SessionEvent)
    /// The node cannot continue and must be stopped.
    case failed(EngineError)

    /// Whether the event only follows from a change of the leader, after which clients repeat their writes.
    package var isChangeOfLeader: Bool {
        if case .overlayLost(_, let reason) = self { reason == OverlayLoss.leadershipLost.text } else { false }
    }
}

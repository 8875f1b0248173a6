import DqliteEngine
import DqliteRaft

/// The state of a member's continuous backup.
struct BackupStatus: Equatable, Sendable {
    /// The activities that can fail independently, the most important one first.
    enum Activity: Comparable { case rounds, databases, bases, listing, sharing, histories, deletion, clock }

    /// Whether this member stores the changes, because it has been the leader in the current term.
    var isLeading = false
    /// The last time at which the storage is known to have had all changes, or the beginning of the leadership.
    var completeAt = ContinuousClock.now
    /// The storage has all changes up to this index. `nil` if that is not known, or if a database lacks its base.
    var storedIndex: LogIndex?
    var storedTime: DqliteBackupTime?
    /// The time of the oldest moment that has not expired.
    var oldestTime: DqliteBackupTime?
    var errors: [Activity: String] = [:]
    /// The other clusters that have a history in the location, if this one began without data.
    var otherClusters: [String] = []
    /// Counts the requests for an early round, and those that are done.
    var requested = 0
    var served = 0
    /// Whether the node is about to exit.
    var isEnding = false

    func mayLackChanges(of engine: Engine) -> Bool { self.storedIndex.map { $0 < engine.newestChange } ?? true }
}

extension Watchers<BackupStatus> {
    /// Stores the newest changes now, if this member is responsible for them and its storage works.
    ///
    /// A member that has just restarted knows only the pages that have changed since. If the storage lacked earlier
    /// changes, it would have to store whole databases as the next leader.
    func storeChanges(within limit: Duration) async {
        var request = 0
        self.change { status in
            status.requested += 1
            request = status.requested
        }
        _ = try? await self.wait(
            until: { [request] in
                $0.served >= request || !$0.isLeading || $0.errors[.rounds] != nil
            },
            atMost: limit)
    }
}

extension DqliteNodeConfiguration.ContinuousBackup {
    /// The age of a missing change above which the backup is behind.
    var tolerableLag: Duration { self.interval * 5 + .seconds(10) }
}

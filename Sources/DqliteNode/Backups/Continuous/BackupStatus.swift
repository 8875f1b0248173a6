import DqliteEngine
import DqliteProtocol
import DqliteRaft
import Logging

/// The state of a member's continuous backup.
struct BackupStatus: Equatable, Sendable {
    /// The activities that can fail independently, the most important one first.
    enum Activity: Comparable { case rounds, databases, bases, deletion, clock }

    /// Whether this member stores the changes, because it has been the leader in the current term.
    var isLeading = false
    /// The last time at which the storage is known to have had all changes, or the beginning of the leadership.
    var completeAt = ContinuousClock.now
    /// The storage has all changes up to this index. `nil` if that is not known, or if a database lacks its base.
    var storedIndex: LogIndex?
    var storedTime: DqliteBackupTime?
    var errors: [Activity: String] = [:]
    /// Why this member must never write to the storage again.
    var conflict: String?
    /// Counts the requests for an early round, and those that are done.
    var requested = 0
    var served = 0

    func mayLackChanges(of engine: Engine) -> Bool { self.storedIndex.map { $0 < engine.newestChange } ?? true }
}

extension DqliteNodeConfiguration.ContinuousBackup {
    /// The age of a missing change above which the backup is behind.
    var tolerableLag: Duration { self.interval * 5 + .seconds(10) }
}

extension Member {
    /// Returns the state of the continuous backup, or `nil` if there is none.
    func reportOfBackup() -> ContinuousBackupReport? {
        let (settings, status) = (self.configuration.continuousBackup, self.backup.current)
        guard settings.isEnabled else { return nil }
        var report = ContinuousBackupReport(location: settings.place)
        guard status.isLeading, let engine = self.engines.engine else { return report }
        if status.mayLackChanges(of: engine) {
            let lag = ContinuousClock.now - status.completeAt
            report.lagMilliseconds = max(1, lag.wholeMilliseconds)
            // A leader that cannot read the storage does not know what its predecessors have left out.
            report.behind = lag > settings.tolerableLag || status.storedTime == nil && status.errors[.rounds] != nil
        }
        report.storedMilliseconds = UInt64(max(0, status.storedTime?.milliseconds ?? 0))
        report.error = status.conflict ?? status.errors.min { $0.key < $1.key }?.value ?? ""
        return report
    }

    /// Records whether an activity of the backup works, and logs when that changes.
    func note(_ problem: String?, in activity: BackupStatus.Activity) {
        var former: String?
        self.backup.change { former = exchange(&$0.errors[activity], with: problem?.printable) }
        guard (former == nil) != (problem == nil) else { return }
        var metadata: Logger.Metadata = ["dqlite.backup": "\(self.configuration.continuousBackup.place)"]
        metadata["error"] = problem.map { "\($0.printable)" }
        switch (activity, problem) {
        case (.clock, nil): break
        case (.clock, _): self.logger.warning("The clock is behind the continuous backup", metadata: metadata)
        case (.deletion, nil): self.logger.notice("The continuous backup deletes old objects again", metadata: metadata)
        case (.deletion, _):
            self.logger.warning("Cannot delete old objects of the continuous backup", metadata: metadata)
        case (_, nil): self.logger.notice("The continuous backup works again", metadata: metadata)
        case (_, _): self.logger.warning("Cannot store changes in the continuous backup; retrying", metadata: metadata)
        }
    }

    /// Stores the newest changes now, if this member is responsible for them and its storage works.
    ///
    /// A member that has just restarted knows only the pages that have changed since. If the storage lacked earlier
    /// changes, it would have to store whole databases as the next leader.
    func storeChanges(within limit: Duration) async {
        var request = 0
        self.backup.change { status in
            status.requested += 1
            request = status.requested
        }
        _ = try? await self.backup.wait(
            until: { [request] in
                $0.served >= request || !$0.isLeading || $0.errors[.rounds] != nil || $0.conflict != nil
            },
            atMost: limit)
    }

    /// Stores the changes of each term in which this member is the leader. Runs until the task is canceled.
    func backUpContinuously(to storage: any DqliteBackupStorage) async throws {
        self.logSettingsOfBackup()
        while try await self.state.wait(until: { $0.leadership.isServing && $0.view.configuration.cluster != nil }) {
            let state = self.state.current
            guard state.leadership.isServing, let cluster = state.view.configuration.cluster else { continue }
            self.backup.change { $0 = BackupStatus(isLeading: true, conflict: $0.conflict, requested: $0.requested) }
            defer { self.endBackup(hasSuccessor: self.state.current.view.term != state.view.term) }
            try await withThrowingTaskGroup(of: Void.self) { group in
                if let engine = self.engines.engine, self.backup.current.conflict == nil {
                    let writer = BackupWriter(self, engine, storage, cluster: cluster, term: state.view.term)
                    group.addTask { await writer.run() }
                }
                defer { group.cancelAll() }
                #if PlantedDefects
                    if PlantedDefect.current == .storesOnlyAsLeader {
                        try await self.state.wait(until: { !$0.leadership.isServing })
                        return
                    }
                #endif
                try await self.state.wait(until: { $0.view.term != state.view.term })
            }
        }
    }

    private func logSettingsOfBackup() {
        let settings = self.configuration.continuousBackup
        let metadata: Logger.Metadata = [
            "dqlite.backup": "\(settings.place)", "retention": "\(Quantity.description(settings.retention))",
        ]
        self.logger.info("The leader stores a continuous backup", metadata: metadata)
        guard settings.storage == nil, case .directory(let path)? = settings.location.flatMap(BackupLocation.init),
            DataDirectory.enclosing(path + "/") != nil
        else { return }
        self.logger.warning(
            "The continuous backup is inside a data directory, and would be lost with it", metadata: metadata)
    }
}

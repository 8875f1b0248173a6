import DqliteEngine
import DqliteFiles
import DqliteProtocol
import DqliteRaft
import Logging

/// Runs a ``BackupWriter`` for each term in which this member leads, and knows how current the backup is.
struct BackupKeeper: Sendable {
    let member: Membership
    let data: LocalData
    let settings: DqliteNodeConfiguration.ContinuousBackup
    let status = Watchers(BackupStatus())

    init(member: Membership, data: LocalData, settings: DqliteNodeConfiguration.ContinuousBackup) {
        self.member = member
        self.data = data
        self.settings = settings
    }

    /// Returns the state of the continuous backup, or `nil` if there is none.
    func report() -> ContinuousBackupReport? {
        let (settings, status) = (self.settings, self.status.current)
        guard settings.isEnabled else { return nil }
        var report = ContinuousBackupReport(location: settings.place)
        report.retentionMilliseconds = settings.retention.wholeMilliseconds
        report.error = status.errors[.sharing] ?? ""
        guard status.isLeading, let engine = self.data.engines.engine else { return report }
        if status.mayLackChanges(of: engine) {
            let lag = ContinuousClock.now - status.completeAt
            report.lagMilliseconds = max(1, lag.wholeMilliseconds)
            // A leader that cannot read the storage does not know what its predecessors have left out.
            report.behind = lag > settings.tolerableLag || status.storedTime == nil && status.errors[.rounds] != nil
        }
        report.storedMilliseconds = UInt64(max(0, status.storedTime?.milliseconds ?? 0))
        report.oldestMilliseconds = UInt64(max(0, status.oldestTime?.milliseconds ?? 0))
        report.error = status.errors.min { $0.key < $1.key }?.value ?? ""
        return report
    }

    /// Records whether an activity of the backup works, and logs when that changes.
    func note(_ problem: String?, in activity: BackupStatus.Activity) {
        var former: String?
        self.status.change { former = exchange(&$0.errors[activity], with: problem?.printable) }
        guard (former == nil) != (problem == nil) else { return }
        var metadata: Logger.Metadata = ["dqlite.backup": "\(self.settings.place)"]
        metadata["error"] = problem.map { "\($0.printable)" }
        switch (activity, problem) {
        case (.clock, nil), (.histories, nil): break
        case (.histories, _):
            self.member.logger.warning("The continuous backup has several histories", metadata: metadata)
        case (.listing, _?): self.member.logger.warning("Cannot list the continuous backup", metadata: metadata)
        case (.sharing, _?):
            self.member.logger.error("This node does not see the continuous backup of the leader", metadata: metadata)
        case (.clock, _): self.member.logger.warning("The clock is behind the continuous backup", metadata: metadata)
        case (.deletion, nil):
            self.member.logger.notice("The continuous backup deletes old objects again", metadata: metadata)
        case (.deletion, _):
            self.member.logger.warning("Cannot delete old objects of the continuous backup", metadata: metadata)
        case (_, nil): self.member.logger.notice("The continuous backup works again", metadata: metadata)
        case (_, _):
            self.member.logger.warning("Cannot store changes in the continuous backup; retrying", metadata: metadata)
        }
    }

    /// Stores the changes of each term in which this member is the leader. Runs until the task is canceled.
    func run(with storage: any DqliteBackupStorage) async throws {
        self.logSettings()
        while try await self.member.state.wait(until: { $0.isServing && $0.view.configuration.cluster != nil }) {
            let state = self.member.state.current
            guard state.isServing, let cluster = state.view.configuration.cluster else { continue }
            self.status.change { $0 = BackupStatus(isLeading: true, requested: $0.requested) }
            defer { self.endBackup(hasSuccessor: self.member.state.current.view.term != state.view.term) }
            try await withThrowingTaskGroup(of: Void.self) { group in
                if let engine = self.data.engines.engine {
                    let writer = BackupWriter(self, engine, storage, cluster: cluster, term: state.view.term)
                    group.addTask { try await writer.run() }
                }
                defer { group.cancelAll() }
                #if PlantedDefects
                    if PlantedDefect.current == .storesOnlyAsLeader {
                        try await self.member.state.wait(until: { !$0.isServing })
                        return
                    }
                #endif
                try await self.member.state.wait(until: { $0.view.term != state.view.term })
            }
        }
    }

    /// Records the other clusters in the location of one that began empty, and logs when they appear. After the loss of
    /// all disks, the nodes form such a cluster beside the backup of their data.
    func note(otherClusters: Set<String>) {
        let named = otherClusters.sorted().suffix(5).map(\.printable)
        var former: [String] = []
        self.status.change { former = exchange(&$0.otherClusters, with: named) }
        guard former.isEmpty, !named.isEmpty else { return }
        self.member.logger.warning(
            "This cluster began empty, but its backup location has the history of another cluster",
            metadata: ["dqlite.backup": "\(self.settings.place)", "clusters": "\(named.joined(separator: ", "))"])
    }

    /// A mistake that does not keep this node from storing changes now, or `nil` if none is known.
    var warning: String? {
        let status = self.status.current
        guard status.isLeading else {
            return (status.errors[.listing] ?? status.errors[.sharing]).map {
                "it cannot use the continuous backup: \($0)"
            }
        }
        guard !status.otherClusters.isEmpty else { return nil }
        return "its cluster began empty, but the backup location has the history of "
            + status.otherClusters.joined(separator: " and ")
            + #"; see "The nodes are empty, but have a backup" in docs/recovery.md"#
    }

    /// Lists the storage until that has worked once. Otherwise, wrong keys would show only after a failover. Then
    /// watches that a directory is shared, until the task is canceled.
    func checkAccess(to storage: any DqliteBackupStorage) async throws {
        try await Duty.backoff.retry {
            var problem: String?
            do { _ = try await storage.list(prefix: History.prefix + "none/") } catch {
                try Task.checkCancellation()
                problem = error.printableMessage
            }
            // A leader reports its own attempts.
            guard !self.status.current.isLeading else { return true }
            self.note(problem, in: .listing)
            return problem == nil
        }
        if self.hasDirectory { try await self.watchSharing(of: storage) }
    }

    private func logSettings() {
        let settings = self.settings
        let metadata: Logger.Metadata = [
            "dqlite.backup": "\(settings.place)", "retention": "\(Quantity.description(settings.retention))",
        ]
        self.member.logger.info("The leader stores a continuous backup", metadata: metadata)
        guard settings.storage == nil, case .directory(let path)? = settings.location.flatMap(BackupLocation.init),
            Files.dataDirectory(enclosing: path + "/") != nil
        else { return }
        self.member.logger.warning(
            "The continuous backup is inside a data directory, and would be lost with it", metadata: metadata)
    }
}

import DqliteProtocol
import DqliteRaft

/// Notices a backup directory that each machine has for itself (rule 66). Each leader would keep its own history there,
/// and a restore on any other machine would silently lack the newest changes.
extension BackupKeeper {
    /// A network file system can show new files late.
    private static let patience = Duration.seconds(60)
    private static let pause = Duration.seconds(5)

    var hasDirectory: Bool {
        if let storage = self.settings.storage { return storage is DqliteBackupDirectory }
        return if case .directory? = self.settings.location.flatMap(BackupLocation.init) { true } else { false }
    }

    /// Looks for the rounds of each other leader in this node's directory. Runs until the task is canceled.
    func watchSharing(of directory: any DqliteBackupStorage) async throws {
        var sharedTerm = Term.zero
        var miss: (term: Term, time: ContinuousClock.Instant)?
        try await Backoff(first: Self.pause, longest: Self.pause).retry(after: Self.pause) {
            let view = self.member.state.current.view
            let lastMiss = miss?.term == view.term ? miss?.time : nil
            guard view.role != .leader, view.term != sharedTerm, lastMiss.map({ .now - $0 >= Self.patience }) ?? true,
                let leader = view.leaderServer?.address, let cluster = view.configuration.cluster,
                let backup = await self.member.peers.reports(of: [leader]).first?.continuousBackup,
                backup.storedMilliseconds > 0
            else { return false }
            var problem: String?
            do {
                // A leader that has stored nothing yet reports the round that it has found.
                let isShared = try await directory.folders(of: cluster.description).flatMap(\.allRounds).contains {
                    $0.term >= view.term.rawValue || $0.time.milliseconds == backup.storedMilliseconds
                }
                if !isShared {
                    problem = "\(self.settings.place) lacks what the leader has stored; all nodes must share it"
                }
            } catch {
                try Task.checkCancellation()
                problem = error.printableMessage
            }
            if problem == nil { sharedTerm = view.term } else { miss = (view.term, .now) }
            if problem == nil || lastMiss != nil, !self.status.current.isLeading { self.note(problem, in: .sharing) }
            return false
        }
    }
}

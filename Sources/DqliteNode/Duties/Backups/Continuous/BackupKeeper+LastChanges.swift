import DqliteEngine
import DqliteLog
import DqliteProtocol
import DqliteRaft
import Logging

/// Says so if the continuous backup may lack changes that no leader will store (rule 66).
extension BackupKeeper {
    /// Runs when the writer of this member ends.
    func endBackup(hasSuccessor: Bool) {
        self.status.change {
            $0.isLeading = false
            $0.errors[.listing] = nil
        }
        #if PlantedDefects
            if PlantedDefect.current == .storesOnlyAsLeader { return }
        #endif
        let status = self.status.current
        guard self.data.engines.engine.map(status.mayLackChanges) ?? true else { return }
        self.logLack(after: status.storedTime, hasSuccessor: hasSuccessor)
    }

    /// Runs before a follower exits. If its leader has failed, the follower may have the only copy of the last changes.
    func checkAsFollower(in storage: any DqliteBackupStorage) async {
        #if PlantedDefects
            if PlantedDefect.current == .storesOnlyAsLeader { return }
        #endif
        guard !self.status.current.isLeading, let cluster = self.member.driver.view.configuration.cluster else {
            return
        }
        let found = Watchers<Finding>(Finding())
        let isSafe = try? await withThrowingTaskGroup(of: Void.self) { group in
            // A leader that stops at the same time may still be storing its last round.
            group.addTask {
                try await Backoff(first: .milliseconds(250)).retry {
                    let finding = await self.look(at: storage, of: cluster)
                    found.change { $0 = finding }
                    return finding.isSafe
                }
            }
            defer { group.cancelAll() }
            return try await found.wait(until: { $0.isSafe }, atMost: .seconds(3))
        }
        if isSafe == false { self.logLack(after: found.current.storedTime, hasSuccessor: false) }
    }

    private struct Finding: Equatable {
        /// Whether there is a leader, or the storage has all that this member has.
        var isSafe = false
        var storedTime: DqliteBackupTime?
    }

    private func look(at storage: any DqliteBackupStorage, of cluster: ClusterID) async -> Finding {
        if (try? await self.member.driver.waitUntilCurrent(atMost: .milliseconds(500), retries: false)) != nil {
            return Finding(isSafe: true)
        }
        let histories = (try? await storage.histories(of: cluster.description)) ?? []
        guard let history = histories.newest, let round = history.rounds.last,
            let content = try? await storage.content(of: round, in: history)
        else { return Finding() }
        // An entry that is not applied here may be committed all the same.
        let (last, engine) = (self.data.log.lastIndex, self.data.engines.engine)
        let hasAll =
            content.link.index >= last.rawValue
            || self.member.driver.appliedIndex >= last && content.databases.digests == engine?.digests(at: last)
        return Finding(
            isSafe: hasAll && content.databases.allSatisfy { $0.incompleteSince == 0 }, storedTime: round.time)
    }

    private func logLack(after time: DqliteBackupTime?, hasSuccessor: Bool) {
        let metadata: Logger.Metadata = [
            "dqlite.backup": "\(self.settings.place)",
            "stored_up_to": "\(time?.description ?? "unknown")",
        ]
        if hasSuccessor {
            self.member.logger.notice(
                "The continuous backup needs the next leader for the last changes", metadata: metadata)
        } else {
            self.member.logger.warning("The continuous backup may lack the last changes", metadata: metadata)
        }
    }
}

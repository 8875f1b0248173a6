import DqliteProtocol
import Logging

extension Reporter {
    /// Lets the leader log and count the concerns that two checks in a row have found, so that each reason for which a
    /// strict status fails is in a log and in a metric (rule 89). Runs until the task is canceled.
    ///
    /// - Parameter replacementDelay: The checks come every minute, or five times in this delay if that is more often.
    func watchConcerns(replacementDelay: Duration) async throws {
        var (last, lasting) = (Set<String>(), Set<String>())
        while true {
            try await Task.sleep(for: max(.seconds(1), min(.seconds(60), replacementDelay / 5)))
            let found = await self.concerns()
            let logged = exchange(&lasting, with: found.intersection(exchange(&last, with: found)))
            self.member.state.change { $0.concerns = lasting.count }
            for reason in lasting.subtracting(logged).sorted() {
                self.member.logger.warning(
                    #"A member needs attention; see "dqlite status""#, metadata: ["reason": "\(reason)"])
            }
        }
    }

    private func concerns() async -> Set<String> {
        guard self.member.state.current.isLeading, let own = try? await self.report(countsFreePages: false) else {
            return []
        }
        let others = own.members.filter { $0.serverID != own.serverID }.map(\.address)
        let reports = await self.member.peers.reports(of: others).filter { $0.clusterNumber == own.clusterNumber }
        return ([own] + reports).reduce(into: []) { texts, member in
            texts.formUnion(member.concerns(leader: own).map { "\(member.address.printable) \($0)" })
        }
    }
}

extension NodeReport {
    /// Returns the warnings of the status about this member that no other part of a node notices. They are normal
    /// during a rollout. A text stays the same while its cause lasts.
    func concerns(leader: NodeReport) -> [String] {
        var concerns: [String] = []
        if !self.sqliteVersion.isEmpty, self.sqliteVersion != leader.sqliteVersion {
            concerns.append("has SQLite \(self.sqliteVersion.printable), but the leader has \(leader.sqliteVersion)")
        }
        let definitions = Set(self.definitions)
        if definitions != Set(leader.definitions) {
            concerns.append("has other functions, collations, or modules than the leader")
        } else if !leader.databases.allSatisfy({ definitions.isSuperset(of: $0.definitions) }) {
            concerns.append("lacks the version of a function, collation, or module that a database needs")
        }
        if (self.continuousBackup == nil) != (leader.continuousBackup == nil) {
            concerns.append("has \(self.continuousBackup == nil ? "no" : "a") --backup-to, unlike the leader")
        }
        let own: [LeaderSetting] = self.leaderSettings + self.accessSettings
        for setting in leader.leaderSettings + leader.accessSettings
        where own.contains(where: { $0.name == setting.name && $0 != setting }) {
            concerns.append("has another --\(setting.name) than the leader")
        }
        if !["", "require"].contains(self.tlsMode) { concerns.append("still accepts plain text") }
        if !self.serving, self.commitIndex - min(self.commitIndex, self.appliedIndex) > 1000 {
            concerns.append("has more than 1,000 entries to apply")
        }
        return concerns
    }
}

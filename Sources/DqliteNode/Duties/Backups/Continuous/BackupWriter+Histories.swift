import DqliteEngine
import DqliteFiles
import DqliteLog
import DqliteProtocol
import DqliteRaft
import Logging
import Synchronization

/// Chooses the history in which the writer stores its rounds, and checks that a restore would find them (rule 76).
extension BackupWriter {
    /// Lists the folders and the histories of this cluster. None of their rounds is from a successor of this leader.
    ///
    /// Only a round of a later term needs a quorum for that, so a leader without one can still store its last changes.
    private func list() async throws -> (folders: [History], histories: [History]) {
        let own = self.cluster.description
        let listed = try await self.storage.folders(of: self.cluster.beganEmpty ? nil : own)
        self.keeper.note(otherClusters: Set(listed.filter { $0.cluster != own && !$0.rounds.isEmpty }.map(\.cluster)))
        let folders = listed.filter { $0.cluster == own }
        let histories: [History] = try await self.storage.histories(in: folders)
        let hasLaterTerm: Bool = folders.contains { $0.objects.rounds.contains { $0.1.term > self.term.rawValue } }
        if hasLaterTerm { try await self.confirmTerm() }
        return (folders, histories.filter { !$0.isSuperseded })
    }

    /// Throws an error unless a quorum confirms that no later leader has begun.
    func confirmTerm() async throws {
        try await self.member.driver.catchUp()
        // A follower can be current too, but it has learned the new term by then.
        guard self.member.driver.view.term == self.term else { throw CancellationError() }
    }

    /// Chooses the folder for the first round of a location, so that all later leaders choose it too.
    ///
    /// A first round can arrive after the next leader has listed the location. In another folder, it would look like
    /// the backup of a clone.
    private func claimFolder(among folders: [History]) async throws {
        try await self.confirmTerm()
        let claimed: History? = folders.filter { !$0.claims.isEmpty }.max { $0.claims.max()! < $1.claims.max()! }
        let names = History(label: (claimed ?? self.names).label)
        try await self.storage.put(names.name(ofClaim: self.term.rawValue), bytes: [])
        try await self.confirmTerm()
        let claims: [String] = ((claimed?.claims ?? []) + [self.term.rawValue]).map(names.name(ofClaim:))
        self.shared.withLock {
            $0.names = names
            $0.claims = claims
        }
    }

    /// Deletes the claims once a round is stored. In a partial copy of the location, they would attract a new history.
    func removeClaims() async {
        // If this fails, they expire with the first round.
        for name in self.shared.withLock({ exchange(&$0.claims, with: []) }) { try? await self.storage.delete(name) }
    }

    /// Continues the newest history that belongs to the past of this cluster, if there is one.
    func takeOver() async throws {
        let (folders, histories) = try await self.list()
        defer { self.report(others: histories) }
        if histories.isEmpty { return try await self.claimFolder(among: folders) }
        var candidates = histories.filter { $0.fork == nil }
        while let history = candidates.newest, let round = history.rounds.last {
            candidates.removeAll { $0.label == history.label }
            var content: BackupObject?
            do {
                content = try await self.storage.object(history.name(of: round), id: round.id).content
            } catch let error as UnusableObject {
                self.member.logger.warning(
                    "Cannot read the newest round of the continuous backup; storing all databases again",
                    metadata: ["error": "\(error)"])
            }
            do {
                try await blocking { [content] in
                    try self.checkIsPast(round, content, in: history, needsProof: histories.count > 1)
                }
            } catch let conflict as Conflict {
                self.log(conflict, in: history)
                continue
            }
            let newest = Newest(round: round, databases: content?.databases ?? [])
            try await self.findLosses(of: newest, in: history)
            self.shared.withLock {
                $0.names = History(label: history.label)
                $0.isInherited = true
            }
            self.newest.change { $0 = newest }
            return self.keeper.status.change {
                $0.storedTime = round.time
                $0.oldestTime = history.moments.first?.time
            }
        }
    }

    /// Lists the storage, reports other histories, and lets missing objects be stored again.
    ///
    /// - Returns: The writer's history, its newest round before the listing, and whether a copy of the cluster may
    ///   have left that history for a newer one. `nil` if the writer has stored nothing.
    /// - Throws: A ``Conflict`` if a copy of the cluster writes to that history too.
    @discardableResult
    func review() async throws -> (history: History, newest: Newest, wasLeft: Bool)? {
        let newest = self.newest.current
        let (histories, names) = (try await self.list().histories, self.names)
        self.report(others: histories)
        guard let newest else { return nil }
        let history = histories.first { $0.label == names.label } ?? names
        guard history.fork == nil else { throw Conflict(evidence: "has rounds of two leaders that ran side by side") }
        if let last = history.rounds.last, last > newest.round,
            last.term != self.term.rawValue || last.number > self.shared.withLock({ $0.attempted })
        {
            let content = try await self.storage.content(of: last, in: history)
            try await blocking { try self.checkIsPast(last, content, in: history, needsProof: false) }
        }
        try await self.findLosses(of: newest, in: history)
        self.keeper.status.change { $0.oldestTime = history.moments.first?.time }
        let wasLeft = history.rounds.first.map { first in
            histories.contains { $0.label != history.label && $0.rounds[$0.rounds.count - 1].time > first.time }
        }
        return (history, newest, wasLeft ?? false)
    }

    /// Reviews the storage if that is possible now. Throws only a ``Conflict``.
    func lookForCopy() async throws {
        guard self.isLeader else { return }
        do { try await self.review() } catch { if error is Conflict { throw error } }
    }

    /// Begins another history. Neither copy of a cluster knows which one matters, so both need a backup.
    func leaveHistory(because conflict: Conflict) {
        let former = self.shared.withLock { exchange(&$0, with: Shared(self.cluster)) }.names
        self.log(conflict, in: former)
        self.newest.change { $0 = nil }
        self.keeper.status.change {
            $0.storedIndex = nil
            $0.storedTime = nil
            $0.oldestTime = nil
        }
        self.report(others: [former])
    }

    private func log(_ conflict: Conflict, in history: History) {
        self.member.logger.error(
            "This cluster does not continue a history of its backup; data directories were copied or put back",
            metadata: ["dqlite.backup": "\(self.settings.place)", "error": "\(history.folder) \(conflict.evidence)"])
    }

    private func report(others histories: [History]) {
        let own = self.names
        let folders = Set(histories.map(\.folder)).subtracting([own.folder]).sorted()
        let problem =
            "the location also has \(folders.prefix(5).joined(separator: " and ")) with this cluster's ID, so a "
            + "restore needs --history \(own.name); see \"The location has two histories\" in docs/backups.md"
        self.keeper.note(folders.isEmpty ? nil : problem, in: .histories)
    }

    /// Throws a ``Conflict`` unless a round can be from the past of this cluster. Blocks on disk I/O.
    ///
    /// The evidence fades as the cluster goes on, so the data directory keeps the name of a foreign round.
    ///
    /// - Parameter needsProof: Whether the log or the databases must still show the state of the round.
    private func checkIsPast(_ round: History.Round, _ content: BackupObject?, in history: History, needsProof: Bool)
        throws
    {
        let file = self.keeper.data.directory.path + "/foreign-round"
        let known = try Files.read(file, maximumSize: 4096).map { String(decoding: $0, as: UTF8.self) }
        if history.objects.rounds.contains(where: { $0.0 == known }) {
            throw Conflict(evidence: "has a round that is not from this cluster's past")
        }
        if let evidence = self.evidence(against: round, content) {
            // The disk may be full.
            try? self.keeper.data.directory.replace(file, with: Array(history.name(of: round).utf8))
            throw Conflict(evidence: evidence)
        }
        guard needsProof, content.map(self.knows) != true else { return }
        throw Conflict(evidence: "ends with a state that this node cannot compare with its own")
    }

    /// Returns `true` if this node would have noticed that a round is foreign.
    private func knows(_ content: BackupObject) -> Bool {
        self.keeper.data.log.term(of: LogIndex(content.link.index)) != nil
            || content.databases.allSatisfy {
                self.engine.digest(of: DatabaseKey($0.name), at: LogIndex($0.index)) != nil
            }
    }

    private func evidence(against round: History.Round, _ content: BackupObject?) -> String? {
        guard round.term < self.term.rawValue else { return "has term \(round.term), which this cluster has not left" }
        guard let content else { return nil }
        let (index, current) = (LogIndex(content.link.index), self.engine.currentIndex)
        guard content.databases.allSatisfy({ $0.index <= current.rawValue }), index <= current else {
            return "has changes after entry \(current), which is the last one of this cluster"
        }
        // Two copies of a directory begin the same term, so equal terms prove nothing.
        let (term, checksum) = (
            self.keeper.data.log.term(of: index) ?? self.engine.term(of: index), self.checksum(at: index)
        )
        if term.map({ $0.rawValue != round.term }) ?? false
            || checksum != 0 && content.entryChecksum != 0 && checksum != content.entryChecksum
        {
            return "has another entry \(index) than this cluster"
        }
        let other = content.databases.first { entry in
            let digest = self.engine.digest(of: DatabaseKey(entry.name), at: LogIndex(entry.index))
            return entry.digest != 0 && digest != nil && digest != entry.digest
        }
        return other.map { "has other content in the database \($0.name.debugDescription)" }
    }

    /// Returns the checksum of an entry, or zero if the log no longer has it. Blocks on disk I/O.
    func checksum(at index: LogIndex) -> UInt32 {
        (try? self.keeper.data.log.entries(in: index...index).first).map { StoredObject.checksum(of: $0.data) } ?? 0
    }

    /// Lets the databases begin again whose objects something else has deleted.
    private func findLosses(of newest: Newest, in history: History) async throws {
        let lost = try await self.storage.losses(among: newest.databases, in: history)
        let isListed = history.allRounds.contains(newest.round)
        self.shared.withLock { shared in
            shared.lost = lost.byKey.mapValues(\.fullCopySince)
            shared.missingRound = isListed ? nil : newest.round
        }
        if !isListed || !lost.isEmpty { self.keeper.status.change { $0.storedIndex = nil } }
        guard let first = lost.first else { return }
        self.member.logger.warning(
            "Objects of the continuous backup are missing; storing their databases again",
            metadata: ["dqlite.database": "\(first.name)", "databases": "\(lost.count)"])
    }
}

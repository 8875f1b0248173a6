import DqliteProtocol
import DqliteRaft

/// Sorts the rounds of a storage into histories, so that none is hidden (rule 76).
extension DqliteBackupStorage {
    /// Lists the histories of one cluster, or of all. Each round is in at least one of them.
    func histories(of cluster: String? = nil) async throws -> [History] {
        try await self.histories(in: self.folders(of: cluster))
    }

    /// Lists the folders of one cluster, or of all, including those without a round.
    func folders(of cluster: String?) async throws -> [History] {
        let folders: [String: [String]] = Dictionary(
            grouping: try await self.list(prefix: History.prefix + (cluster ?? ""))
        ) { String($0.prefix { $0 != "/" }.dropFirst(History.prefix.count)) }
        return folders.sorted { $0.key < $1.key }.map { History(label: $0.key, names: $0.value) }
            .filter { cluster == nil || $0.cluster == cluster }
    }

    func histories(in folders: [History]) async throws -> [History] {
        var histories: [History] = []
        for folder in folders where !folder.rounds.isEmpty { histories += try await self.lines(in: folder) }
        return histories
    }

    private func lines(in folder: History) async throws -> [History] {
        guard folder.rounds.count < folder.allRounds.count else { return [folder] }
        let predecessors = try await self.predecessors(in: folder)
        var (lines, seen): ([History], Set<History.Round>) = ([], [])
        for newest in folder.allRounds where !seen.contains(newest) {
            var line = folder
            line.follow(newest, predecessors: predecessors)
            if !lines.isEmpty { line.fork = line.rounds.first { !seen.contains($0) } }
            for later in lines where !line.isSuperseded {
                line.isSuperseded = try await self.isInPast(newest, of: later)
            }
            seen.formUnion(line.rounds)
            lines.append(line)
        }
        // Either line of a fork can be ahead later, so the name of the folder must stand for neither.
        let others = Set(lines.dropFirst().filter { !$0.isSuperseded }.flatMap(\.rounds))
        if !others.isEmpty { lines[0].fork = lines[0].rounds.first { !others.contains($0) } }
        return lines
    }

    /// Returns `true` if a round can be from a replaced leader, whose changes the next one in a line has had too.
    private func isInPast(_ round: History.Round, of line: History) async throws -> Bool {
        guard let next = line.rounds.first(where: { $0.term > round.term }),
            // Only a claim leads a second beginning into a folder with a random name. Older releases begin again in
            // the same folder whenever the location looks empty.
            next.previousTerm != 0 || line.label != line.cluster,
            line.round(numbered: round.number)?.term != round.term
        else { return false }
        // One of them may just have expired.
        guard let early = try await self.content(of: round, in: line),
            let late = try await self.content(of: next, in: line)
        else { return true }
        return early.link.index < (late.termStart != 0 ? late.termStart : late.link.index)
    }

    /// Two copies of a node can store rounds with the same term and number. Only the content of the next round tells
    /// which of them it continues.
    private func predecessors(in folder: History) async throws -> [History.Round: History.Round] {
        let twins = Dictionary(grouping: folder.allRounds, by: \.id).filter { $0.value.count > 1 }
        var (predecessors, taken): ([History.Round: History.Round], Set<History.Round>) = ([:], [])
        for round in folder.allRounds {
            guard let candidates = twins[History.ID(term: round.previousTerm, number: round.number &- 1)] else {
                continue
            }
            var fitting: [History.Round] = []
            if let later = try await self.content(of: round, in: folder) {
                for candidate in candidates
                where try await self.content(of: candidate, in: folder).map(later.mayContinue) ?? true {
                    fitting.append(candidate)
                }
            }
            // Rounds of 0.5.0 can leave a choice. The digests reject a restore from a wrong one.
            let choices = fitting.filter { $0.time <= round.time } + fitting + candidates
            let choice = choices.first { fitting.contains($0) && !taken.contains($0) } ?? choices[0]
            predecessors[round] = choice
            taken.insert(choice)
        }
        return predecessors
    }
}

extension BackupObject {
    /// Returns `false` if this round cannot have been built on another one.
    fileprivate func mayContinue(_ earlier: BackupObject) -> Bool {
        let isOtherWriter =
            self.link.term == earlier.link.term
            && self.nextBase.number / BackupWriter.basesPerWriter != earlier.nextBase.number
                / BackupWriter.basesPerWriter
        guard !isOtherWriter, earlier.link.index <= self.link.index else { return false }
        let former = earlier.databases.byKey
        return self.databases.filter { $0.fullCopySince != self.link.number }.allSatisfy { entry in
            guard let old = former[DatabaseKey(entry.name)] else { return false }
            return entry.storedPages > 0 ? entry.earlierChanges == old.changes : entry.digest == old.digest
        }
    }
}

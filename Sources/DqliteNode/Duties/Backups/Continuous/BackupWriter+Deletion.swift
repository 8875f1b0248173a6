import DqliteProtocol
import DqliteRaft
import Logging

/// Deletes what neither a retained moment nor the newest restorable state of a database needs (rule 66).
extension BackupWriter {
    /// The number of objects to delete before the leadership is confirmed again.
    private static let deletionLimit = 10_000

    /// Works after each new round, so an idle cluster sends no request. Also works while the storage accepts nothing,
    /// because it may be full.
    func deleteWhenDue() async throws {
        let interval = self.settings.interval
        var seen: (round: History.Round?, since: ContinuousClock.Instant) = (nil, .now)
        var (lastListing, pause) = (ContinuousClock.now, Duration.zero)
        var sample: (round: History.Round, time: ContinuousClock.Instant)?
        while true {
            try await self.newest.wait(until: { [seen] in $0?.round != seen.round }, atMost: interval)
            guard let newest = self.newest.current else { continue }
            let isNew = newest.round != seen.round
            if isNew { seen = (newest.round, .now) }
            let errors = self.keeper.status.current.errors
            let isStuck = errors[.rounds] != nil || errors[.bases] != nil
            #if PlantedDefects
                if PlantedDefect.current == .deletesOnlyAfterWrites, !isNew { continue }
            #endif
            let isDue = isStuck || errors[.deletion] != nil || isNew && newest.round.term == self.term.rawValue
            guard self.isLeader, isDue else { continue }
            do {
                // One small request shows whether somebody has emptied the storage.
                if isNew, let old = sample, .now - old.time >= interval * 6 {
                    let name = self.names.name(of: old.round)
                    if try await !self.storage.list(prefix: name).contains(name) { pause = .zero }
                    sample = nil
                }
                sample = sample ?? (newest.round, .now)
                guard .now - lastListing >= (isStuck ? min(pause, interval * 30) : pause) else { continue }
                let isDone = try await self.deleteOldObjects(before: newest, idle: .now - seen.since)
                (lastListing, pause) = (.now, isDone ? min(self.settings.retention / 4, .seconds(3600)) : .zero)
                self.keeper.note(nil, in: .deletion)
            } catch {
                // An error must not stay in the report for an hour after its cause has gone.
                (lastListing, pause) = (.now, interval * 30)
                // The report already says that the storage fails.
                if isStuck, !(error is Conflict) { continue }
                try self.note(error, in: .deletion)
            }
        }
    }

    /// Also looks for missing objects. Returns `false` if more objects are left to delete.
    private func deleteOldObjects(before newest: Newest, idle: Duration) async throws -> Bool {
        let history = try await self.history()
        if let last = history.rounds.last, last.term > self.term.rawValue {
            throw Conflict(evidence: "has term \(last.term), which this cluster has not reached")
        }
        self.findLosses(of: newest, in: history)
        // Later rounds may be missing from the list, but they descend from the newest one, and so from the first to
        // keep.
        guard history.round(newest.round.id) != nil else { return true }
        let expired = history.expiredMoments(upTo: newest.round, idle: idle, now: .now, self.settings)
        guard let (first, content) = try await self.readNewest(of: expired) else { return true }

        let last = try await self.lastWholeStates(of: newest.databases, before: first, in: history)
        let firstRound = content.databases.map(\.changesSince).filter { $0 != 0 }.reduce(first.number, min)
        let rounds = Set(last.map { ($0.changesSince == 0 ? $1 : min($0.changesSince, $1))...$1 })
        let bases = Set((content.databases + last.map(\.entry)).compactMap(\.fullCopy.id))
        let nextBase = content.nextBase.id ?? History.ID(term: 0, number: 0)
        let oldRounds = history.objects.rounds.filter { _, id in
            id.number < firstRound && !rounds.contains { $0.contains(id.number) }
        }
        let old = (oldRounds + history.objects.bases.filter { $0.1 < nextBase && !bases.contains($0.1) }).map(\.0)
        guard !old.isEmpty || first.number > history.oldest else { return true }
        try await self.delete(old.prefix(Self.deletionLimit), keeping: first, in: history)
        return old.count <= Self.deletionLimit
    }

    /// Deletes objects, and records that the moments before `first` have expired.
    private func delete(_ names: ArraySlice<String>, keeping first: History.Round, in history: History) async throws {
        let mark = history.name(ofMark: first.number)
        var isMarked = first.number <= history.oldest
        for (count, name) in names.enumerated() {
            // A full storage accepts the mark only after some deletions. Until then, the expired moments look damaged.
            if !isMarked, count.nonzeroBitCount <= 1 {
                isMarked = (try? await self.storage.put(mark, bytes: [])) != nil
            }
            try await self.storage.delete(name)
        }
        self.member.logger.info(
            "Deleted old objects of the continuous backup",
            metadata: ["objects": "\(names.count)", "oldest_moment": "\(first.number)", "time": "\(first.time)"])
        if !isMarked { try await self.storage.put(mark, bytes: []) }
        for (name, number) in history.objects.marks where number < first.number { try await self.storage.delete(name) }
    }

    /// Returns the last restorable state of each database that no moment from `first` on can restore, with the number
    /// of its round.
    private func lastWholeStates(of databases: [BackupEntry], before first: History.Round, in history: History)
        async throws -> [(entry: BackupEntry, number: UInt64)]
    {
        #if PlantedDefects
            if PlantedDefect.current == .deletesLastState { return [] }
        #endif
        let waiting = databases.filter { $0.incompleteSince != 0 && $0.incompleteSince <= first.number }
        var states: [(entry: BackupEntry, number: UInt64)] = []
        for (since, entries) in Dictionary(grouping: waiting, by: \.incompleteSince).sorted(by: { $0.key < $1.key }) {
            guard let round = history.round(numbered: since - 1),
                let (_, content) = try await self.readNewest(of: [round])
            else { continue }
            let keys = Set(entries.map { DatabaseKey($0.name) })
            states += content.databases.filter { keys.contains(DatabaseKey($0.name)) }.map { ($0, round.number) }
        }
        return states
    }

    /// Returns the newest of some rounds that is intact. One that is not must not stop all deletion.
    private func readNewest(of rounds: ArraySlice<History.Round>) async throws -> (History.Round, BackupObject)? {
        for round in rounds.reversed() {
            do {
                return (round, try await self.storage.object(self.names.name(of: round), id: round.id).content)
            } catch is UnusableObject {
                continue
            }
        }
        return nil
    }
}

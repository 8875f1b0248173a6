import DqliteProtocol
import DqliteRaft
import Logging
import NIOCore
import Synchronization

/// Deletes what neither a retained moment nor the newest restorable state of a database needs (rule 66).
extension BackupWriter {
    /// The number of objects to delete before the leadership is confirmed again.
    private static let deletionLimit = 10_000

    /// Reviews the storage also while the cluster is idle, because a volume can be mounted or emptied at any time.
    /// Deletes after new rounds, and while the storage accepts nothing, because it may be full.
    func reviewAndDeleteWhenDue() async throws {
        let (interval, period) = (self.settings.interval, min(self.keeper.settings.retention / 4, .seconds(3600)))
        var seen: (round: History.Round?, since: ContinuousClock.Instant) = (nil, .now)
        var (lastDeletion, pause) = (ContinuousClock.now, Duration.zero)
        // A deletion that is postponed or unfinished must not wait for the next round, which can take hours.
        var hasMore = false
        var (nextReview, nextSweep) = (ContinuousClock.now + interval * 6, ContinuousClock.now)
        var sample: (round: History.Round?, time: ContinuousClock.Instant) = (nil, .now)
        while true {
            try await self.newest.wait(until: { [seen] in $0?.round != seen.round }, atMost: interval)
            let round = self.newest.current?.round
            let isNew = round != seen.round
            if isNew { seen = (round, .now) }
            guard self.isLeader else { continue }
            let errors = self.keeper.status.current.errors
            let isStuck = errors[.rounds] != nil || errors[.bases] != nil
            var deletes = hasMore || isStuck || errors[.deletion] != nil || isNew && round?.term == self.term.rawValue
            #if PlantedDefects
                if PlantedDefect.current == .deletesOnlyAfterWrites, !isNew { deletes = false }
            #endif
            deletes = deletes && .now - lastDeletion >= (isStuck ? min(pause, interval * 30) : pause)
            var activity: BackupStatus.Activity = .listing
            do {
                // One small request shows whether somebody has emptied the storage.
                if .now < nextReview, .now - sample.time >= interval * 6,
                    let name = exchange(&sample, with: (round, .now)).round.map(self.names.name),
                    try await !self.storage.list(prefix: name).contains(name)
                {
                    nextReview = .now
                }
                guard deletes || .now >= nextReview else { continue }
                (nextReview, sample) = (.now + interval * 6, (round, .now))
                let found = try await self.review()
                self.keeper.note(nil, in: .listing)
                guard let (history, newest, wasLeft) = found else { continue }
                // S3 lists 1,000 names at once, so reviews cost at most one request in each interval.
                let pages = (history.objects.rounds.count + history.objects.bases.count) / 1000
                let cycle = max(interval * 6, min(interval * pages, .seconds(3600)))
                nextReview = .now + cycle
                guard deletes else { continue }
                // This may be a clone with a shorter retention. Its original needs time to show itself.
                let isEarly = .now - self.beginning.time < cycle * 2 && !isStuck
                if self.shared.withLock({ $0.isInherited }), wasLeft || isEarly {
                    (lastDeletion, pause, hasMore) = (.now, cycle, true)
                    continue
                }
                try await self.confirmTerm()
                activity = .deletion
                let sweeps = isStuck && .now >= nextSweep
                let isDone = try await self.deleteOldObjects(
                    in: history, before: newest, idle: newest.round == round ? .now - seen.since : .zero, sweeps: sweeps
                )
                if sweeps, isDone { nextSweep = .now + period }
                (lastDeletion, pause, hasMore) = (.now, isDone ? period : .zero, !isDone)
                self.keeper.note(nil, in: .deletion)
            } catch {
                // An error must not stay in the report for an hour after its cause has gone.
                nextReview = min(nextReview, .now + interval * 6)
                if deletes { (lastDeletion, pause) = (.now, interval * 30) }
                // The report already says that the storage fails.
                if isStuck, !(error is Conflict) { continue }
                try self.note(error, in: activity)
            }
        }
    }

    /// Returns `false` if more objects are left to delete.
    ///
    /// - Parameter sweeps: Whether to also delete the rounds between those that are needed, which takes many requests.
    ///   Otherwise, they go after the next bases.
    private func deleteOldObjects(in history: History, before newest: Newest, idle: Duration, sweeps: Bool)
        async throws -> Bool
    {
        // Later rounds may be missing from the list, but they descend from the newest one, and so from the first to
        // keep.
        guard history.round(numbered: newest.round.number) == newest.round else { return true }
        guard !history.expiredMoments(upTo: newest.round, idle: idle, now: .now, self.keeper.settings).isEmpty else {
            return true
        }
        try await self.askForRetentions()
        let expired = history.expiredMoments(upTo: newest.round, idle: idle, now: .now, self.settings)
        guard let (first, content) = try await self.readNewest(of: expired) else { return true }

        let last = try await self.lastWholeStates(of: newest.databases, before: first, in: history)
        let chains = sweeps ? try await self.storage.chains(of: content.databases, in: history) : nil
        let firstRound = (chains?.broken ?? content.databases).map(\.changesSince).filter { $0 != 0 }.reduce(
            first.number, min)
        let rounds = Set(last.map { ($0.changesSince == 0 ? $1 : min($0.changesSince, $1))...$1 })
        let bases = Set((content.databases + last.map(\.entry)).compactMap(\.fullCopy.id))
        let nextBase = content.nextBase.id ?? History.ID(term: 0, number: 0)
        let oldRounds = history.objects.rounds.filter { _, id in
            id.number < firstRound && chains?.rounds.contains(id) != true && !rounds.contains { $0.contains(id.number) }
        }
        let old = (oldRounds + history.objects.bases.filter { $0.1 < nextBase && !bases.contains($0.1) }).map(\.0)
        guard !old.isEmpty || first.number > history.oldest else { return true }
        try await self.delete(old.prefix(Self.deletionLimit), keeping: first, in: history)
        self.keeper.status.change { $0.oldestTime = first.time }
        return old.count <= Self.deletionLimit
    }

    /// Learns the retention periods of the members that could lead. Throws an error if only this node's own is known,
    /// although another member may have one.
    private func askForRetentions() async throws {
        let others: [Configuration.Server] = self.member.driver.view.configuration.servers.filter {
            $0.id != self.member.id && $0.role != .spare
        }
        let answers = await self.member.peers.askAll(others.map(\.address), StatusRequest(), timeout: .seconds(10))
        let former: [UInt64: Duration] = self.shared.withLock { $0.retentions }
        var known: [UInt64: Duration] = [:]
        for server in others {
            let id: UInt64 = server.id.rawValue
            known[id] = former[id]
            guard let report = try? answers[server.address]?.get().report, report.serverID == id, !report.waiting,
                report.clusterNumber == self.cluster.number, report.continuousBackup?.retentionMilliseconds != 0
            else { continue }
            known[id] = Duration.milliseconds(report.continuousBackup?.retentionMilliseconds ?? 0)
        }
        self.shared.withLock { [known] in $0.retentions = known }
        guard known.count < others.count, known.values.allSatisfy({ $0 == .zero }) else { return }
        throw DqliteNodeError(
            .backup,
            "no restore point expires until another member reports its --backup-retention; start or upgrade one")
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

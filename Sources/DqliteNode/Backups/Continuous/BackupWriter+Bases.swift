import DqliteEngine
import DqliteProtocol
import DqliteRaft
import Logging
import Synchronization

/// Stores bases, and deletes what no moment within the retention period needs.
extension BackupWriter {
    /// The number of objects to delete before bases get their turn again.
    private static let deletionLimit = 10_000

    /// Works after each new round, so an idle cluster sends no request.
    func maintain() async throws {
        var (seen, nextListing): (History.Round?, ContinuousClock.Instant) = (nil, .now)
        var sample: (round: History.Round, time: ContinuousClock.Instant)?
        while true {
            try await self.newest.wait(until: { [seen] in $0?.round != seen })
            seen = self.newest.current?.round
            // A base that keeps failing must not keep the storage from shrinking, so do not repeat it here.
            let hasAllBases = try await self.storeBases()
            if let round = seen, round.term == self.term.rawValue {
                do {
                    // One small request shows whether somebody has emptied the storage.
                    if let old = sample, .now - old.time >= self.settings.interval * 6 {
                        let name = self.names.name(of: old.round)
                        if try await !self.storage.list(prefix: name).contains(name) { nextListing = .now }
                        sample = nil
                    }
                    sample = sample ?? (round, .now)
                    if nextListing <= .now {
                        let isDone = try await self.deleteOldObjects()
                        if isDone { nextListing = .now + min(self.settings.retention / 4, .seconds(3600)) }
                        self.member.note(nil, in: .deletion)
                    }
                } catch {
                    // An error must not stay in the report for an hour after its cause has gone.
                    nextListing = .now + self.settings.interval * 30
                    try self.note(error, in: .deletion)
                }
            }
            guard !hasAllBases else { continue }
            try await self.newest.wait(until: { _ in false }, atMost: self.settings.interval * 3)
            seen = nil
        }
    }

    // MARK: Bases

    /// Tries once to store each base that is due. Returns `false` if one has failed.
    private func storeBases() async throws -> Bool {
        var tried: Set<DatabaseKey> = []
        var hasFailed = false
        while true {
            // A base leaves this list only after the round that names it has become the newest one.
            let waiting = self.shared.withLock { $0.bases }
            guard let newest = self.newest.current else { break }
            let due = newest.databases.filter { entry in
                let key = DatabaseKey(entry.name)
                return self.needsBase(entry, in: newest.round) && !tried.contains(key)
                    && waiting[key]?.fits(entry) != true
            }
            guard let entry = due.first(where: { $0.incompleteSince != 0 }) ?? due.first else { break }
            let key = DatabaseKey(entry.name)
            tried.insert(key)
            let id = History.ID(term: self.term.rawValue, number: self.shared.withLock { $0.nextBase })
            var base: StoredBase?
            do {
                base = try await self.storeBase(of: key, as: id).map {
                    StoredBase(link: $0, entry: entry, round: newest.round)
                }
            } catch {
                try self.note(error, in: .bases)
                hasFailed = true
            }
            self.shared.withLock { [base] shared in
                shared.bases[key] = base
                shared.nextBase += 1
            }
        }
        if !hasFailed { self.member.note(nil, in: .bases) }
        return !hasFailed
    }

    /// Bases limit the time of a restore, and let old rounds go.
    private func needsBase(_ entry: BackupEntry, in round: History.Round) -> Bool {
        guard entry.incompleteSince == 0 else { return true }
        let age = Duration.milliseconds(round.time.milliseconds - Int64(clamping: entry.changesSinceMilliseconds))
        return entry.changesSince != 0 && age >= min(self.settings.retention, .seconds(86400))
            || entry.changedPages > max(UInt64(entry.pageCount), UInt64(self.settings.sizes.changesPerBase))
    }

    /// Stores all pages of a database, each part from its own moment. Later rounds have every page that changes in the
    /// meantime, so a base needs no disk space, and delays no checkpoint.
    ///
    /// - Returns: `nil` if the database was deleted.
    private func storeBase(of key: DatabaseKey, as id: History.ID) async throws -> BackupLink? {
        let size = self.settings.sizes.part
        var content = BackupObject(
            clusterNumber: self.cluster.number, link: BackupLink(id), pagesPerPart: UInt32(size),
            databases: [BackupEntry(name: key.name)])
        var end = UInt32.max
        while true {
            let first = content.databases[0].storedPages + 1
            let part = try await DqliteNode.blocking { [end] in try self.read(key, from: first, upTo: end) }
            try self.checkCopy()
            guard let part else { return nil }
            // Pages beyond the first size are changes too.
            if first == 1 { (content.link.index, end) = (part.index.rawValue, part.pageCount) }
            content.databases[0].storedPages += UInt32(part.records.count / StoredObject.recordSize)
            let name = self.names.name(ofBase: id, parts: content.partChecksums.count)
            guard part.records.count == size * StoredObject.recordSize else {
                try await self.putAndCompare(name, StoredObject(content, rest: part.records).bytes)
                return content.link
            }
            try await self.putAndCompare(History.name(ofPart: content.partChecksums.count, of: name), part.records)
            content.partChecksums.append(StoredObject.checksum(of: part.records))
        }
    }

    /// Reads the pages of one part, or fewer at the end of the database. Blocks on disk I/O.
    private func read(_ key: DatabaseKey, from first: UInt32, upTo end: UInt32) throws -> (
        index: LogIndex, pageCount: UInt32, records: [UInt8]
    )? {
        try self.engine.withSnapshot(of: key) { snapshot in
            guard let snapshot else { return nil }
            let pages = stride(from: first, through: min(end, snapshot.pageCount), by: 1).prefix(
                self.settings.sizes.part)
            var records: [UInt8] = []
            for page in pages { try snapshot.append(page, to: &records) }
            return (snapshot.index, snapshot.pageCount, records)
        }
    }

    /// A base replaces older objects, so it must be readable.
    private func putAndCompare(_ name: String, _ bytes: [UInt8]) async throws {
        try await self.persist(.bases) {
            try await self.storage.put(name, bytes: bytes)
            guard let stored = try await self.storage.get(name), stored.count == bytes.count,
                StoredObject.checksum(of: stored) == StoredObject.checksum(of: bytes)
            else { throw DqliteNodeError(.backup, "the storage has not returned the bytes of \(name)") }
        }
    }

    // MARK: Deletion

    /// Also looks for missing objects. Returns `false` if more objects are left to delete.
    private func deleteOldObjects() async throws -> Bool {
        guard let newest = self.newest.current else { return true }
        let history = try await self.history()
        if let last = history.rounds.last, last.term > self.term.rawValue {
            throw Conflict(evidence: "has term \(last.term), which this cluster has not reached")
        }
        self.findLosses(of: newest, in: history)
        let limit = DqliteBackupTime.now.milliseconds - Int64(clamping: self.settings.retention.wholeMilliseconds)
        // Later rounds may be missing from the list, but they descend from the newest one, and so from the first to
        // keep.
        guard history.round(newest.round.id) != nil else { return true }
        let candidates = history.moments.prefix { $0.time.milliseconds <= limit }
        guard let (first, content) = try await self.readNewest(of: candidates) else { return true }

        let firstRound = content.databases.map(\.changesSince).filter { $0 != 0 }.reduce(first.number, min)
        let bases = Set(content.databases.compactMap(\.fullCopy.id))
        let nextBase = content.nextBase.id ?? History.ID(term: 0, number: 0)
        let old =
            history.objects.rounds.filter { $0.1.number < firstRound }.map(\.0)
            + history.objects.bases.filter { $0.1 < nextBase && !bases.contains($0.1) }.map(\.0)
        guard !old.isEmpty else { return true }
        if first.number > history.oldest { try await self.storage.put(history.name(ofMark: first.number), bytes: []) }
        let marks = history.objects.marks.filter { $0.1 < first.number }.map(\.0)
        for name in marks + old.prefix(Self.deletionLimit) { try await self.storage.delete(name) }
        return old.count <= Self.deletionLimit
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

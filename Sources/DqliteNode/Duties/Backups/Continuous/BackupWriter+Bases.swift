import DqliteEngine
import DqliteProtocol
import DqliteRaft
import Synchronization

/// Stores bases.
extension BackupWriter {
    /// Works after each new round, so an idle cluster rarely sends a request.
    func storeBasesWhenDue() async throws {
        var seen: History.Round?
        while true {
            try await self.newest.wait(until: { [seen] in $0?.round != seen })
            seen = self.newest.current?.round
            guard try await !self.storeBases() else { continue }
            try await self.newest.wait(until: { _ in false }, atMost: self.settings.interval * 3)
            seen = nil
        }
    }

    /// Tries once to store each base that is due. Returns `false` if one has failed.
    private func storeBases() async throws -> Bool {
        var tried: Set<DatabaseKey> = []
        var hasFailed = false
        var due: (entries: [BackupEntry], round: History.Round?) = ([], nil)
        while true {
            // A base leaves this list only after the round that names it has become the newest one.
            let waiting = self.shared.withLock { $0.bases }
            guard let newest = self.newest.current else { break }
            if due.round != newest.round {
                let entries = newest.databases.reversed().filter { entry in
                    let key = DatabaseKey(entry.name)
                    return self.needsBase(entry, in: newest.round) && !tried.contains(key)
                        && waiting[key]?.fits(entry) != true
                }
                due = (
                    entries.filter { $0.incompleteSince == 0 } + entries.filter { $0.incompleteSince != 0 },
                    newest.round
                )
            }
            guard let entry = due.entries.popLast() else { break }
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
        if !hasFailed { self.keeper.note(nil, in: .bases) }
        return !hasFailed
    }

    /// Bases limit the time of a restore, and let old rounds go.
    private func needsBase(_ entry: BackupEntry, in round: History.Round) -> Bool {
        guard entry.incompleteSince == 0 else { return true }
        // After a clock that was ahead, the changes would otherwise not age until its time has come.
        let age = Duration.milliseconds(abs(round.time.milliseconds - Int64(clamping: entry.changesSinceMilliseconds)))
        // A compressed page takes about half the space. We can therefore allow twice as many changed pages before the
        // next base, and a restore still downloads about the same number of bytes.
        let limit = UInt64(entry.pageCount) * 2
        return entry.changesSince != 0 && age >= min(self.settings.retention, .seconds(86400))
            || entry.changedPages > max(limit, UInt64(self.settings.sizes.changesPerBase))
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
            let part = try await blocking { [end] in try self.read(key, from: first, upTo: end) }
            try self.checkCopy()
            guard let part else { return nil }
            // Pages beyond the first size are changes too.
            if first == 1 {
                content.link.index = part.index.rawValue
                end = part.pageCount
            }
            content.databases[0].storedPages += UInt32(part.records.count / StoredObject.recordSize)
            let name = self.names.name(ofBase: id, parts: content.partChecksums.count)
            let (bytes, sizes) = try await blocking { [records = part.records] in
                PageBlock.pack(records, sizes: records.isEmpty ? [] : [records.count], level: .thorough)
            }
            content.blockSizes += sizes
            guard part.records.count == size * StoredObject.recordSize else {
                try await self.putAndCompare(name, StoredObject.bytes(of: content, rest: bytes))
                return content.link
            }
            try await self.putAndCompare(History.name(ofPart: content.partChecksums.count, of: name), bytes)
            content.partChecksums.append(StoredObject.checksum(of: bytes))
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
}

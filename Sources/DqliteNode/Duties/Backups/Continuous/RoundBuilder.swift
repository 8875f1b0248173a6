import DqliteEngine
import DqliteProtocol
import DqliteRaft

/// A base that is stored, and that a round may name.
struct StoredBase: Sendable {
    var link: BackupLink
    /// The database in the last round before the base began.
    var entry: BackupEntry
    /// The number and the time of that round.
    var round: History.Round

    /// Returns `false` if the changes since the beginning of the base are not all in the rounds of a database.
    func fits(_ entry: BackupEntry) -> Bool {
        DatabaseKey(entry.name) == DatabaseKey(self.entry.name) && entry.fullCopySince == self.entry.fullCopySince
    }
}

/// Describes all databases in a new round, and stages the pages that have changed since the last one (rule 66).
struct RoundBuilder: Sendable {
    struct Outcome: Sendable {
        /// An index that all databases have reached.
        var index: LogIndex
        var databases: [BackupEntry]
        /// Why some databases are as they were in the last round, or `nil`.
        var problem: String?
    }

    /// A small database is stored whole again when its rounds have so many times its pages. That bounds the work of a
    /// restore, and adds at most a seventh to the stored pages and lists.
    private static let longestChain: UInt64 = 8
    /// The usual size of a database in the list of a round, in bytes.
    private static let entrySize = 64

    let engine: Engine
    let sizes: DqliteNodeConfiguration.ContinuousBackup.Sizes
    let id: History.ID
    let previous: [BackupEntry]
    let bases: [DatabaseKey: StoredBase]
    /// The databases whose objects are missing, with their `fullCopySince` at that time.
    let lost: [DatabaseKey: UInt64]
    let pages: StagedPages

    /// Blocks on disk I/O.
    func build(_ interruption: PlainDatabase.Interruption) throws -> Outcome {
        var outcome = Outcome(index: self.engine.currentIndex, databases: [])
        let previous = self.previous.byKey
        let damage = self.engine.damage
        // Sorting is quick, because the names are already in order.
        let keys = try self.engine.databaseNames().map { DatabaseKey($0) }.filter { damage[$0] == nil } + damage.keys
        for key in keys.sorted() {
            if interruption.isRequested { throw CancellationError() }
            var old = previous[key].map(\.withoutPages)
            if let since = self.lost[key], since == old?.fullCopySince { old = nil }
            var entry: BackupEntry?
            if let old, !self.engine.mayHaveChanged(key, after: LogIndex(old.index)) {
                entry = old
                entry?.index = max(old.index, outcome.index.rawValue)
            } else {
                let count = self.pages.count
                do {
                    entry = try self.engine.withSnapshot(of: key) { snapshot in
                        try snapshot.map { try self.entry(of: key, $0, after: old, interruption) }
                    }
                } catch let error as EngineError where self.pages.count == count && self.engine.damage[key] != nil {
                    // A damaged database must not stop the backup of the others.
                    outcome.databases.append(old ?? self.beginning(of: key, incompleteSince: self.id.number))
                    outcome.problem = outcome.problem ?? error.message
                    continue
                }
            }
            guard var entry else { continue }
            if let base = self.bases[key], base.fits(entry) { self.adopt(base, in: &entry) }
            outcome.databases.append(entry)
        }
        return outcome
    }

    private func entry(
        of key: DatabaseKey, _ snapshot: PageSnapshot, after old: BackupEntry?,
        _ interruption: PlainDatabase.Interruption
    ) throws -> BackupEntry {
        var entry: BackupEntry
        var changed = old.flatMap { snapshot.pagesChanged(after: LogIndex($0.index)) }
        // After a snapshot, the engine knows no earlier changes, not even that there were none.
        if changed == nil, old?.digest == snapshot.digest { changed = [] }
        if let old, let changed, changed.isEmpty || !self.cutsChain(of: old, snapshot),
            self.takes(changed, of: snapshot, after: old)
        {
            entry = old
            entry.storedPages = UInt32(changed.count)
            try self.pages.add(changed, of: snapshot, interruption)
        } else if self.takesWhole(snapshot) {
            entry = self.beginning(of: key, incompleteSince: 0)
            entry.storedPages = snapshot.pageCount
            try self.pages.add(1...snapshot.pageCount, of: snapshot, interruption)
        } else {
            let since = old?.incompleteSince ?? 0
            entry = self.beginning(of: key, incompleteSince: since == 0 ? self.id.number : since)
        }
        entry.index = snapshot.index.rawValue
        entry.pageCount = snapshot.pageCount
        entry.digest = snapshot.digest
        guard entry.storedPages > 0 else { return entry }
        entry.earlierChanges = entry.changes
        entry.changes = BackupLink(self.id, index: entry.index)
        entry.changedPages += UInt64(entry.storedPages) + self.costOfList(for: snapshot)
        if entry.changesSince == 0 {
            entry.changesSince = self.id.number
            entry.changesSinceMilliseconds = UInt64(max(0, DqliteBackupTime.now.milliseconds))
        }
        return entry
    }

    /// Returns the pages for which a round's list counts, because a restore reads the list of each round in a chain.
    /// The limit keeps a small database among thousands from being stored whole at each change.
    private func costOfList(for snapshot: PageSnapshot) -> UInt64 {
        guard snapshot.pageCount <= self.sizes.smallDatabase else { return 0 }
        return UInt64(min(self.previous.count * Self.entrySize / StoredObject.pageSize, Int(snapshot.pageCount) / 4))
    }

    /// Returns `true` if the round stores these pages. Otherwise, the database begins again.
    private func takes(_ changed: [UInt32], of snapshot: PageSnapshot, after old: BackupEntry) -> Bool {
        // After an import or a VACUUM, a base is no larger, and does not delay the other databases. If one is on its
        // way, it must be allowed to arrive.
        let isReplaced = changed.count >= self.sizes.largeChange && changed.count >= Int(snapshot.pageCount) / 10 * 9
        return (!isReplaced || old.incompleteSince != 0) && self.pages.reserve(changed.count, in: self.engine.space)
    }

    /// Returns `true` if the round can store all pages of a database.
    private func takesWhole(_ snapshot: PageSnapshot) -> Bool {
        snapshot.pageCount <= self.sizes.smallDatabase && self.pages.count < self.sizes.largeChange
            && self.pages.reserve(Int(snapshot.pageCount), in: self.engine.space)
    }

    /// Returns `true` if the round stores a database whole, although it could store its changes.
    private func cutsChain(of old: BackupEntry, _ snapshot: PageSnapshot) -> Bool {
        // Without a disk, the memory is needed for the changes of the other databases.
        old.changedPages >= Self.longestChain * UInt64(snapshot.pageCount) && self.takesWhole(snapshot)
            && !self.pages.lacksDisk
    }

    /// Returns an entry that depends on no earlier object.
    private func beginning(of key: DatabaseKey, incompleteSince: UInt64) -> BackupEntry {
        BackupEntry(name: key.name, fullCopySince: self.id.number, incompleteSince: incompleteSince)
    }

    private func adopt(_ base: StoredBase, in entry: inout BackupEntry) {
        entry.fullCopy = base.link
        entry.fullCopySince = self.id.number
        entry.incompleteSince = 0
        if entry.changes.index <= base.link.index {
            entry.changes = BackupLink()
            entry.changesSince = 0
            entry.changesSinceMilliseconds = 0
            entry.changedPages = 0
        } else {
            entry.changedPages -= min(entry.changedPages, base.entry.changedPages)
            entry.changesSince = max(entry.changesSince, base.round.number + 1)
            let time = UInt64(max(0, base.round.time.milliseconds))
            entry.changesSinceMilliseconds = max(entry.changesSinceMilliseconds, time)
        }
    }
}

extension BackupEntry {
    /// The entry in a later round that has no pages of the database.
    fileprivate var withoutPages: BackupEntry {
        var entry = self
        entry.storedPages = 0
        entry.earlierChanges = BackupLink()
        return entry
    }

    /// Returns `true` if a later entry differs in more than its index.
    func isOutdated(by later: BackupEntry) -> Bool {
        var same = self.withoutPages
        same.index = later.index
        return same != later || DatabaseKey(self.name) != DatabaseKey(later.name)
    }
}

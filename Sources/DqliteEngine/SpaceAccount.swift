internal import DqliteRaft

/// The figures of a ``SpaceLedger``, in bytes.
struct SpaceAccount: Sendable {
    /// A database file, and the sizes that it may have to reach.
    struct File {
        var size: Int
        /// The size after the newest commit group that this node has proposed, or is about to.
        var claimed = 0
        /// The largest size after one of the ``SpaceAccount/entries``.
        var stored = 0
        /// The size after the newest entry that is both stored and applied.
        var applied = 0
        /// Whether the log has stored an entry for which there was no space. The file must not grow until there is.
        var isOverdrawn = false

        var owed: Int { max(self.size, self.claimed, self.stored, self.applied) - self.size }
        var overdraft: Int { self.isOverdrawn ? self.owed : 0 }

        /// Returns the space that another target needs in addition.
        func growth(to target: Int) -> Int { max(0, target - self.size - self.owed) }
    }

    /// The space that an entry of the log needs when it is applied.
    struct Need {
        let index: LogIndex
        let database: DatabaseKey
        /// The size of the file afterwards, or `nil` if the entry keeps it.
        let target: Int?
        /// The space for its pages in a spill file.
        let spill: Int
    }

    /// The free space is capped at this, so that no sum overflows.
    private static let plenty = Int.max / 4

    /// The database files that may still have to grow.
    private var files: [DatabaseKey: File] = [:]
    /// The space that these files lack.
    private(set) var owed = 0
    /// The part of it that overdrawn files lack.
    private(set) var overdraft = 0
    /// The total of the reservations, and of the spill files of ``entries``.
    var reserved = 0
    /// The total of the reservations that only the log may use.
    var reservedForLog = 0
    /// The size of the file that the log may be creating.
    var allocating = 0
    var cushion = 1 << 20

    /// The free space at the last measurement, less what is known to be occupied since, or `nil` if it is not known.
    var free: Int? { didSet { self.free = self.free.map { min($0, Self.plenty) } } }
    var measured: MonotonicInstant?
    var log = LogFootprint()

    /// The stored entries that need space and are not known to be applied, in order. The log's size limits them.
    private(set) var entries: [Need] = []
    /// The last entry for which space is reserved. Until the ledger follows a log, this includes all entries.
    var storedIndex = LogIndex(.max)
    /// The last entry that was stored without the space for its spill file.
    var lastUnreservedSpill = LogIndex.zero
    /// The first stored part of each group whose last part is missing. The log cannot remove it.
    var unfinishedGroups: [DatabaseKey: LogIndex] = [:]

    subscript(key: DatabaseKey) -> File? {
        get { self.files[key] }
        set {
            let old = self.files[key]
            self.owed += (newValue?.owed ?? 0) - (old?.owed ?? 0)
            self.overdraft += (newValue?.overdraft ?? 0) - (old?.overdraft ?? 0)
            self.files[key] = newValue
        }
    }

    /// The free space that the log needs. A claim that the disk cannot satisfy anyway does not count.
    private var keptForLog: Int { max(self.allocating, self.free ?? 0 >= self.log.claim ? self.log.claim : 0) }

    /// The space by which files can grow.
    var available: Int? { self.free.map { max(0, $0 - self.owed - self.keptForLog) } }

    /// The space that nothing has reserved, including the cushion.
    var unreserved: Int? { self.available.map { max(0, $0 - self.reserved - self.reservedForLog) } }

    /// The space that can be reserved once the log has shrunk.
    var offered: Int? {
        self.free.map { free in
            let surplus = free >= -self.log.surplus ? self.log.surplus : 0
            return max(0, free + surplus - self.owed - self.reserved - self.reservedForLog - self.cushion)
        }
    }

    func shortage(of size: Int, leaving margin: Int = 0) -> SpaceLedger.Shortage? {
        guard size > 0, let spare = self.unreserved.map({ max(0, $0 - self.cushion - margin) }), spare < size else {
            return nil
        }
        return SpaceLedger.Shortage(needed: size, available: spare, isTemporary: (self.offered ?? 0) - margin >= size)
    }

    /// Records that something has written reserved bytes, which the last measurement may have missed.
    mutating func occupy(_ size: Int) { self.free = self.free.map { max(0, $0 - size) } }

    /// Reads the sizes of the files, and forgets those that are complete.
    mutating func updateFiles(_ size: (DatabaseKey) -> Int) {
        var targets: [DatabaseKey: Int] = [:]
        for entry in self.entries { targets[entry.database] = max(targets[entry.database] ?? 0, entry.target ?? 0) }
        for (key, var file) in self.files {
            file.size = size(key)
            file.stored = targets[key] ?? 0
            self[key] = file.owed > 0 || targets[key] != nil ? file : nil
        }
    }

    // MARK: Entries

    /// Returns `true` if an entry can reserve `size` bytes.
    func fits(_ size: Int) -> Bool {
        // Half of the cushion absorbs small changes between the offer and the entry.
        size == 0 || self.unreserved.map { size <= $0 - self.cushion / 2 } ?? true
    }

    /// Returns `true` if the log may store an entry that does not fit.
    func mayOverdraw(_ urgency: SpaceLedger.Urgency) -> Bool {
        // Waiting is useless if the log is short, or if the checkpoints that would shorten it lack space themselves.
        let isUseless = !self.log.canShrink || self.owed > self.free ?? .max
        return switch urgency {
        case .ordinary: false
        case .overdue: isUseless
        case .certain: true
        }
    }

    /// Returns `true` if a file may grow. An overdrawn one gets its space now, if there is enough.
    mutating func fund(_ key: DatabaseKey) -> Bool {
        guard let file = self[key], file.isOverdrawn else { return true }
        let others = self.owed - self.overdraft + self.reserved + self.keptForLog
        guard file.owed == 0 || file.owed + others + self.cushion / 2 <= self.free ?? .max else { return false }
        self[key]?.isOverdrawn = false
        return true
    }

    /// Reserves the space for an entry. If it sets the size of its file, pass the account of that file.
    mutating func add(_ entry: Need, file: File?) {
        self.entries.append(entry)
        self.reserved += entry.spill
        guard var file else { return }
        file.stored = max(file.stored, entry.target ?? 0)
        self[entry.database] = file
    }

    /// Ends the reservations of the entries after `index`. The next measurement frees the growth of their files.
    mutating func truncate(after index: LogIndex) {
        while let last = self.entries.last, last.index > index { self.reserved -= self.entries.removeLast().spill }
        self.storedIndex = index
    }

    /// Records that the entries up to `index` are applied.
    mutating func settle(through index: LogIndex) {
        let count = self.entries.prefix { $0.index <= index }.count
        guard count > 0 else { return }
        for entry in self.entries[..<count] {
            self.reserved -= entry.spill
            self.occupy(entry.spill)
            if let target = entry.target { self[entry.database]?.applied = target }
        }
        self.entries.removeFirst(count)
    }
}

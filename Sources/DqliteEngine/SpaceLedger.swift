package import DqliteFiles
package import DqliteRaft
internal import Synchronization

/// Hands out the free space of a node's disk to everything that writes there (rule 21).
///
/// The log can remove an entry only after a checkpoint has copied its pages. If anything else took the space by which
/// the database files still have to grow, nothing could ever free the disk again.
package final class SpaceLedger: Sendable {
    /// Space for something other than a database file, until the last reference ends.
    package final class Reservation: Sendable {
        private let ledger: SpaceLedger
        private let isForLog: Bool
        private let size: Mutex<Int>

        fileprivate init(_ size: Int, isForLog: Bool = false, in ledger: SpaceLedger) {
            self.ledger = ledger
            self.isForLog = isForLog
            self.size = Mutex(size)
        }

        deinit { self.release() }

        /// The bytes that are neither used nor released.
        package var rest: Int { self.size.withLock { $0 } }

        /// Records that some of the space is occupied now.
        package func use(_ size: Int) { self.reduce(by: size, isOccupied: true) }

        /// Gives up space that will not be needed.
        package func release(_ size: Int = .max) { self.reduce(by: size, isOccupied: false) }

        private func reduce(by size: Int, isOccupied: Bool) {
            let size = self.size.withLock { rest in
                defer { rest -= min(rest, size) }
                return min(rest, size)
            }
            guard size > 0 else { return }
            self.ledger.change { state in
                if self.isForLog { state.reservedForLog -= size } else { state.reserved -= size }
                if isOccupied { state.occupy(size) }
            }
        }
    }

    /// The reason why space cannot be reserved.
    package struct Shortage: Error, Equatable {
        package var needed: Int
        package var available: Int
        /// Whether there is enough space once the log has removed its old entries.
        var isTemporary = false

        /// Returns the message for a client.
        package func text(for work: String, on node: String = "the leader") -> String {
            "\(work) needs \(Self.text(self.needed)) of disk space, but \(node) has only "
                + "\(Self.text(self.available)) to spare"
                + (self.isTemporary ? "; it now removes old log entries, so try again" : "")
        }

        private static func text(_ size: Int) -> String { size < 8 << 20 ? "\(size >> 10) KiB" : "\(size >> 20) MiB" }
    }

    /// The questions of the ledger to its node. Only `freeSpace` may block.
    struct Node: Sendable {
        var freeSpace: @Sendable () -> Int?
        var now: @Sendable () -> MonotonicInstant
        /// Describes the log, which needs the entries from this index on, or none that a checkpoint cannot release.
        var log: @Sendable (_ needed: LogIndex?) -> LogFootprint = { _ in LogFootprint() }
        /// Returns `true` if the node skips the entries of a database.
        var skips: @Sendable (DatabaseKey) -> Bool = { _ in false }
        /// See ``Replicator/reclaimSpace()``.
        var lacksSpace: @Sendable () -> Void = {}
    }

    /// The space that a copy of a database leaves free, in bytes. Copies can be large, and can last long.
    package static let marginOfCopies = 256 << 20
    /// How long a measurement is used, so that small writes need no system call.
    private static let lifetime = Duration.milliseconds(250)

    let node: Node
    /// See ``EngineConfiguration/memoryPages``.
    let memoryPages: Int
    let state = Mutex(SpaceAccount())
    private let directory: String
    /// Copies of two figures, or -1, because a measurement may hold the lock while the disk hangs.
    private let published = (available: Figure(), offered: Figure())
    #if PlantedDefects
        /// Whether the node reserves nothing for stored entries, and does not free its log for them.
        let ignoresEntries = Atomic(false)
    #endif

    private final class Figure: Sendable {
        private let size = Atomic<Int>(-1)

        var value: Int? {
            get {
                let size = self.size.load(ordering: .relaxed)
                return size < 0 ? nil : size
            }
            set { self.size.store(newValue ?? -1, ordering: .relaxed) }
        }
    }

    /// - Parameter directory: The directory of the database files.
    init(directory: String, memoryPages: Int, node: Node) {
        self.directory = directory
        self.memoryPages = memoryPages
        self.node = node
    }

    /// The space by which database files can grow now, or `nil` if it is not known. Does not block.
    package var available: Int? { self.published.available.value }

    /// The space that this node offers its leader for new entries, or `nil` if it is not known. Does not block.
    package var offered: Int? {
        #if PlantedDefects
            if self.ignoresEntries.load(ordering: .relaxed) { return self.available }
        #endif
        return self.published.offered.value
    }

    /// The space that stays free for checksums and for the file system's own needs.
    package var cushion: Int {
        get { self.state.withLock { $0.cushion } }
        set { self.change { $0.cushion = newValue } }
    }

    /// The space that is promised to files and reservations.
    package var promised: Int { self.state.withLock { $0.owed + $0.reserved + $0.reservedForLog } }

    /// Measures the free space if that is due. Call this regularly.
    ///
    /// - Parameter applied: The index up to which the stored entries are applied.
    package func update(applied: LogIndex) {
        self.change { state in
            state.settle(through: applied)
            self.measureIfDue(&state)
        }
    }

    /// Returns `true` if the log may allocate `size` bytes, because nothing else has reserved them.
    @Sendable package func allowsLog(_ size: Int) -> Bool {
        self.change { state in
            self.measure(&state)
            // The second file of the log comes before overdrawn databases. It may receive their deletion.
            let owed = state.owed - (state.log.claim > 0 ? state.overdraft : 0)
            let isAllowed = state.free.map { $0 - owed - state.reserved >= size } ?? true
            state.allocating = isAllowed ? size : 0
            return isAllowed
        }
    }

    /// Returns `true` if a checkpoint may write to a database file, because its growth is reserved.
    func allowsCheckpoint(of key: DatabaseKey) -> Bool {
        self.change { state in
            if state[key]?.isOverdrawn == true { self.measureIfDue(&state) }
            return state.fund(key)
        }
    }

    /// Reserves space for something other than a database file. If that fails, the node frees its log.
    ///
    /// - Parameter margin: The space that must remain afterwards.
    package func reserve(_ size: Int, leaving margin: Int = 0) throws(Shortage) -> Reservation {
        try self.request { state throws(Shortage) in
            self.measure(&state)
            if let shortage = state.shortage(of: size, leaving: margin) { throw shortage }
            state.reserved += size
        }
        return Reservation(size, in: self)
    }

    /// Returns `true` if an open file is on the disk that this ledger describes.
    package func covers(_ file: OpenFile) -> Bool {
        (try? FileStatus(of: self.directory).isOnSameDisk(as: FileStatus(of: file))) == true
    }

    /// Reserves the space by which a database file has to grow, for a commit group that is not proposed yet.
    ///
    /// - Parameter logSize: The space that a large group needs in the log, or zero.
    /// - Returns: The space for the log.
    func reserve(file key: DatabaseKey, size target: Int, logSize: Int) throws(Shortage) -> Reservation? {
        try self.request { state throws(Shortage) in
            if logSize > 0 { self.measure(&state) } else { self.measureIfDue(&state) }
            if state.shortage(of: self.file(key, in: state).growth(to: target) + logSize) != nil {
                // Somebody may just have freed space.
                self.measure(&state)
                let growth = self.file(key, in: state).growth(to: target)
                if let shortage = state.shortage(of: growth + logSize) { throw shortage }
            }
            state.reservedForLog += logSize
            self.change(key, in: &state) { $0.claimed = target }
        }
        return logSize > 0 ? Reservation(logSize, isForLog: true, in: self) : nil
    }

    /// Records the size that a database file must reach, whether or not the disk has the space.
    ///
    /// - Parameter index: The applied entry that has set the size, or `nil` if there is none. An entry that the log
    ///   has not stored yet cannot reach the file, and must still pass ``store(_:urgency:applied:mayWait:)``.
    func record(file key: DatabaseKey, size target: Int, at index: LogIndex?) {
        self.change { state in
            self.measureIfDue(&state)
            let isStored = index.map { $0 <= state.storedIndex } ?? true
            self.change(key, in: &state) { file in
                file.claimed = 0
                if isStored { file.applied = target }
            }
        }
    }

    // MARK: Changing the account

    private func request(_ body: (inout SpaceAccount) throws(Shortage) -> Void) throws(Shortage) {
        do throws(Shortage) {
            try self.change(body)
        } catch {
            self.node.lacksSpace()
            throw error
        }
    }

    func change<Value: Sendable, Failure>(
        _ body: (inout SpaceAccount) throws(Failure) -> Value
    ) throws(Failure) -> Value {
        try self.state.withLock { state throws(Failure) in
            defer { self.publish(state) }
            return try body(&state)
        }
    }

    func publish(_ state: borrowing SpaceAccount) {
        self.published.available.value = state.available
        self.published.offered.value = state.offered
    }

    private func change(_ key: DatabaseKey, in state: inout SpaceAccount, _ body: (inout SpaceAccount.File) -> Void) {
        var file = self.file(key, in: state)
        body(&file)
        state[key] = file
    }

    /// Returns the account of a database file, and looks at the file if it has none.
    func file(_ key: DatabaseKey, in state: borrowing SpaceAccount) -> SpaceAccount.File {
        state[key] ?? SpaceAccount.File(size: self.size(of: key))
    }

    private func measureIfDue(_ state: inout SpaceAccount) {
        let isOld = state.measured.map { self.node.now() - $0 >= Self.lifetime } ?? true
        if isOld || state.allocating > 0 { self.measure(&state) }
    }

    /// Looks at the files before the disk, and at the log both before and after it. Space that is being occupied or
    /// freed meanwhile thus counts as used.
    func measure(_ state: inout SpaceAccount) {
        state.updateFiles(self.size(of:))
        let needed = state.unfinishedGroups.values.min()
        let before = self.node.log(needed)
        state.free = self.node.freeSpace()
        state.measured = self.node.now()
        let after = self.node.log(needed)
        state.log = LogFootprint(
            claim: max(before.claim, after.claim), surplus: min(before.surplus, after.surplus),
            canShrink: before.canShrink || after.canShrink)
        if !before.isAllocating { state.allocating = 0 }
    }

    private func size(of key: DatabaseKey) -> Int { Files.size(of: "\(self.directory)/\(key.name)") ?? 0 }
}

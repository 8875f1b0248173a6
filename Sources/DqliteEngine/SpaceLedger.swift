internal import DqliteRaft
internal import Synchronization

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

/// Accounts for the free disk space that is already promised (rule 21).
///
/// The log can remove an entry only after a checkpoint has copied its pages. If anything else took the space by which
/// the database files still have to grow, nothing could ever free the disk again.
package final class SpaceLedger: Sendable {
    /// Space for something other than a database file, until the last reference ends.
    package final class Reservation: Sendable {
        private let ledger: SpaceLedger
        private let size: Mutex<Int>

        fileprivate init(_ size: Int, in ledger: SpaceLedger) {
            self.ledger = ledger
            self.size = Mutex(size)
        }

        deinit { self.use(.max) }

        /// Records that some of the space is no longer needed, because it is occupied now.
        package func use(_ size: Int) {
            let used = self.size.withLock { rest in
                defer { rest -= min(rest, size) }
                return min(rest, size)
            }
            if used > 0 { self.ledger.state.withLock { ($0.reserved, $0.measured) = ($0.reserved - used, nil) } }
        }
    }

    /// The reason why space cannot be reserved.
    package struct Shortage: Error, Equatable {
        package var needed: Int
        package var available: Int
        /// Whether the other voters lack the space, and not this node.
        var isOnOthers = false

        /// Returns the message for a client.
        package func text(for work: String) -> String {
            "\(work) needs \(Self.text(self.needed)) of disk space, but "
                + (self.isOnOthers ? "too many voters have at most " : "the leader has only ")
                + "\(Self.text(self.available)) to spare"
        }

        private static func text(_ size: Int) -> String { size < 8 << 20 ? "\(size >> 10) KiB" : "\(size >> 20) MiB" }
    }

    private struct State {
        /// The database files that may still have to grow, by path.
        var files: [DatabaseKey: (size: Int, target: Int)] = [:]
        /// The number of bytes that these files lack.
        var owed = 0
        /// The total of all reservations.
        var reserved = 0
        /// The free space at the last measurement, or `nil` if it is not known.
        var free: Int?
        /// The time of that measurement, or `nil` if it is outdated.
        var measured: MonotonicInstant?
        var logClaim = 0
        var onOthers: Int?
        var cushion = 1 << 20

        /// The space by which files can grow. A claim that the disk cannot satisfy anyway does not count.
        var available: Int? {
            self.free.map { max(0, $0 - self.owed - ($0 >= self.logClaim ? self.logClaim : 0)) }
        }

        mutating func set(_ key: DatabaseKey, size: Int, target: Int) {
            let old = self.files.updateValue((size, target), forKey: key)
            self.owed += max(0, target - size) - (old.map { max(0, $0.target - $0.size) } ?? 0)
        }
    }

    /// How long a measurement is used, so that small writes need no system call.
    private static let lifetime = Duration.milliseconds(250)

    private let state = Mutex(State())
    /// A copy of the available space, or -1, because a measurement may hold the lock while the disk hangs.
    private let published = Atomic<Int>(-1)
    private let freeSpace: @Sendable () -> Int?
    private let now: @Sendable () -> MonotonicInstant

    init(freeSpace: @escaping @Sendable () -> Int?, now: @escaping @Sendable () -> MonotonicInstant) {
        (self.freeSpace, self.now) = (freeSpace, now)
    }

    /// The space by which database files can grow, or `nil` if it is not known. Does not block.
    package var available: Int? {
        let size = self.published.load(ordering: .relaxed)
        return size < 0 ? nil : size
    }

    /// The space that stays free for checksums and for the file system's own needs.
    package var cushion: Int {
        get { self.state.withLock { $0.cushion } }
        set { self.state.withLock { $0.cushion = newValue } }
    }

    /// The space that is promised to files and reservations.
    var promised: Int { self.state.withLock { $0.owed + $0.reserved } }

    /// Measures the free space if that is due. Call this regularly.
    ///
    /// - Parameters:
    ///   - logClaim: The space that the log needs so that it can replace its files.
    ///   - onOthers: The space by which files can grow on enough other voters, or `nil` if it is not known.
    package func update(logClaim: Int, onOthers: Int?) {
        self.change { state in
            (state.logClaim, state.onOthers) = (logClaim, onOthers)
            self.measureIfDue(&state)
        }
    }

    /// Returns `true` if the log may allocate `size` bytes, because enough space remains for the database files.
    @Sendable package func allowsLog(_ size: Int) -> Bool {
        self.change { state in
            self.measure(&state)
            // The allocation is about to change the free space.
            state.measured = nil
            return state.free.map { $0 - state.owed >= size } ?? true
        }
    }

    /// Reserves space for something other than a database file.
    package func reserve(_ size: Int) throws(Shortage) -> Reservation {
        try self.change { state throws(Shortage) in
            self.measure(&state)
            if let shortage = Self.shortage(of: size, state) { throw shortage }
            state.reserved += size
        }
        return Reservation(size, in: self)
    }

    /// Reserves the space by which a database file has to grow, for a batch that is not proposed yet.
    ///
    /// - Parameter isLarge: Whether the batch also needs a reservation for the log. The caller asks the other voters
    ///   about such a batch.
    /// - Returns: The space for the log.
    func reserve(file path: String, size target: Int, batchSize: Int, isLarge: Bool) throws(Shortage) -> Reservation? {
        let logSize = isLarge ? batchSize : 0
        try self.change { state throws(Shortage) in
            let key = DatabaseKey(path)
            if logSize > 0 { self.measure(&state) } else { self.measureIfDue(&state) }
            var file = state.files[key] ?? (Self.size(of: path), 0)
            let growth = max(0, target - max(file.size, file.target))
            if Self.shortage(of: growth + logSize, state) != nil {
                // Somebody may just have freed space.
                self.measure(&state)
                if let shortage = Self.shortage(of: growth + logSize, state) { throw shortage }
                file.size = Self.size(of: path)
            }
            // The logs of the others grow before these nodes learn that the file has to.
            let needed = growth > 0 ? growth + batchSize : 0
            if !isLarge, growth > 0, let others = state.onOthers, needed > others - state.cushion {
                throw Shortage(needed: needed, available: max(0, others - state.cushion), isOnOthers: true)
            }
            state.onOthers = state.onOthers.map { max(0, $0 - needed) }
            state.reserved += logSize
            state.set(key, size: file.size, target: target)
        }
        return logSize > 0 ? Reservation(logSize, in: self) : nil
    }

    /// Records the size that a database file must reach, whether or not the disk has the space.
    func record(file path: String, size target: Int) {
        self.change { state in
            let key = DatabaseKey(path)
            self.measureIfDue(&state)
            state.set(key, size: state.files[key]?.size ?? Self.size(of: path), target: target)
        }
    }

    private static func shortage(of size: Int, _ state: State) -> Shortage? {
        guard size > 0, let available = state.available.map({ max(0, $0 - state.reserved - state.cushion) }),
            available < size
        else { return nil }
        return Shortage(needed: size, available: available)
    }

    private func change<Value: Sendable, Failure>(
        _ body: (inout State) throws(Failure) -> Value
    ) throws(Failure) -> Value {
        try self.state.withLock { state throws(Failure) in
            defer { self.published.store(state.available ?? -1, ordering: .relaxed) }
            return try body(&state)
        }
    }

    private func measureIfDue(_ state: inout State) {
        if state.measured.map({ self.now() - $0 >= Self.lifetime }) ?? true { self.measure(&state) }
    }

    /// Looks at the files before the disk, so that a page that a checkpoint writes in between counts twice, not never.
    private func measure(_ state: inout State) {
        for (key, file) in state.files {
            let size = Self.size(of: key.name)
            state.set(key, size: size, target: file.target)
            if size >= file.target { state.files[key] = nil }
        }
        (state.free, state.measured) = (self.freeSpace(), self.now())
    }

    private static func size(of path: String) -> Int {
        var status = stat()
        return stat(path, &status) == 0 ? Int(status.st_size) : 0
    }
}

internal import DqliteRaft
internal import Synchronization

/// Connections of one kind that no session uses. The methods return connections instead of closing them, so that they
/// are closed outside of the lock.
struct IdleConnections<Element: Sendable> {
    /// The idle connections, the least recently used first. Sessions take the last one.
    private(set) var all: [Element] = []
    /// The number of connections that were not used since the last check.
    private var unused = 0
    /// The time of the next check, or `nil` if there were no idle connections at the last one.
    private(set) var deadline: Instant?

    mutating func take() -> Element? {
        let element = self.all.popLast()
        self.unused = min(self.unused, self.all.count)
        return element
    }

    /// - Returns: The time for a new alarm, or `nil` if one is set.
    mutating func add(_ element: Element, now: @autoclosure () -> Instant) -> Instant? {
        self.all.append(element)
        guard self.deadline == nil else { return nil }
        self.deadline = now() + Database.connectionIdleLimit
        return self.deadline
    }

    /// Removes and returns the connections that were not used since the last check, if the next one is due.
    mutating func takeUnused(now: Instant) -> [Element] {
        guard let deadline = self.deadline, deadline <= now else { return [] }
        let unused = Array(self.all.prefix(self.unused))
        self.all.removeFirst(self.unused)
        self.unused = self.all.count
        self.deadline = self.all.isEmpty ? nil : now + Database.connectionIdleLimit
        return unused
    }

    mutating func takeAll() -> [Element] {
        defer {
            self.all = []
            self.unused = 0
        }
        return self.all
    }
}

extension Database {
    /// An idle connection is closed after one to two times this duration.
    static let connectionIdleLimit = Duration.seconds(30)
    /// The maximum number of write connections without a session.
    static let maximumSpareWriters = 32

    /// Removes and returns the idle read connection that was used most recently, or returns `nil` if there is none.
    func takeReader() -> Reader? {
        self.noteUse()
        while let reader = self.idleReaders.withLock({ $0.take() }) {
            guard reader.connection.definitions?.isSpent == true else { return reader }
            self.closeLater([reader])
        }
        return nil
    }

    /// Makes a read connection available to other sessions, or closes it if enough others are idle or it uses much
    /// memory. As a safeguard, the connection is also closed if a transaction is still open on it, because the next
    /// session would read an old snapshot.
    func returnReader(_ reader: Reader) {
        guard reader.connection.isInAutocommit, !reader.connection.hasSnapshot else { return }
        let limit = self.parts.configuration.maximumIdleReaders
        let (isKept, alarm) = self.idleReaders.withLock { idle -> (Bool, Instant?) in
            guard idle.all.count < limit, !reader.connection.isLarge else { return (false, nil) }
            return (true, idle.add(reader, now: self.parts.clock.now))
        }
        if !isKept { self.closeLater([reader]) }
        if let alarm { self.setAlarm(at: alarm) }
    }

    /// Removes and returns the spare write connection that was used most recently, or returns `nil` if there is none.
    func takeWriter(isPrivate: Bool) -> Writer? {
        let writer = self.spareWriters.withLock { $0.take() }
        guard writer?.connection.isPrivate == isPrivate else { return nil }
        return writer?.generation == self.generation && writer?.connection.definitions?.isSpent != true ? writer : nil
    }

    /// Makes a clean write connection available to other sessions, unless there are enough of them.
    func returnWriter(_ writer: Writer) {
        let limit = self.parts.configuration.maximumIdleWriterMemory
        let alarm = self.spareWriters.withLock { spare -> Instant? in
            // Compare the generation under the lock, so that the end of an overlay finds all its connections.
            guard writer.generation == self.generation, spare.all.count < Self.maximumSpareWriters,
                spare.all.reduce(writer.connection.lastSize, { $0 + $1.connection.lastSize }) <= limit / 2
            else { return nil }
            return spare.add(writer, now: self.parts.clock.now)
        }
        if let alarm { self.setAlarm(at: alarm) }
    }

    /// Closes the connections that were not used since the last check, if the next check is due.
    func closeUnusedConnections(now: Instant) {
        let readers = self.idleReaders.withLock { (unused: $0.takeUnused(now: now), deadline: $0.deadline) }
        let writers = self.spareWriters.withLock { (unused: $0.takeUnused(now: now), deadline: $0.deadline) }
        for case let deadline? in [readers.deadline, writers.deadline] { self.setAlarm(at: deadline) }
        self.closeLater(readers.unused)
        self.closeLater(writers.unused)
    }

    /// Marks the database as recently used. It writes to shared memory only once between two sweeps.
    func noteUse() {
        guard !self.wasUsed.load(ordering: .relaxed) else { return }
        self.wasUsed.store(true, ordering: .relaxed)
        self.parts.sweeper.request()
    }

    /// The memory that ``closeIdleConnections()`` would free, in bytes.
    var idleMemory: Int {
        let owned = self.state.withLock { state in state.writers.map { ($0, state.overlaySessions[$0.number] ?? 0) } }
        return owned.reduce(0) { $0 + ($1.0.idleSince == nil ? 0 : $1.1) }
            + self.idleReaders.withLock { $0.all.reduce(0) { $0 + $1.connection.idleSize + $1.rowMemory.count } }
            + self.spareWriters.withLock { $0.all.reduce(0) { $0 + $1.connection.idleSize } }
    }

    /// Closes the connections whose loss no session would notice (rule 12).
    func closeIdleConnections() {
        for session in self.state.withLock({ $0.writers }) where session.idleSince != nil { session.releaseOverlay() }
        self.closeIdleReaders()
        self.closeSpareWriters()
    }

    func closeIdleReaders() { _ = self.idleReaders.withLock { $0.takeAll() } }
    func closeSpareWriters() { _ = self.spareWriters.withLock { $0.takeAll() } }

    /// Closes connections on a pool thread, because freeing their statements can take a long time.
    private func closeLater(_ connections: [some Sendable]) {
        if !connections.isEmpty { _ = self.parts.pool.submit(Closing(connections), isOptional: false) }
    }

    private final class Closing: Job {
        private let connections: Mutex<[any Sendable]?>

        init(_ connections: [any Sendable]) { self.connections = Mutex(connections) }

        func runJob() { _ = self.connections.withLock { $0.take() } }
    }
}

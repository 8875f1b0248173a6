internal import CReplicaPager
internal import Synchronization

/// The sessions that wait for a change of the pages that they have read (rule 53).
///
/// A commit costs time for its own pages and for the sessions that it wakes, but not for the other sessions.
struct ChangeWatchers {
    /// Pages that were read or changed.
    enum Pages: Equatable {
        case only([UInt32])
        case all
    }

    /// A session that has read more pages, or has missed more changes, counts as having read or missed all of them.
    static let maximumPages = 4096
    /// The key of the sessions that have read all pages. No page has this number.
    private static let anyPage: UInt32 = 0

    /// The pages that have changed since each session began to read, or `nil` for all pages.
    private var reading: [UInt64: Set<UInt32>?] = [:]
    private var waiting: [UInt64: (pages: [UInt32], sink: any ResponseSink)] = [:]
    private var sessionsByPage: [UInt32: Set<UInt64>] = [:]
    /// The schema version in the last entry with page 1, or `nil` if it is not known.
    private var schemaVersion: UInt32?

    /// Call this before the session opens its snapshot.
    mutating func beginReading(_ session: UInt64) { self.reading[session] = [] }

    /// Lets a session wait. Returns `false` instead if one of the pages has changed since it began to read.
    mutating func wait(_ session: UInt64, for read: Pages, _ sink: any ResponseSink) -> Bool {
        guard let changed = self.reading.removeValue(forKey: session) ?? [] else { return false }
        var pages = [Self.anyPage]
        // Page 1 changes with the size of the database, and every query reads it.
        if case .only(let numbers) = read { pages = numbers.filter { $0 != 1 } }
        guard read == .all ? changed.isEmpty : changed.isDisjoint(with: pages) else { return false }
        self.waiting[session] = (pages, sink)
        for page in pages { self.sessionsByPage[page, default: []].insert(session) }
        return true
    }

    /// Ends the wait of a session, and returns its sink if it was waiting.
    mutating func endWait(_ session: UInt64) -> (any ResponseSink)? {
        guard let (pages, sink) = self.waiting.removeValue(forKey: session) else { return nil }
        for page in pages {
            self.sessionsByPage[page]?.remove(session)
            if self.sessionsByPage[page]?.isEmpty == true { self.sessionsByPage[page] = nil }
        }
        return sink
    }

    /// Forgets a session that has closed.
    mutating func endReading(_ session: UInt64) { self.reading[session] = nil }

    /// Records an applied entry, and returns the sinks of the sessions whose wait it ends.
    ///
    /// - Parameter schemaVersion: The schema version in page 1, if the entry contains that page.
    mutating func applied(_ pages: some Collection<UInt32>, schemaVersion: UInt32?) -> [any ResponseSink] {
        if let schemaVersion, schemaVersion != self.schemaVersion {
            return self.changedEverything(schemaVersion: schemaVersion)
        }
        // A loop over `indices` would keep a second reference to the dictionary, so that each set would be copied.
        var index = self.reading.startIndex
        while index != self.reading.endIndex {
            if pages.count > Self.maximumPages { self.reading.values[index] = nil }
            self.reading.values[index]?.formUnion(pages)
            if self.reading.values[index]?.count ?? 0 > Self.maximumPages { self.reading.values[index] = nil }
            self.reading.formIndex(after: &index)
        }
        guard !self.sessionsByPage.isEmpty else { return [] }
        var sessions = self.sessionsByPage[Self.anyPage] ?? []
        for page in pages { if let readers = self.sessionsByPage[page] { sessions.formUnion(readers) } }
        return sessions.compactMap { self.endWait($0) }
    }

    /// Records a change that may affect every query, and returns the sinks of all waiting sessions.
    mutating func changedEverything(schemaVersion: UInt32? = nil) -> [any ResponseSink] {
        defer {
            self.waiting = [:]
            self.sessionsByPage = [:]
            self.schemaVersion = schemaVersion
        }
        self.reading = self.reading.mapValues { _ in nil }
        return self.waiting.values.map(\.sink)
    }
}

/// Tells the watchers about each entry, after readers can see it.
extension Database {
    func notifyWatchers(of group: CommitGroup) {
        guard group.pageCount > 0 else { return self.wake { $0.changedEverything() } }
        var version: UInt32?
        // Page 1 is always in memory, even if the other pages of a large transaction are not.
        if let first = (0..<group.pageCount).first(where: { group.number(at: $0) == 1 }) {
            version = withUnsafeTemporaryAllocation(byteCount: Int(RP_PAGE_SIZE), alignment: 8) { page in
                group.read(at: first, into: page.baseAddress!) ? Self.schemaVersion(in: page.baseAddress!) : nil
            }
            guard version != nil else { return self.wake { $0.changedEverything() } }
        }
        self.wake { $0.applied((0..<group.pageCount).lazy.map(group.number(at:)), schemaVersion: version) }
    }

    func notifyWatchers(of pages: [rp_page_image]) {
        let version = pages.last { $0.number == 1 }.map { Self.schemaVersion(in: $0.bytes) }
        self.wake { $0.applied(pages.lazy.map(\.number), schemaVersion: version) }
    }

    /// Ends all waits, because no entry will. The next read of each session then fails.
    ///
    /// The caller may hold locks of the engine or of a session, which a sink can need, so another thread responds.
    func notifyWatchersOfDamage() {
        let sinks = self.watchers.withLock { $0.changedEverything() }
        if !sinks.isEmpty { self.parts.clock.perform { for sink in sinks { sink.changed() } } }
    }

    private func wake(_ change: (inout ChangeWatchers) -> [any ResponseSink]) {
        for sink in self.watchers.withLock({ change(&$0) }) { sink.changed() }
    }

    private static func schemaVersion(in firstPage: UnsafeRawPointer) -> UInt32 {
        firstPage.loadUnaligned(fromByteOffset: 40, as: UInt32.self)
    }
}

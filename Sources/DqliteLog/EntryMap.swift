internal import DqliteRaft

/// The indexes and terms of the entries in the log, and their locations on disk.
struct EntryMap: Sendable {
    /// The location of a record with entries. The map contains the locations of only some records. To find any other
    /// record, read forward from the nearest location before it.
    struct Location: Sendable {
        let first: LogIndex
        let segment: UInt64
        let offset: Int
    }

    /// The minimum distance in bytes between locations in a segment. It limits the number of locations if the log
    /// contains many small entries.
    static let spacing = 64 << 10

    /// The index of the entry before the first one.
    private(set) var previousIndex: LogIndex
    private(set) var previousTerm: Term
    private(set) var lastIndex: LogIndex
    /// The terms of the entries, each with the index of its first entry.
    private(set) var terms: [(first: LogIndex, term: Term)] = []
    private var locations: [Location] = []
    /// Whether the next record needs its own location. After a truncation, reading forward from an earlier location
    /// would lead to the truncated entries.
    private var needsLocation = true

    init(previousIndex: LogIndex, previousTerm: Term) {
        self.previousIndex = previousIndex
        self.previousTerm = previousTerm
        self.lastIndex = previousIndex
    }

    var lastTerm: Term { self.terms.last?.term ?? self.previousTerm }

    /// Returns the term of the entry at `index`, which can also be the entry before the first one. Returns `nil` for
    /// any other index.
    func term(of index: LogIndex) -> Term? {
        guard index != self.previousIndex else { return self.previousTerm }
        guard index > self.previousIndex, index <= self.lastIndex else { return nil }
        return self.terms[self.terms.partition { $0.first > index } - 1].term
    }

    /// Appends the entries of one record. They must follow the last entry, and their terms must not decrease.
    mutating func append(_ entries: [Entry], segment: UInt64, offset: Int) {
        if self.needsLocation || self.locations.last!.segment != segment
            || offset - self.locations.last!.offset >= Self.spacing
        {
            self.locations.append(Location(first: entries[0].index, segment: segment, offset: offset))
            self.needsLocation = false
        }
        for entry in entries where self.terms.isEmpty || entry.term > self.lastTerm {
            self.terms.append((entry.index, entry.term))
        }
        self.lastIndex = entries[entries.count - 1].index
    }

    /// Removes all entries after `index`. If the log does not contain the entry at `index` with this term, removes all
    /// entries, and the next entry follows `index`.
    mutating func truncate(after index: LogIndex, term: Term) {
        guard self.term(of: index) == term else {
            self = EntryMap(previousIndex: index, previousTerm: term)
            return
        }
        self.lastIndex = index
        self.terms.removeLast(self.terms.count - self.terms.partition { $0.first > index })
        self.locations.removeLast(self.locations.count - self.locations.partition { $0.first > index })
        self.needsLocation = true
    }

    /// Removes the entries in segments before `segment`.
    mutating func truncateHead(before segment: UInt64) {
        let count = self.locations.partition { $0.segment >= segment }
        guard count > 0 else { return }
        let first = count < self.locations.count ? self.locations[count].first : self.lastIndex.next
        self.previousTerm = self.term(of: first.previous)!
        self.previousIndex = first.previous
        self.locations.removeFirst(count)
        // Keep the term of the first remaining entry, even if that term started with a removed entry.
        self.terms.removeFirst(max(0, self.terms.partition { $0.first > first } - 1))
        if self.lastIndex == self.previousIndex { self.terms.removeAll() }
        if self.locations.isEmpty { self.needsLocation = true }
    }

    /// Returns the location from which to read forward to an entry of the log, and the next location, if there is one.
    func location(of index: LogIndex) -> (Location, next: Location?) {
        let after = self.locations.partition { $0.first > index }
        return (self.locations[after - 1], after < self.locations.count ? self.locations[after] : nil)
    }
}

extension Array {
    /// Returns the number of elements before the first one for which `belongsAfter` returns `true`. The array must be
    /// sorted accordingly.
    fileprivate func partition(_ belongsAfter: (Element) -> Bool) -> Int {
        var low = 0
        var high = self.count
        while low < high {
            let middle = (low + high) / 2
            if belongsAfter(self[middle]) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}

/// The last entries of the log, in memory. They include all entries that are not durable yet, and durable ones up to a
/// limit.
struct RecentEntries: Sendable {
    private var entries: [Entry] = []
    private var start = 0
    private var size = 0
    let limit: Int

    init(limit: Int) { self.limit = limit }

    /// The index of the first entry in memory, or `nil` if there is none.
    var first: LogIndex? { self.start < self.entries.count ? self.entries[self.start].index : nil }

    mutating func append(_ entries: [Entry]) {
        self.entries += entries
        self.size = entries.reduce(self.size) { $0 + Self.size(of: $1) }
    }

    mutating func truncate(after index: LogIndex) {
        while self.start < self.entries.count, self.entries[self.entries.count - 1].index > index {
            self.size -= Self.size(of: self.entries.removeLast())
        }
    }

    /// Drops the oldest durable entries while the limit is exceeded.
    mutating func trim(durable: LogIndex) {
        while self.size > self.limit, self.start < self.entries.count, self.entries[self.start].index <= durable {
            self.size -= Self.size(of: self.entries[self.start])
            self.entries[self.start].data = []
            self.start += 1
        }
        if self.start > 64, self.start > self.entries.count / 2 {
            self.entries.removeFirst(self.start)
            self.start = 0
        }
    }

    /// Returns entries from the start of a range: as many as fit into `maximumSize` bytes, but at least one. The first
    /// entry must be in memory.
    func entries(in range: ClosedRange<LogIndex>, maximumSize: Int) -> [Entry] {
        let from = self.start + Int(range.lowerBound.rawValue - self.entries[self.start].index.rawValue)
        var size = 0
        let fitting = self.entries[from...].prefix { entry in
            size += Self.size(of: entry)
            return entry.index <= range.upperBound && (size <= maximumSize || entry.index == range.lowerBound)
        }
        return Array(fitting)
    }

    private static func size(of entry: Entry) -> Int { entry.data.count + 64 }
}

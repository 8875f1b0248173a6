/// Consecutive log entries. Entries are appended and truncated at the end, and removed at the start.
struct EntryWindow: Sendable {
    private var elements: [Entry] = []
    private var head = 0
    /// The index of the first entry, or of the next appended entry if the window is empty.
    private(set) var first: LogIndex
    /// The size of all entries, in bytes.
    private(set) var size = 0

    init(first: LogIndex) { self.first = first }

    var isEmpty: Bool { self.head == self.elements.count }
    var count: Int { self.elements.count - self.head }
    /// The index after the last entry.
    var end: LogIndex { self.first.advanced(by: self.count) }

    func contains(_ index: LogIndex) -> Bool { index >= self.first && index < self.end }

    subscript(index: LogIndex) -> Entry { self.elements[self.head + self.first.distance(to: index)] }

    subscript(range: Range<LogIndex>) -> ArraySlice<Entry> {
        let start = self.head + self.first.distance(to: range.lowerBound)
        return self.elements[start..<start + range.lowerBound.distance(to: range.upperBound)]
    }

    mutating func append(_ entry: Entry) {
        self.size += entry.size
        self.elements.append(entry)
    }

    mutating func removeFirst() {
        self.size -= self.elements[self.head].size
        self.elements[self.head].data = []
        self.head += 1
        self.first = self.first.next
        if self.head > 64, self.head * 2 > self.elements.count {
            self.elements.removeFirst(self.head)
            self.head = 0
        }
    }

    /// Removes all entries from `index` on. The index may be before the first entry.
    mutating func truncate(from index: LogIndex) {
        while !self.isEmpty, self.end > index {
            self.size -= self.elements.removeLast().size
        }
        if index < self.first { self.first = index }
    }
}

extension Entry {
    /// The size that counts toward limits, in bytes: the data and an allowance for the other fields.
    package var size: Int { self.data.count + 16 }
}

import DqliteRaft

/// A simulated disk, which loses pending writes in a crash.
///
/// `@unchecked Sendable`: A test uses it on one thread only.
final class TestStorage: RaftLogReader, @unchecked Sendable {
    var hardState = HardState()
    private(set) var entries: [Entry] = []
    /// The snapshot after which the log starts.
    private(set) var snapshot = SnapshotMetadata(
        index: .zero, term: .zero, configuration: Configuration(), configurationIndex: .zero)
    /// Writes that are not durable yet.
    private(set) var pending: [StorageWrite] = []
    /// The ID of the data directory, or `nil` for the initial directories of a test.
    var directory: DirectoryID?
    /// The longest election timeout that the node has promised to leaders.
    var promise = Duration.zero
    var witnessState: WitnessState?

    /// Creates a log that contains a configuration, or an empty log for a node that is not a member yet.
    init(_ configuration: Configuration?, directory: DirectoryID? = nil) {
        self.directory = directory
        guard let configuration else { return }
        self.hardState.term = Term(1)
        self.entries = [
            Entry(index: LogIndex(1), term: Term(1), kind: .configuration, data: configuration.encoded())
        ]
    }

    /// Creates a log that contains a configuration and entries of the given terms.
    convenience init(_ configuration: Configuration, terms: [UInt64]) {
        self.init(configuration)
        for (place, term) in terms.enumerated() {
            let index = LogIndex(UInt64(place) + 2)
            self.entries.append(Entry(index: index, term: Term(term), data: Array("\(index)".utf8)))
        }
        self.hardState.term = Term(terms.last ?? 1)
    }

    /// Replaces the data of an entry, as if another leader had created it in the same term.
    func replaceData(at index: LogIndex, with data: [UInt8]) {
        self.entries[self.snapshot.index.distance(to: index) - 1].data = data
    }

    /// Returns a copy of the disk, like a backup that an operator could restore.
    func copy() -> TestStorage {
        let copy = TestStorage(nil, directory: self.directory)
        copy.hardState = self.hardState
        copy.entries = self.entries
        copy.snapshot = self.snapshot
        copy.witnessState = self.witnessState
        return copy
    }

    var firstIndex: LogIndex { self.snapshot.index.next }
    var lastIndex: LogIndex { self.snapshot.index.advanced(by: self.entries.count) }

    subscript(index: LogIndex) -> Entry? {
        guard index > self.snapshot.index, index <= self.lastIndex else { return nil }
        return self.entries[self.snapshot.index.distance(to: index) - 1]
    }

    func term(at index: LogIndex) -> Term? {
        index == self.snapshot.index ? self.snapshot.term : self[index]?.term
    }

    func entries(in range: Range<LogIndex>, maximumSize: Int) -> [Entry] {
        var found: [Entry] = []
        var size = 0
        for index in range {
            guard let entry = self[index] else { break }
            size += entry.data.count + 16
            if size > maximumSize, !found.isEmpty { break }
            found.append(entry)
        }
        return found
    }

    func submit(_ write: StorageWrite) { self.pending.append(write) }

    /// Makes the oldest write durable, and returns its number. Returns `nil` if there are no pending writes.
    func performFirst() -> UInt64? {
        guard !self.pending.isEmpty else { return nil }
        let write = self.pending.removeFirst()
        if let hardState = write.hardState { self.hardState = hardState }
        if let index = write.truncateFrom { self.truncate(from: index) }
        for entry in write.entries {
            precondition(entry.index == self.lastIndex.next, "entry \(entry.index) does not follow \(self.lastIndex)")
            self.entries.append(entry)
        }
        return write.number
    }

    private func truncate(from index: LogIndex) {
        precondition(index > self.snapshot.index, "entry \(index) is part of the snapshot")
        self.entries.removeLast(max(0, index.distance(to: self.lastIndex) + 1))
    }

    /// Simulates a crash. The first `count` pending writes are durable. If `count` is odd, the term and the vote of the
    /// next write are durable too.
    func crash(after count: Int) {
        for _ in 0..<min(count, self.pending.count) { _ = self.performFirst() }
        if let hardState = self.pending.first?.hardState, count % 2 == 1 { self.hardState = hardState }
        self.pending = []
    }

    /// Removes all entries up to `index`, as after a checkpoint.
    func compact(through index: LogIndex) {
        guard index > self.snapshot.index, let entry = self[index] else { return }
        let newest = self.configurations(through: index).last
        self.entries.removeFirst(self.snapshot.index.distance(to: index))
        self.snapshot = SnapshotMetadata(
            index: index, term: entry.term, configuration: newest?.configuration ?? Configuration(),
            configurationIndex: newest?.index ?? .zero)
    }

    func install(_ snapshot: SnapshotMetadata) {
        precondition(self.pending.isEmpty, "earlier writes must finish first")
        self.entries = []
        self.snapshot = snapshot
    }

    /// Returns the configurations of the snapshot and of all entries up to `last`.
    func configurations(through last: LogIndex) -> [(index: LogIndex, configuration: Configuration)] {
        var found: [(index: LogIndex, configuration: Configuration)] = []
        if self.snapshot.index > .zero {
            found.append((self.snapshot.configurationIndex, self.snapshot.configuration))
        }
        for entry in self.entries where entry.kind == .configuration && entry.index <= last {
            if let configuration = try? Configuration(decoding: entry.data) {
                found.append((entry.index, configuration))
            }
        }
        return found
    }
}

extension Configuration {
    /// Returns a configuration with `count` voters, whose IDs start at 1.
    static func voters(_ count: Int) -> Configuration {
        Configuration(
            servers: (1...count).map { Server(id: NodeID(UInt64($0)), address: "node-\($0)", role: .voter) })
    }
}

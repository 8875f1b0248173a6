import DqliteRaft

/// A Raft node that processes the messages and events that an input describes.
///
/// Whatever other nodes send, the node must not trap, and must not change a committed entry. In debug builds, its
/// assertions also check its other invariants after each step. The input selects small and very large numbers, because
/// the numbers in between rarely have a special effect.
public struct RaftRun {
    private let log = MemoryLog()
    private var raft: Raft
    private var input: ArraySlice<UInt8>
    private var now = Duration.zero
    /// Writes that are not durable yet.
    private var pending: [StorageWrite] = []
    private var offered: SnapshotMetadata?

    private init(_ input: UnsafeRawBufferPointer) {
        self.input = ArraySlice(Array(input))
        let configuration = Self.configuration(3)
        let first = Entry(index: LogIndex(1), term: Term(1), kind: .configuration, data: configuration.encoded())
        self.log.entries = [first, Entry(index: LogIndex(2), term: Term(2), data: [1])]
        var settings = RaftSettings()
        settings.electionTicks = 3
        settings.maximumMessageSize = 64
        settings.maximumInflightMessages = 4
        settings.maximumUnstableSize = 256
        settings.maximumUncommittedSize = 256
        settings.maximumCacheSize = 64
        self.raft = Raft(
            id: NodeID(1), settings: settings,
            start: Raft.Start(
                hardState: HardState(term: Term(2)), applied: LogIndex(1),
                configurations: [(LogIndex(1), configuration)], directory: DirectoryID(rawValue: 1)),
            reader: self.log, randomness: Numbers(), now: MonotonicInstant(.zero))
    }

    /// Runs a node until the input ends.
    public static func run(_ input: UnsafeRawBufferPointer) throws(FuzzFinding) {
        var run = RaftRun(input)
        while !run.input.isEmpty { try run.step() }
    }

    private static func configuration(_ count: UInt64) -> Configuration {
        Configuration(
            servers: (1...count).map {
                Configuration.Server(
                    id: NodeID($0), address: "\($0)", role: .voter, directory: DirectoryID(rawValue: $0))
            })
    }

    // MARK: Steps

    private mutating func step() throws(FuzzFinding) {
        let (term, commitIndex) = (self.raft.term, self.raft.commitIndex)
        switch self.byte() % 16 {
        case 0...8: self.raft.step(self.message(), from: NodeID(self.word()))
        case 9:
            self.now += .milliseconds(500)
            self.raft.tick(now: MonotonicInstant(self.now))
        case 10: self.persist()
        case 11: _ = try? self.raft.propose([UInt8](repeating: 1, count: Int(self.byte())), term: self.raft.term)
        case 12: self.change()
        case 13: try? self.raft.readIndex(self.word())
        case 14: self.raft.reportSnapshot(to: NodeID(self.word()), succeeded: self.flag())
        default: self.raft.contact(from: NodeID(self.word()))
        }
        try self.work(committed: commitIndex)
        guard self.raft.term >= term, self.raft.commitIndex >= commitIndex else {
            throw FuzzFinding("the term or the commit index has decreased")
        }
    }

    /// - Parameter committed: The commit index before this step.
    private mutating func work(committed: LogIndex) throws(FuzzFinding) {
        let ready = self.raft.ready()
        if let write = ready.write {
            if let index = write.truncateFrom, index <= committed {
                throw FuzzFinding("the committed entry \(index) is removed")
            }
            self.pending.append(write)
        }
        guard ready.messages.count <= 1000 else { throw FuzzFinding("\(ready.messages.count) messages are sent") }
        if let last = ready.committedEntries.last { self.raft.applied(through: last.index) }
        if let snapshot = ready.snapshot { self.offered = snapshot }
    }

    private mutating func persist() {
        for write in self.pending { self.log.perform(write) }
        if let last = self.pending.last { self.raft.persisted(through: last.number) }
        self.pending = []
        guard let snapshot = self.offered.take() else { return }
        if self.flag() {
            self.log.start = (snapshot.index, snapshot.term)
            self.log.entries = []
            self.raft.snapshotInstalled(snapshot)
        } else {
            self.raft.snapshotFailed()
        }
    }

    private mutating func change() {
        let id = NodeID(self.word())
        switch self.byte() % 4 {
        case 0: _ = try? self.raft.proposeConfiguration(.add(id, address: "new"), term: self.raft.term)
        case 1: _ = try? self.raft.proposeConfiguration(.remove(id), term: self.raft.term)
        case 2: _ = try? self.raft.proposeConfiguration(.assign(id, .voter), term: self.raft.term)
        default: try? self.raft.transferLeadership(to: id)
        }
    }

    // MARK: Input

    private mutating func byte() -> UInt8 { self.input.popFirst() ?? 0 }
    private mutating func flag() -> Bool { self.byte() % 2 == 1 }

    /// Returns a number that is small or close to a limit.
    private mutating func word() -> UInt64 {
        let byte = UInt64(self.byte())
        return switch byte {
        case 0...199: byte % 8
        case 200...215: UInt64(Int64.max) - 8 + byte % 16
        case 216...231: UInt64.max - byte % 16
        case 232...247: (1 << 32) - 8 + byte % 16
        default: byte << 32
        }
    }

    private mutating func message() -> Message {
        let term = Term(self.word())
        let kind = self.byte() % 8
        let (index, earlier) = (LogIndex(self.word()), Term(self.word()))
        switch kind {
        case 0:
            return .requestVote(
                RequestVote(
                    term: term, candidate: NodeID(self.word()), lastLogIndex: index, lastLogTerm: earlier,
                    disruptLeader: self.flag(), preVote: self.flag()))
        case 1:
            return .requestVoteResult(
                RequestVoteResult(
                    term: term, granted: self.flag(), preVote: self.flag(),
                    directory: DirectoryID(rawValue: self.word())))
        case 2: return .timeoutNow(TimeoutNow(term: term, lastLogIndex: index, lastLogTerm: earlier))
        case 3:
            return .installSnapshot(
                InstallSnapshot(
                    term: term,
                    snapshot: SnapshotMetadata(
                        index: index, term: earlier, configuration: Self.configuration(1 + UInt64(self.byte() % 4)),
                        configurationIndex: LogIndex(self.word()))))
        case 4:
            return .appendEntriesResult(
                AppendEntriesResult(
                    term: term, rejected: index, lastLogIndex: LogIndex(self.word()), round: self.word(),
                    promise: .microseconds(Int64(truncatingIfNeeded: self.word())),
                    directory: DirectoryID(rawValue: self.word())))
        default:
            let entries = (0..<UInt64(self.byte() % 4)).map { position in
                let isConfiguration = self.byte() % 4 == 0
                return Entry(
                    index: LogIndex(index.rawValue &+ position &+ 1), term: self.flag() ? term : Term(self.word()),
                    kind: isConfiguration ? .configuration : .command,
                    data: isConfiguration
                        ? Self.configuration(1 + UInt64(self.byte() % 4)).encoded()
                        : [UInt8](repeating: 2, count: Int(self.byte())))
            }
            return .appendEntries(
                AppendEntries(
                    term: term, previousIndex: index, previousTerm: earlier, leaderCommit: LogIndex(self.word()),
                    entries: entries, round: self.word()))
        }
    }
}

/// A log in memory.
///
/// `@unchecked Sendable`: A run uses one thread.
private final class MemoryLog: RaftLogReader, @unchecked Sendable {
    /// The index and the term of the last entry before the log.
    var start = (index: LogIndex.zero, term: Term.zero)
    var entries: [Entry] = []

    var firstIndex: LogIndex { self.start.index.next }
    var lastIndex: LogIndex { self.start.index.advanced(by: self.entries.count) }

    func term(at index: LogIndex) -> Term? {
        if index == self.start.index { return self.start.term }
        guard index >= self.firstIndex, index <= self.lastIndex else { return nil }
        return self.entries[self.firstIndex.distance(to: index)].term
    }

    func entries(in range: Range<LogIndex>, maximumSize: Int) -> [Entry] {
        guard range.lowerBound >= self.firstIndex, range.lowerBound <= self.lastIndex else { return [] }
        return [self.entries[self.firstIndex.distance(to: range.lowerBound)]]
    }

    func perform(_ write: StorageWrite) {
        if let index = write.truncateFrom, index >= self.firstIndex, index <= self.lastIndex {
            self.entries.removeLast(index.distance(to: self.lastIndex) + 1)
        }
        self.entries += write.entries
    }
}

/// Returns the same numbers in each run, so that an input always has the same effect.
private struct Numbers: RandomNumberGenerator {
    private var state: UInt64 = 0

    mutating func next() -> UInt64 {
        self.state &+= 0x9e37_79b9_7f4a_7c15
        return self.state
    }
}

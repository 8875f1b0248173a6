import DqliteEngine
import DqliteLog
import DqliteRaft

/// Checks the invariants that must hold at any time, even during faults: the properties in figure 3 of the Raft paper
/// hold, all nodes have the same pages after the same entries, and each node's log has the entries that its file lacks.
struct Checks {
    private struct Position: Hashable {
        var index: LogIndex
        var term: Term
    }

    /// The state of the model database after an entry.
    private struct State {
        var pages: [Page]
        var hash: UInt64
    }

    /// The first violation that was found.
    private(set) var violation: String?
    var hasViolation: Bool { self.violation != nil }
    /// The number of events of each kind. Tests use it to detect simulations in which too little happens.
    private(set) var counts: [String: Int] = [:]
    /// A hash of all elections and committed entries, in order.
    private(set) var digest: UInt64 = 0

    private var leaders: [Term: NodeID] = [:]
    /// Every entry that any node ever wrote, with the term of the entry before it.
    private var written: [Position: (entry: Entry, previousTerm: Term)] = [:]
    /// The committed entries from index 1 on, each with the term in which a node first committed it.
    private var committed: [(entry: Entry, term: Term)] = []
    /// Whether the newest committed configuration promises two copies of each entry.
    private var promisesTwoCopies = false
    /// The version of the newest committed configuration.
    private var version: ClusterVersion?
    var copies = DurableCopies()
    /// The model database at the start, and after each committed entry.
    private var states: [State]
    /// The expected database files of the real engine, or `nil` if the nodes run a model of the engine.
    private(set) var files: CommittedFiles?
    /// The IDs of transactions that insert their own ID into the database.
    private var trail: Set<UInt64> = []
    private var acknowledgedTransactions: Set<UInt64> = []
    /// Transactions in committed entries of model databases.
    private(set) var committedTransactions: Set<UInt64> = []
    /// Transactions that a node reported to a client as not committed.
    private var rejectedTransactions: Set<UInt64> = []

    init(plan: Plan) {
        if plan.usesEngine { self.files = CommittedFiles() }
        let view = View(
            pages: Array(repeating: .empty, count: plan.shape.pageCount), applied: .zero, opensAt: .zero)
        self.states = [State(pages: view.pages, hash: view.hash)]
    }

    mutating func report(_ what: String) { if self.violation == nil { self.violation = what } }
    mutating func count(_ what: String) { self.counts[what, default: 0] += 1 }

    mutating func mix(_ word: UInt64) {
        self.digest = (self.digest ^ word) &* 0xff51_afd7_ed55_8ccd
        self.digest ^= self.digest >> 29
    }

    var committedIndex: LogIndex { LogIndex(UInt64(self.committed.count)) }
    /// All pages of the model database after the last committed entry.
    var pages: [Page] { self.states[self.states.count - 1].pages }

    // MARK: Raft

    /// Checks election safety (each term has at most one leader) and leader completeness (a leader has all entries that
    /// were committed in earlier terms).
    mutating func elected(_ raft: Raft) {
        self.count("elections")
        self.mix(raft.term.rawValue << 8 | raft.id.rawValue)
        if let other = self.leaders.updateValue(raft.id, forKey: raft.term), other != raft.id {
            self.report("nodes \(other) and \(raft.id) are both leaders in term \(raft.term)")
        }
        let term = raft.term
        guard let last = self.committed.last(where: { $0.term < term })?.entry else { return }
        if raft.term(at: last.index) != last.term {
            self.report(
                "node \(raft.id) is the leader in term \(raft.term) without committed entry \(last.index) of "
                    + "term \(last.term)")
        }
    }

    /// Checks log matching: entries with the same index and term are equal, and so are all entries before them.
    mutating func wrote(_ entries: [Entry], termBefore: Term?) {
        guard var previous = termBefore else { return }
        for entry in entries {
            let position = Position(index: entry.index, term: entry.term)
            if let known = self.written[position] {
                if known.entry != entry || known.previousTerm != previous {
                    self.report("two different entries have index \(entry.index) and term \(entry.term)")
                }
            } else {
                self.written[position] = (entry, previous)
            }
            previous = entry.term
        }
    }

    /// Checks state machine safety: all nodes commit the same entry at an index. In a cluster of three or more, also
    /// checks that each entry is on two disks.
    mutating func committed(_ entries: [Entry], on raft: Raft) {
        let id = raft.id
        for entry in entries {
            if entry.index <= self.committedIndex {
                if self.committed[Int(entry.index.rawValue) - 1].entry != entry {
                    self.report("node \(id) committed a different entry \(entry.index)")
                }
                continue
            }
            guard entry.index == self.committedIndex.next else {
                return self.report("node \(id) committed entry \(entry.index) before entry \(self.committedIndex.next)")
            }
            if self.promisesTwoCopies, raft.configuration.promisesTwoCopies, self.copies.count(of: entry) < 2 {
                self.report("node \(id) committed entry \(entry.index), which is not on two disks")
            }
            self.append(entry, term: raft.term)
        }
    }

    /// Adds the entry that every voter starts with.
    mutating func begin(with entry: Entry) { self.append(entry, term: entry.term) }

    private mutating func append(_ entry: Entry, term: Term) {
        self.count("entries")
        self.mix(entry.term.rawValue << 32 | entry.index.rawValue)
        self.committed.append((entry, term))
        if entry.kind == .configuration {
            self.count("membership changes")
            self.promisesTwoCopies = (try? Configuration(decoding: entry.data))?.promisesTwoCopies ?? false
            let version = ClusterVersion(rawValue: entry.data[0])
            if version > self.version ?? version { self.count("raised versions") }
            if version < self.version ?? version { self.report("entry \(entry.index) lowers the version") }
            self.version = version
        } else if entry.kind == .command, self.version ?? .oldest < .minimum {
            self.report("entry \(entry.index) is a command, but the version is not raised yet")
        }
        if let isReadable = self.files?.apply(entry) {
            if !isReadable { self.report("entry \(entry.index) cannot be decoded") }
            self.mix(self.files?.hash ?? 0)
            if entry.isPart { self.count("parts") }
            return
        }
        var state = self.states[self.states.count - 1]
        if entry.kind == .command {
            let command = Command(entry.data)
            for (number, page) in command.pages {
                state.hash ^= state.pages[number].hash(at: number) ^ page.hash(at: number)
                state.pages[number] = page
            }
            for id in command.transactions {
                self.count("transactions")
                if !self.committedTransactions.insert(id).inserted {
                    self.report("transaction \(id) was committed twice")
                }
                if self.rejectedTransactions.contains(id) { self.reportCommittedAfterRejection(id) }
            }
        }
        self.states.append(state)
    }

    mutating func installing(at index: LogIndex, term: Term, on id: NodeID) {
        if index > self.committedIndex || self.committed[Int(index.rawValue) - 1].entry.term != term {
            self.report("node \(id) installs a snapshot at entry \(index), which is not committed")
        }
    }

    // MARK: Databases

    /// Checks that a node has the expected pages after it has applied an entry.
    mutating func applied(_ view: View, on id: NodeID) {
        if view.hash != self.states[Int(view.applied.rawValue)].hash {
            self.report("node \(id) has wrong pages after entry \(view.applied)")
        }
    }

    /// Checks all pages of a view that has just become readable.
    mutating func opened(_ view: View, on id: NodeID) {
        guard view.applied <= self.committedIndex else {
            return self.report("node \(id) applied entry \(view.applied), which is not committed")
        }
        let pages = self.states[Int(view.applied.rawValue)].pages
        let wrong = pages.indices.filter { pages[$0] != view.pages[$0] }
        if !wrong.isEmpty {
            self.report("node \(id) opened its database at entry \(view.applied) with wrong pages \(wrong)")
        }
    }

    /// Checks the log of a node that starts. The log must have all entries that the files lack or contain only
    /// partially (rules 2, 22, and 23).
    mutating func started(_ id: NodeID, log: SteppedLog, snapshotThrough: LogIndex) {
        self.count("starts")
        // The log may lack entries without pages, because the files do not need them.
        let cut = self.committed[..<min(Int(log.firstIndex.previous.rawValue), self.committed.count)]
        for name in self.files == nil ? [DatabaseFiles.database] : DatabaseFiles.databases {
            let done = log.checkpoint(of: name).done
            let lacksEntries =
                self.files?[name].needsEntries(before: log.firstIndex, done: done, snapshotThrough: snapshotThrough)
                ?? cut.dropFirst(Int(done.rawValue)).contains { $0.entry.kind == .command }
            if lacksEntries {
                self.report(
                    "node \(id) needs entries of \(name) after \(done), but its log begins at \(log.firstIndex)")
            }
        }
        if log.newestIntent > max(log.lastIndex, snapshotThrough) {
            self.report(
                "a file of node \(id) may have pages of entry \(log.newestIntent), but its log ends at "
                    + "\(log.lastIndex)")
        }
        let done = log.checkpoints.values.map(\.done).max() ?? .zero
        if log.lastIndex < done {
            self.report("the log of node \(id) ends at \(log.lastIndex), before entry \(done) of a file")
        }
        guard done <= self.committedIndex else {
            return self.report("a file of node \(id) contains entry \(done), which is not committed")
        }
        let start = max(done, log.firstIndex.previous)
        let expected = self.committed.prefix(Int(start.rawValue)).last { $0.entry.kind == .configuration }
        let newest = log.configurations.last { $0.index <= start }
        if expected?.entry.index != newest?.index {
            self.report(
                "the newest configuration of node \(id) has index \(newest?.index.description ?? "none"), not "
                    + "\(expected!.entry.index)")
        }
    }

    // MARK: Clients

    /// Registers a transaction that inserts its ID into the database if it commits.
    mutating func leavesTrail(_ id: UInt64) { self.trail.insert(id) }

    /// Compares the IDs in a database with the outcomes that clients received. Call this when the database has applied
    /// all committed entries.
    ///
    /// - Returns: The problem, or `nil` if there is none.
    func trailProblem(_ ids: Set<UInt64>) -> String? {
        let lost = self.trail.intersection(self.acknowledgedTransactions).subtracting(ids)
        if let id = lost.min() { return "lacks transaction \(id), which was reported as committed" }
        let wrong = self.rejectedTransactions.intersection(ids)
        return wrong.min().map { "has transaction \($0), which was reported as not committed" }
    }

    /// Records that a node reported a transaction to its client as not committed.
    mutating func rejected(_ id: UInt64) {
        self.rejectedTransactions.insert(id)
        if self.committedTransactions.contains(id) { self.reportCommittedAfterRejection(id) }
    }

    private mutating func reportCommittedAfterRejection(_ id: UInt64) {
        self.report("transaction \(id) was reported as not committed, but it is committed")
    }

    /// Records that a node reported a transaction to its client as committed.
    mutating func acknowledged(_ id: UInt64) {
        if self.files != nil {
            self.count("transactions")
            self.acknowledgedTransactions.insert(id)
        } else if !self.committedTransactions.contains(id) {
            self.report("transaction \(id) was reported as committed, but it is not committed")
        }
    }
}

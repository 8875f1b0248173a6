import DqliteEngine
import DqliteFiles
import DqliteLog
import DqliteRaft
import Synchronization
import TestSupport

@testable import DqliteNode

private final class MemoryLog: RaftLogReader {
    private let entries: Mutex<[Entry]>

    init(_ first: Entry) { self.entries = Mutex([first]) }

    var firstIndex: LogIndex { LogIndex(1) }
    var lastIndex: LogIndex { self.entries.withLock { $0.last!.index } }
    func term(at index: LogIndex) -> Term? {
        index == .zero ? .zero : self.entries.withLock { $0.first { $0.index == index }?.term }
    }
    func entries(in range: Range<LogIndex>, maximumSize: Int) -> [Entry] {
        self.entries.withLock { $0.filter { range.contains($0.index) } }
    }
    func append(_ new: [Entry]) { self.entries.withLock { $0 += new } }
}

/// Voter 1 of 3, which becomes the leader.
final class CoreOfVoter {
    private let log: MemoryLog
    var core: RaftCore
    private(set) var now = MonotonicInstant(.zero)
    /// The other voters that respond.
    var responding: Set<NodeID> = [NodeID(2), NodeID(3)]
    /// The last entry that the other voters have received, or `nil` if they receive all entries at once.
    var received: LogIndex?
    /// The other voters that store entries.
    var storing: Set<NodeID> = [NodeID(2), NodeID(3)]
    /// The capacities that the other voters report.
    var capacities: [NodeID: Capacity] = [:]
    var hasSpace = true
    /// Returns `true` if the node can reserve the space for the pages of an entry.
    var reserves: (Entry, SpaceLedger.Urgency) -> Bool = { _, _ in true }
    /// The voters that the node has asked to store entries without their space.
    var urged: Set<NodeID> = []
    /// Whether the log was told to give up its next file.
    private(set) var hasReleasedSpare = false
    /// Whether the engine applies committed entries.
    var applies = true
    /// Whether accepted entries become durable.
    var syncs = true
    /// The messages that the node has sent, except for entries and heartbeats.
    private(set) var sent: [Message] = []
    /// The last retention for the log, and the term before which snapshots were abandoned.
    private(set) var retention: LogRetention?
    private(set) var abandoned: Term?
    /// The error with which the log rejects every step.
    var logFailure: LogError?
    /// The reasons for which the node had to stop.
    private(set) var failures: [String] = []

    init(version: ClusterVersion = .minimum) {
        let servers = (1...3).map { Configuration.Server(id: NodeID($0), address: "node-\($0)", role: .voter) }
        let configuration = Configuration(servers: servers, version: version)
        var settings = RaftSettings()
        settings.tickInterval = .milliseconds(100)
        self.log = MemoryLog(
            Entry(index: LogIndex(1), term: Term(1), kind: .configuration, data: configuration.encoded()))
        let start = Raft.Start(
            hardState: HardState(term: Term(1)), configurations: [(LogIndex(1), configuration)])
        let raft = Raft(
            id: NodeID(1), settings: settings, start: start, reader: self.log, randomness: SeededRandom(seed: 1),
            now: self.now)
        self.core = RaftCore(
            raft: raft, settings: RaftCore.Settings(raft: settings, commitTimeout: .seconds(5)), now: self.now)
    }

    var storedIndex: LogIndex { self.log.lastIndex }

    func handle(_ event: RaftCore.Event) { self.core.handle(event, now: self.now) }

    func propose(size: Int = 8, demand: SpaceDemand = SpaceDemand()) throws {
        try self.core.propose(
            [UInt8](repeating: 0, count: size), demand: demand, term: self.core.raft.term, now: self.now
        ) { _ in }
    }

    /// Lets time pass, and returns descriptions of the notices.
    func run(seconds: Int = 0, ticks: Int = 0) -> [String] {
        var notices: [String] = []
        for _ in 0..<seconds * 10 + ticks {
            self.now = self.now + .milliseconds(100)
            self.core.advance(to: self.now)
            if (0..<1000).allSatisfy({ _ in self.work() }) { return ["the work does not end"] }
            let actions = self.core.takeActions(now: self.now)
            for done in actions.done { done() }
            self.abandoned = actions.abandonsSnapshotsBefore
            self.hasReleasedSpare = self.hasReleasedSpare || actions.releasesSpare
            notices += actions.notices.map(Self.text)
            if let failure = actions.failure { self.failures.append(failure.message) }
        }
        return notices
    }

    private func work() -> Bool {
        let work = self.core.nextWork(now: self.now)
        self.retention = work?.retention ?? self.retention
        if self.applies { self.handle(.applied(self.core.raft.commitIndex)) }
        self.sent += (work?.messages ?? []).map(\.message).filter {
            if case .appendEntries = $0 { false } else { true }
        }
        for envelope in work?.messages ?? [] where self.responding.contains(envelope.to) {
            if envelope.message.report.urges { self.urged.insert(envelope.to) }
            guard var response = self.response(to: envelope) else { continue }
            response.report.capacity = self.capacities[envelope.to] ?? Capacity()
            self.core.handle(.message(response, from: envelope.to), now: self.now)
        }
        guard let step = self.core.storage.nextStep else { return work != nil }
        if let error = self.logFailure {
            self.core.finishedStep(.failure(error))
            return true
        }
        guard case .append(let entries, let write) = step else {
            self.core.finishedStep(.success(()))
            return true
        }
        let count = entries.prefix { self.reserves($0, self.core.urgency(of: $0)) }.count
        guard self.core.reserved(count, of: entries.count) else { return true }
        guard self.hasSpace else {
            let error = FileError(.create, file: "segment", code: 28, reason: "no space")
            self.core.finishedStep(.failure(.noSpace(error)))
            return true
        }
        self.log.append(entries)
        self.core.finishedStep(.success(()))
        if let write, self.syncs { self.core.handle(.persisted(write), now: self.now) }
        return true
    }

    private func response(to envelope: Envelope) -> Message? {
        switch envelope.message {
        case .requestVote(let request):
            return .requestVoteResult(
                RequestVoteResult(term: request.term, granted: true, preVote: request.preVote))
        case .appendEntries(let request):
            let last = LogIndex(request.previousIndex.rawValue + UInt64(request.entries.count))
            return .appendEntriesResult(
                AppendEntriesResult(
                    term: request.term,
                    lastLogIndex: self.storing.contains(envelope.to) ? min(last, self.received ?? last) : LogIndex(1),
                    round: request.round, promise: .seconds(1)))
        default: return nil
        }
    }

    private static func text(_ notice: RaftCore.Notice) -> String {
        switch notice {
        case .cannotCommit(let missing):
            "silent: \(missing.silent.map(\.server.address)), without entry: \(missing.withoutEntry.map(\.address))"
        case .logCannotGrow: "the log cannot grow"
        case .logCanGrow: "the log can grow"
        default: "\(notice)"
        }
    }
}

import DqliteLog
import DqliteRaft
import Synchronization
import TestSupport
import Testing

@testable import DqliteNode

/// Tests what a leader reports if it cannot commit the first entry of its term, and if its log cannot grow.
@Suite struct LeaderNoticeTests {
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
    private final class Leader {
        private let log: MemoryLog
        private(set) var core: RaftCore
        private var now = MonotonicInstant(.zero)
        /// The other voters that respond.
        var responding: Set<NodeID> = [NodeID(2), NodeID(3)]
        /// The other voters that store entries.
        var storing: Set<NodeID> = [NodeID(2), NodeID(3)]
        var hasSpace = true
        /// The error with which the log rejects every step.
        var logFailure: LogError?
        /// The reasons for which the node had to stop.
        private(set) var failures: [String] = []

        init() {
            let servers = (1...3).map { Configuration.Server(id: NodeID($0), address: "node-\($0)", role: .voter) }
            let configuration = Configuration(servers: servers)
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

        /// Lets time pass, and returns descriptions of the notices.
        func run(seconds: Int) -> [String] {
            var notices: [String] = []
            for _ in 0..<seconds * 10 {
                self.now = self.now + .milliseconds(100)
                self.core.advance(to: self.now)
                if (0..<1000).allSatisfy({ _ in self.work() }) { return ["the work does not end"] }
                let actions = self.core.takeActions(now: self.now)
                notices += actions.notices.map(Self.text)
                if let failure = actions.failure { self.failures.append(failure) }
            }
            return notices
        }

        private func work() -> Bool {
            let work = self.core.nextWork(now: self.now)
            for envelope in work?.messages ?? [] where self.responding.contains(envelope.to) {
                guard let response = self.response(to: envelope) else { continue }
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
            guard self.hasSpace else {
                let error = LogFileError(.create, file: "segment", code: 28, reason: "no space", isDiskFull: true)
                self.core.finishedStep(.failure(.noSpace(error)))
                return true
            }
            self.log.append(entries)
            self.core.finishedStep(.success(()))
            if let write { self.core.handle(.persisted(write), now: self.now) }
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
                        term: request.term, lastLogIndex: self.storing.contains(envelope.to) ? last : LogIndex(1),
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

    @Test func votersThatDoNotStoreFirstEntryAreNamedOnce() {
        let leader = Leader()
        leader.storing = []
        #expect(leader.run(seconds: 8) == [])
        #expect(leader.core.raft.role == .leader)
        #expect(leader.run(seconds: 60) == [#"silent: [], without entry: ["node-2", "node-3"]"#])
        leader.storing = [NodeID(3)]
        #expect(leader.run(seconds: 60) == [])
        #expect(leader.core.raft.commitIndex == LogIndex(2))
    }

    @Test func silentVotersAreNamedSeparately() {
        let leader = Leader()
        leader.storing = []
        leader.responding = [NodeID(2)]
        #expect(leader.run(seconds: 60) == [#"silent: ["node-3"], without entry: ["node-2"]"#])
    }

    @Test func fullDiskIsReportedOnceAndSoIsItsEnd() {
        let leader = Leader()
        leader.hasSpace = false
        #expect(leader.run(seconds: 60) == ["the log cannot grow"])
        #expect(leader.core.raft.commitIndex == LogIndex(2), "the other voters commit the entry")
        leader.hasSpace = true
        #expect(leader.run(seconds: 60) == ["the log can grow"])
    }

    /// A scan or a sync can stop the log at any time, so Raft's next write may be the first to notice.
    @Test(arguments: [LogError.damaged(file: "segment", offset: 0, reason: "a record is invalid"), .closed])
    func writeToStoppedLogStopsTheNode(error: LogError) {
        let leader = Leader()
        leader.logFailure = error
        #expect(leader.run(seconds: 8) == [])
        #expect(leader.failures == [error.description])
    }

    /// A full disk can still have space for small entries.
    @Test func shortageEndsWhenLogHasAcceptedAsMuchAsItRejected() {
        var shortage = SpaceShortage()
        let begins = [100, 100].map { shortage.rejected($0) }
        let ends = [60, 60, 60].map { shortage.accepted($0) }
        #expect(begins == [true, false])
        #expect(ends == [false, true, false])
    }
}

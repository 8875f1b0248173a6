import DqliteRaft
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Tests what a voter reports when its cluster has no leader.
@Suite(.exclusive) struct LeaderlessPeriodTests {
    /// A log that contains only a configuration.
    private struct NewLog: RaftLogReader {
        let entry: Entry
        var firstIndex: LogIndex { LogIndex(1) }
        var lastIndex: LogIndex { LogIndex(1) }
        func term(at index: LogIndex) -> Term? { index == .zero ? .zero : index == LogIndex(1) ? Term(1) : nil }
        func entries(in range: Range<LogIndex>, maximumSize: Int) -> [Entry] {
            range.contains(LogIndex(1)) ? [self.entry] : []
        }
    }

    /// Runs voter 1 of 3 without a leader, and returns the missing voters that it reports in each second.
    ///
    /// - Parameter responses: Returns the messages that arrive in a second.
    private func run(seconds: Int, responses: (Int) -> [NodeID: Message]) -> [Int: MissingVoters] {
        let servers = (1...3).map { id in
            Configuration.Server(
                id: NodeID(id), address: "node-\(id)", role: .voter, directory: DirectoryID(rawValue: id + 100))
        }
        var settings = RaftSettings()
        settings.tickInterval = .milliseconds(100)
        let configuration = Configuration(servers: servers)
        let start = Raft.Start(
            hardState: HardState(term: Term(1)), configurations: [(LogIndex(1), configuration)],
            directory: DirectoryID(rawValue: 101))
        let entry = Entry(index: LogIndex(1), term: Term(1), kind: .configuration, data: configuration.encoded())
        let raft = Raft(
            id: NodeID(1), settings: settings, start: start, reader: NewLog(entry: entry),
            randomness: SeededRandom(seed: 1), now: MonotonicInstant(.zero))
        var core = RaftCore(
            raft: raft, settings: RaftCore.Settings(raft: settings, commitTimeout: .seconds(5)),
            now: MonotonicInstant(.zero))
        var reports: [Int: MissingVoters] = [:]
        for tick in 1...seconds * 10 {
            let now = MonotonicInstant(.zero) + .milliseconds(100 * tick)
            core.advance(to: now)
            if tick % 10 == 0 {
                for (sender, message) in responses(tick / 10) {
                    core.handle(.message(message, from: sender), now: now)
                }
            }
            while core.nextWork(now: now) != nil {}
            for case .noMajority(let missing) in core.takeActions(now: now).notices { reports[tick / 10] = missing }
        }
        return reports
    }

    private func rejection(directory: UInt64) -> Message {
        .requestVoteResult(
            RequestVoteResult(
                term: Term(2), granted: false, preVote: true, directory: DirectoryID(rawValue: directory)))
    }

    @Test func silentVotersAreNamedOnceAndThenSeldom() throws {
        let reports = self.run(seconds: 700) { _ in [:] }
        #expect(reports.keys.sorted() == [10, 610])
        let first = try #require(reports[10])
        #expect(first.silent.map(\.server.address) == ["node-2", "node-3"])
        #expect(first.silent.allSatisfy { $0.duration > .seconds(9) && $0.duration <= .seconds(10) })
        #expect(first.replaced.isEmpty)
    }

    @Test func votersWithoutTheirDataAreNamed() throws {
        let reports = self.run(seconds: 20) { _ in [NodeID(2): self.rejection(directory: 7)] }
        let first = try #require(reports[10])
        #expect(first.silent.map(\.server.id) == [NodeID(3)])
        #expect(first.replaced.map(\.id) == [NodeID(2)])
    }

    /// If a majority responds, the missing voters are not the reason why there is no leader.
    @Test func nothingIsReportedWhileMajorityResponds() {
        #expect(self.run(seconds: 20) { _ in [NodeID(2): self.rejection(directory: 102)] }.isEmpty)
    }
}

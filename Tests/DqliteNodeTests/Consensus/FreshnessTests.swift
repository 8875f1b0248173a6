import DqliteEngine
import DqliteRaft
import Synchronization
import TestTraits
import Testing

@testable import DqliteNode

/// Follower reads with a staleness bound (rule 29), in simulated time.
@Suite(.exclusive) struct FreshnessTests {
    private final class Transport: RaftTransport {
        let requests = Mutex<[(context: UInt64, to: NodeID)]>([])

        func send(_ envelopes: [Envelope]) {}
        func update(_ configuration: Configuration) {}
        func send(_ message: ReadIndexMessage, to node: NodeID) {}
    }

    private final class Time: Sendable {
        private let milliseconds = Mutex(1000)

        var now: MonotonicInstant { MonotonicInstant(.milliseconds(self.milliseconds.withLock { $0 })) }
        func pass(_ milliseconds: Int) { self.milliseconds.withLock { $0 += milliseconds } }
    }

    private final class Results: Sendable {
        let list = Mutex<[Bool]>([])

        private let errors = Mutex<[EngineError]>([])

        func add(_ result: Result<Void, EngineError>) {
            self.list.withLock { $0.append((try? result.get()) != nil) }
            if case .failure(let error) = result { self.errors.withLock { $0.append(error) } }
        }

        var all: [Bool] { self.list.withLock { $0 } }
        var lastError: EngineError? { self.errors.withLock { $0.last } }
    }

    private let transport = Transport()
    private let time = Time()
    private let results = Results()
    private let freshness: Freshness
    private static let leader = NodeID(2)

    init() {
        self.freshness = Freshness(
            transport: self.transport, clock: { [time] in time.now },
            ask: { [transport] leader, context in transport.requests.withLock { $0.append((context, leader)) } })
    }

    private func ask(within bound: Duration = .milliseconds(500), leader: NodeID? = Self.leader) {
        self.freshness.confirm(within: bound, leader: leader) { [results] in results.add($0) }
    }

    private var contexts: [UInt64] { self.transport.requests.withLock { $0.map(\.context) } }

    @Test func readSucceedsOnceReadIndexIsApplied() throws {
        self.ask()
        let context = try #require(self.contexts.first)
        self.freshness.received(LogIndex(7), for: context)
        self.freshness.applied(through: LogIndex(6))
        #expect(self.results.all == [])
        self.freshness.applied(through: LogIndex(7))
        #expect(self.results.all == [true])
    }

    /// The clock stands still, and the leader may answer the other request from its lease.
    @Test func linearizableReadTrustsOnlyItsOwnKindOfRequest() throws {
        try self.synchronize()
        let before = self.results.all
        self.ask(within: .zero)
        #expect(!self.freshness.isFresh(within: .zero, leader: nil))
        self.time.pass(600)
        self.ask()
        #expect(self.contexts.suffix(2).map(Freshness.isLinearizable) == [true, false])
        self.freshness.received(LogIndex(7), for: try #require(self.contexts.last))
        self.freshness.applied(through: LogIndex(7))
        #expect(self.results.all == before + [true])
        self.ask(within: .zero)
        self.freshness.received(LogIndex(7), for: try #require(self.contexts.last))
        self.freshness.applied(through: LogIndex(7))
        #expect(self.results.all == before + [true, true, true])
    }

    /// Makes the data fresh as of now, with the entries up to 7.
    private func synchronize() throws {
        self.freshness.confirm(within: .zero, leader: Self.leader) { _ in }
        self.freshness.received(LogIndex(7), for: try #require(self.contexts.last))
        self.freshness.applied(through: LogIndex(7))
    }

    private func wait(for index: UInt64) {
        self.freshness.wait(for: LogIndex(index), within: .seconds(60), leader: Self.leader) { [results] in
            results.add($0)
        }
    }

    @Test func frequentReadsAskBeforeTheBoundEnds() throws {
        #expect(!self.freshness.isFresh(within: .seconds(1), leader: Self.leader))
        try self.synchronize()
        for _ in 0..<70 {
            self.time.pass(10)
            #expect(self.freshness.isFresh(within: .seconds(1), leader: Self.leader))
        }
        #expect(self.contexts.count == 2)
        self.time.pass(301)
        #expect(!self.freshness.isFresh(within: .seconds(1), leader: Self.leader))
    }

    @Test func readWaitsForItsEntryButNotForever() throws {
        try self.synchronize()
        self.wait(for: 9)
        self.wait(for: 10)
        self.freshness.applied(through: LogIndex(8))
        #expect(self.results.all == [])
        self.freshness.applied(through: LogIndex(9))
        #expect(self.results.all == [true])
        self.time.pass(1001)
        self.freshness.tick(applied: LogIndex(9), leader: Self.leader)
        #expect(self.results.all == [true, false])
    }

    @Test func laterReadIndexReplacesEntryThatDoesNotExist() throws {
        try self.synchronize()
        self.wait(for: .max)
        self.time.pass(50)
        self.freshness.tick(applied: LogIndex(7), leader: Self.leader)
        self.freshness.received(LogIndex(8), for: try #require(self.contexts.last))
        self.freshness.applied(through: LogIndex(7))
        #expect(self.results.all == [])
        self.freshness.applied(through: LogIndex(8))
        #expect(self.results.all == [true])
    }

    @Test func boundStartsAtRequest() throws {
        self.ask()
        let context = try #require(self.contexts.first)
        self.time.pass(400)
        self.freshness.received(LogIndex(7), for: context)
        self.freshness.applied(through: LogIndex(7))
        #expect(self.results.all == [true])
        self.time.pass(100)
        self.ask()
        #expect(self.results.all == [true, true] && self.contexts.count == 1)
        self.time.pass(1)
        self.ask()
        #expect(self.results.all == [true, true] && self.contexts.count == 2)
    }

    @Test func readSharesPendingRequestWithinBound() throws {
        self.ask()
        self.time.pass(100)
        self.ask()
        #expect(self.contexts.count == 1)
        self.ask(within: .milliseconds(50))
        #expect(self.contexts.count == 2)
        self.freshness.received(LogIndex(3), for: self.contexts[0])
        self.freshness.applied(through: LogIndex(3))
        #expect(self.results.all == [true, true])
    }

    @Test func requestWithoutResponseIsResentToCurrentLeader() throws {
        self.ask()
        let context = try #require(self.contexts.first)
        self.time.pass(300)
        self.freshness.tick(applied: .zero, leader: Self.leader)
        #expect(self.contexts == [context])
        self.time.pass(1)
        self.freshness.tick(applied: .zero, leader: nil)
        #expect(self.contexts == [context])
        self.freshness.tick(applied: .zero, leader: NodeID(3))
        self.freshness.tick(applied: .zero, leader: NodeID(3))
        #expect(self.transport.requests.withLock { $0.map(\.to) } == [Self.leader, NodeID(3)])
        #expect(self.contexts == [context, context])
        self.freshness.received(LogIndex(4), for: context)
        self.time.pass(1000)
        self.freshness.tick(applied: LogIndex(3), leader: NodeID(3))
        #expect(self.contexts.count == 2 && self.results.all == [])
        self.freshness.tick(applied: LogIndex(4), leader: NodeID(3))
        #expect(self.results.all == [true])
    }

    @Test func readsFailWithoutLeaderOrResponse() throws {
        self.ask(leader: nil)
        #expect(self.results.all == [false])
        self.ask()
        self.time.pass(5001)
        self.freshness.tick(applied: .zero, leader: nil)
        #expect(self.results.all == [false, false])
    }

    @Test func errorNamesLimitOfPendingRequests() {
        for _ in 0..<Freshness.maximumRequests {
            self.ask(within: .zero)
            self.freshness.received(LogIndex(7), for: self.contexts[self.contexts.count - 1])
        }
        #expect(self.results.all == [])
        self.ask(within: .zero)
        #expect(self.results.lastError?.message.contains("limit: 256") == true)
    }

    // MARK: Linearizable reads

    private func askForLeader() {
        self.freshness.confirm(within: .zero, replacesLeader: true, leader: Self.leader) { [results] in
            results.add($0)
        }
    }

    @Test func fifthReadWaitsForARequestThatIsSentAfterIt() throws {
        for _ in 0..<6 { self.ask(within: .zero) }
        #expect(self.contexts.count == 4)
        // The result of the second request also stands for that of the first.
        self.freshness.received(LogIndex(7), for: self.contexts[1])
        self.freshness.applied(through: LogIndex(7))
        #expect(self.results.all == [true, true] && self.contexts.count == 5)
        self.freshness.received(LogIndex(7), for: self.contexts[4])
        self.freshness.applied(through: LogIndex(7))
        #expect(self.results.all.count == 6)
    }

    @Test(arguments: [true, false]) func lateFollowerLeavesReadsToTheLeader(hasResult: Bool) throws {
        self.ask()
        self.time.pass(10)
        self.freshness.received(LogIndex(7), for: self.contexts[0])
        self.freshness.applied(through: LogIndex(7))
        self.askForLeader()
        self.ask(within: .zero)
        self.time.pass(10)
        if hasResult { self.freshness.received(LogIndex(8), for: self.contexts[2]) }
        self.time.pass(29)
        self.freshness.tick(applied: LogIndex(7), leader: Self.leader)
        #expect(self.results.all == [true])
        // Four round trips have passed. Later reads do not wait at all, until the node has caught up.
        self.time.pass(2)
        self.freshness.tick(applied: LogIndex(7), leader: Self.leader)
        self.askForLeader()
        #expect(self.results.all == [true, false, false])
        self.freshness.received(LogIndex(8), for: self.contexts[2])
        self.freshness.applied(through: LogIndex(8))
        self.askForLeader()
        #expect(self.results.all == [true, false, false, true])
    }

    @Test func followerThatIsFarBehindDoesNotWait() throws {
        self.askForLeader()
        self.freshness.received(LogIndex(1001), for: self.contexts[0])
        #expect(self.results.all == [false])
    }

    /// Release 0.10.0 names no environment, and does not wait for its own commit index.
    @Test(arguments: [0, 2] as [UInt64]) func otherLeaderGetsTheReadsUntilItIsReplaced(environment: UInt64) throws {
        self.askForLeader()
        self.freshness.received(LogIndex(7), for: self.contexts[0], environment: environment)
        self.freshness.applied(through: LogIndex(7))
        self.askForLeader()
        #expect(self.results.all == [false, false] && self.contexts.count == 1)
        self.time.pass(500)
        self.askForLeader()
        self.freshness.received(LogIndex(7), for: try #require(self.contexts.dropFirst().first))
        self.askForLeader()
        self.freshness.received(LogIndex(7), for: try #require(self.contexts.last))
        self.freshness.applied(through: LogIndex(7))
        #expect(self.results.all == [false, false, false, true])
    }

    @Test func readsFailIfAskedNodeIsNotLeader() throws {
        self.ask()
        self.freshness.received(nil, for: try #require(self.contexts.first))
        #expect(self.results.all == [false])
    }

    @Test func unexpectedResponseIsIgnored() throws {
        self.ask()
        self.freshness.received(LogIndex(1), for: try #require(self.contexts.first) &+ 1)
        self.freshness.applied(through: LogIndex(1))
        #expect(self.results.all == [])
    }
}

extension Freshness {
    fileprivate func received(_ index: LogIndex?, for context: UInt64, environment: UInt64 = 1) {
        self.received(ReadResult(context: context, index: index, environment: environment), applied: .zero)
    }
}

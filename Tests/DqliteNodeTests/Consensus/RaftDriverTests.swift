import DqliteLog
import DqliteRaft
import DqliteThreads
import Foundation
import Logging
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteEngine
@testable import DqliteNode

/// Tests the Raft driver with a real log, a real engine, and simulated followers.
@Suite(.exclusive) struct RaftDriverTests {
    /// Followers that grant every vote and acknowledge every entry.
    private final class Followers: RaftTransport {
        private let driver = Mutex<RaftDriver?>(nil)
        private let heartbeats = Monitor(0)
        /// Whether the leader still held a lease when it sent TimeoutNow, or `nil` if it has not sent it.
        let leaseAtTransfer = Monitor<Bool?>(nil)

        func serve(_ driver: RaftDriver?) { self.driver.withLock { $0 = driver } }
        func update(_ configuration: Configuration) {}
        func send(_ message: ReadIndexMessage, to node: NodeID) {}

        func send(_ envelopes: [Envelope]) {
            guard let driver = self.driver.withLock({ $0 }) else { return }
            for envelope in envelopes {
                let answer: Message
                switch envelope.message {
                case .requestVote(let request):
                    answer = .requestVoteResult(
                        RequestVoteResult(term: request.term, granted: true, preVote: request.preVote))
                case .appendEntries(let request):
                    if request.entries.isEmpty {
                        self.heartbeats.withLock { $0 += 1 }
                        self.heartbeats.wake()
                    }
                    let last = LogIndex(request.previousIndex.rawValue + UInt64(request.entries.count))
                    answer = .appendEntriesResult(
                        AppendEntriesResult(
                            term: request.term, lastLogIndex: last, round: request.round, promise: .seconds(1)))
                case .timeoutNow:
                    self.leaseAtTransfer.withLock { $0 = driver.holdsLease }
                    self.leaseAtTransfer.wake()
                    continue
                case .requestVoteResult, .appendEntriesResult, .installSnapshot: continue
                }
                // The caller holds the driver's lock, so respond on another thread.
                _ = startThread { driver.append(.message(answer, from: envelope.to)) }
            }
        }

        /// Waits until the leader has sent `count` more heartbeats.
        ///
        /// - Returns: `false` after 20 seconds.
        func awaitHeartbeats(_ count: Int) -> Bool {
            let wanted = self.heartbeats.withLock { $0 } + count
            return self.heartbeats.wait(atMost: .seconds(20)) { $0 >= wanted ? () : nil } != nil
        }
    }

    /// A running leader.
    private final class Leader: Sendable {
        private let path = FileManager.default.temporaryDirectory.appending(path: "driver-\(UUID())").path
        private let log: Log
        private let engine: Engine
        private let isServing = Monitor(false)
        let files: HeldFiles
        let followers = Followers()
        let driver: RaftDriver

        init() throws {
            try FileManager.default.createDirectory(atPath: self.path, withIntermediateDirectories: true)
            self.files = try HeldFiles(self.path + "/log")
            var configuration = LogConfiguration()
            configuration.segmentSize = 256 << 10
            self.log = try Log(fileSystem: self.files, configuration: configuration)
            let servers = (1...3).map { Configuration.Server(id: NodeID($0), address: "node-\($0)", role: .voter) }
            try self.log.bootstrap(Configuration(servers: servers))
            var settings = RaftSettings()
            settings.tickInterval = .milliseconds(5)
            let delegate = RaftDriver.Delegate(
                failed: { Issue.record("the node cannot continue: \($0)") },
                servingChanged: { [isServing] value in
                    isServing.withLock { $0 = value }
                    isServing.wake()
                }, snapshotNeeded: { _ in })
            let engines = EngineSlot()
            self.driver = RaftDriver(
                id: NodeID(1), settings: RaftCore.Settings(raft: settings, commitTimeout: .seconds(60)), log: self.log,
                start: try self.log.start, engines: engines, transport: self.followers, delegate: delegate,
                logger: Logger(label: "test"))
            self.engine = try Engine(
                configuration: EngineConfiguration(directory: self.path + "/databases"), replicator: self.driver)
            engines.engine = self.engine
            self.followers.serve(self.driver)
            try self.driver.start(self.engine)
        }

        func awaitServing() {
            self.isServing.wait { $0 ? () : nil }
            if !self.driver.isServing { Issue.record("the node reported that it serves, but it does not") }
        }

        /// Proposes a command of 200,000 bytes. Like the engine, tries again while a slow disk keeps the queue full.
        func propose(term: Term, completion: @escaping @Sendable () -> Void = {}) {
            while true {
                do throws(ProposalRejection) {
                    let command = [UInt8](repeating: 1, count: 200_000)
                    return try self.driver.propose(command, demand: SpaceDemand(), term: term) { _ in completion() }
                } catch .queueFull {
                    sched_yield()
                } catch {
                    Issue.record("the proposal was rejected: \(error)")
                    return completion()
                }
            }
        }

        func stop() {
            self.driver.stop()
            self.engine.close()
            self.followers.serve(nil)
            self.log.close()
            try? FileManager.default.removeItem(atPath: self.path)
        }
    }

    @Test func logLeavesSpaceToFilesAndAllocatesAgainWithoutWrites() async throws {
        try await onOwnThread {
            Result {
                let path = FileManager.default.temporaryDirectory.appending(path: "driver-\(UUID())").path
                defer { try? FileManager.default.removeItem(atPath: path) }
                var configuration = LogConfiguration()
                configuration.segmentSize = 256 << 10
                let log = try Log(directory: path, configuration: configuration)
                defer { log.close() }
                log.limitAllocations { _ in false }
                try log.save(HardState(term: Term(1)))
                let data = [UInt8](repeating: 0, count: 200 << 10)
                try log.appendAndWait([Entry(index: LogIndex(1), term: Term(1), data: data)])
                // An eighth of the segment is reserved for checkpoint records.
                #expect(log.space.failure != nil && (23 << 10..<24 << 10).contains(log.space.room))
                log.limitAllocations { _ in true }
                log.retryAllocation()
                let end = ContinuousClock.now + .seconds(20)
                while log.space.failure != nil, .now < end { sched_yield() }
                #expect(log.space.failure == nil && log.space.room > 220 << 10)
            }
        }.get()
    }

    @Test func leadershipEndsAlthoughAnEntryWaits() throws {
        let leader = try Leader()
        defer { leader.stop() }
        let path = FileManager.default.temporaryDirectory.appending(path: "applier-\(UUID())").path
        defer { try? FileManager.default.removeItem(atPath: path) }
        let engine = try Engine(configuration: EngineConfiguration(directory: path), replicator: leader.driver)
        let applier = Applier(
            applied: .zero, servingChanged: { _ in }, failed: { Issue.record("\($0)") }, progressed: { _ in })
        applier.use(engine, applied: .zero)
        let outcomes = Monitor<[Result<LogIndex, ReplicationFailure>]>([])
        let record: RaftCore.Committed = { outcome in outcomes.withLock { $0.append(outcome) } }
        applier.append(.foreign(Entry(index: LogIndex(1), term: Term(1), data: [1, 99])))
        applier.append(.own(Entry(index: LogIndex(2), term: Term(1), data: []), record))
        #expect(!applier.performNext(mayWait: true) && applier.obstacle != nil && outcomes.withLock { $0.isEmpty })
        applier.append(.stepDown([record]))
        #expect(!applier.performNext(mayWait: true) && applier.hasWork && applier.applied == .zero)
        #expect(outcomes.withLock { $0 } == [.failure(.leadershipLost), .failure(.leadershipLost)])
    }

    @Test func heartbeatsContinueWhileProposalWaitsForDisk() async throws {
        let leader = try Leader()
        defer { leader.stop() }
        let driver = leader.driver
        let (goOn, accepted, isDone, all) = await onOwnThread { () -> (Bool, Int, Bool, Int) in
            leader.awaitServing()
            let term = driver.view.term
            // From here on, the disk blocks the creation of log files. An existing spare file can still be used.
            leader.files.set(.held)
            let state = Monitor((accepted: 0, isDone: false))
            _ = startThread {
                for _ in 0..<8 {
                    leader.propose(term: term)
                    state.withLock { $0.accepted += 1 }
                }
                state.withLock { $0.isDone = true }
                state.wake()
            }
            leader.files.awaitWaiting()
            // The leader sends two heartbeats per tick, one to each follower, so this waits for 50 ticks.
            let goOn = leader.followers.awaitHeartbeats(100)
            let (accepted, isDone) = state.withLock { ($0.accepted, $0.isDone) }
            leader.files.set(.open)
            let all = state.wait { $0.isDone ? $0.accepted : nil }
            return (goOn, accepted, isDone, all)
        }
        #expect(goOn)
        #expect(accepted < 8 && !isDone)
        #expect(all == 8)
        #expect(driver.isServing)
    }

    @Test func logRemovesAllUnneededEntriesIfDiskIsFull() async throws {
        let leader = try Leader()
        defer { leader.stop() }
        let driver = leader.driver
        let (before, after) = await onOwnThread { () -> (LogIndex, LogIndex) in
            leader.awaitServing()
            let term = driver.view.term
            let command = [UInt8](repeating: 1, count: 200_000)
            let committed = Monitor(0)
            for _ in 0..<8 {
                leader.propose(term: term) {
                    committed.withLock { $0 += 1 }
                    committed.wake()
                }
            }
            committed.wait { $0 == 8 ? () : nil }
            driver.release(through: driver.durableIndex)
            _ = leader.followers.awaitHeartbeats(10)
            let before = driver.log.firstIndex
            leader.files.set(.full)
            // The log may still have a file for some of these proposals.
            for _ in 0..<8 { try? driver.propose(command, demand: SpaceDemand(), term: term) { _ in } }
            return (before, driver.log.firstIndex)
        }
        #expect(before == LogIndex(1))
        #expect(after > before)
    }

    /// Another node may become the leader as soon as it receives TimeoutNow.
    @Test func leaseEndsBeforeTimeoutNowIsSent() async throws {
        let leader = try Leader()
        defer { leader.stop() }
        let (before, after) = await onOwnThread { () -> (Bool, Bool) in
            leader.awaitServing()
            _ = leader.followers.awaitHeartbeats(4)
            let before = leader.driver.holdsLease
            leader.driver.change(.transfer(NodeID(2))) { _ in }
            return (before, leader.followers.leaseAtTransfer.wait { $0 })
        }
        #expect(before)
        #expect(!after)
    }
}

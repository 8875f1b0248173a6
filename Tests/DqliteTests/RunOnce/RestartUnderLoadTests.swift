import Dqlite
import DqliteTesting
import NIOCore
import Synchronization
import TestSupport
import TestTraits
import Testing

/// Closures that run once see no error at a planned stop of the leader (rules 30 and 82).
@Suite(.exclusive, .timeLimit(.minutes(15)), .serialized)
struct RestartUnderLoadTests {
    /// The calls around one stop.
    private final class Round: Sendable {
        let commits = Atomic(0)
        let isOver = Atomic(false)
        /// A server finishes its own requests before it stops its database.
        let drainsLeader = Atomic(false)
        let callersOnLeader = Atomic(0)

        func count(on database: DqliteDatabase, isLeader: Bool) async throws {
            defer { if isLeader { self.callersOnLeader.subtract(1, ordering: .relaxed) } }
            while !self.isOver.load(ordering: .relaxed) {
                if isLeader, self.drainsLeader.load(ordering: .relaxed) { return }
                var runs = 0
                try await database.write { transaction in
                    runs += 1
                    let value: Int = try await transaction.value("SELECT n FROM hot")
                    try await transaction.execute("UPDATE hot SET n = \(value + 1)")
                }
                #expect(runs == 1)
                self.commits.add(1, ordering: .relaxed)
                // Without this, the leader's callers would need no simulated time at all.
                if isLeader { try await Task.sleep(for: .milliseconds(1)) }
            }
        }

        func wait(forCommits count: Int) async throws {
            let goal = self.commits.load(ordering: .relaxed) + count
            while self.commits.load(ordering: .relaxed) < goal { try await Task.sleep(for: .milliseconds(1)) }
        }
    }

    @Test func callersSeeNoError() async throws {
        let schema = "CREATE TABLE t (n); CREATE TABLE hot AS SELECT 0 AS n"
        let configure: @Sendable (inout DqliteConfiguration) -> Void = {
            $0.callTimeout = .seconds(isTimeSimulated ? 5 : 60)
            $0.node.consensus.electionTimeout = .milliseconds(isTimeSimulated ? 800 : 2000)
        }
        try await TurnCluster.with(schema, roundTrip: .milliseconds(1), configure: configure) { turns in
            let cluster = turns.cluster
            let settings = DqliteClientConfiguration(seeds: cluster.addresses, database: "test")
            try await DqliteClient.withClient(configuration: settings, logger: Copies.logger) { client in
                var (commits, streams) = (0, 0)
                for number in 0..<sized(2, full: 20) {
                    // A stream holds the lock, so only the stops without one can meet a turn.
                    let hasStream = number % 3 == 1
                    commits += try await self.stopLeader(of: cluster, client, hasStream: hasStream)
                    if hasStream { streams += 1 }
                    #expect(try await client.value("SELECT n FROM hot", as: Int.self) == commits)
                    #expect(try await client.value("SELECT count(*) FROM t", as: Int.self) == 100 * streams)
                }
            }
        }
    }

    /// Returns the number of short transactions.
    private func stopLeader(of cluster: DqliteTestCluster, _ client: DqliteClient, hasStream: Bool) async throws -> Int
    {
        let (leader, round) = (try await cluster.leader(), Round())
        let instances = try cluster.ids.map { (id: $0, database: try cluster.database($0)) }
        for instance in instances { instance.database.client.lockTurns?.ignoreBalance() }
        func replayed() -> Int { instances.reduce(0) { $0 + ($1.database.client.lockTurns?.counts.replayed ?? 0) } }
        let before = replayed()
        try await client.withConnection { idle in
            try await idle.execute("BEGIN")
            _ = try await idle.numbers()
            try await Task.sleep(for: .milliseconds(2100))
            try await withThrowingDiscardingTaskGroup { group in
                defer { round.isOver.store(true, ordering: .relaxed) }
                for caller in 0..<16 {
                    let (id, database) = instances[caller % 3]
                    if id == leader { round.callersOnLeader.add(1, ordering: .relaxed) }
                    group.addTask { try await round.count(on: database, isLeader: id == leader) }
                }
                try await round.wait(forCommits: 32)
                round.drainsLeader.store(true, ordering: .relaxed)
                while round.callersOnLeader.load(ordering: .relaxed) > 0 { try await round.wait(forCommits: 1) }
                if hasStream {
                    let (starts, start) = AsyncStream.makeStream(of: Void.self)
                    group.addTask { try await client.write { try await Self.stream(start, $0.add) } }
                    group.addTask {
                        try await client.read { transaction in
                            try await Self.stream(start) { _ in _ = try await transaction.numbers() }
                        }
                    }
                    for await _ in starts.prefix(2) {}
                }
                let time = await ContinuousClock().measure { await cluster.stop(leader) }
                if isTimeSimulated { #expect(time < .seconds(2), "the idle session has delayed the stop") }
                try await round.wait(forCommits: 16)
            }
        }
        if isTimeSimulated { #expect(replayed() > before) }
        try await cluster.start(leader)
        try await cluster.waitUntilEqual()
        return round.commits.load(ordering: .relaxed)
    }

    /// Passes on 100 items that arrive during one second.
    private static func stream(_ start: AsyncStream<Void>.Continuation, _ use: (Int) async throws -> Void) async throws
    {
        start.yield()
        for item in 1...100 {
            try await use(item)
            try await Task.sleep(for: .milliseconds(10))
        }
    }
}

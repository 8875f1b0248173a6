import Dqlite
import DqliteTesting
import NIOCore
import Synchronization
import TestTraits
import Testing

/// Tests the transactions of a turn that has ended before they began, and their neighbors (rule 86).
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct NextTurnTests {
    private static let schema = "CREATE TABLE t (n); CREATE TABLE hot AS SELECT 0 AS n"
    private static let roundTrip = Duration.milliseconds(30)

    private static func count(_ number: Int, in transaction: DqliteTransaction, needsLeader: Bool) async throws {
        let value: Int = try await transaction.value(
            needsLeader ? "SELECT n FROM hot WHERE random() NOTNULL" : "SELECT n FROM hot")
        try await transaction.add(number)
        try await transaction.execute("UPDATE hot SET n = \(value + 1)")
    }

    @Test func closuresThatAllNeedTheLeaderPayLittleForTurns() async throws {
        try await TurnCluster.with(Self.schema, roundTrip: TimeAmount(Self.roundTrip), weighs: true) { turns in
            /// Returns the round trips for each closure.
            func trips(tasks: Int, each count: Int, timeout: Duration? = nil) async throws -> Double {
                let time = try await ContinuousClock().measure {
                    try await inTasks(tasks) { task in
                        for _ in 0..<count {
                            try await turns.follower.write(timeout: timeout) {
                                try await Self.count(task, in: $0, needsLeader: true)
                            }
                        }
                    }
                }
                return time / Self.roundTrip / Double(tasks * count)
            }
            // A call with such a short timeout takes no turn.
            let without = try await trips(tasks: 3, each: 10, timeout: .milliseconds(990))
            #expect(turns.counts.moved == 0)
            // First, the follower has to find out that turns do not pay.
            _ = try await trips(tasks: 15, each: 3)
            let with = try await trips(tasks: 15, each: 5)
            print("\(with) round trips, and \(without) without turns; \(turns.counts)")
            #expect(try await turns.leader.value("SELECT n FROM hot", as: Int.self) == 150)
            if isTimeSimulated { #expect(with <= 1.15 * without) }
        }
    }

    @Test func otherWritersDoNotStarve() async throws {
        try await TurnCluster.with(Self.schema, roundTrip: TimeAmount(Self.roundTrip)) { turns in
            let tasks = 15
            async let load = turns.run(75, on: [turns.follower, turns.follower, turns.follower]) {
                try await Self.count($1, in: $0, needsLeader: $1 % 5 == 0)
            }
            try await inTasks(2) { task in
                let database = task == 0 ? turns.leader : turns.followers[1]
                var last = 0
                for _ in 0..<3 {
                    let seen: Int = try await database.write { try await $0.value("UPDATE hot SET n = n RETURNING n") }
                    // Those that wait when it arrives come first, and one turn may pass it.
                    if isTimeSimulated { #expect(seen - last <= 3 * tasks) }
                    last = seen
                }
            }
            for result in await load { try result.get() }
        }
    }

    @Test(arguments: [false, true]) func thoseThatWaitAgainCanStop(losesLeader: Bool) async throws {
        try await TurnCluster.with(Self.schema, roundTrip: TimeAmount(Self.roundTrip)) { turns in
            let leader = try await turns.cluster.leader()
            let committed = Mutex([Int]())
            try await inTasks(12) { task in
                for number in stride(from: task, to: 36, by: 12) {
                    let write = Task {
                        let timeout: Duration = number % 7 == 3 ? .milliseconds(1100) : .seconds(60)
                        try await turns.follower.write(repeatable: losesLeader, timeout: timeout) { transaction in
                            try await Self.count(number, in: transaction, needsLeader: number % 2 == 0)
                            if losesLeader, number == 14 { turns.cluster.kill(leader) }
                        }
                    }
                    if number % 5 == 4 {
                        try await Task.sleep(for: .milliseconds(10 * number))
                        write.cancel()
                    }
                    switch await write.result {
                    case .success: committed.withLock { $0.append(number) }
                    case .failure(let error):
                        #expect(number % 5 == 4 || number % 7 == 3, "\(error)")
                        #expect((error as? DqliteError)?.outcome == .notCommitted, "\(error)")
                    }
                }
            }
            let numbers = committed.withLock { $0.sorted() }
            #expect(try await turns.follower.numbers() == numbers)
            #expect(try await turns.follower.value("SELECT n FROM hot", as: Int.self) == numbers.count)
        }
    }
}

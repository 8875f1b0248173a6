import CoreMetrics
import Crowd
import Dqlite
import DqliteTesting
import MetricsTestKit
import TestTraits
import Testing

/// More writes than a database can run. Each holds the lock for 20 ms, and has a timeout of 2 seconds.
///
/// In real time, the machine decides how many calls succeed. The stored rows must still agree with their outcomes.
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct OverloadTests {
    private func withCrowd(_ body: (Crowd, DqliteDatabase) async throws -> Void) async throws {
        try await DqliteTestCluster.withDatabases { cluster in
            let copies = try (1...3).map { try cluster.database($0) }
            try await copies[0].execute(Crowd.schema)
            try await body(Crowd(copies), copies[0])
        }
    }

    @Test(.fullSizeOnly) func copiesShareTheCapacityAndTheExcessFailsEarly() async throws {
        try await self.withCrowd { crowd, _ in
            // The first third fills the queue. At 150 calls per second, each turn would meet a call of the same copy.
            let calls = try await crowd.run(0..<1800, interval: .seconds(1) / 127)
            #expect(try await crowd.contradiction(of: calls) == nil)
            guard isTimeSimulated else { return }
            let late = calls[600...]
            let successes = late.filter { $0.error == nil }
            #expect(successes.count > late.count * 50 / 127 * 7 / 10)
            for copy in 0..<3 { #expect(successes.count { $0.number % 3 == copy } > successes.count / 5) }
            #expect(late.map(\.duration).sorted()[late.count * 9 / 10] < .milliseconds(500))
            let errors = late.compactMap(\.error)
            #expect(errors.count { $0.isOverload && $0.isBusy && $0.canBeRetried } > errors.count * 95 / 100)
            #expect(errors.last?.description.contains("overloaded") == true)
        }
    }

    @Test(.realSockets) func rowsAgreeWithTheOutcomesOfAnOverload() async throws {
        try await self.withCrowd { crowd, _ throws in
            let calls = try await crowd.run(0..<300, interval: .milliseconds(2))
            #expect(calls.contains { $0.error != nil })
            #expect(try await crowd.contradiction(of: calls) == nil)
        }
    }

    @Test(.fullSizeOnly) func scriptThatHasBegunIsNotRefused() async throws {
        try await self.withCrowd { crowd, database in
            try await database.execute("CREATE TABLE t (n)")
            async let calls = crowd.run(0..<500, interval: .seconds(1) / 127)
            try await inTasks(40) { number in
                try await Task.sleep(for: .milliseconds(100 * number))
                let script: DqliteQuery = "INSERT INTO t VALUES (\(number)); INSERT INTO t VALUES (\(number))"
                do throws(DqliteError) {
                    try await database.execute(script, options: DqliteCallOptions(timeout: .seconds(2)))
                } catch {
                    #expect(!error.isOverload || error.outcome == .notCommitted)
                }
            }
            #expect(try await calls.contains { $0.error != nil })
            // Only a script that gets its turn in the last moment can still time out between its statements.
            let halves = try await database.query("SELECT n FROM t GROUP BY n HAVING count(*) = 1").collect()
            if isTimeSimulated { #expect(halves.count <= 1) }
        }
    }

    @Test(.fullSizeOnly) func metricCountsTheRefusals() async throws {
        let metrics = TestMetrics()
        try await withMetricsFactory(metrics) {
            try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([])) { _, client in
                try await client.execute(Crowd.schema)
                let refused = try await Crowd([client]).run(0..<600, interval: .milliseconds(7)).count {
                    $0.error?.isOverload == true
                }
                let dimensions = [("operation", "transaction"), ("error", "overload")]
                let counter = try metrics.expectCounter("dqlite_client_calls_failed", dimensions)
                #expect(refused > 100 && counter.totalValue == refused)
            }
        }
    }

    @Test func burstThatDrainsInTimeSucceeds() async throws {
        try await self.withCrowd { crowd, _ throws in
            let calls = try await crowd.run(0..<75, interval: .zero)
            #expect(try await crowd.contradiction(of: calls) == nil)
            if isTimeSimulated { #expect(calls.compactMap(\.error).isEmpty) }
        }
    }

    @Test func writersBehindALongTransactionKeepTheirOrder() async throws {
        try await self.withCrowd { _, database in
            try await database.execute("CREATE TABLE arrival (number)")
            let options = isTimeSimulated ? .defaults : DqliteCallOptions(timeout: .seconds(120))
            try await withThrowingDiscardingTaskGroup { group in
                group.addTask { try await database.write { _ in try await Task.sleep(for: .seconds(4)) } }
                for number in 0..<300 {
                    try await Task.sleep(for: .milliseconds(10))
                    group.addTask {
                        try await database.execute("INSERT INTO arrival VALUES (\(number))", options: options)
                    }
                }
            }
            // Up to 64 calls are on their way at a time, in different sessions, so none can overtake more. A call whose
            // thread is descheduled can fall behind any number of others.
            let numbers = try await database.values("SELECT number FROM arrival", as: Int.self).collect()
            #expect(numbers.count == 300 && numbers.enumerated().allSatisfy { $1 - $0 < 64 })
        }
    }
}

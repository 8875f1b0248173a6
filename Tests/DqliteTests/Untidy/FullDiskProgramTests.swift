import Dqlite
import DqliteFiles
import DqliteTesting
import Foundation
import NIOCore
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteEngine
@testable import DqliteNode

/// A program works whenever its node does (rule 72).
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct FullDiskProgramTests {
    /// Makes a node wait for space, and returns when it runs again.
    private func restart(_ node: DqliteNode) async throws {
        let member = try #require(node.member.withLock { $0 })
        member.state.fail(DqliteNodeError(.engine, "cannot continue", FileError(.rename, file: "file", code: ENOSPC)))
        try await eventually { node.member.withLock { $0 != nil && $0 !== member } }
    }

    @Test(arguments: [1, 3]) func programUsesItsNodeAgainAfterAWaitForSpace(nodes: Int) async throws {
        try await DqliteTestCluster.withDatabases(nodes: nodes, migrations: Copies.migrations) { cluster in
            let database = try cluster.database(UInt64(nodes))
            for round in 0..<2 {
                if round == 1 { try await self.restart(database.node) }
                try await database.write { try await $0.addEvent() }
                try await cluster.waitUntilEqual()
                var runs = 0
                let (count, _) = try await database.withOptimisticTransaction(repeatable: true) { snapshot, _ in
                    runs += 1
                    return try await snapshot.eventCount()
                }
                #expect(count == round + 1 && runs == 1)
            }
        }
    }

    /// The leader then forgets the turn, and grants another one to transactions that are still in the first (rule 86).
    @Test func refusedWriteDuringATurnLosesAndRepeatsNoOther() async throws {
        try await TurnCluster.with("CREATE TABLE t (n)", roundTrip: .milliseconds(2)) { turns in
            let steps = TurnCluster.Counter()
            let committed = Mutex<[Int]>([])
            try await inTasks(8) { task in
                for number in stride(from: task, to: 64, by: 8) {
                    do {
                        try await turns.follower.write(repeatable: true) { transaction in
                            try await transaction.add(number)
                            if steps.next() % 11 == 3 { try turns.leader.refuseWrite() }
                            for _ in 0..<3 { #expect(try await transaction.numbers().contains(number)) }
                        }
                        committed.withLock { $0.append(number) }
                    } catch let error as DqliteError {
                        #expect(error.outcome == .notCommitted)
                    }
                }
            }
            let expected = committed.withLock { $0.sorted() }
            #expect(try await turns.leader.numbers() == expected)
            #expect(expected.count >= 32 && turns.counts.replayed > 0)
        }
    }

    @Test(arguments: Route.writing) func closuresSurviveTheRefusedWritesOfOthers(route: Route) async throws {
        try await route.with(callTimeout: .seconds(5)) { client, database async throws in
            var refusals = 0
            func count(_ transaction: DqliteTransaction) async throws -> Int {
                let rows = try await transaction.query("SELECT zeroblob(9000), pause(1) FROM wide")
                if refusals > 0 { try database.refuseWrite() }
                refusals -= 1
                do { return try await rows.collect().count } catch { throw ProgramError() }
            }
            // The dqlite encoding has no held snapshots, so its read needs a run without a refusal.
            refusals = route == .dqliteEncoding ? 1 : .max
            #expect(try await client.read(repeatable: true, count) == 300)
            refusals = 1
            #expect(try await client.write(repeatable: true, count) == 300)
        }
    }
}

import CReplicaPager
import DqliteProtocol
import DqliteThreads
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteEngine

/// A checkpoint of scattered changes waits while they fit into memory.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct PostponedCheckpointTests {
    /// Updates random ones of the first `range` rows, each on a page of its own, in some databases.
    ///
    /// - Returns: The number of checkpoints, and the most images that were in memory.
    private func update(range: Int, databases: Int = 1, memory: Int = 64 << 20) throws -> (
        checkpoints: Int, images: Int
    ) {
        let engine = try TestEngine { ($0.checkpointPages, $0.postponedPages, $0.hardMemoryLimit) = (32, 512, memory) }
        let writers = try (0..<databases).map { try engine.session("db\($0)") }
        var (random, model) = (SeededRandom(seed: 1), [Int64](repeating: 0, count: 200))
        var (done, images) = (Set<[UInt64]>(), 0)
        for writer in writers {
            try writer.exec(
                """
                CREATE TABLE t (id INTEGER PRIMARY KEY, n, padding);
                WITH n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n LIMIT 200)
                INSERT INTO t SELECT i, 0, zeroblob(3000) FROM n
                """)
        }
        for round in 1...1000 as ClosedRange<Int64> {
            let id = random.below(range)
            model[id] = round
            var sum = 0
            for (number, writer) in writers.enumerated() {
                let database = writer.session.database
                try writer.exec("UPDATE t SET n = ? WHERE id = ?", [.integer(round), .integer(Int64(id))])
                database.settled.withLock {
                    while database.state.withLock({ $0.checkpoint.isScheduled }) {
                        _ = database.settled.wait(atMost: .seconds(1))
                    }
                }
                let statistics = database.pager.statistics
                done.insert([UInt64(number), statistics.backfilled_index])
                sum += Int(statistics.page_buffers)
                guard round % 50 == 0 else { continue }
                #expect(try writer.query("SELECT n FROM t ORDER BY id").rows == model.map { [.integer($0)] })
            }
            if round > 10 { images = max(images, sum) }
        }
        return (done.count, images)
    }

    @Test func scatteredChangesWaitAndKeepOneImageOfEachPage() throws {
        let (checkpoints, images) = try self.update(range: 200)
        #expect(checkpoints < 6 && images < 200 + 3 * 32)
    }

    @Test func changesOfFewPagesDoNotWait() throws { #expect(try self.update(range: 3).checkpoints > 20) }

    @Test func memoryLimitEndsTheWait() throws {
        #expect(try self.update(range: 200, memory: 1 << 20).images < 96 + 3 * 32)
    }

    @Test func onlyOneDatabaseWaitsAtATime() throws {
        #expect(try self.update(range: 200, databases: 4).images < 200 + 4 * 3 * 32)
    }
}

import TestTraits
import Testing

@testable import DqliteEngine

/// Batches that wait for the transactions that are queued for the write lock.
@Suite(.exclusive) struct GatheringTests {
    /// Returns an engine in which a transaction has just ended, while each of the statements waited for its lock.
    private func afterCommit(
        before statements: [String], respondsEarly: Bool = true, time: ManualTime = ManualTime()
    ) throws -> (engine: TestEngine, sessions: [TestSession], responses: [CollectingSink]) {
        let engine = try TestEngine {
            $0.time = { time.now }
            $0.respondsEarly = respondsEarly
        }
        engine.log.change { $0.commitsImmediately = false }
        let sessions = try (0...statements.count).map { _ in try engine.session() }
        _ = try sessions[0].startExec("CREATE TABLE t (a)")
        engine.runJobs()
        engine.log.commit()
        var responses: [CollectingSink] = []
        for (session, sql) in zip(sessions + sessions, ["BEGIN; INSERT INTO t VALUES (0)"] + statements + ["COMMIT"]) {
            responses.append(try session.startExec(sql))
            engine.runJobs()
        }
        return (engine, sessions, responses)
    }

    private func end(_ engine: TestEngine, _ sessions: [TestSession]) {
        engine.log.change { $0.pending = [] }
        withExtendedLifetime(sessions) { engine.engine.abandon() }
    }

    @Test func halfOfTheWritersShareTheFirstEntry() throws {
        let (engine, sessions, responses) = try self.afterCommit(
            before: Array(repeating: "INSERT INTO t VALUES (1)", count: 16))
        defer { self.end(engine, sessions) }
        engine.log.commit(1)
        #expect((8...9).contains(responses.dropFirst().count { $0.now.end != nil }))
    }

    @Test(arguments: [false, true]) func openTransactionDelaysTheEntryByFiveMillisecondsAtMost(_ isEarly: Bool) throws {
        let time = ManualTime()
        let (engine, sessions, _) = try self.afterCommit(
            before: Array(repeating: "BEGIN IMMEDIATE; DELETE FROM t", count: 4), respondsEarly: isEarly, time: time)
        defer { self.end(engine, sessions) }
        // Without early responses, the holder of the lock itself waits for the entry.
        #expect(engine.log.now.pending.count == (isEarly ? 0 : 1))
        time.pass(.milliseconds(5))
        engine.engine.ring()
        engine.runJobs()
        #expect(engine.log.now.pending.count == 1)
    }
}

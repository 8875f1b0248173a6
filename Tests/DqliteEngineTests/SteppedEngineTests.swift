import Dispatch
import DqliteProtocol
import DqliteRaft
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine

/// An engine whose jobs run only when the test runs them.
@Suite("An engine without threads", .exclusive) struct SteppedEngineTests {
    @Test("a batch is proposed again after a delay if the log's queue was full")
    func fullQueue() throws {
        let time = ManualTime()
        let engine = try TestEngine { $0.time = { time.now } }
        defer { engine.engine.abandon() }
        engine.log.change {
            $0.commitsImmediately = false
            $0.refusal = .queueFull
        }
        let sink = try engine.session().startExec("CREATE TABLE t (a)")
        engine.runJobs()
        #expect(engine.log.isProposed(within: .nanoseconds(0)))
        #expect(!engine.log.isProposed(within: .nanoseconds(0)))
        engine.log.change { $0.refusal = nil }
        engine.engine.ring()
        engine.runJobs()
        #expect(!engine.log.isProposed(within: .nanoseconds(0)))
        time.pass(.milliseconds(2))
        engine.engine.ring()
        engine.runJobs()
        #expect(engine.log.isProposed(within: .nanoseconds(0)))
        engine.log.commit()
        #expect(sink.now.end == .result(.init(lastInsertRowID: 0, rowsAffected: 0)))
    }

    @Test("the file of a deleted database is removed even if it is in use when its last checkpoint ends")
    func removalIsRetried() throws {
        let time = ManualTime()
        let engine = try TestEngine { $0.time = { time.now } }
        defer { engine.engine.abandon() }
        engine.log.change { $0.commitsImmediately = false }
        func settle() {
            for _ in 0..<5 {
                engine.runJobs()
                engine.log.commit()
                while let job = engine.engine.takeJob(.checkpoints) { job() }
                time.pass(.milliseconds(200))
                engine.engine.ring()
            }
        }
        let session = try engine.session()
        _ = try session.startExec("CREATE TABLE t (a)")
        settle()
        session.session.close {}
        engine.engine.deleteDatabase("test") { _ in }
        engine.runJobs()
        // A thread that has reported the commit keeps the batch until it returns.
        let completions = Mutex(engine.log.now.pending)
        settle()
        #expect(engine.hasFile("test"))
        completions.withLock { $0 = [] }
        settle()
        #expect(!engine.hasFile("test"))
        #expect(engine.engine.openDatabaseCount == 0)
    }

    @Test("only unused read connections close")
    func unusedConnectionsClose() throws {
        let time = ManualTime()
        let engine = try TestEngine {
            $0.time = { time.now }
            $0.partSize = 16
        }
        defer { engine.engine.abandon() }
        let sessions = [try engine.session(), try engine.session()]
        let database = sessions[0].session.database
        func idle() -> Int { database.idleReaders.withLock { $0.all.count } }
        func read(_ sessions: [TestSession]) throws {
            let sinks = try sessions.map {
                try $0.startQuery("VALUES (1), (2)", sink: CollectingSink(pausesAfterEachPart: true))
            }
            for _ in 0..<3 {
                engine.runJobs()
                for session in sessions { session.session.resume() }
            }
            for sink in sinks { #expect(sink.now.end == .rows) }
        }
        func wait() {
            time.pass(Database.connectionIdleLimit)
            engine.engine.ring()
            engine.runJobs()
        }
        try read(sessions)
        #expect(idle() == 2)
        // Both connections are used before the first wait, and only one of them before the second wait.
        wait()
        #expect(idle() == 2)
        try read([sessions[0]])
        wait()
        #expect(idle() == 1)
        wait()
        #expect(idle() == 0)
        wait()
        try read(sessions)
        #expect(idle() == 2)
    }
}

import CReplicaPager
import DqliteProtocol
import DqliteRaft
import Foundation
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine

@Suite("Memory and checkpoints", .exclusive)
struct EngineMemoryTests {
    private static let hardLimit = 8 << 20

    private func engine() throws -> TestEngine {
        let engine = try TestEngine {
            $0.checkpointPages = 64
            $0.softMemoryLimit = 2 << 20
            $0.hardMemoryLimit = Self.hardLimit
            $0.partSize = 64
        }
        try engine.session().exec("CREATE TABLE t (a INTEGER PRIMARY KEY, b); INSERT INTO t VALUES (1, 0)")
        return engine
    }

    /// Writes 100,000 bytes in each of `rounds` transactions. Returns the maximum size of the page buffers, in bytes,
    /// as measured after each transaction.
    private func write(_ session: TestSession, rounds: Int = 400) throws -> Int {
        var most = 0
        for round in 0..<rounds {
            try session.exec(
                "INSERT OR REPLACE INTO t VALUES (?, randomblob(100000))", [.integer(Int64(2 + round % 40))])
            most = max(most, Int(session.session.database.pager.statistics.page_buffers) * 4096)
        }
        return most
    }

    @Test("an open transaction does not block writers, uses bounded memory, and is eventually rolled back")
    func openTransactionIsBounded() throws {
        let engine = try self.engine()
        let (reader, writer) = (try engine.session(), try engine.session())
        try reader.exec("BEGIN")
        #expect(try reader.query("SELECT b FROM t WHERE a = 1").rows == [[.integer(0)]])
        #expect(try self.write(writer) < 3 * Self.hardLimit)
        let error = failure { try reader.query("SELECT b FROM t WHERE a = 1") }
        #expect(error?.code == 516)
        #expect(error?.message.contains("kept 8 MiB of pages in memory") ?? false, "\(error?.message ?? "")")
        #expect(try reader.query("SELECT count(*) FROM t").rows == [[.integer(41)]])
    }

    @Test("an unread result does not block writers, uses bounded memory, and eventually fails")
    func unreadResultIsBounded() throws {
        let engine = try self.engine()
        let (reader, writer) = (try engine.session(), try engine.session())
        let sink = try reader.startQuery(
            "SELECT a, b FROM t, (VALUES (1), (2), (3), (4), (5), (6), (7), (8))",
            sink: CollectingSink(pausesAfterEachPart: true))
        sink.wait { $0.pauses == 1 }
        #expect(try self.write(writer) < 3 * Self.hardLimit)
        guard case .failure(let error) = sink.waitForEnd() else { throw EngineError(code: 999, message: "no failure") }
        #expect(error.code == 516)
        #expect(try reader.query("SELECT count(*) FROM t").rows == [[.integer(41)]])
    }

    @Test("during a copy, writers wait at the limit, and only readers that are older than the copy fail")
    func openCopyIsBounded() throws {
        let engine = try self.engine()
        let (older, younger, writer) = (try engine.session(), try engine.session(), try engine.session())
        let (database, count) = (writer.session.database, "SELECT count(*) FROM t")
        let insert = "INSERT INTO t VALUES (NULL, randomblob(100000))"
        try older.exec("BEGIN")
        #expect(try older.query(count).rows == [[.integer(1)]])
        let sink = try engine.engine.withSnapshot(of: DatabaseKey("test")) { _ in
            var sink = try writer.startExec(insert)
            _ = try TestSession.result(of: sink)
            try younger.exec("BEGIN")
            #expect(try younger.query(count).rows == [[.integer(2)]])
            // Write until several checkpoints in a row have held the writer, each of which could have ended a reader.
            var attempts: Set<MonotonicInstant> = []
            while attempts.count < 6 {
                if sink.now.end != nil { (sink, attempts) = (try writer.startExec(insert), []) }
                let checkpoint = database.state.withLock { $0.checkpoint }
                if checkpoint.holdsWriters, let time = checkpoint.notBefore { attempts.insert(time) }
                sched_yield()
            }
            #expect(database.pager.statistics.memory < Self.hardLimit + (1 << 20))
            #expect(failure { try older.query(count) }?.code == 516)
            #expect(try younger.query(count).rows == [[.integer(2)]])
            return sink
        }
        _ = try TestSession.result(of: sink)
    }

    @Test("checkpoints keep up with writers, and the log can remove its oldest entries")
    func checkpointsKeepUp() throws {
        let engine = try self.engine()
        let writer = try engine.session()
        #expect(try self.write(writer) < 2 * Self.hardLimit)
        let log = engine.log.now
        let marks = try #require(log.checkpoints["test"])
        #expect(marks.done.rawValue > 200)
        #expect(log.released <= marks.done)
        #expect(log.released.rawValue > 200)
        engine.engine.close()
        let again = try TestEngine(after: engine)
        #expect(try again.session("test").query("PRAGMA integrity_check").rows == [[.text("ok")]])
    }

    @Test("a checkpoint writes only entries that are durable in the node's own log")
    func checkpointsWaitForLocalLog() throws {
        let engine = try self.engine()
        engine.log.change { $0.durableLimit = 1 }
        let writer = try engine.session()
        _ = try self.write(writer, rounds: 60)
        #expect(engine.log.now.checkpoints["test"]?.intent ?? .zero <= .init(1))
        // Writers wait instead of filling the memory with pages that a checkpoint cannot write yet.
        var sink = try writer.startExec("INSERT INTO t VALUES (NULL, randomblob(1000000))")
        while sink.now.end != nil || !writer.session.database.state.withLock({ $0.checkpoint.holdsWriters }) {
            if sink.now.end != nil { sink = try writer.startExec("INSERT INTO t VALUES (NULL, randomblob(1000000))") }
        }
        #expect(Int(writer.session.database.pager.statistics.page_buffers) * 4096 < 4 * Self.hardLimit)
        engine.log.change { $0.durableLimit = nil }
        _ = try TestSession.result(of: sink)
    }

    /// One checkpoint must be enough, because on a full disk, no later write can trigger another one.
    @Test("a single checkpoint releases the entries that it copied")
    func oneCheckpointReleases() throws {
        let engine = try TestEngine { $0.checkpointIdleLimit = .milliseconds(10) }
        let session = try engine.session()
        try session.exec("CREATE TABLE t (a)")
        let last = LogIndex(UInt64(engine.log.now.entries.count))
        let limit = ContinuousClock.now + .seconds(30)
        while engine.log.now.released != last, ContinuousClock.now < limit { sched_yield() }
        #expect(engine.log.now.checkpoints["test"]?.done == last)
        #expect(engine.log.now.released == last)
    }

    /// A follower can apply entries for which its log has no space until it has removed the earlier ones.
    @Test("an entry that is applied before it is durable holds no earlier entries in the log")
    func entryAheadOfTheLogHoldsNoOthers() throws {
        let engine = try TestEngine { $0.checkpointIdleLimit = .milliseconds(10) }
        engine.log.change { $0.durableLimit = 0 }
        let (one, two) = (try engine.session("one"), try engine.session("two"))
        for session in [one, two] { try session.exec("CREATE TABLE t (a)") }
        let stored = engine.log.now.entries.count
        try one.exec("INSERT INTO t VALUES (1)")
        engine.log.change { $0.durableLimit = .init(stored) }
        let (last, limit) = (LogIndex(UInt64(stored)), ContinuousClock.now + .seconds(30))
        while engine.log.now.released < last, ContinuousClock.now < limit { usleep(1000) }
        #expect(engine.log.now.released == last)
    }

    /// If recovery released entries too early, a crash during recovery would lose data that only the log has.
    @Test("recovery releases no entry that another database still needs")
    func recoveryReleasesNothingNeeded() throws {
        let first = try TestEngine()
        let (one, two) = (try first.session("one"), try first.session("two"))
        try one.exec("CREATE TABLE t (a)")
        try two.exec("CREATE TABLE t (a)")
        for number in 0..<4 {
            try two.exec("INSERT INTO t VALUES (\(number))")
            try one.exec("INSERT INTO t VALUES (\(number))")
        }
        first.engine.close()
        let (log, entries) = (first.log, first.log.now.entries)
        let last = LogIndex(UInt64(entries.count))
        // The file of `one` is complete, and the file of `two` is missing.
        log.change { state in
            state.checkpoints = ["one": CheckpointProgress(intent: last, done: last)]
            state.released = .zero
        }
        try FileManager.default.removeItem(atPath: first.directory + "/two")
        var configuration = EngineConfiguration(directory: first.directory)
        configuration.checkpointPages = 1
        configuration.checkpointIdleLimit = .milliseconds(1)
        let engine = try Engine(configuration: configuration, replicator: log, checkpoints: log.now.checkpoints)
        for (position, entry) in entries.enumerated() {
            let index = LogIndex(UInt64(position + 1))
            try log.apply(entry, position, to: engine)
            guard !entry.isEmpty, try entry.withUnsafeBytes(FramesView.init).database == "two" else { continue }
            let limit = ContinuousClock.now + .seconds(30)
            while log.now.checkpoints["two"]?.done != index, ContinuousClock.now < limit { sched_yield() }
            #expect(log.now.checkpoints["two"]?.done == index)
            #expect(log.now.released <= index)
        }
        try engine.finishRecovery()
        engine.close()
        #expect(log.now.released > .zero)
    }

    @Test("an engine does not open a file if the log lacks entries of an interrupted checkpoint")
    func unfinishedCheckpoint() throws {
        let engine = try self.engine()
        engine.engine.close()
        engine.log.change { $0.checkpoints["test"]?.intent = .init(1000) }
        let error = #expect(throws: EngineError.self) { try TestEngine(after: engine) }
        #expect(error?.code == 11)
        #expect(error?.message.contains("/test may contain pages of entries up to 1000") ?? false)
    }
}

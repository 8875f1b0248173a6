import CReplicaPager
import DqliteProtocol
import DqliteRaft
import Foundation
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine

@Suite("Transactions in several entries", .exclusive, .timeLimit(.minutes(2)))
struct EnginePartTests {
    /// Changes about 25 pages, which are 13 parts.
    private static let insert = "INSERT INTO t VALUES (printf('%.100000c', 'x'))"
    private static let summary = "SELECT count(*), coalesce(sum(length(replace(a, 'x', 'xx'))), 0) FROM t"
    private static let (before, after): ([[Value]], [[Value]]) = (
        [[.integer(0), .integer(0)]], [[.integer(1), .integer(200_000)]]
    )

    private static func useParts(_ configuration: inout EngineConfiguration) {
        (configuration.partPages, configuration.memoryPages) = (2, 2)
    }

    private func engine(_ change: (inout EngineConfiguration) -> Void = { _ in }) throws -> TestEngine {
        try .holdingCommits(after: "CREATE TABLE t (a)") {
            Self.useParts(&$0)
            change(&$0)
        }
    }

    private func wait(sourceLocation: SourceLocation = #_sourceLocation, until condition: () -> Bool) {
        let end = ContinuousClock.now + .seconds(30)
        while !condition(), .now < end { usleep(500) }
        #expect(condition(), sourceLocation: sourceLocation)
    }

    /// Commits entries one at a time, as they are proposed.
    private func commit(_ count: Int, _ engine: TestEngine) {
        for _ in 0..<count {
            self.wait { !engine.log.now.pending.isEmpty }
            engine.log.commit(1)
        }
    }

    private func spillFiles(_ engine: TestEngine) -> UInt32 {
        engine.engine.openDatabases.reduce(0) { $0 + $1.pager.statistics.spill_files }
    }

    /// Returns a follower that has applied the committed entries of a leader.
    private func follower(of leader: TestEngine) throws -> TestEngine {
        let (log, state) = (MemoryReplicator(), leader.log.now)
        log.change { ($0.entries, $0.committed) = (state.entries, state.committed) }
        return try TestEngine(log: log, leads: false, Self.useParts)
    }

    private func rowsOnFollower(of leader: TestEngine) throws -> [[Value]] {
        let follower = try self.follower(of: leader)
        defer { withExtendedLifetime(follower) {} }
        return try follower.session().query(Self.summary).rows
    }

    @Test func batchesOfSeveralDatabasesDoNotAlternateInTheLog() throws {
        let engine = try self.engine { $0.memoryPages = 100 }
        let sql = "CREATE TABLE u AS SELECT zeroblob(100000)"
        let sinks = try ["a", "b", "c"].map { try engine.session($0).startExec(sql) }
        // Each has 26 pages. Only its first part asks for the space of all, and only its last one makes the file grow.
        self.commit(39, engine)
        self.wait { sinks.allSatisfy { $0.now.end != nil } }
        let marks = engine.log.now.demands.suffix(39).map { $0.entry > 0 ? ")" : $0.total > 0 ? "(" : "" }
        #expect(marks.joined() == "()()()")
    }

    @Test("no part has an effect before the last one, and other databases continue")
    func atomicity() throws {
        let engine = try self.engine { $0.checkpointPages = 1 }
        let first = LogIndex(UInt64(engine.log.now.entries.count + 1))
        let sink = try engine.session().startExec(Self.insert)
        self.commit(3, engine)
        let other = try engine.session("other").startExec("CREATE TABLE u (a)")
        var parts = 3
        while sink.now.end == nil {
            #expect(try self.rowsOnFollower(of: engine) == Self.before)
            #expect(try engine.session().query(Self.summary).rows == Self.before)
            #expect(engine.log.now.released < first)
            self.commit(1, engine)
            parts += 1
            if try engine.session().query(Self.summary).rows == Self.after { break }
        }
        #expect(parts > 12)
        _ = try TestSession.result(of: sink)
        engine.log.commit()
        _ = try TestSession.result(of: other)
        #expect(try self.rowsOnFollower(of: engine) == Self.after)
        self.wait { self.spillFiles(engine) == 0 }
    }

    @Test("after a loss of leadership, the outcome depends on the last part", arguments: 0...12)
    func leadershipLost(committed: Int) throws {
        for keeping in [0, 100] {
            let engine = try self.engine()
            let sink = try engine.session().startExec(Self.insert)
            self.commit(committed, engine)
            let hasLastPart = committed + 8 >= 13
            self.wait { engine.log.now.pending.count == min(8, 13 - committed) }
            try engine.log.loseLeadership(engine.engine, keeping: keeping)
            #expect(failure { try TestSession.result(of: sink) }?.outcome == (hasLastPart ? .unknown : .notCommitted))
            let expected = hasLastPart && keeping > 0 ? Self.after : Self.before
            #expect(try self.rowsOnFollower(of: engine) == expected)
            engine.log.lead(engine.engine)
            engine.log.change { $0.commitsImmediately = true }
            #expect(try engine.session().query(Self.summary).rows == expected)
            try engine.session().exec("DELETE FROM t; " + Self.insert)
            #expect(try self.rowsOnFollower(of: engine) == Self.after)
        }
    }

    @Test("a full log between two parts changes nothing, and all nodes free the parts")
    func fullDisk() throws {
        let engine = try self.engine()
        let sink = try engine.session().startExec(Self.insert)
        self.wait { engine.log.now.pending.count == 8 }
        engine.log.change { $0.refusal = .noSpace("no space left") }
        engine.log.commit()
        let error = failure { try TestSession.result(of: sink) }
        #expect(error?.code == FailureCode.full && error?.outcome == .notCommitted)
        #expect(self.spillFiles(try self.follower(of: engine)) == 1)
        engine.log.change { $0.refusal = nil }
        self.commit(1, engine)
        #expect(self.spillFiles(try self.follower(of: engine)) == 0)
        #expect(try engine.session().query(Self.summary).rows == Self.before)
        self.wait { self.spillFiles(engine) == 0 }
    }

    @Test("a transaction for which the disk is too small fails before its first part")
    func tooLittleSpace() throws {
        let engine = try self.engine()
        engine.engine.close()
        let small = try TestEngine(after: engine) {
            Self.useParts(&$0)
            $0.freeSpace = { _ in 150_000 }
        }
        let count = small.log.now.entries.count
        let error = failure { try small.session().exec(Self.insert) }
        #expect(error?.message.contains("the leader has only") == true && error?.outcome == .notCommitted)
        #expect(small.log.now.entries.count == count)
    }

    @Test("redo may begin inside of a batch that the file contains")
    func redoInsideOfBatch() throws {
        let engine = try TestEngine(Self.useParts)
        try engine.session().exec("CREATE TABLE t (a)")
        try engine.session().exec(Self.insert)
        engine.engine.close()
        // A snapshot has such a record if another database has kept its start from advancing.
        engine.log.change { state in
            let start = state.entries.count - 5
            state.checkpoints[DatabaseKey("test")]?.done = LogIndex(UInt64(start))
            state.entries[..<start] = ArraySlice(repeating: [], count: start)
        }
        let again = try TestEngine(after: engine, Self.useParts)
        #expect(try again.session().query(Self.summary).rows == Self.after)
        #expect(again.engine.damage.isEmpty)
    }

    @Test("only the default limit for temporary files grows with the database", arguments: [false, true])
    func temporaryFiles(grows: Bool) throws {
        let engine = try TestEngine { ($0.maximumTemporarySize, $0.temporarySizeGrows) = (1 << 20, grows) }
        let session = try engine.session()
        try session.exec("CREATE TABLE t (a); INSERT INTO t VALUES (randomblob(8000000))")
        #expect(((try? session.exec("VACUUM")) != nil) == grows)
    }

    @Test("while commits are slow, batches follow each other at an eighth of their time")
    func pace() {
        var pace = CommitGroupPace()
        pace.proposed(at: Instant(.seconds(1)), isPart: false)
        pace.commitTime = .milliseconds(5)
        #expect(pace.due(inFlight: 1) == nil)
        pace.commitTime = .milliseconds(80)
        #expect(pace.due(inFlight: 15) == Instant(.milliseconds(1010)))
        #expect(pace.due(inFlight: 16) == nil)
    }
}

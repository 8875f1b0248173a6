import DqliteProtocol
import DqliteRaft
import DqliteThreads
import Foundation
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine

/// Tests what a leader says about an exactly-once write whose response was lost (rule 35).
@Suite(.exclusive, .timeLimit(.minutes(2))) struct EngineReceiptTests {
    /// A write of a client.
    private struct Write {
        let id: WriteID
        let floor: LogIndex
        let sql: String
        let hasRows: Bool

        init(_ sql: String, hasRows: Bool = false, on engine: TestEngine) throws {
            self.id = WriteID(session: try #require(engine.engine.beginWriteSession()), sequence: 7)
            self.floor = LogIndex(UInt64(engine.log.now.committed))
            self.sql = sql
            self.hasRows = hasRows
        }

        @discardableResult
        func send(in session: TestSession, resolves: Bool = false) throws -> CollectingSink {
            var context = RequestContext()
            context.write = self.id
            if resolves { context.resolvesAfter = self.floor }
            let sink = CollectingSink()
            session.session.run(
                self.hasRows ? .querySQL : .execSQL, revision: 0,
                request: try session.bytes(ExecSQLRequest(sql: self.sql)), context: context, sink: sink)
            return sink
        }

        /// Returns the response once the write no longer runs.
        func resolve(on engine: TestEngine, database: String = "test") throws -> CollectingSink {
            while true {
                let sink = try self.send(in: engine.session(database, .protobuf), resolves: true)
                if Self.error(of: sink)?.code != FailureCode.busy { return sink }
            }
        }

        static func error(of sink: CollectingSink) -> EngineError? {
            if case .failure(let error) = sink.waitForEnd() { error } else { nil }
        }
    }

    private static let schema = "CREATE TABLE t (id INTEGER PRIMARY KEY, a UNIQUE)"

    private func count(on engine: TestEngine) throws -> Value? {
        try engine.session().query("SELECT count(*) FROM t").rows.first?.first
    }

    private func expect(
        _ sink: CollectingSink, _ code: UInt64, _ outcome: WriteOutcome, at: SourceLocation = #_sourceLocation
    ) {
        let error = Write.error(of: sink)
        #expect(error?.code == code && error?.outcome == outcome, "\(String(describing: error))", sourceLocation: at)
    }

    @Test(arguments: [0, 1]) func nextLeaderKnowsTheOutcome(kept: Int) throws {
        let engine = try TestEngine.holdingCommits(after: Self.schema) { _ in }
        let write = try Write("INSERT INTO t VALUES (41, 'a'), (42, 'b')", on: engine)
        let original = try write.send(in: engine.session("test", .protobuf))
        engine.log.awaitProposal()
        self.expect(
            try write.send(in: engine.session("test", .protobuf), resolves: true), FailureCode.busy, .notCommitted)
        try engine.log.loseLeadership(engine.engine, keeping: kept)
        self.expect(original, FailureCode.leadershipLost, .unknown)
        self.expect(try write.resolve(on: engine), FailureCode.notLeader, .notCommitted)
        engine.log.lead(engine.engine)
        if kept == 1 {
            #expect(try write.resolve(on: engine).waitForEnd() == .result(.init(lastInsertRowID: 42, rowsAffected: 2)))
        } else {
            self.expect(try write.resolve(on: engine), FailureCode.noReceipt, .notCommitted)
        }
        #expect(try self.count(on: engine) == .integer(2 * Int64(kept)))
    }

    @Test func rowsSurviveRestart() throws {
        let first = try TestEngine { $0.partSize = 64 }
        try first.session().exec(Self.schema)
        let write = try Write(
            "WITH n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n LIMIT 100) INSERT INTO t SELECT i, -i FROM n RETURNING a",
            hasRows: true, on: first)
        let session = try first.session("test", .protobuf)
        #expect(try write.send(in: session).waitForEnd() == .rows)
        // The checkpoint puts the pages into the file, so the next engine skips them.
        first.engine.close()
        let second = try TestEngine(after: first)
        let rows = try session.rows(of: write.resolve(on: second))
        #expect(rows == Rows(columns: ["a"], rows: (1...100).map { [.integer(-$0)] }))
        self.expect(try write.resolve(on: second, database: "other"), FailureCode.noReceipt, .notCommitted)
    }

    /// The network can deliver a request after its client has asked for the outcome and has repeated the write.
    @Test(arguments: [false, true], [false, true])
    func lateWriteIsRejected(isCommit: Bool, inLaterTerm: Bool) throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf)
        try session.exec(Self.schema)
        let write = try Write(isCommit ? "COMMIT" : "INSERT INTO t (a) VALUES (1)", on: engine)
        if inLaterTerm {
            try engine.log.loseLeadership(engine.engine)
            engine.log.lead(engine.engine)
        }
        if isCommit { try session.exec("BEGIN IMMEDIATE; INSERT INTO t (a) VALUES (1)") }
        if !inLaterTerm { self.expect(try write.resolve(on: engine), FailureCode.noReceipt, .notCommitted) }
        self.expect(try write.send(in: session), FailureCode.notLeader, .notCommitted)
        #expect(try self.count(on: engine) == .integer(0))
    }

    @Test func formerLeaderDoesNotJudgeLaterWrites() throws {
        let (old, new) = (try TestEngine(), try TestEngine())
        try new.log.loseLeadership(new.engine)
        new.log.lead(new.engine)
        self.expect(try Write(Self.schema, on: new).resolve(on: old), FailureCode.notLeader, .notCommitted)
    }

    @Test(arguments: [
        "INSERT OR FAIL INTO t (a) VALUES (1), (1)", "INSERT INTO t (a) VALUES (1); INSERT INTO t (a) VALUES (1)",
    ])
    func writeThatFailsAfterCommitIsNeverRepeated(sql: String) throws {
        let engine = try TestEngine()
        try engine.session().exec(Self.schema)
        let write = try Write(sql, on: engine)
        self.expect(try write.send(in: engine.session("test", .protobuf)), 2067, .committed)
        let error = Write.error(of: try write.resolve(on: engine))
        // If the second statement has run in another slice, the receipt has no response.
        #expect(error?.outcome == .committed && [2067, FailureCode.responseLost].contains(error?.code))
        #expect(try self.count(on: engine) == .integer(1))
    }

    @Test func largeResultIsOnlyKnownToBeCommitted() throws {
        let engine = try TestEngine()
        try engine.session().exec(Self.schema)
        let write = try Write("INSERT INTO t (a) VALUES (1) RETURNING zeroblob(1100000)", hasRows: true, on: engine)
        #expect(try write.send(in: engine.session("test", .protobuf)).waitForEnd() == .rows)
        self.expect(try write.resolve(on: engine), FailureCode.responseLost, .committed)
    }

    @Test func forgottenReceiptIsNotTakenForAbsent() throws {
        let engine = try TestEngine { $0.maximumReceiptMemory = 1000 }
        let session = try engine.session("test", .protobuf)
        try session.exec(Self.schema)
        let writes = try (0..<20).map { number in
            let write = try Write("INSERT INTO t VALUES (\(number), NULL)", on: engine)
            _ = try TestSession.result(of: write.send(in: session))
            return write
        }
        self.expect(try writes[0].resolve(on: engine), FailureCode.noReceipt, .unknown)
        #expect(try TestSession.result(of: writes[19].resolve(on: engine)).lastInsertRowID == 19)
    }

    @Test func largeResultsDoNotDisplaceReceipts() throws {
        let engine = try TestEngine { $0.maximumReceiptMemory = 10_000 }
        let session = try engine.session("test", .protobuf)
        try session.exec(Self.schema)
        let lost = try Write("INSERT INTO t (a) VALUES (1)", on: engine)
        let writes = try (0..<20).map { _ in
            let write = try Write("INSERT INTO t (a) VALUES (NULL) RETURNING zeroblob(3000)", hasRows: true, on: engine)
            _ = try session.rows(of: write.send(in: session))
            return write
        }
        self.expect(try lost.resolve(on: engine), FailureCode.noReceipt, .notCommitted)
        self.expect(try writes[0].resolve(on: engine), FailureCode.responseLost, .committed)
        #expect(
            try session.rows(of: writes[19].resolve(on: engine)).rows == [[.blob(Array(repeating: 0, count: 3000))]])
    }

    /// After a snapshot, or if the log was truncated, an engine never sees the first entries.
    @Test func entriesBeforeTheFirstOneAreUnknown() {
        let store = ReceiptStore(limit: 1000)
        let write = WriteID(session: 1, sequence: 1)
        store.begin(after: LogIndex(10))
        #expect(store.find(write, in: DatabaseKey("a"), after: LogIndex(9)) == .forgotten)
        #expect(store.find(write, in: DatabaseKey("a"), after: LogIndex(10)) == .absent)
    }

    @Test func endedSessionsNeverOpenAgain() throws {
        var sessions = WriteSessions(term: Term(3))
        var ended: [UInt64] = []
        for _ in 0..<10 {
            let numbers = (0..<WriteSessions.maximumEnded + 2).compactMap { _ in sessions.begin() }
            #expect(numbers.allSatisfy { sessions.isOpen($0) && $0 > ended.last ?? 0 })
            for number in numbers.dropLast() { sessions.end(number) }
            ended += numbers.dropLast()
        }
        #expect(!ended.contains { sessions.isOpen($0) })
    }

    @Test(arguments: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10] as [UInt64])
    func sessionsKnowTheirTermAfterItsBitsWrapAround(round: UInt64) throws {
        var numbers: Set<UInt64> = []
        for term in (round << 24 + (1 << 24) - 2)...(round << 24 + (1 << 24) + 2) {
            var sessions = WriteSessions(term: Term(term))
            let first = sessions.begin()
            let number = try #require(first)
            #expect(number != 0 && numbers.insert(number).inserted && sessions.isOpen(number))
            #expect([0, 1, 1_000_000].allSatisfy { WriteSessions.hasBegun(number, by: Term(term + $0)) })
            #expect(![1, 1_000_000].contains { WriteSessions.hasBegun(number, by: Term(term - $0)) })
        }
    }

    @Test func handoverLetsShortTransactionFinish() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        try session.exec(Self.schema + "; BEGIN IMMEDIATE; INSERT INTO t (a) VALUES (1)")
        // The engine notes the transaction only after the response.
        session.waitUntilIdle()
        let isQuiet = Promise<Bool>()
        #expect(startThread { isQuiet.fulfil(engine.engine.pause(grace: .seconds(100), atMost: .seconds(100))) })
        while !session.session.database.state.withLock({ $0.admission.stage == .closed }) { sched_yield() }
        try session.exec("INSERT INTO t (a) VALUES (2); COMMIT")
        #expect(isQuiet.wait())
        #expect(try self.count(on: engine) == .integer(2))
    }
}

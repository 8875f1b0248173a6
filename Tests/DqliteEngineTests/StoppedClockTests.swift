import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteEngine

/// A leader whose clock has stopped keeps its lease after it was replaced (rule 28).
@Suite(.exclusive) struct StoppedClockTests {
    private func makeEngine() throws -> HeldEngine {
        let engine = try HeldEngine(after: TrueResponseTests.schema)
        engine.log.change { $0.needsRounds = true }
        return engine
    }

    /// Returns the number of rounds for which each statement of a session waits.
    private func rounds(of statements: [String]) throws -> [Int] {
        let engine = try self.makeEngine()
        let session = try engine.session()
        return try statements.map { sql in
            engine.log.change { $0.confirmations = [] }
            let sink = try engine.send(sql, in: session, as: sql.hasPrefix("SELECT") ? .query : .exec)
            engine.commit()
            let rounds = engine.log.now.confirmations ?? []
            for confirm in rounds { confirm(true) }
            engine.commit()
            try #require(sink.now.end != nil, "\(sql)")
            return rounds.count
        }
    }

    @Test(arguments: TrueResponseTests.beginnings) func replacedLeaderAnswersOnlyUnderTheLock(after: [String]) throws {
        for request in TrueResponseTests.requests {
            let engine = try self.makeEngine()
            let session = try engine.session()
            for sql in after { _ = try engine.rows(of: sql, in: session) }
            // Only the lease proves these, and the round of a deferred BEGIN proves its snapshot.
            let isDeferred = after.contains("BEGIN") || after.contains("SAVEPOINT s")
            if request.kind == .prepare || isDeferred { engine.log.change { $0.holdsLease = false } }
            engine.log.change { $0.isReplaced = true }
            var sink = try engine.send(request.sql, in: session, as: request.kind)
            engine.commit()
            if session.session.wantsWriteLock { sink = try engine.send("ROLLBACK", in: session) }
            #expect(sink.now.parts.isEmpty && sink.error?.code == FailureCode.leadershipLost, "\(request.sql)")
        }
    }

    @Test(arguments: ["COMMIT", "ROLLBACK", "RELEASE s", "INSERT OR ROLLBACK INTO t VALUES ('a', 1)"])
    func replacedLeaderEndsNoTransaction(with end: String) throws {
        let engine = try self.makeEngine()
        let session = try engine.session()
        engine.log.change { $0.isReplaced = true }
        try engine.run("SAVEPOINT s; DELETE FROM t WHERE v = 'new'", in: session)
        #expect(try engine.rows(of: "SELECT v FROM t WHERE k = 'a'", in: session) == [[.text("old")]])
        let error = try engine.error(of: end, in: session)
        #expect(error?.code == FailureCode.leadershipLost && error?.outcome == .notCommitted)
    }

    @Test func writesNeedNoRound() throws {
        let (read, write) = ("SELECT v FROM t", "UPDATE t SET v = v || 'x'")
        #expect(try self.rounds(of: [write, "BEGIN IMMEDIATE", read, write, read, "COMMIT"]) == [0, 0, 0, 0, 0, 0])
        // Nobody waits for the round of a deferred BEGIN that only writes.
        #expect(
            try self.rounds(of: ["BEGIN", write, read, "INSERT INTO t VALUES ('a', 1)", "END"]) == [1, 0, 0, 0, 0])
    }

    @Test func oneRoundConfirmsTheSnapshotOfATransaction() throws {
        let read = "SELECT v FROM t"
        #expect(try self.rounds(of: [read, read, "BEGIN", read, read, "COMMIT", read]) == [1, 1, 1, 0, 0, 0, 1])
        #expect(try self.rounds(of: ["BEGIN", read, "ROLLBACK", "BEGIN", read]) == [1, 0, 0, 1, 0])
        #expect(try self.rounds(of: ["BEGIN", read, "COMMIT; BEGIN; \(read)", read]) == [1, 0, 1, 0])
        #expect(try self.rounds(of: ["BEGIN", "COMMIT; BEGIN", read]).last == 1)
    }

    @Test(arguments: ["COMMIT", "ROLLBACK"]) func endProvesOnlyWhatHasLeftWithoutAProof(end: String) throws {
        let (begin, read) = ("BEGIN IMMEDIATE", "SELECT v FROM t")
        #expect(try self.rounds(of: [begin, read, end, begin, end]) == [0, 0, 1, 0, 0])
    }

    @Test(arguments: [true, false]) func firstQueryWaitsForTheRoundOfBegin(isConfirmed: Bool) throws {
        let engine = try self.makeEngine()
        let session = try engine.session()
        engine.log.change { $0.confirmations = [] }
        try engine.run("BEGIN", in: session)
        let sink = try engine.send("SELECT v FROM t", in: session, as: .query)
        let rounds = try #require(engine.log.now.confirmations)
        #expect(sink.now.end == nil && rounds.count == 1)
        rounds[0](isConfirmed)
        engine.commit()
        #expect(sink.now.end != nil && sink.error?.code == (isConfirmed ? nil : FailureCode.leadershipLost))
    }

    @Test func responsesWithoutRowsNeedOnlyTheLease() throws {
        #expect(try self.rounds(of: ["PRAGMA query_only = ON", "PRAGMA user_version"]) == [0, 1])
        let engine = try self.makeEngine()
        let session = try engine.session()
        engine.log.change { $0.isReplaced = true }
        #expect(try engine.error(of: "SELECT v FROM t", in: session, as: .prepare) == nil)
        let error = try engine.error(of: "SELECT v FROM missing", in: session, as: .prepare)
        #expect(error?.code == FailureCode.leadershipLost)
        engine.log.change { $0.holdsLease = false }
        #expect(try engine.error(of: "SELECT v FROM t", in: session, as: .prepare)?.code == FailureCode.leadershipLost)
    }

    @Test func leasesBringBackReadsWithoutARound() throws {
        let engine = try HeldEngine(after: TrueResponseTests.schema)
        let session = try engine.session()
        engine.log.change { $0.confirmations = [] }
        for sql in ["SELECT v FROM t", "BEGIN IMMEDIATE", "ROLLBACK"] { try engine.run(sql, in: session) }
        #expect(engine.log.now.confirmations?.isEmpty == true)
    }

    @Test func roundOfALaterTermConfirmsNoShortRead() throws {
        let engine = try self.makeEngine()
        let session = try engine.session().session
        let term = try #require(session.termToConfirm)
        let sink = CollectingSink()
        try engine.changeLeader()
        session.confirmRead(in: term) { error in if let error { sink.failure(error) } }
        #expect(sink.error?.code == FailureCode.leadershipLost)
    }
}

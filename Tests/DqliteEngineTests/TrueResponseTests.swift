import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteEngine

/// Each kind of request, after each kind of earlier request, shows only committed and current states (rule 6).
@Suite(.exclusive) struct TrueResponseTests {
    typealias Change = (inout EngineConfiguration) -> Void

    static let schema = """
        CREATE TABLE t (k PRIMARY KEY, v); INSERT INTO t VALUES ('a', 'old'), ('b', 0);
        CREATE TABLE p (id INTEGER PRIMARY KEY)
        """
    /// A write to a row and to the schema, which the requests below would notice.
    static let write = "UPDATE t SET v = 'new' WHERE k = 'a'; CREATE TABLE added (a)"

    static let beginnings: [[String]] = [
        [], ["PRAGMA recursive_triggers = ON"], ["CREATE TEMP TABLE own (a)"], ["BEGIN"], ["BEGIN", "SELECT 1"],
        ["CREATE TEMP TABLE own (a)", "BEGIN", "SELECT count(*) FROM own"], ["SAVEPOINT s", "VALUES (1)"],
    ]

    static let requests: [(sql: String, kind: HeldEngine.Kind)] = [
        ("SELECT v FROM t", .query),
        ("SELECT v FROM t WHERE v = 'new'", .query),
        ("SELECT v FROM t UNION ALL SELECT * FROM pragma_page_size", .query),
        ("SELECT v FROM t UNION ALL SELECT count(*) FROM PRAGMA_Page_Size", .query),
        ("SELECT v, last_insert_rowid() FROM t", .query),
        ("SELECT t.v, zeroblob(50000) FROM t, t AS u, pragma_page_size", .query),
        ("SELECT CASE v WHEN 'new' THEN zeroblob(2000000000) END FROM t", .query),
        ("SELECT CASE v WHEN 'old' THEN zeroblob(2000000000) END FROM t", .query),
        ("PRAGMA table_info(added)", .query),
        ("UPDATE t SET v = 'x' WHERE v = 'old' AND k = 'b'", .exec),
        ("INSERT INTO t VALUES ('a', 1)", .exec),
        ("INSERT INTO p SELECT v FROM t", .exec),
        ("INSERT INTO t VALUES ('a', 1) ON CONFLICT DO NOTHING RETURNING v", .query),
        ("SAVEPOINT r; DELETE FROM t WHERE v = 1; ROLLBACK TO r", .exec),
        ("EXPLAIN SELECT * FROM added", .query),
        ("SELECT * FROM added", .prepare),
    ]

    /// Sends each request after each beginning, and returns those for which `isWrong` returns `true`.
    private func wrongAnswers(
        _ change: Change, _ isWrong: (HeldEngine, _ send: () throws -> CollectingSink) throws -> Bool
    ) throws -> [String] {
        var wrong: [String] = []
        for beginning in Self.beginnings {
            for request in Self.requests {
                let engine = try HeldEngine(after: Self.schema, change)
                let session = try engine.session()
                for sql in beginning { _ = try engine.rows(of: sql, in: session) }
                if try isWrong(engine, { try engine.send(request.sql, in: session, as: request.kind) }) {
                    wrong.append((beginning + [request.sql]).joined(separator: "; "))
                }
            }
        }
        return wrong
    }

    /// A request that does not wait for a pending write must get the same response as without that write.
    private func uncommittedAnswers(_ change: Change = { _ in }) throws -> [String] {
        var expected: [CollectingSink.State] = []
        _ = try self.wrongAnswers(change) { _, send in
            expected.append(try send().now)
            return false
        }
        return try self.wrongAnswers(change) { engine, send in
            try engine.send(Self.write, in: engine.session())
            let (sink, without) = (try send(), expected.removeFirst())
            if sink.now.end != nil { return sink.now.end != without.end || sink.now.parts != without.parts }
            try engine.changeLeader()
            return !sink.now.parts.isEmpty || sink.error?.code != FailureCode.leadershipLost
                || sink.error?.outcome != .notCommitted
        }
    }

    /// The followers have acknowledged a write before they replaced the leader, which learns of that commit only later.
    private func staleAnswers(_ change: Change = { _ in }) throws -> [String] {
        try [false, true].flatMap { hasWriteInFlight in
            try self.wrongAnswers(change) { engine, send in
                if hasWriteInFlight { try engine.send("UPDATE t SET v = 2 WHERE k = 'b'", in: engine.session()) }
                engine.log.change { ($0.holdsLease, $0.isReplaced) = (false, true) }
                let sink = try send()
                engine.commit()
                return !sink.now.parts.isEmpty || sink.error?.code != FailureCode.leadershipLost
                    || sink.error?.outcome != .notCommitted
            }
        }
    }

    @Test func noResponseShowsAnUncommittedWrite() throws { #expect(try self.uncommittedAnswers() == []) }

    @Test func replacedLeaderAnswersNothing() throws { #expect(try self.staleAnswers() == []) }

    #if PlantedDefects
        @Test(.fullSizeOnly, arguments: [EngineDefects.keepsProofAfterRestart, .trustsSnapshotBeforeItOpens])
        func defectShowsUncommittedWrite(_ defect: EngineDefects) throws {
            #expect(try self.uncommittedAnswers { $0.defects = defect } != [])
        }

        @Test(.fullSizeOnly, arguments: [EngineDefects.takesAnyCommitAsProof, .provesOnlySomeErrors])
        func defectLetsReplacedLeaderAnswer(_ defect: EngineDefects) throws {
            #expect(try self.staleAnswers { $0.defects = defect } != [])
        }
    #endif

    @Test func ownCommitProvesTheLeadership() throws {
        let engine = try HeldEngine(after: Self.schema)
        engine.log.change { ($0.holdsLease, $0.isReplaced) = (false, true) }
        #expect(try engine.error(of: "UPDATE t SET v = 1", in: engine.session()) == nil)
    }

    @Test func transactionWaitsOnlyForItsOwnSnapshot() throws {
        let engine = try HeldEngine(after: Self.schema)
        let session = try engine.session()
        try engine.run("BEGIN; SELECT v FROM t", in: session)
        try engine.send(Self.write, in: engine.session())
        let read = try engine.send("SELECT v FROM t WHERE k = 'a'", in: session, as: .query)
        try #require(read.now.end != nil)
        #expect(try session.rows(of: read).rows == [[.text("old")]])
        #expect(try engine.send("COMMIT", in: session).now.end == .result(ResultResponse()))
    }

    @Test func proofOfLaterTermDoesNotCount() throws {
        let engine = try HeldEngine(after: Self.schema)
        let session = try engine.session()
        engine.log.change { ($0.holdsLease, $0.confirmations) = (false, []) }
        let read = try engine.send("SELECT v FROM t", in: session, as: .query)
        try engine.changeLeader()
        for confirm in engine.log.now.confirmations ?? [] { confirm(true) }
        engine.commit()
        #expect(read.error?.code == FailureCode.leadershipLost)
    }

    @Test func interruptEndsTheWaitOfALargeResult() throws {
        let engine = try HeldEngine(after: Self.schema)
        let session = try engine.session()
        try engine.send(Self.write, in: engine.session())
        let read = try engine.send("SELECT zeroblob(50000), changes() FROM t", in: session, as: .query)
        #expect(read.now.end == nil)
        session.session.interrupt()
        engine.engine.runJobs()
        #expect(read.error?.code == FailureCode.interrupted && read.now.parts.isEmpty)
    }

    @Test(arguments: [1, 20, 200]) func queryWithPragmaHasResultsOfAnySize(_ count: Int) throws {
        let engine = try HeldEngine(
            after: """
                CREATE TABLE t (big); CREATE VIEW v AS SELECT big FROM t;
                WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT \(count))
                INSERT INTO t SELECT zeroblob(4000) FROM c
                """)
        let (session, query) = (try engine.session(), "SELECT big FROM t UNION ALL SELECT * FROM pragma_page_size")
        let expected = Array(repeating: [Value.blob(Array(repeating: 0, count: 4000))], count: count)
        #expect(try engine.rows(of: query, in: session) == expected + [[.integer(4096)]])
        #expect(try engine.rows(of: "SELECT * FROM v", in: session) == expected)
        try engine.run("DROP VIEW v; CREATE VIEW v AS \(query)", in: engine.session())
        #expect(try engine.rows(of: "SELECT * FROM v", in: session) == expected + [[.integer(4096)]])
    }

    @Test(arguments: Self.beginnings) func explainAndPrepareSeeTheCurrentSchema(_ beginning: [String]) throws {
        let engine = try HeldEngine(after: "CREATE TABLE e (v); CREATE TABLE gone (v)")
        let (session, other) = (try engine.session(), try engine.session())
        for sql in beginning { _ = try engine.rows(of: sql, in: session) }
        let explain = "EXPLAIN QUERY PLAN SELECT * FROM e WHERE v = 5"
        for _ in 0..<3 { #expect(try engine.rows(of: explain, in: session).first?.last == .text("SCAN e")) }
        try engine.run("CREATE INDEX i ON e (v)", in: other)
        #expect(try engine.rows(of: explain, in: session).first?.last == .text("SEARCH e USING COVERING INDEX i (v=?)"))
        try engine.run("DROP TABLE gone", in: other)
        #expect(try engine.error(of: "SELECT * FROM gone", in: session, as: .prepare)?.message == "no such table: gone")
    }

    @Test(arguments: [
        "ANALYZE", "BEGIN; ANALYZE t; COMMIT", "SELECT 1 FROM t WHERE a = 0 AND b = 77; PRAGMA optimize",
        "PRAGMA analysis_limit = 400; ANALYZE",
        "UPDATE sqlite_stat1 SET stat = iif(idx = 'by_a', '6100 3000', '6100 1')",
    ])
    func newStatisticsReachAllConnections(_ sql: String) throws {
        func insert(_ count: Int, _ values: String) -> String {
            "WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT \(count)) "
                + "INSERT INTO t SELECT \(values) FROM c"
        }
        let engine = try HeldEngine(
            after: "CREATE TABLE t (a, b); CREATE INDEX by_a ON t (a); CREATE INDEX by_b ON t (b); "
                + "\(insert(100, "x, 0")); ANALYZE")
        let (reader, writer) = (try engine.session(), try engine.session())
        try engine.run("PRAGMA recursive_triggers = ON", in: writer)
        func plans() throws -> [Value?] {
            try [reader, writer].map {
                try engine.rows(of: "EXPLAIN QUERY PLAN SELECT * FROM t WHERE a = 0 AND b = 77", in: $0).first?.last
            }
        }
        #expect(try plans() == Array(repeating: .text("SEARCH t USING INDEX by_a (a=?)"), count: 2))
        let other = try engine.session()
        try engine.run(insert(6000, "0, x"), in: other)
        try engine.run(sql, in: other)
        #expect(try plans() == Array(repeating: .text("SEARCH t USING INDEX by_b (b=?)"), count: 2))
        // Programs run this often, and it usually finds nothing to do.
        let entries = engine.log.now.entries.count
        try engine.run("PRAGMA optimize", in: engine.session())
        #expect(engine.log.now.entries.count == entries)
    }
}

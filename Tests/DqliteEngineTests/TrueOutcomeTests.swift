import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteEngine

/// A request that is reported as not committed has no effect (rule 35), and no session loses state silently (rule 12).
@Suite(.exclusive) struct TrueOutcomeTests {
    typealias Change = (inout EngineConfiguration) -> Void

    static let schema = """
        CREATE TABLE t (a UNIQUE); INSERT INTO t VALUES (0); CREATE TABLE other (a); CREATE TABLE journal (a);
        CREATE TRIGGER copy AFTER INSERT ON t BEGIN INSERT INTO journal VALUES (new.a); END;
        CREATE VIEW v AS SELECT a FROM t;
        CREATE TRIGGER r INSTEAD OF INSERT ON v BEGIN INSERT INTO t VALUES (1); SELECT RAISE(FAIL, 'no'); END
        """
    static let state = """
        SELECT (SELECT count(*) FROM t), (SELECT count(*) FROM journal), (SELECT count(*) FROM own),
            (SELECT * FROM pragma_recursive_triggers)
        """

    static let requests = [
        "INSERT INTO t VALUES (1)", "INSERT INTO t VALUES (1) RETURNING a", "INSERT INTO t VALUES (1), (0)",
        "INSERT OR FAIL INTO t VALUES (1), (0)", "INSERT OR FAIL INTO t VALUES (0), (1)", "INSERT INTO v VALUES (1)",
        "INSERT OR ROLLBACK INTO t VALUES (1), (0)", "INSERT INTO t VALUES (1); SELECT * FROM nosuch",
        "INSERT INTO own SELECT a FROM t", "INSERT OR FAIL INTO own VALUES (1), (1)",
        "INSERT INTO own VALUES (1); SELECT * FROM nosuch", "PRAGMA recursive_triggers = ON", "SELECT a FROM t",
        "SAVEPOINT s; INSERT INTO own SELECT a FROM t; RELEASE s",
    ]

    /// Returns the failed requests whose outcome is "not committed" although they have changed something, or is not
    /// although they have changed nothing.
    private func wrongOutcomes(_ change: Change = { _ in }) throws -> [String] {
        var wrong: [String] = []
        for (begins, timesOut) in [(false, false), (false, true), (true, false), (true, true)] {
            for sql in Self.requests {
                let engine = try HeldEngine(after: Self.schema, change)
                let session = try engine.session()
                try engine.run("CREATE TEMP TABLE own (a UNIQUE)", in: session)
                let before = try engine.rows(of: Self.state, in: session)
                try engine.send("INSERT INTO other VALUES (1)", in: engine.session())
                if begins { try engine.send("BEGIN IMMEDIATE", in: session) }
                let kind: HeldEngine.Kind = sql.contains("RETURNING") ? .query : .exec
                let sink = try engine.send(sql, in: session, as: kind, timeout: .seconds(1))
                if timesOut { engine.pass(.seconds(1)) }
                engine.commit()
                guard let error = sink.error else { continue }
                _ = try engine.error(of: "COMMIT", in: session)
                let hasChanged = try engine.rows(of: Self.state, in: session) != before
                if hasChanged == (error.outcome == .notCommitted) { wrong.append("\(begins) \(sql): \(error)") }
            }
        }
        return wrong
    }

    @Test func notCommittedMeansNoEffect() throws { #expect(try self.wrongOutcomes() == []) }

    /// In a transaction, SQLite undoes a statement only if it has expected an error.
    @Test(arguments: ["main", "temp"]) func unexpectedErrorKeepsNoRowsUnnoticed(_ schema: String) throws {
        let tables = [
            "(a)", "(a NOT NULL)", "(a INTEGER PRIMARY KEY)", "(a INTEGER) STRICT", "(a INTEGER NOT NULL) STRICT",
            "(a INTEGER PRIMARY KEY) STRICT, WITHOUT ROWID",
        ]
        let sources = [
            "VALUES (1), ('x')", "VALUES (1), (1)", "SELECT abs(column1) FROM (VALUES (1), (-9223372036854775808))",
            "SELECT value FROM (VALUES ('[1]'), ('[')), json_each(column1)",
            "SELECT sum(column2) FROM (VALUES (1, 1), (2, 1), (2, 9223372036854775807)) GROUP BY column1",
        ]
        let engine = try HeldEngine(after: Self.schema)
        let session = try engine.session()
        var outcomes: [WriteOutcome] = []
        for table in tables {
            for conflict in ["ABORT", "IGNORE", "REPLACE", "FAIL"] {
                for sql in sources.map({ "INSERT OR \(conflict) INTO \(schema).new \($0)" }) {
                    try engine.run("BEGIN; CREATE TABLE \(schema).new \(table)", in: session)
                    if let error = try engine.error(of: sql, in: session) {
                        let isEmpty = try engine.rows(of: "SELECT a FROM new", in: session).isEmpty
                        // SQLite 3.54 undoes some statements whose rows older versions keep. Those remain unknown.
                        #expect(isEmpty || error.outcome == .unknown, "\(table): \(sql)")
                        outcomes.append(error.outcome)
                    }
                    try engine.run("ROLLBACK", in: session)
                }
            }
        }
        #expect(outcomes.contains(.unknown) && outcomes.contains(.notCommitted))
    }

    @Test func statementThatNoLongerCompilesIsNotCommitted() throws {
        let engine = try HeldEngine(after: Self.schema)
        let session = try engine.session()
        try engine.run("BEGIN", in: session)
        try engine.run("INSERT INTO other VALUES (1)", in: session)
        try engine.run("DROP TABLE other", in: session)
        #expect(try engine.error(of: "INSERT INTO other VALUES (1)", in: session)?.outcome == .notCommitted)
    }

    @Test(arguments: [
        ("BEGIN; INSERT INTO t VALUES (1); COMMIT; SELECT * FROM nosuch", "no such table: nosuch", 2),
        ("BEGIN; INSERT INTO t VALUES (1); ROLLBACK; SELECT * FROM nosuch", "no such table: nosuch", 1),
        (
            "BEGIN; INSERT OR ROLLBACK INTO t VALUES (1), (0)",
            "UNIQUE constraint failed: t.a; the transaction was rolled back", 1
        ),
    ])
    func errorMentionsOnlyItsOwnRollback(_ sql: String, _ message: String, _ count: Int64) throws {
        let engine = try HeldEngine(after: Self.schema)
        let session = try engine.session(.dqlite)
        let error = try engine.error(of: sql, in: session)
        #expect(error?.message == message)
        #expect(error?.outcome == (count == 2 ? .committed : .notCommitted))
        #expect(try engine.rows(of: "SELECT count(*) FROM t", in: session) == [[.integer(count)]])
    }

    /// database/sql repeats a call after the code 10506, except in a transaction.
    @Test(arguments: [
        ("SELECT 1", "INSERT INTO t VALUES (1)", 25610), ("SELECT 1", "INSERT INTO t VALUES (1) RETURNING a", 25610),
        ("SELECT 1", "BEGIN; INSERT INTO t VALUES (1); COMMIT", 25610),
        ("BEGIN", "INSERT INTO t VALUES (1); COMMIT", 25610), ("BEGIN; INSERT INTO t VALUES (1)", "COMMIT; ", 10506),
        ("SAVEPOINT s; INSERT INTO t VALUES (1)", "RELEASE s", 10506),
    ])
    func driverIsNotInvitedToRepeatAWrite(_ before: String, _ sql: String, _ code: UInt64) throws {
        for encoding in [WireEncoding.dqlite, .protobuf] {
            let engine = try HeldEngine(after: Self.schema)
            let session: TestSession = try engine.session(encoding)
            try engine.run(before, in: session)
            let sink: CollectingSink = try engine.send(sql, in: session, as: sql.contains("RETURNING") ? .query : .exec)
            try engine.changeLeader()
            #expect(sink.error?.outcome == .unknown)
            #expect(sink.error?.code == (encoding == .dqlite ? code : 10506))
        }
    }

    enum Loss: CaseIterable { case ownWriteFindsDiskFull, otherWriteFindsDiskFull, election }

    private func lose(_ loss: Loss, of session: TestSession, in engine: HeldEngine) throws {
        if loss == .election { return try engine.changeLeader() }
        engine.log.change { $0.refusal = .noSpace("no space left") }
        let writer = loss == .ownWriteFindsDiskFull ? session : try engine.session()
        #expect(try engine.error(of: "INSERT INTO other VALUES (1)", in: writer)?.code == FailureCode.full)
        engine.log.change { $0.refusal = nil }
    }

    /// Returns the requests that a session runs although it has lost its state.
    private func requestsWithoutState(_ change: Change = { _ in }) throws -> [String] {
        var wrong: [String] = []
        let states = [
            "PRAGMA foreign_keys = OFF", "CREATE TEMP TABLE own (a)", "EXPLAIN PRAGMA foreign_keys = OFF",
            "PRAGMA foreign_keys = OFF; BEGIN",
        ]
        for (state, loss) in states.flatMap({ state in Loss.allCases.map { (state, $0) } }) {
            for encoding in [WireEncoding.dqlite, .protobuf] {
                let engine = try HeldEngine(after: Self.schema, change)
                let session = try engine.session(encoding)
                try engine.run(state, in: session)
                if loss == .ownWriteFindsDiskFull, state.hasSuffix("BEGIN") { try engine.run("COMMIT", in: session) }
                try self.lose(loss, of: session, in: engine)
                // These codes make clients give up the session.
                let code: UInt64 = loss == .election ? 10506 : encoding == .dqlite ? 10250 : 4
                for kind in [HeldEngine.Kind.prepare, .query, .exec, .query] {
                    for _ in 0..<3 { _ = try engine.rows(of: "SELECT a FROM t", in: engine.session(encoding)) }
                    let error = try engine.error(of: "SELECT a FROM t", in: session, as: kind)
                    if error?.code != code || error?.message.contains("TEMP objects and settings") != true {
                        wrong.append("\(state), \(loss), \(kind): \(String(describing: error))")
                    }
                }
            }
        }
        return wrong
    }

    @Test func sessionWithoutItsStateRunsNothing() throws { #expect(try self.requestsWithoutState() == []) }

    @Test(arguments: Loss.allCases) func sessionThatHadNoStateContinues(_ loss: Loss) throws {
        let engine = try HeldEngine(after: Self.schema)
        let session = try engine.session()
        try engine.run("PRAGMA foreign_keys = ON; PRAGMA query_only = ON; PRAGMA query_only = OFF", in: session)
        try self.lose(loss, of: session, in: engine)
        try engine.run("INSERT INTO t VALUES (1)", in: session)
    }

    @Test func prepareReportsALostTransaction() throws {
        let engine = try HeldEngine(after: Self.schema)
        let session = try engine.session()
        try engine.run("BEGIN; CREATE TABLE mine (a)", in: session)
        try engine.changeLeader()
        let error = try engine.error(of: "SELECT * FROM mine", in: session, as: .prepare)
        #expect(error?.code == FailureCode.leadershipLost)
        #expect(error?.message.hasSuffix("the transaction was rolled back") == true)
    }

    #if PlantedDefects
        @Test func defectsAreFound() throws {
            #expect(try self.wrongOutcomes { $0.defects = .deniesStatementThatRan } != [])
            #expect(try self.requestsWithoutState { $0.defects = .hidesLostSession } != [])
        }
    #endif
}

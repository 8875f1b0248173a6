import DqliteProtocol
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine

#if PlantedDefects
    /// Each test runs one schedule with a direct statement (rule 96), which goes wrong only with its defect.
    @Suite(.exclusive) struct DirectDefectTests {
        private static let schema = "CREATE TABLE t (a UNIQUE)"

        @discardableResult
        private func start<Message: RequestMessage>(
            _ message: Message, in session: TestSession, respondsEarly: Bool = false
        ) throws -> CollectingSink {
            var context = RequestContext()
            (context.lendsThread, context.requiresTransaction) = (true, true)
            context.acceptsEarlyResponse = respondsEarly
            let sink = CollectingSink()
            session.session.run(
                Message.kind, revision: 0, request: try session.bytes(message), context: context, sink: sink)
            return sink
        }

        private func succeeds(_ sql: String, in session: TestSession) throws -> Bool {
            let sink = try self.start(ExecSQLRequest(sql: sql), in: session)
            return (try? TestSession.result(of: sink)) != nil
        }

        /// Returns a session with the write lock, behind a transaction that is not committed.
        private func behindUncommittedRow(_ defects: EngineDefects) throws -> (TestEngine, TestSession) {
            let engine = try TestEngine.holdingCommits(after: Self.schema) { $0.defects = defects }
            _ = try engine.session().startExec("INSERT INTO t VALUES (1)")
            engine.log.awaitProposal()
            let session = try engine.session("test", .protobuf)
            try session.exec("BEGIN IMMEDIATE")
            return (engine, session)
        }

        private func inTransaction(_ change: (inout EngineConfiguration) -> Void) throws -> (TestEngine, TestSession) {
            let engine = try TestEngine(change)
            let session = try engine.session("test", .protobuf)
            try session.exec(Self.schema)
            try session.exec("BEGIN IMMEDIATE; INSERT INTO t VALUES (1)")
            return (engine, session)
        }

        @Test(arguments: [[], EngineDefects.directSkipsGate]) func rowsWaitAtTheGate(defect: EngineDefects) throws {
            let (engine, session) = try self.behindUncommittedRow(defect)
            let sink = try self.start(QuerySQLRequest(sql: "SELECT a FROM t"), in: session)
            if !defect.isEmpty { _ = sink.waitForEnd() }
            try engine.log.loseLeadership(engine.engine)
            #expect((try? session.rows(of: sink).rows) == (defect.isEmpty ? nil : [[.integer(1)]]))
        }

        @Test(arguments: [[], EngineDefects.directForgetsEarlyResponse])
        func rollbackReportsLostRows(defect: EngineDefects) throws {
            let (engine, session) = try self.behindUncommittedRow(defect)
            let sink = try self.start(QuerySQLRequest(sql: "SELECT a FROM t"), in: session, respondsEarly: true)
            #expect(try session.rows(of: sink).rows == [[.integer(1)]])
            let end = try session.startExec("ROLLBACK")
            // This gets the lock when ROLLBACK has run.
            try engine.session().exec("BEGIN IMMEDIATE")
            if !defect.isEmpty { _ = end.waitForEnd() }
            try engine.log.loseLeadership(engine.engine)
            #expect(((try? TestSession.result(of: end)) == nil) == defect.isEmpty)
        }

        @Test(arguments: [[], EngineDefects.directIgnoresLostOverlay])
        func nothingRunsAfterALostOverlay(defect: EngineDefects) throws {
            let (engine, session) = try self.inTransaction { $0.defects = defect }
            try engine.log.loseLeadership(engine.engine)
            engine.log.lead(engine.engine)
            _ = try self.succeeds("INSERT INTO t VALUES (2)", in: session)
            #expect(try engine.session().query("SELECT a FROM t").rows == (defect.isEmpty ? [] : [[.integer(2)]]))
        }

        @Test(arguments: [[], EngineDefects.directIgnoresRollback])
        func nothingRunsAfterARollback(defect: EngineDefects) throws {
            let (engine, session) = try self.inTransaction { $0.defects = defect }
            #expect(try !self.succeeds("INSERT OR ROLLBACK INTO t VALUES (1)", in: session))
            _ = try self.succeeds("INSERT INTO t VALUES (2)", in: session)
            #expect(try engine.session().query("SELECT a FROM t").rows == (defect.isEmpty ? [] : [[.integer(2)]]))
        }

        @Test(arguments: [[], EngineDefects.directMissesInterrupt])
        func interruptStopsTheStatement(defect: EngineDefects) throws {
            let target = Mutex<EngineSession?>(nil)
            let calls = Atomic(0)
            let stop = Definition.Body.scalar(argumentCount: 0, isDeterministic: false) { _ in
                if calls.add(1, ordering: .relaxed).oldValue == 0 { target.withLock { $0.take() }?.interrupt() }
            }
            let definitions = try Definitions([Definition("stop", version: 1, stop)], extensions: [])
            let (engine, session) = try self.inTransaction { ($0.defects, $0.definitions) = (defect, definitions) }
            target.withLock { $0 = session.session }
            let numbers = "WITH s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s LIMIT 10000)"
            _ = try self.succeeds("\(numbers) SELECT count(stop()) FROM s", in: session)
            #expect((calls.load(ordering: .relaxed) == 10_000) == !defect.isEmpty)
            withExtendedLifetime(engine) {}
        }

        @Test(arguments: [[], EngineDefects.directReturnsConnection])
        func transactionKeepsItsConnection(defect: EngineDefects) throws {
            let (engine, session) = try self.inTransaction { $0.defects = defect }
            #expect(try self.succeeds("INSERT INTO t VALUES (2)", in: session))
            _ = try? session.exec("COMMIT")
            #expect(try engine.session().query("SELECT a FROM t").rows.count == (defect.isEmpty ? 2 : 0))
        }
    }
#endif

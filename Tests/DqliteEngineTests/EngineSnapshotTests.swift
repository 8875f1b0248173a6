import DqliteProtocol
import DqliteRaft
import TestTraits
import Testing

@testable import DqliteEngine

/// Tests the snapshots that sessions hold for live queries, and their waits for changes (rule 53).
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct EngineSnapshotTests {
    private func start(
        _ message: some RequestMessage, in session: TestSession, _ change: (inout RequestContext) -> Void
    ) throws -> CollectingSink {
        var context = RequestContext()
        context.isCurrent = true
        change(&context)
        let sink = CollectingSink()
        session.session.run(
            type(of: message).kind, revision: 0, request: try session.bytes(message), context: context, sink: sink)
        return sink
    }

    private func read(_ sql: String, in session: TestSession) throws -> [[Value]] {
        try session.rows(of: self.start(QuerySQLRequest(sql: sql), in: session) { $0.holdsSnapshot = true }).rows
    }

    private func awaitChange(in session: TestSession) throws -> CollectingSink {
        try self.start(ExecSQLRequest(sql: ""), in: session) { $0.awaitsChange = true }
    }

    @Test func changeDuringTheSnapshotEndsTheNextWait() throws {
        let engine = try TestEngine()
        let (writer, observer) = (try engine.session(), try engine.session())
        defer { for session in [writer, observer] { session.close() } }
        _ = try writer.exec(
            "CREATE TABLE a (x); CREATE TABLE b (x); INSERT INTO a VALUES (1); INSERT INTO b VALUES (1)")
        #expect(try self.read("SELECT x FROM a", in: observer) == [[.integer(1)]])
        _ = try writer.exec("UPDATE b SET x = 2")
        #expect(try self.read("SELECT x FROM b", in: observer) == [[.integer(1)]])
        _ = try TestSession.result(of: self.awaitChange(in: observer))

        #expect(try self.read("SELECT x FROM b", in: observer) == [[.integer(2)]])
        let waiting = try self.awaitChange(in: observer)
        for _ in 0..<3 { _ = try writer.exec("INSERT INTO a VALUES (zeroblob(9000))") }
        #expect(waiting.now.end == nil)
        observer.session.interrupt()
        #expect(failure { try TestSession.result(of: waiting) }?.code == FailureCode.interrupted)

        _ = try self.read("SELECT x FROM b", in: observer)
        let closed = try self.awaitChange(in: observer)
        observer.close()
        #expect(failure { try TestSession.result(of: closed) }?.code == FailureCode.interrupted)
    }

    @Test(arguments: [
        "SELECT x FROM b", "SELECT y FROM a", "EXPLAIN SELECT x FROM a", "PRAGMA table_info(b)", "PRAGMA table_list",
    ])
    func responseThatShowsOnlyTheSchemaOpensTheSnapshot(sql: String) throws {
        let engine = try TestEngine()
        let (writer, observer) = (try engine.session(), try engine.session())
        defer { for session in [writer, observer] { session.close() } }
        _ = try writer.exec("CREATE TABLE a (x); INSERT INTO a VALUES (1)")
        #expect(((try? self.read(sql, in: observer)) == nil) == sql.hasPrefix("SELECT"))
        _ = try writer.exec("CREATE TABLE b (x); ALTER TABLE a ADD y; UPDATE a SET x = 2")
        #expect(try self.read("SELECT * FROM a", in: observer) == [[.integer(1)]])
        _ = try TestSession.result(of: self.awaitChange(in: observer))
        #expect(try self.read("SELECT * FROM a", in: observer) == [[.integer(2), .null]])
    }

    @Test func damageEndsWaitsAndFailsTheNextRead() throws {
        let engine = try TestEngine()
        let (waiter, reader) = (try engine.session(), try engine.session())
        defer { for session in [waiter, reader] { session.close() } }
        _ = try waiter.exec("CREATE TABLE a (x)")
        for session in [waiter, reader] { _ = try self.read("SELECT x FROM a", in: session) }
        let early = try self.awaitChange(in: waiter)
        engine.engine.reject(DatabaseKey(waiter.session.database.name), because: "it differs")
        let late = try self.awaitChange(in: reader)
        for wait in [early, late] { _ = try TestSession.result(of: wait) }
        for session in [waiter, reader] {
            #expect(throws: EngineError.self) { try self.read("SELECT x FROM a", in: session) }
        }
    }

    @Test func queryWithTooManyPagesSeesEveryChange() throws {
        let engine = try TestEngine()
        let (writer, observer) = (try engine.session(), try engine.session())
        defer { for session in [writer, observer] { session.close() } }
        _ = try writer.exec(
            "CREATE TABLE a (x); WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 5000) "
                + "INSERT INTO a SELECT printf('%3000d', i) FROM n")
        #expect(try self.read("SELECT count(*) FROM a", in: observer) == [[.integer(5000)]])
        let waiting = try self.awaitChange(in: observer)
        _ = try writer.exec("UPDATE a SET x = printf('%3000d', 0) WHERE rowid = 5000")
        _ = try TestSession.result(of: waiting)
    }

    @Test(arguments: sampled([false, true])) func snapshotHasTheLimitsOfATransaction(ofMemory: Bool) throws {
        let engine = try TestEngine { configuration in
            if ofMemory {
                (configuration.softMemoryLimit, configuration.hardMemoryLimit) = (1 << 20, 2 << 20)
            } else {
                configuration.maximumTransactionDuration = .seconds(1)
            }
        }
        let (writer, observer) = (try engine.session(), try engine.session())
        defer { for session in [writer, observer] { session.close() } }
        _ = try writer.exec("CREATE TABLE a (x)")
        var error: EngineError?
        while error == nil {
            do { #expect(try self.read("SELECT count(*) FROM a", in: observer) == [[.integer(0)]]) } catch let failure {
                error = failure as? EngineError
            }
            _ = try writer.exec("INSERT INTO a VALUES (zeroblob(\(ofMemory ? 100_000 : 1)))")
        }
        #expect(error?.code == FailureCode.abortRollback)
        _ = try TestSession.result(of: self.awaitChange(in: observer))
        #expect(try self.read("SELECT count(*) > 0 FROM a", in: observer) == [[.integer(1)]])
    }
}

import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteEngine

/// A transaction of go-dqlite that a limit has ended commits nothing more (rule 88). `Tests/Interop` has the cases that
/// need no clock.
@Suite(.exclusive, .timeLimit(.minutes(3))) struct GoTransactionTests {
    private let time = ManualTime()
    private let engine: TestEngine
    private let session: TestSession

    init() throws {
        self.engine = try TestEngine { [time = self.time] in $0.time = { time.now } }
        self.engine.log.change { $0.commitsImmediately = false }
        self.session = try self.engine.steppedSession()
        try self.session.exec("CREATE TABLE t (a)")
    }

    /// Runs SQL as go-dqlite does, and returns the code of its error.
    @discardableResult private func exec(_ sql: String) throws -> UInt64? {
        var context = RequestContext()
        context.isFromGo = true
        let (request, sink) = (try self.session.bytes(ExecSQLRequest(sql: sql)), CollectingSink())
        self.session.session.run(.execSQL, revision: 0, request: request, context: context, sink: sink)
        for _ in 0..<100 where sink.now.end == nil { self.pass(.zero) }
        if case .failure(let error) = sink.waitForEnd() { return error.code }
        return nil
    }

    private func pass(_ duration: Duration) {
        self.time.pass(duration)
        self.engine.engine.ring()
        self.engine.runJobs()
        self.engine.log.commit()
    }

    @Test(arguments: ["BEGIN", "BEGIN IMMEDIATE"]) func idleTransactionCommitsNothingMore(begin: String) throws {
        defer { self.engine.engine.abandon() }
        try self.exec(begin)
        var codes: [UInt64?] = []
        for number in 1...5 {
            if number == 3 { self.pass(.seconds(65)) }
            codes.append(try self.exec("INSERT INTO t VALUES (\(number))"))
        }
        #expect(codes == [nil, nil, FailureCode.abortRollback, FailureCode.notLeader, FailureCode.notLeader])
        #expect(try self.exec("ROLLBACK") == nil)
        #expect(try self.exec("INSERT INTO t VALUES (6)") == nil)
        #expect(try self.session.query("SELECT a FROM t").rows == [[.integer(6)]])
    }

    @Test func connectionContinuesAfterTheRollbackOfAnIdleTransaction() throws {
        defer { self.engine.engine.abandon() }
        for sql in ["BEGIN", "INSERT INTO t VALUES (1)"] { try self.exec(sql) }
        self.pass(.seconds(65))
        #expect(try self.exec("ROLLBACK") == FailureCode.abortRollback)
        #expect(try self.exec("INSERT INTO t VALUES (2)") == nil)
    }
}

import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteEngine

/// A client can mark a request as part of its transaction.
@Suite("Requests that require a transaction", .exclusive)
struct EngineRequiredTransactionTests {
    private func run(_ session: TestSession, _ message: some RequestMessage) throws -> CollectingSink.End {
        try session.start(message, requiresTransaction: true).waitForEnd()
    }

    private func rejection(_ session: TestSession, _ message: some RequestMessage) throws -> EngineError {
        guard case .failure(let error) = try self.run(session, message) else {
            throw EngineError(code: 999, message: "the request ran")
        }
        return error
    }

    @Test("a request that requires a transaction fails if none is open", arguments: [WireEncoding.dqlite, .protobuf])
    func withoutTransaction(encoding: WireEncoding) throws {
        let engine = try TestEngine()
        let session = try engine.session("test", encoding)
        try session.exec("CREATE TABLE t (a UNIQUE)")
        let insert = try session.prepare("INSERT INTO t VALUES (?)").statementID
        let select = try session.prepare("SELECT a FROM t").statementID
        let messages: [any RequestMessage] = [
            ExecSQLRequest(sql: "INSERT INTO t VALUES (1)"), QuerySQLRequest(sql: "INSERT INTO t VALUES (1)"),
            ExecRequest(statementID: insert, parameters: [.integer(1)]), QueryRequest(statementID: select),
            PrepareRequest(sql: "SELECT 1"), ExecSQLRequest(sql: "PRAGMA foreign_keys = OFF"),
        ]
        func areRejected() throws {
            for message in messages {
                let error = try self.rejection(session, message)
                #expect(error.code == FailureCode.abortRollback)
                #expect(error.outcome == .notCommitted)
            }
            #expect(try session.query("SELECT count(*) FROM t").rows == [[.integer(0)]])
            #expect(try session.query("PRAGMA foreign_keys").rows == [[.integer(1)]])
        }
        try areRejected()
        try session.exec("BEGIN")
        for message in messages {
            guard case .failure(let error) = try self.run(session, message) else { continue }
            #expect(error.code == 2067)
        }
        try session.exec("ROLLBACK; PRAGMA foreign_keys = ON")
        try areRejected()
        // Finalizing a statement needs no transaction.
        #expect(try self.run(session, FinalizeRequest(statementID: insert)) == .empty)
    }

    @Test("after SQLite rolls back a transaction, later requests get the reason")
    func afterRollback() throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf)
        try session.exec("CREATE TABLE t (a PRIMARY KEY); BEGIN; INSERT INTO t VALUES (10)")
        let first = try self.rejection(session, ExecSQLRequest(sql: "INSERT OR ROLLBACK INTO t VALUES (10)"))
        #expect(first.code == 1555)
        for _ in 0..<2 {
            let second = try self.rejection(session, ExecSQLRequest(sql: "INSERT INTO t VALUES (11)"))
            #expect(second.code == FailureCode.abortRollback)
            #expect(second.message.contains("UNIQUE constraint failed"))
        }
        #expect(try self.rejection(session, ExecSQLRequest(sql: "COMMIT")).code == FailureCode.abortRollback)
        #expect(try session.query("SELECT count(*) FROM t").rows == [[.integer(0)]])
        // The next transaction clears the reason for the rollback.
        try session.exec("BEGIN; COMMIT")
        let last = try self.rejection(session, ExecSQLRequest(sql: "INSERT INTO t VALUES (11)"))
        #expect(!last.message.contains("UNIQUE"))
    }

    @Test("if a statement ends the required transaction, the remaining statements of the request do not run")
    func betweenStatements() throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf)
        try session.exec("CREATE TABLE t (a); BEGIN")
        let sql = "INSERT INTO t VALUES (1); COMMIT; INSERT INTO t VALUES (2)"
        let error = try self.rejection(session, ExecSQLRequest(sql: sql))
        #expect(error.code == FailureCode.abortRollback)
        #expect(error.outcome == .committed)
        try session.exec("BEGIN")
        let end = try self.run(session, ExecSQLRequest(sql: "INSERT INTO t VALUES (3); COMMIT ; -- the end"))
        guard case .result = end else { throw EngineError(code: 999, message: "\(end)") }
        #expect(try session.query("SELECT a FROM t").rows == [[.integer(1)], [.integer(3)]])
    }

    @Test("a request that requires a transaction fails without a session")
    func stateless() throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf, isStateless: true)
        let error = try self.rejection(session, ExecSQLRequest(sql: "CREATE TABLE t (a)"))
        #expect(error.code == FailureCode.abortRollback)
        #expect(!engine.hasFile("test"))
    }
}

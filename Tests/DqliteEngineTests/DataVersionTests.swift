import DqliteProtocol
import Foundation
import TestTraits
import Testing

@testable import DqliteEngine

/// SQLite promises that `PRAGMA data_version` changes if another connection has committed in between (rule 12).
@Suite(.exclusive, .timeLimit(.minutes(3))) struct DataVersionTests {
    private func closeIdleConnections(of engine: TestEngine) {
        // A connection that its session gives up is a spare one at first.
        for _ in 0..<2 {
            while !engine.engine.openSessions.allSatisfy(\.isIdle) { usleep(1000) }
            engine.engine.openDatabases[0].closeIdleConnections()
        }
    }

    @Test(arguments: ["PRAGMA data_version", "PRAGMA main.DATA_VERSION", "SELECT * FROM pragma_data_version"])
    func closingIdleConnectionsHidesNoCommit(sql: String) throws {
        let engine = try TestEngine()
        let (reader, writer): (TestSession, TestSession) = (try engine.session(), try engine.session())
        try writer.exec("CREATE TABLE t (a)")
        let before: [[Value]] = try reader.query(sql).rows
        try writer.exec("INSERT INTO t VALUES (1)")
        self.closeIdleConnections(of: engine)
        let after: [[Value]] = try reader.query(sql).rows
        #expect(after != before)
        try reader.exec("INSERT INTO t VALUES (2)")
        self.closeIdleConnections(of: engine)
        #expect(try reader.query(sql).rows == after)
    }

    @Test func sessionFailsIfItsCounterIsLost() throws {
        let engine = try TestEngine()
        let session: TestSession = try engine.session()
        _ = try session.query("PRAGMA data_version")
        try engine.log.loseLeadership(engine.engine)
        engine.log.lead(engine.engine)
        #expect(throws: EngineError.self) { try session.query("PRAGMA data_version") }
    }

    /// FTS5 runs the PRAGMA itself.
    @Test func fullTextSearchKeepsNoConnection() throws {
        let engine = try TestEngine()
        let session: TestSession = try engine.session()
        try session.exec("CREATE VIRTUAL TABLE f USING fts5(a); INSERT INTO f VALUES ('a'); SELECT * FROM f('a')")
        self.closeIdleConnections(of: engine)
        #expect(engine.engine.openDatabases[0].idleMemory == 0)
    }
}

import DqliteProtocol
import DqliteRaft
import DqliteThreads
import Foundation
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteEngine

/// Tests a node with more databases than may stay open (rule 80).
@Suite(.exclusive, .timeLimit(.minutes(3))) struct IdleDatabaseTests {
    private func wait(seconds: Int = 10, sourceLocation: SourceLocation = #_sourceLocation, until condition: () -> Bool)
    {
        let end = ContinuousClock.now + .seconds(seconds)
        while !condition(), .now < end { usleep(20000) }
        #expect(condition(), sourceLocation: sourceLocation)
    }

    private func create(_ count: Int, in engine: TestEngine) throws {
        for number in 0..<count {
            let session = try engine.session("\(number)")
            try session.exec("CREATE TABLE t AS SELECT \(number) AS a")
            session.close()
        }
    }

    @Test func databasesWithUnsavedPagesMakeRoomWithoutAnotherRequest() throws {
        let engine = try TestEngine {
            ($0.maximumIdleDatabases, $0.maximumRestingDatabases, $0.checkpointIdleLimit) = (2, 1, .seconds(3600))
        }
        try self.create(12, in: engine)
        self.wait { engine.engine.openDatabases.map(\.name) == ["10", "11", "9"] }
        for number in 0..<12 {
            #expect(try engine.session("\(number)").query("SELECT a FROM t").rows == [[.integer(Int64(number))]])
        }
    }

    @Test func databasesCloseAfterAMinute() throws {
        let engine = try TestEngine()
        try self.create(20, in: engine)
        self.wait(seconds: 70) { engine.engine.openDatabaseCount == 16 }
    }

    @Test func budgetTakesConnectionsButNoStateFromSessions() throws {
        let engine = try TestEngine { $0.idleMemory = 0 }
        try self.create(4, in: engine)
        let sessions = try (0..<4).map { try engine.session("\($0)") }
        let statements = ["INSERT INTO t VALUES (7)", "CREATE TEMP TABLE own AS SELECT 5", "BEGIN; DELETE FROM t"]
        for (session, sql) in zip(sessions, statements) { try session.exec(sql) }
        _ = try sessions[0].query("SELECT a FROM t")
        let first = engine.engine.openDatabases[0]
        self.wait { (try? sessions[3].query("SELECT a FROM t")) != nil && first.idleMemory == 0 }
        #expect(try sessions[0].query("SELECT last_insert_rowid()").rows == [[.integer(2)]])
        #expect(try sessions[1].query("SELECT * FROM own").rows == [[.integer(5)]])
        try sessions[2].exec("COMMIT")
        #expect(try sessions[2].query("SELECT a FROM t").rows == [])
    }

    @Test func logKeepsExactlyWhatSomeFileLacks() throws {
        let engine = try TestEngine { $0.checkpointIdleLimit = .seconds(3600) }
        try self.create(6, in: engine)
        var random = SeededRandom(seed: 1)
        // For each database, the indexes of its writes, and the number of those that its file has.
        var writes = (0..<6).map { [engine.log.now.entries.count - 5 + $0] }
        var saved = [Int](repeating: 0, count: 6)
        func isExact() -> Bool {
            let oldest = zip(writes, saved).compactMap { $0.dropFirst($1).first }.min()
            let expected = oldest.map { $0 - 1 } ?? engine.log.now.entries.count
            return engine.engine.oldestSnapshotStart == LogIndex(UInt64(expected))
        }
        for _ in 0..<sized(60, full: 2000) {
            let number = random.below(6)
            if random.once(in: 2) {
                try engine.session("\(number)").exec("UPDATE t SET a = a + 1")
                writes[number].append(engine.log.now.entries.count)
            } else {
                let database = engine.engine.openDatabases[number]
                // A running checkpoint that lacks the last write absorbs the request, so repeat it, as the node does.
                self.wait {
                    database.hastenCheckpoint()
                    return database.state.withLock { $0.oldestNeeded == nil }
                }
                saved[number] = writes[number].count
            }
            if isExact() { continue }
            // A checkpoint that became due before a write can save it too, so ask the files.
            self.wait {
                for number in 0..<6 {
                    saved[number] = self.valueInFile(of: number, in: engine).map { $0 - number + 1 } ?? 0
                }
                return isExact()
            }
        }
    }

    /// Returns the value that plain SQLite reads from a copy of a database's file, or `nil` if it has none yet.
    private func valueInFile(of number: Int, in engine: TestEngine) -> Int? {
        try? withTemporaryDirectory { folder in
            try FileManager.default.copyItem(atPath: "\(engine.directory)/\(number)", toPath: folder + "/copy")
            let query = RandomStatement(sql: "SELECT a FROM t", returnsRows: true)
            guard case .rows(let result) = try PlainConnection(path: folder + "/copy").run(query),
                case .integer(let value) = result.rows[0][0]
            else { return nil }
            return Int(value)
        }
    }

    @Test func closedDatabasesReportTheirSizes() throws {
        let engine = try TestEngine { ($0.maximumIdleDatabases, $0.maximumRestingDatabases) = (1, 0) }
        for size in [20000, 60000] {
            let session = try engine.session("a")
            try session.exec(
                "CREATE TABLE IF NOT EXISTS t (a); INSERT INTO t VALUES (zeroblob(\(size))); DELETE FROM t")
            let expected = try session.query(
                "SELECT page_count * 4096, freelist_count * 4096 FROM pragma_page_count, pragma_freelist_count"
            ).rows
            session.close()
            try engine.session("b").exec("CREATE TABLE IF NOT EXISTS t (a)")
            self.wait { engine.engine.openDatabases.map(\.name) == ["b"] }
            let report = try engine.engine.databaseReports(countsFreePages: true)[0]
            #expect([[.integer(Int64(report.size)), .integer(Int64(report.freeSize))]] == expected)
        }
    }

    @Test func writesWaitWhileCheckpointsPileUp() throws {
        let engine = try TestEngine { ($0.maximumIdleDatabases, $0.maximumRestingDatabases) = (1, 0) }
        let isHeld = Monitor(true)
        for _ in 0..<8 {
            _ = engine.engine.checkpointPool.submit(
                Engine.DatabaseJob { isHeld.wait { $0 ? nil : () } }, isOptional: false)
        }
        try self.create(1, in: engine)
        let session = try engine.session("late")
        self.wait { engine.engine.openDatabases[1].awaitsOtherCheckpoints }
        let sink = try session.startExec("CREATE TABLE t (a)")
        usleep(200_000)
        #expect(sink.now.end == nil)
        isHeld.update { $0 = false }
        self.wait { sink.now.end != nil }
    }
}

import CDqliteSQLite
import CReplicaPager
import Dispatch
import DqliteProtocol
import DqliteRaft
import DqliteWire
import Foundation
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine

/// Tests indexes that another version of SQLite has built (rule 67). A change of the schema's text stands for a
/// function that gives other results now. `scripts/test-rollout` uses two real versions.
@Suite(.exclusive, .timeLimit(.minutes(2))) struct IndexCheckTests {
    private static let index = "CREATE INDEX i ON item (round(net, 2))"
    private static let unique = "CREATE UNIQUE INDEX i ON item (round(net, 2))"
    private static let search = "SELECT id FROM item WHERE round(net, 0) = 1 ORDER BY id"
    /// The rows whose `net` rounds to 1.
    private static let found: [[Value]] = (4...11).map { [.integer($0)] }

    /// Imports a table without a check. In the schema, `, 2)` becomes `, 0)` after the indexes are built.
    private func load(_ schema: String, into engine: TestEngine, record: DefinitionRecord = DefinitionRecord()) throws {
        let path = engine.directory + ".db"
        defer { try? FileManager.default.removeItem(atPath: path) }
        var handle: OpaquePointer?
        try #require(sqlite3_open(path, &handle) == SQLITE_OK)
        sqlite3_create_function(
            handle, "gate", 1, SQLITE_UTF8 | SQLITE_DETERMINISTIC, nil, { sqlite3_result_value($0, $2?[0]) }, nil, nil)
        let sql = """
            CREATE TABLE item (id INTEGER PRIMARY KEY, net REAL, note, gross AS (round(net, 2)));
            CREATE TABLE other (a);
            WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 400)
            INSERT INTO item (id, net) SELECT i, i / 8.0 FROM n; \(schema);
            PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = replace(sql, ', 2)', ', 0)')
            """
        try #require(sqlite3_exec(handle, sql, nil, nil, nil) == SQLITE_OK)
        sqlite3_close(handle)
        let result = Promise<Result<Void, EngineError>>()
        engine.engine.importDatabase("test", from: path, replacing: true, interruption: .init(), definitions: record) {
            result.fulfil($0)
        }
        try result.wait().get()
    }

    private func engine(_ schema: String) throws -> TestEngine {
        let engine = try TestEngine()
        try self.load(schema, into: engine)
        return engine
    }

    private func waitForCheck(of engine: TestEngine) {
        while engine.engine.sessionReports(withStatements: true).contains(where: { $0.statement.contains("of indexes") }
        ) {
            usleep(1000)
        }
    }

    /// Returns the record in each entry that changes a database, or `nil` if it has none.
    private func records(of engine: TestEngine) throws -> [DefinitionRecord?] {
        try engine.log.now.entries.filter { !$0.isEmpty }.map { entry in
            try entry.withUnsafeBytes { try FramesView($0).definitions }.map(DefinitionRecord.init)
        }
    }

    private func readLocally(_ sql: String, on session: TestSession) throws -> [[Value]] {
        let sink = CollectingSink()
        session.session.run(
            .querySQL, revision: 1, request: try session.bytes(QuerySQLRequest(sql: sql), revision: 1), timeout: nil,
            isCurrent: true, sink: sink)
        return try session.rows(of: sink).rows
    }

    @Test(arguments: [
        (index, search),
        ("CREATE INDEX i ON item (gross)", "SELECT id FROM item WHERE gross = 1 ORDER BY id"),
        // The first one lacks rows, and the second one has too many.
        (
            "CREATE INDEX i ON item (id) WHERE round(net, 2) = 1",
            "SELECT id FROM item INDEXED BY i WHERE round(net, 0) = 1"
        ),
        (
            "CREATE INDEX i ON item (id) WHERE round(net, 2) < 1.6",
            "SELECT id FROM item INDEXED BY i WHERE round(net, 0) < 1.6 AND id > 3"
        ),
    ])
    func staleIndexIsRebuiltBeforeItsUse(index: String, query: String) throws {
        let engine = try self.engine(index)
        let session = try engine.session()
        #expect(try session.query(query).rows == Self.found)
        #expect(try session.query("PRAGMA integrity_check").rows == [[.text("ok")]])
        self.waitForCheck(of: engine)
        #expect(try self.records(of: engine).last??.indexes == IndexRecord())
    }

    @Test(arguments: [
        "DELETE FROM item WHERE id = 5", "BEGIN; UPDATE item SET net = 9 WHERE id = 5; COMMIT",
        "CREATE TRIGGER t AFTER INSERT ON other BEGIN DELETE FROM item WHERE id = 5; END; INSERT INTO other VALUES (1)",
        "VACUUM; DELETE FROM item WHERE id = 5", "ALTER TABLE item RENAME note TO n; DELETE FROM item WHERE id = 5",
    ])
    func writeWaitsForTheRebuild(write: String) throws {
        let engine = try self.engine(Self.index)
        let session = try engine.session()
        try session.exec(write)
        #expect(try session.query(Self.search).rows == Self.found.filter { $0 != [.integer(5)] })
    }

    @Test func onlyDifferingIndexesAreRebuilt() throws {
        let engine = try TestEngine()
        // The first index has more problems than SQLite reports.
        try self.load(Self.index + "; CREATE INDEX j ON item (abs(net)); CREATE INDEX k ON item (gross)", into: engine)
        let roots = try engine.session().query("SELECT rootpage FROM sqlite_schema WHERE type = 'index' ORDER BY name")
        self.waitForCheck(of: engine)
        let pages = try engine.log.now.entries.dropFirst(2).flatMap { entry in
            try entry.withUnsafeBytes { try FramesView($0).pages.map { Value.integer(Int64($0.number)) } }
        }
        #expect(roots.rows.map { pages.contains($0[0]) } == [true, false, true])
    }

    @Test func equalKeysFailOnlyTheStatementsThatNeedTheIndex() throws {
        let engine = try self.engine(Self.unique + "; CREATE INDEX j ON item (gross + 1)")
        let session = try engine.session()
        for sql in [Self.search, "INSERT INTO item (net) VALUES (1)", "DELETE FROM item"] {
            let error = failure { try session.query(sql) }
            #expect(error?.code == FailureCode.error && error?.message.contains("the index \"i\" is UNIQUE") == true)
        }
        try session.exec("INSERT INTO other VALUES (1), (2); INSERT INTO other VALUES (changes())")
        try session.exec("UPDATE item SET note = 'a' WHERE id = 1")
        #expect(try session.query("SELECT sum(a) FROM other").rows == [[.integer(5)]])
        #expect(try session.query("SELECT count(*) FROM item").rows == [[.integer(400)]])
        #expect(try session.query("SELECT id FROM item WHERE gross + 1 = 2 ORDER BY id").rows == Self.found)

        // The old index returns with a rollback, although a new one had its name and its root.
        let repair = "DROP INDEX i; DELETE FROM item WHERE id % 8 != 0; " + Self.unique.replacing("2", with: "0")
        try session.exec("BEGIN; SAVEPOINT s; \(repair); INSERT INTO item (net) VALUES (-5); ROLLBACK TO s")
        #expect(failure { try session.query(Self.search) }?.code == FailureCode.error)
        try session.exec("\(repair); INSERT INTO item (net) VALUES (-5); COMMIT")
        #expect(try engine.session().query(Self.search).rows == [[.integer(8)]])
        #expect(failure { try session.exec("INSERT INTO item (net) VALUES (1.1)") }?.code == 2067)
    }

    @Test func parameterCanSelectAPartialIndex() throws {
        let engine = try self.engine("CREATE UNIQUE INDEX i ON item (round(net, 2)) WHERE id >= 2")
        let (session, sql) = (try engine.session(), "SELECT id FROM item WHERE id >= ? AND round(net, 0) = 1")
        #expect(failure { try session.query(sql, [.integer(2)]) }?.message.contains("is UNIQUE") == true)
        #expect(try session.query(sql, [.integer(1)]).rows == Self.found)
    }

    @Test func comparisonDelaysOnlyTheStatementsThatNeedTheIndex() throws {
        let (isOpen, reached) = (DispatchGroup(), DispatchSemaphore(value: 0))
        let gate = Definition.Body.scalar(argumentCount: 1, isDeterministic: true) { call in
            reached.signal()
            isOpen.wait()
            call.finish(try call.argument(0))
        }
        let definitions = try Definitions([Definition("gate", version: 1, gate)], extensions: [])
        let engine = try TestEngine { $0.definitions = definitions }
        try self.load("CREATE INDEX i ON item (gate(net))", into: engine, record: definitions.record)
        let (reader, writer, holder) = (try engine.session(), try engine.session(), try engine.session())
        let (query, delete) = ("SELECT id FROM item WHERE gate(net) = 1", "DELETE FROM item WHERE id = 1")
        isOpen.enter()
        // This transaction has its snapshot before the check ends, and can still use the index.
        try reader.exec("BEGIN; SELECT * FROM other")
        let (read, write) = (try reader.startQuery(query), try writer.startExec(delete))
        reached.wait()
        try engine.session().exec("INSERT INTO other VALUES (1)")
        // With the write lock, a transaction waits only briefly.
        #expect(failure { try holder.exec("BEGIN IMMEDIATE; " + delete) }?.code == FailureCode.busySnapshot)
        try holder.exec("ROLLBACK")
        #expect(failure { try holder.query(query, timeout: .milliseconds(20)) }?.code == FailureCode.interrupted)
        #expect(read.now.end == nil && write.now.end == nil)
        isOpen.leave()
        #expect(try reader.rows(of: read).rows == [[.integer(8)]])
        #expect(try TestSession.result(of: write).rowsAffected == 1)
    }

    @Test(arguments: [false, true]) func statementWaitsForNoOtherTable(needsRebuild: Bool) throws {
        let (isOpen, reached) = (DispatchGroup(), DispatchSemaphore(value: 0))
        let gate = Definition.Body.scalar(argumentCount: 1, isDeterministic: true) { call in
            reached.signal()
            isOpen.wait()
            call.finish(try call.argument(0))
        }
        let definitions = try Definitions([Definition("gate", version: 1, gate)], extensions: [])
        let engine = try TestEngine { $0.definitions = definitions }
        let schema = """
            CREATE INDEX i ON item (gate(net)); INSERT INTO other VALUES (1.25), (7);
            CREATE INDEX j ON other (round(a, \(needsRebuild ? 2 : 0)))
            """
        try self.load(schema, into: engine, record: definitions.record)
        let (slow, quick) = (try engine.session(), try engine.session())
        isOpen.enter()
        let read = try slow.startQuery("SELECT id FROM item WHERE gate(net) = 1")
        reached.wait()
        let rows = try? quick.query("SELECT a FROM other WHERE round(a, 0) = 1", timeout: .seconds(5)).rows
        isOpen.leave()
        #expect(rows == [[.real(1.25)]])
        #expect(try slow.rows(of: read).rows == [[.integer(8)]])
        self.waitForCheck(of: engine)
        #expect(try self.records(of: engine).last??.indexes == IndexRecord())
    }

    @Test func manyStatementsLeaveNoIndexUnchecked() throws {
        let tables = (1...12).map { "t\($0)" }
        let engine = try self.engine(
            tables.enumerated().map { position, table in
                "CREATE TABLE \(table) AS SELECT net FROM item; "
                    + "CREATE INDEX \(table)_net ON \(table) (round(net, \(position % 2 * 2)))"
            }.joined(separator: "; "))
        let reads = try tables.suffix(8).reversed().map { table in
            let session = try engine.session()
            return (session, try session.startQuery("SELECT count(*) FROM \(table) WHERE round(net, 0) = 1"))
        }
        for (session, read) in reads { #expect(try session.rows(of: read).rows == [[.integer(8)]]) }
        self.waitForCheck(of: engine)
        #expect(try self.records(of: engine).last??.indexes == IndexRecord())
        #expect(try engine.session().query("PRAGMA integrity_check").rows == [[.text("ok")]])
    }

    @Test func rebuildsDoNotExceedTheTimeLimitInTheQueue() throws {
        let slow = Definition.Body.scalar(argumentCount: 1, isDeterministic: true) { call in
            _ = DispatchSemaphore(value: 0).wait(timeout: .now() + .milliseconds(20))
            call.finish(try call.argument(0))
        }
        let definitions = try Definitions([Definition("gate", version: 1, slow)], extensions: [])
        let engine = try TestEngine { ($0.definitions, $0.writeTimeout) = (definitions, .milliseconds(100)) }
        let tables = (1...12).map { "t\($0)" }
        let schema = tables.map {
            "CREATE TABLE \($0) AS SELECT 1.25 AS a; CREATE INDEX i\($0) ON \($0) (gate(round(a, 2)))"
        }
        try self.load(schema.joined(separator: "; "), into: engine, record: definitions.record)
        let reads = try tables.map { table in
            let session = try engine.session()
            return (session, try session.startQuery("SELECT a FROM \(table) WHERE gate(round(a, 0)) = 1"))
        }
        for (session, read) in reads { #expect(try session.rows(of: read).rows == [[.real(1.25)]]) }
    }

    @Test func comparisonOutlastsTheTimeLimitOfClients() throws {
        let isOpen = DispatchGroup()
        let gate = Definition.Body.scalar(argumentCount: 1, isDeterministic: true) { call in
            isOpen.wait()
            call.finish(try call.argument(0))
        }
        let definitions = try Definitions([Definition("gate", version: 1, gate)], extensions: [])
        let engine = try TestEngine { ($0.definitions, $0.maximumStatementDuration) = (definitions, .seconds(2)) }
        try self.load("CREATE INDEX i ON item (gate(net))", into: engine, record: definitions.record)
        let (reader, query) = (try engine.session(), "SELECT id FROM item WHERE gate(net) = 1")
        isOpen.enter()
        // The check begins during this query, and passes the limit before the query gives up.
        #expect(failure { try reader.query(query, timeout: .seconds(3)) }?.code == FailureCode.interrupted)
        isOpen.leave()
        #expect(try reader.query(query).rows == [[.integer(8)]])
    }

    @Test func comparisonEndsAlthoughWritersCloseItsSnapshot() throws {
        let starts = Mutex(0)
        let reached = DispatchSemaphore(value: 0)
        // Only the first pass over the table is slow.
        let gate = Definition.Body.scalar(argumentCount: 1, isDeterministic: true) { call in
            if case .real(0.125) = try call.argument(0) { starts.withLock { $0 += 1 } }
            reached.signal()
            if starts.withLock({ $0 == 1 }) { usleep(10_000) }
            call.finish(try call.argument(0))
        }
        let definitions = try Definitions([Definition("gate", version: 1, gate)], extensions: [])
        let engine = try TestEngine {
            $0.definitions = definitions
            ($0.checkpointPages, $0.softMemoryLimit, $0.hardMemoryLimit) = (64, 2 << 20, 8 << 20)
        }
        try self.load("CREATE INDEX i ON item (gate(net))", into: engine, record: definitions.record)
        let (reader, writer) = (try engine.session(), try engine.session())
        let read = try reader.startQuery("SELECT id FROM item WHERE gate(net) = 1")
        reached.wait()
        for _ in 1...150 { try writer.exec("INSERT INTO other VALUES (randomblob(100000))") }
        #expect(try reader.rows(of: read).rows == [[.integer(8)]])
    }

    @Test func snapshotFromBeforeTheRebuildCannotUseTheIndex() throws {
        let engine = try self.engine(Self.index)
        engine.log.change { $0.refusal = .noSpace("no space") }
        let session = try engine.session()
        #expect(failure { try session.query(Self.search) }?.code == FailureCode.full)
        engine.log.change { $0.refusal = nil }
        try session.exec("BEGIN; SELECT * FROM other")
        while (try? engine.session().query(Self.search).rows) != Self.found { usleep(100_000) }
        #expect(failure { try session.query(Self.search) }?.code == FailureCode.busySnapshot)
        try session.exec("ROLLBACK")
        #expect(try session.query(Self.search).rows == Self.found)
    }

    @Test(arguments: [true, false]) func waitEndsWithTheCheck(isFailover: Bool) throws {
        let engine = try self.engine(Self.index)
        let (holder, session) = (try engine.session(), try engine.session())
        // The rebuild waits for the write lock.
        try holder.exec("BEGIN IMMEDIATE")
        let read = try session.startQuery(Self.search)
        var check: SessionReport?
        while check == nil {
            usleep(1000)
            check = engine.engine.sessionReports(withStatements: false).first(where: \.awaitsWriteLock)
        }
        if isFailover {
            try engine.log.loseLeadership(engine.engine)
        } else {
            _ = engine.engine.endSession(try #require(check).number) {}
        }
        let code = failure { try session.rows(of: read) }?.code
        #expect(code == (isFailover ? FailureCode.notLeader : FailureCode.busy))
        if isFailover { engine.log.lead(engine.engine) } else { try holder.exec("ROLLBACK") }
        while (try? engine.session().query(Self.search).rows) != Self.found { usleep(100_000) }
    }

    @Test func soundIndexWorksOnAFullDisk() throws {
        let engine = try self.engine("CREATE INDEX i ON item (round(net, 0))")
        engine.log.change { $0.refusal = .noSpace("no space") }
        let proposals = engine.log.now.demands.count
        for _ in 1...3 {
            #expect(try engine.session().query(Self.search).rows == Self.found)
            self.waitForCheck(of: engine)
        }
        #expect(engine.log.now.demands.count == proposals + 1)
    }

    @Test func recordOfAnotherVersionDoesNotCount() throws {
        let engine = try TestEngine()
        let list = DefinitionList(definitions: [DefinitionVersion(kind: "sqlite", name: "", version: 3_039_000)])
        try self.load(Self.index, into: engine, record: DefinitionRecord(list.protobufBytes()))
        #expect(try engine.session().query(Self.search).rows == Self.found)
    }

    /// Release 0.10.0 records no build.
    @Test(arguments: [[], [SQLiteVersion.build ^ 1]] as [[UInt64]])
    func recordOfAnotherBuildDoesNotCount(builds: [UInt64]) throws {
        let engine = try TestEngine()
        let version = DefinitionVersion(kind: "sqlite", name: "", version: UInt64(sqlite3_libversion_number()))
        let others: [DefinitionVersion] = builds.map { DefinitionVersion(kind: "build", name: "", version: $0) }
        let list = DefinitionList(definitions: [version] + others)
        try self.load(Self.index, into: engine, record: DefinitionRecord(list.protobufBytes()))
        #expect(try engine.session().query(Self.search).rows == Self.found)
        self.waitForCheck(of: engine)
        // That release still finds its version, so it does not check again after a rollback.
        let record: IndexRecord? = try self.records(of: engine).last??.indexes
        #expect(record == IndexRecord() && record?.list.first == version)
    }

    @Test func followerUsesAnIndexOnlyWhileEachEntryHasTheRecord() throws {
        let leader = try self.engine(Self.index)
        let follower = try TestEngine(leads: false)
        var applied = 0
        func follow(_ change: ([UInt8]) -> [UInt8] = { $0 }) throws {
            for entry in leader.log.now.entries[applied...] {
                try follower.log.apply(change(entry), applied, to: follower.engine)
                applied += 1
            }
        }
        try follow()
        let (session, writer) = (try follower.session(), try leader.session())
        #expect(failure { try self.readLocally(Self.search, on: session) }?.code == FailureCode.notLeader)
        #expect(try self.readLocally("SELECT net FROM item WHERE id = 8", on: session) == [[.real(1)]])
        #expect(try writer.query(Self.search).rows == Self.found)
        self.waitForCheck(of: leader)
        try writer.exec("INSERT INTO other VALUES (1)")
        try follow()
        #expect(try self.readLocally(Self.search, on: session) == Self.found)

        // Release 0.9.0 writes its entries without the first command.
        try writer.exec("INSERT INTO other VALUES (2)")
        try follow { Array($0.dropFirst(16 + (Int($0[8]) + 7) / 8 * 8)) }
        #expect(failure { try self.readLocally(Self.search, on: session) }?.code == FailureCode.notLeader)
        try writer.exec("INSERT INTO other VALUES (3)")
        try follow()
        #expect(try self.readLocally(Self.search, on: session) == Self.found)
    }

    @Test func followerRefusesAClosureBeforeItStarts() throws {
        let (leader, follower) = (try self.engine(Self.index), try TestEngine(leads: false))
        func openSnapshot() throws -> [[Value]] {
            let (session, sink) = (try follower.session(), CollectingSink())
            var context = RequestContext()
            (context.isCurrent, context.holdsSnapshot) = (true, true)
            let request = try session.bytes(QuerySQLRequest(sql: "SELECT 1 WHERE 0"), revision: 1)
            session.session.run(.querySQL, revision: 1, request: request, context: context, sink: sink)
            return try session.rows(of: sink).rows
        }
        let imported = leader.log.now.entries
        for (offset, entry) in imported.enumerated() { try follower.log.apply(entry, offset, to: follower.engine) }
        #expect(failure { try openSnapshot() }?.code == FailureCode.notLeader)

        let writer = try leader.session()
        #expect(try writer.query(Self.search).rows == Self.found)
        self.waitForCheck(of: leader)
        try writer.exec("INSERT INTO other VALUES (1)")
        for (offset, entry) in leader.log.now.entries.enumerated().dropFirst(imported.count) {
            try follower.log.apply(entry, offset, to: follower.engine)
        }
        #expect(try openSnapshot().isEmpty)
    }

    @Test func recordExistsOnlyWithAComputedIndex() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        func hasRecord(after sql: String) throws -> Bool {
            try session.exec(sql)
            return try self.records(of: engine).last??.indexes != nil
        }
        try session.exec("CREATE TABLE t (a UNIQUE, \"where\", s AS (a + 1) STORED UNIQUE, v AS (a + 2))")
        try session.exec("CREATE INDEX plain ON t (a COLLATE NOCASE DESC, \"where\" ASC); INSERT INTO t (a) VALUES (1)")
        #expect(Set(try self.records(of: engine)) == [nil])
        for key in ["(a + 1)", "(-a)", "(NOT a)", "(a) WHERE a", "(a, v)", "(lower(a) COLLATE NOCASE)"] {
            #expect(try hasRecord(after: "CREATE INDEX i ON t " + key), "\(key)")
            #expect(try hasRecord(after: "UPDATE t SET a = a + 1"))
            #expect(try !hasRecord(after: "DROP INDEX i"))
        }
        // At the commit, another table has the name of the indexed one.
        let swap = "CREATE INDEX i ON t (a + 1); ALTER TABLE t RENAME TO old; CREATE TABLE t (a UNIQUE)"
        #expect(try hasRecord(after: "BEGIN; \(swap); COMMIT"))
        #expect(try !hasRecord(after: "DROP INDEX i"))
        #expect(try hasRecord(after: "CREATE TABLE u (a, v AS (a + 2) UNIQUE)"))

        // After a restart, the record spares the check.
        engine.engine.close()
        let next = try TestEngine(after: engine)
        let count = next.log.now.entries.count
        #expect(try next.session().query("SELECT a FROM u WHERE v = 1").rows.isEmpty)
        self.waitForCheck(of: next)
        #expect(next.log.now.entries.count == count)
    }
}

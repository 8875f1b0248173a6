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

@Suite("Databases", .exclusive)
struct EngineDatabaseTests {
    @Test("reads and failed writes do not create a database, but the first successful write does")
    func firstWriteCreates() throws {
        let engine = try TestEngine()
        let (one, two) = (try engine.session(), try engine.session())
        #expect(try one.query("SELECT count(*) FROM sqlite_schema").rows == [[.integer(0)]])
        #expect(failure { try one.query("SELECT * FROM t") }?.message == "no such table: t")
        #expect(failure { try one.exec("INSERT INTO t VALUES (1)") }?.code == 1)
        #expect(failure { try one.exec("CREATE TABLE") }?.code == 1)
        #expect(try FileManager.default.contentsOfDirectory(atPath: engine.directory) == [])
        // Prepared statements, settings, and the transaction survive the creation of the file.
        let count = try one.prepare("SELECT count(*) FROM sqlite_schema").statementID
        let setting = try one.prepare("PRAGMA foreign_keys").statementID
        let create = try one.prepare("CREATE TABLE t (a)").statementID
        try one.exec("PRAGMA foreign_keys = OFF")
        #expect(try two.query("SELECT count(*) FROM sqlite_schema").rows == [[.integer(0)]])
        try one.exec("BEGIN; SAVEPOINT s")
        #expect(try one.query(count).rows == [[.integer(0)]])
        try one.exec(create)
        #expect(try one.query(count).rows == [[.integer(1)]])
        #expect(try two.query("SELECT count(*) FROM sqlite_schema").rows == [[.integer(0)]])
        try one.exec("RELEASE s; COMMIT")
        #expect(try one.query(setting).rows == [[.integer(0)]])
        #expect(try two.query("SELECT count(*) FROM sqlite_schema").rows == [[.integer(1)]])
        #expect(try two.query("PRAGMA foreign_keys").rows == [[.integer(1)]])
        #expect(failure { try two.exec("CREATE TABLE t (a)") }?.message == "table t already exists")
    }

    @Test(
        "a name with options creates no database, but an existing one works",
        arguments: ["t.db?mode=ro", "t.db?_foreign_keys=1", "t.db?mode=memory&cache=shared"])
    func nameWithOptions(name: String) throws {
        let engine = try TestEngine()
        let session = try engine.session(name)
        let error = failure { try session.exec("CREATE TABLE t (a)") }
        #expect(error?.code == 14 && error?.message.contains("file:\(name)") == name.hasSuffix("mode=ro"))
        #expect(try engine.engine.databaseNames() == [])

        let path = engine.directory + ".db"
        defer { try? FileManager.default.removeItem(atPath: path) }
        try engine.session("what?").exec("CREATE TABLE old (a)")
        try Data(engine.dump("what?").get()).write(to: URL(filePath: path))
        let imported = Promise<Result<Void, EngineError>>()
        engine.engine.importDatabase(name, from: path, replacing: false, interruption: .init()) { imported.fulfil($0) }
        try imported.wait().get()
        #expect(try session.exec("INSERT INTO old VALUES (1)").rowsAffected == 1)
    }

    @Test("a transaction that read a missing database cannot write after another session creates the database")
    func staleEmptyDatabase() throws {
        let engine = try TestEngine()
        let (one, two, three) = (try engine.session(), try engine.session(), try engine.session())
        try one.exec("BEGIN")
        _ = try one.query("SELECT count(*) FROM sqlite_schema")
        let statement = try three.prepare("CREATE TABLE t (a)").statementID
        try two.exec("CREATE TABLE t (a)")
        #expect(try one.query("SELECT count(*) FROM sqlite_schema").rows == [[.integer(0)]])
        #expect(failure { try one.exec("CREATE TABLE u (a)") }?.code == 517)
        try one.exec("ROLLBACK")
        try one.exec("CREATE TABLE u (a)")
        #expect(failure { try three.exec(statement) }?.message == "table t already exists")
    }

    @Test("committed data survives a restart")
    func restart() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        try session.exec("CREATE TABLE t (a); INSERT INTO t VALUES (1)")
        session.close()
        #expect(try engine.session().query("SELECT a FROM t").rows == [[.integer(1)]])
        // Until a checkpoint, only the log has the data.
        #expect(!engine.hasFile("test"))
        engine.engine.close()
        #expect(engine.hasFile("test"))
        #expect(!engine.hasFile("test-wal"))
        let again = try TestEngine(after: engine)
        #expect(try again.session().query("SELECT a FROM t").rows == [[.integer(1)]])
    }

    @Test("mode=ro and mode=rw reject a missing database")
    func missingDatabase() throws {
        let engine = try TestEngine()
        for mode in ["ro", "rw"] {
            #expect(failure { try engine.session("file:test?mode=\(mode)") }?.code == 14)
        }
        try engine.session("file:test?mode=rwc").exec("CREATE TABLE t (a)")
        try engine.session("file:te%73t?mode=rw&cache=private").exec("INSERT INTO t VALUES (1)")
        #expect(try engine.session("file:test?mode=ro").query("SELECT a FROM t").rows == [[.integer(1)]])
    }

    @Test("the number of databases is limited")
    func maximumDatabases() throws {
        let engine = try TestEngine { $0.maximumDatabases = 2 }
        try engine.session("a").exec("CREATE TABLE t (a)")
        let session = try engine.session("b")
        #expect(failure { try engine.session("c") }?.code == 13)
        session.close()
        let other = try engine.session("c")
        try other.exec("CREATE TABLE t (a)")
        other.close()
        let third = try engine.session("d")
        let error = failure { try third.exec("CREATE TABLE t (a)") }
        #expect(error?.code == 13)
        #expect(error?.message == "there are 2 databases, which is the limit of this node")
    }

    /// A client would run an optimistic transaction with a conflict again, and never learn the cause.
    @Test(arguments: [("SELECT 1", 13), ("SELECT * FROM missing", 1300)] as [(String, UInt64)])
    func refusalOfTheNodeIsNoConflict(read: String, code: UInt64) throws {
        let engine = try TestEngine { $0.maximumDatabases = 1 }
        let first = try engine.session("a")
        try first.exec("CREATE TABLE t (a)")
        first.close()
        let session = try engine.session("b", .protobuf)
        let batch = OptimisticBatchRequest(
            statements: [BatchStatement(sql: "CREATE TABLE t (a)")], reads: [CheckedRead(sql: read, digest: [1])])
        var context = RequestContext()
        (context.isBatch, context.checksReads) = (true, true)
        let sink = CollectingSink()
        session.session.run(.querySQL, revision: 0, request: Bytes(batch.protobufBytes()), context: context, sink: sink)
        #expect(failure { try session.rows(of: sink) }?.code == code)
    }

    /// A request opens a database to check whether it exists, and closes it if it does not.
    @Test("a request for a missing database does not close it while its first entry is being applied")
    func requestDuringFirstEntry() throws {
        let leader = try TestEngine()
        let names = (0..<200).map { "database\($0)" }
        for name in names { try leader.session(name).exec("CREATE TABLE t (a)") }
        let follower = try TestEngine(leads: false)
        let current = Mutex<String?>(names[0])
        let hasEnded = Promise<Void>()
        Thread.detachNewThread {
            while let name = current.withLock({ $0 }) { _ = follower.dump(name) }
            hasEnded.fulfil(())
        }
        var remaining = names[...]
        for (position, entry) in leader.log.now.entries.enumerated() {
            if !entry.isEmpty {
                let name = remaining.removeFirst()
                current.withLock { $0 = name }
            }
            try follower.log.apply(entry, position, to: follower.engine)
        }
        current.withLock { $0 = nil }
        hasEnded.wait()
        for name in names { #expect(throws: Never.self) { try follower.dump(name).get() } }
    }

    @Test("SQLite can open a dumped database, which contains only committed data")
    func dump() throws {
        let engine = try TestEngine()
        guard case .failure(let unknown) = engine.dump("test") else {
            Issue.record("a missing database was dumped")
            return
        }
        #expect(unknown.code == 1002)
        let session = try engine.session()
        try session.exec("CREATE TABLE t (a); INSERT INTO t VALUES (1)")
        try session.exec("BEGIN IMMEDIATE; INSERT INTO t VALUES (2)")
        let content = try engine.dump("test").get()
        #expect(content.count % 4096 == 0)
        try session.exec("COMMIT")
        let copy = try TestEngine()
        try Data(content).write(to: URL(fileURLWithPath: "\(copy.directory)/copy"))
        // As after an import, the log must know the file.
        copy.engine.state.withLock { $0.record(CheckpointProgress(needsFile: true), of: DatabaseKey("copy")) }
        #expect(try copy.session("copy").query("SELECT a FROM t").rows == [[.integer(1)]])
    }

    @Test("a copy can be read in pieces, and does not change later")
    func copy() throws {
        let engine = try TestEngine { $0.checkpointPages = 16 }
        let session = try engine.session()
        try session.exec("CREATE TABLE t (a); INSERT INTO t VALUES (randomblob(300000))")
        let copied = Promise<Result<DatabaseCopy, EngineError>>()
        engine.engine.copy(database: "test") { copied.fulfil($0) }
        let copy = try copied.wait().get()
        let content = try engine.dump("test").get()
        try session.exec("UPDATE t SET a = randomblob(400000)")
        #expect(copy.size == content.count)
        var bytes: [UInt8] = []
        while bytes.count < copy.size {
            let part = Promise<Result<[UInt8], EngineError>>()
            copy.read(at: bytes.count, count: 100_000) { part.fulfil($0) }
            bytes += try part.wait().get()
        }
        #expect(bytes == content)
        let end = Promise<Result<[UInt8], EngineError>>()
        copy.read(at: copy.size + 1, count: 100_000) { end.fulfil($0) }
        #expect(try end.wait().get().isEmpty)
        #expect(try FileManager.default.contentsOfDirectory(atPath: engine.directory).allSatisfy { $0 == "test" })
    }

    private func wait(until isReached: () throws -> Bool) rethrows {
        let limit = ContinuousClock.now + .seconds(30)
        while try !isReached() {
            guard ContinuousClock.now < limit else {
                Issue.record("the expected state was not reached")
                return
            }
            sched_yield()
        }
    }

    @Test("a deleted database is empty for its sessions, and its file is removed on all nodes")
    func deleteDatabase() throws {
        let engine = try TestEngine { $0.maximumDatabases = 1 }
        let (one, two) = (try engine.session(), try engine.session())
        try one.exec("CREATE TABLE t (a); INSERT INTO t VALUES (zeroblob(1000000))")
        #expect(try two.query("SELECT count(*) FROM t").rows == [[.integer(1)]])
        #expect(throws: Never.self) { try engine.delete("test").get() }
        #expect(failure { try two.query("SELECT count(*) FROM t") }?.message == "no such table: t")
        // Sessions must not confuse the new schema with the old one.
        try one.exec("CREATE TABLE u (b); CREATE TABLE t (a, b); INSERT INTO t VALUES (1, 2)")
        #expect(try two.query("SELECT a, b FROM t").rows == [[.integer(1), .integer(2)]])
        #expect(throws: Never.self) { try engine.delete("test").get() }
        one.close()
        two.close()
        self.wait { engine.engine.openDatabaseCount == 0 }
        #expect(!engine.hasFile("test"))
        #expect(failure { try engine.delete("test").get() }?.code == 1002)
        let other = try engine.session("other")
        try other.exec("CREATE TABLE t (a)")
        other.close()
        let follower = try TestEngine(leads: false)
        // A checkpoint copies only entries that the log of the follower has.
        let entries = engine.log.now.entries
        follower.log.change { $0.entries = entries }
        for (position, entry) in entries.enumerated() {
            try follower.log.apply(entry, position, to: follower.engine)
        }
        self.wait { follower.engine.openDatabaseCount == 1 }
        #expect(!follower.hasFile("test"))
        engine.engine.close()
        let again = try TestEngine(after: engine)
        #expect(failure { try again.session("file:test?mode=ro") }?.code == 14)
        #expect(try again.session("other").query("SELECT a FROM t").rows.isEmpty)
    }

    @Test("a database can be deleted although it is larger than a transaction may be")
    func deleteLargeDatabase() throws {
        let engine = try TestEngine { $0.maximumTransactionSize = 1 << 20 }
        let session = try engine.session()
        try session.exec("CREATE TABLE t (a)")
        for _ in 0..<6 { try session.exec("INSERT INTO t VALUES (zeroblob(500000))") }
        #expect(throws: Never.self) { try engine.delete("test").get() }
        #expect(try session.query("SELECT count(*) FROM sqlite_schema").rows == [[.integer(0)]])
    }

    @Test("the files of idle databases are closed")
    func idleDatabasesAreClosed() throws {
        let engine = try TestEngine {
            $0.maximumIdleDatabases = 2
            $0.checkpointIdleLimit = .milliseconds(1)
        }
        for number in 0..<10 {
            let session = try engine.session("\(number)")
            try session.exec("CREATE TABLE t (a); INSERT INTO t VALUES (\(number))")
            session.close()
        }
        try self.wait {
            let session = try engine.session("0")
            defer { session.close() }
            #expect(try session.query("SELECT a FROM t").rows == [[.integer(0)]])
            try engine.session("new").close()
            return engine.engine.openDatabaseCount <= 3
        }
        for number in 0..<10 {
            let session = try engine.session("\(number)")
            try session.exec("INSERT INTO t VALUES (-1)")
            #expect(try session.query("SELECT a FROM t").rows == [[.integer(Int64(number))], [.integer(-1)]])
            session.close()
        }
        engine.engine.close()
        let again = try TestEngine(after: engine) { $0.maximumIdleDatabases = 2 }
        for number in 0..<10 {
            #expect(try again.session("\(number)").query("SELECT count(*) FROM t").rows == [[.integer(2)]])
        }
    }

    @Test("a lane that runs after its database was closed uses no freed memory")
    func laneAfterClosing() throws {
        let engine = try TestEngine()
        let session = try engine.session("first")
        try session.exec("CREATE TABLE t (a)")
        let database = try #require(engine.engine.openSessions.first?.database)
        engine.engine.close()
        #expect(database.pager.ifOpen { _ in true } == nil)
        // These would take over the memory.
        let others = try (0..<64).map { try Pager(path: "\(engine.directory)/\($0)", maximumTransactionPages: 1) }
        defer { for other in others { #expect(other.close()) } }
        #expect(!others.contains { $0.handle == database.pager.handle })
        _ = database.lane.enter()
        _ = database.maintainOverlay()
        #expect(database.pager.statistics.pages == 2)
    }

    @Test("a file that is not a database causes an error and stays unchanged")
    func foreignFile() throws {
        let engine = try TestEngine()
        let path = "\(engine.directory)/notes"
        let content = Data(repeating: 0x41, count: 10_000)
        try content.write(to: URL(fileURLWithPath: path))
        #expect(failure { try engine.session("notes") }?.message.contains("was not written by this node") == true)
        #expect(engine.engine.damage.isEmpty)
        #expect(try Data(contentsOf: URL(fileURLWithPath: path)) == content)
        try FileManager.default.createSymbolicLink(atPath: "\(engine.directory)/link", withDestinationPath: path)
        #expect(failure { try engine.session("link").query("SELECT * FROM sqlite_schema") }?.code == 1550)
    }

    @Test("an engine rejects a directory that it cannot write to")
    func unusableDirectory() throws {
        let engine = try TestEngine()
        try Data().write(to: URL(fileURLWithPath: "\(engine.directory)/file"))
        for (path, text) in [("missing/child", "cannot create"), ("file", "Not a directory")] {
            let error = #expect(throws: EngineError.self) {
                try Engine(
                    configuration: EngineConfiguration(directory: "\(engine.directory)/\(path)"), replicator: engine.log
                )
            }
            #expect(error?.code == 14)
            #expect(error?.message.contains(text) ?? false)
        }
    }

    @Test("if the directory cannot be read, a snapshot fails instead of being empty")
    func unreadableDirectory() throws {
        let first = try TestEngine()
        try first.session().exec("CREATE TABLE t (a)")
        first.engine.close()
        // Without entries to apply, the file stays closed.
        first.log.change { $0.entries = $0.entries.map { _ in [] } }
        let engine = try TestEngine(after: first)
        let elsewhere = engine.directory + "-moved"
        try FileManager.default.moveItem(atPath: engine.directory, toPath: elsewhere)
        #expect(failure { try engine.engine.beginRaftSnapshot { _ in }.nextFile() }?.code == 11)
        try FileManager.default.moveItem(atPath: elsewhere, toPath: engine.directory)
    }

    @Test("closing waits until all batches are released, so that the files can be reopened")
    func closingWaitsForBatches() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        try session.exec("CREATE TABLE t (a)")
        engine.log.forgetProposals()
        engine.log.change { $0.commitsImmediately = false }
        let sink = try session.startExec("INSERT INTO t VALUES (1)")
        engine.log.awaitProposal()
        // Each completion retains its batch.
        let completions = Mutex(engine.log.now.pending)
        #expect(completions.withLock { $0.count } == 1)
        engine.log.change { $0.commitsImmediately = true }
        engine.log.commit()
        _ = try TestSession.result(of: sink)
        session.close()
        DispatchQueue.global().asyncAfter(deadline: .now() + .milliseconds(100)) { completions.withLock { $0 = [] } }
        engine.engine.close()
        let again = try TestEngine(after: engine)
        #expect(try again.session().query("SELECT a FROM t").rows == [[.integer(1)]])
    }
}

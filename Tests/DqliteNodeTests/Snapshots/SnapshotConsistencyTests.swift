import DqliteLog
import DqliteProtocol
import DqliteRaft
import DqliteThreads
import Foundation
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine
@testable import DqliteNode

/// A snapshot is copied while transactions and checkpoints continue. The log entries after its start make its databases
/// consistent.
@Suite(.exclusive) struct SnapshotConsistencyTests {
    private static let name = "one.db"

    /// Starts a node that checkpoints after each transaction.
    ///
    /// - Parameter term: The term in which the node is the leader.
    static func leader(rows: Int = 40, term: Int = 1) throws -> (SimulatedNode, SimulatedClient) {
        let node = SimulatedNode(
            seed: 1, log: { if term > 1 { $0.segmentSize = 256 << 10 } },
            engine: { $0.checkpointIdleLimit = .milliseconds(1) })
        for _ in 1..<term {
            try node.start()
            node.stop()
        }
        try node.start()
        let client = try node.session(Self.name)
        try client.exec("CREATE TABLE t (a INTEGER PRIMARY KEY, round INTEGER, b BLOB)")
        try client.exec(
            "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < \(rows)) "
                + "INSERT INTO t SELECT i, 0, randomblob(3000) FROM n")
        try Self.checkpoint(node)
        return (node, client)
    }

    /// Waits until a database's file contains all entries and the engine has recorded the checkpoint as done.
    static func checkpoint(_ node: SimulatedNode, of name: String = Self.name) throws {
        let index = try #require(node.log?.status.lastIndex)
        #expect(node.files.waitForCheckpoint(of: name, at: index))
        let session = try node.session(name)
        defer { session.close() }
        let database = session.session.database
        database.settled.withLock {
            while database.state.withLock({ $0.checkpoint.done }) < index {
                guard database.settled.wait(atMost: .seconds(30)) else { break }
            }
        }
        #expect(database.state.withLock { $0.checkpoint.done } == index)
    }

    /// Creates an empty follower and installs the snapshot.
    private static func follower(with content: SnapshotContent) throws -> SnapshotFollower {
        let follower = try SnapshotFollower()
        #expect(try follower.open() == nil)
        let installation = try content.receive(in: try #require(follower.directory))
        #expect(try follower.install(installation) == .installed)
        return follower
    }

    /// Copies the leader's log to the follower, applies it, and compares the databases.
    private static func catchUp(_ follower: SnapshotFollower, with leader: SimulatedNode, _ names: [String]) throws {
        try follower.openEngine()
        try follower.append(from: try #require(leader.log))
        try follower.apply()
        #expect(follower.engine?.recoveryTarget ?? .zero <= follower.log?.status.lastIndex ?? .zero)
        try follower.engine?.finishRecovery()
        for name in names {
            #expect(try follower.dump(name) == leader.engine?.dumped(name))
            #expect(try follower.session(name).query("PRAGMA integrity_check") == [[.text("ok")]])
        }
    }

    @Test("databases can change, grow, and shrink between reads of the snapshot", arguments: [20_000, 262_144])
    func writesDuringSnapshot(chunkSize: Int) throws {
        let (leader, client) = try Self.leader()
        let other = try leader.session("two.db")
        try other.exec("CREATE TABLE u (a)")
        var round = 0
        let statements = [
            "UPDATE t SET round = round + 1, b = randomblob(3000)",
            "INSERT INTO t (round, b) SELECT 0, randomblob(2000) FROM t LIMIT 5",
            "DELETE FROM t WHERE a % 3 = 0", "VACUUM",
        ]
        let content = try SnapshotContent(of: leader, chunkSize: chunkSize) { _, _ in
            try client.exec(statements[round % statements.count])
            try Self.checkpoint(leader)
            try other.exec("INSERT INTO u VALUES (\(round))")
            round += 1
            if round == 2 { try leader.session("three.db").exec("CREATE TABLE v (a); INSERT INTO v VALUES (1)") }
        }
        #expect(content.newestIntent > content.metadata.index)
        try other.exec("INSERT INTO u VALUES (-1)")
        let follower = try Self.follower(with: content)
        #expect(follower.hasConfiguration(of: content.metadata))
        #expect(follower.log?.status.firstIndex == content.metadata.index.next)
        try Self.catchUp(follower, with: leader, ["one.db", "two.db", "three.db"])
        // After a restart, the follower continues with its existing files.
        follower.stop()
        #expect(try follower.open() == nil)
        try client.exec("UPDATE t SET round = -1")
        try Self.catchUp(follower, with: leader, ["one.db", "two.db", "three.db"])
    }

    @Test("a file that shrinks ends early, and a file that grows is copied only up to its old size")
    func fileSizeChanges() throws {
        let (leader, client) = try Self.leader()
        let shrunk = try SnapshotContent(of: leader, chunkSize: 4096) { _, chunk in
            guard chunk == 1 else { return }
            try client.exec("DELETE FROM t WHERE a > 2")
            try client.exec("VACUUM")
            try Self.checkpoint(leader)
        }
        let file = shrunk.files[0]
        #expect(file.chunks.count * 4096 < file.size)
        try Self.catchUp(try Self.follower(with: shrunk), with: leader, [Self.name])
        let grown = try SnapshotContent(of: leader, chunkSize: 4096) { _, chunk in
            guard chunk == 1 else { return }
            try client.exec("INSERT INTO t (b) SELECT randomblob(100000) FROM t")
            try Self.checkpoint(leader)
        }
        #expect(grown.files[0].chunks.reduce(0) { $0 + $1.count } == grown.files[0].size)
        try Self.catchUp(try Self.follower(with: grown), with: leader, [Self.name])
    }

    /// An idle database holds the start of the snapshot back, so the receiver applies entries that are older than the
    /// file of another database, or than its deletion.
    @Test("a database can shrink or be deleted after the start of a snapshot", arguments: [false, true])
    func databaseShrinksAfterStart(isDeleted: Bool) throws {
        let leader = SimulatedNode(
            seed: 3, engine: { ($0.checkpointIdleLimit, $0.checkpointPages) = (.seconds(999), 8) })
        try leader.start()
        let (engine, client) = (try #require(leader.engine), try leader.session(Self.name))
        try client.exec(
            "CREATE TABLE t AS WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200) "
                + "SELECT randomblob(3000) AS b FROM n")
        try Self.checkpoint(leader)
        try leader.session("idle").exec("CREATE TABLE u (a)")
        try client.exec("UPDATE t SET b = randomblob(3000) WHERE rowid % 9 = 0")
        try client.exec("PRAGMA user_version = 1")
        let beforeShrinking = try #require(leader.log?.status.lastIndex)
        if isDeleted {
            client.close()
            engine.deleteDatabase(Self.name) { #expect(throws: Never.self, performing: $0.get) }
            while FileManager.default.fileExists(atPath: "\(engine.directory)/\(Self.name)") { sched_yield() }
        } else {
            try client.exec("DELETE FROM t WHERE rowid > 10; VACUUM")
            try client.exec("UPDATE t SET b = randomblob(3000)")
            let database = client.session.database
            while engine.state.withLock({ $0.progress(of: DatabaseKey(Self.name))?.done }) ?? .zero <= beforeShrinking {
                // If an earlier checkpoint was running during these writes, the next one waits for the idle limit.
                database.hastenCheckpoint()
                database.settled.withLock { _ = database.settled.wait(atMost: .milliseconds(10)) }
            }
        }
        let content = try SnapshotContent(of: leader)
        #expect(content.metadata.index < beforeShrinking && content.newestIntent > beforeShrinking)

        // The follower saves what it has in between, and restarts.
        let follower = try Self.follower(with: content)
        try follower.openEngine()
        try follower.append(from: try #require(leader.log))
        try follower.apply(through: beforeShrinking)
        #expect(throws: EngineError.self) { try follower.engine?.finishRecovery() }
        follower.stop()
        #expect(try follower.open() == nil)
        try Self.catchUp(follower, with: leader, isDeleted ? ["idle"] : ["idle", Self.name])
        #expect(follower.engine?.damage == [:])
        #expect(
            try follower.session(Self.name).query("SELECT count(*) FROM sqlite_schema") == [
                [.integer(isDeleted ? 0 : 1)]
            ])
    }

    @Test(
        "a snapshot starts at the last entry that all files contain, and reports its index before it copies files")
    func firstIndex() throws {
        let node = SimulatedNode(seed: 2, engine: { $0.checkpointIdleLimit = .seconds(1000) })
        try node.start()
        let engine = try #require(node.engine)
        let client = try node.session(Self.name)
        let before = try #require(node.log?.status.lastIndex)
        try client.exec("CREATE TABLE t (a)")
        try client.exec("INSERT INTO t VALUES (1)")
        let copy = try engine.beginRaftSnapshot { #expect($0 == before) }
        #expect(copy.start == before)
        #expect(copy.size == 0)
        #expect(try copy.nextFile() == nil)
        #expect(copy.finish() == before)
    }

    @Test("a snapshot fails if the engine closes during the copy")
    func engineCloses() throws {
        let (leader, _) = try Self.leader()
        let engine = try #require(leader.engine)
        let copy = try engine.beginRaftSnapshot { _ in }
        #expect(try copy.nextFile()?.name == Self.name)
        engine.close(because: "the databases are replaced")
        let error = #expect(throws: EngineError.self) { try copy.endFile() }
        #expect(error?.message == "the databases are replaced")
        #expect(throws: EngineError.self) { try engine.beginRaftSnapshot { _ in } }
    }

    @Test("replacing the databases interrupts reads with a reason")
    func readersAreInterrupted() throws {
        let (leader, client) = try Self.leader()
        let reader = try leader.session(Self.name)
        let response = CollectedResponse()
        let endless = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n"
        _ = try reader.startQuery(endless, response)
        leader.engine?.close(because: "the databases are replaced by those of the leader")
        #expect(response.wait().failure?.message == "interrupted: the databases are replaced by those of the leader")
        let next = try client.startExec("SELECT 1").wait().failure
        #expect(next?.message == "interrupted: the databases are replaced by those of the leader")
    }

    // MARK: Sessions during recovery (rule 25)

    /// Returns the rows that a client reads before the follower has applied the log entries that complete the snapshot.
    /// Returns `nil` if the engine correctly rejects the session.
    private func readEarly(ignoresIntents: Bool) throws -> [[Value]]? {
        let (leader, client) = try Self.leader()
        let content = try SnapshotContent(of: leader, chunkSize: 32 << 10) { _, chunk in
            guard chunk == 1 else { return }
            try client.exec("UPDATE t SET round = 1")
            try Self.checkpoint(leader)
        }
        let follower = try Self.follower(with: content)
        // After a restart, the engine must still reject sessions.
        follower.stop()
        #expect(try follower.open() == nil)
        try follower.openEngine(ignoresIntents: ignoresIntents)
        let engine = try #require(follower.engine)
        do {
            try engine.finishRecovery()
        } catch {
            #expect(engine.recoveryTarget == content.newestIntent)
            let rejection = #expect(throws: EngineError.self) { try follower.session(Self.name) }
            #expect(rejection?.message == "the node has not recovered yet")
            #expect(throws: EngineError.self) { try follower.dump(Self.name) }
            #expect(throws: EngineError.self) { try engine.beginRaftSnapshot { _ in } }
            try Self.catchUpAfterRejection(follower, leader)
            return nil
        }
        return try follower.session(Self.name).query("SELECT DISTINCT round FROM t ORDER BY 1")
    }

    private static func catchUpAfterRejection(_ follower: SnapshotFollower, _ leader: SimulatedNode) throws {
        try follower.append(from: try #require(leader.log))
        try follower.apply()
        try follower.engine?.finishRecovery()
        #expect(try follower.dump(Self.name) == leader.engine?.dumped(Self.name))
    }

    @Test("the engine accepts no session before the newest entry of the snapshot is applied, even after a restart")
    func sessionsWaitForNewestIntent() throws {
        #expect(try self.readEarly(ignoresIntents: false) == nil)
    }

    /// A restarted leader must be able to send a snapshot before it applies an entry. To commit that entry, it may need
    /// the member that is waiting for the snapshot.
    @Test("a snapshot of an empty log starts where the log starts")
    func emptyLog() throws {
        let path = FileManager.default.temporaryDirectory.appending(path: "copy-\(UUID())").path
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: path) }
        let log = try Log(directory: path + "/log")
        defer { log.close() }
        try log.save(HardState(term: Term(3)))
        try log.reset(to: LogIndex(500), term: Term(2))
        let replicator = LocalReplicator(log: log) { Issue.record("\($0)") }
        let engine = try Engine(
            configuration: EngineConfiguration(directory: path + "/databases"), replicator: replicator)
        defer { engine.close() }
        try engine.redo(log, through: LogIndex(500))
        try engine.finishRecovery()
        #expect(try engine.beginRaftSnapshot { _ in }.start == LogIndex(500))
    }

    @Test("sessions that are accepted too early see a partial transaction")
    func plantedDefect() throws {
        let rows = try self.readEarly(ignoresIntents: true)
        #expect(rows == [[.integer(0)], [.integer(1)]])
    }
}

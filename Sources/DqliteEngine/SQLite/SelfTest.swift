internal import CDqliteSQLite
internal import CReplicaPager
internal import DqliteFiles
internal import DqliteProtocol

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

/// Replicates a few transactions to a second database and compares the files, before the engine trusts this SQLite
/// library with real data.
///
/// The pager relies on how SQLite writes its WAL, which may differ in another version or build. The rules for
/// foreign keys and for `query_only` have such assumptions too.
enum SelfTest {
    /// - Parameter directory: The directory for the test's files if the system does not support files in memory. Memory
    ///   is better, because a node must start even if its disk is full.
    /// - Throws: SQLITE_MISUSE (21) with the reason.
    static func run(in directory: String) throws(EngineError) {
        let scratch = ["leader", "follower"].map { ScratchFile(named: $0, in: directory) }
        defer { for file in scratch { file.remove() } }
        let paths = scratch.map(\.path)
        // These files need not be durable.
        var calls = rp_system_calls()
        calls.fdatasync = { _, _ in 0 }
        calls.fsync = { _, _ in 0 }
        let leader = try Pager(path: paths[0], maximumTransactionPages: 1024, fileCalls: calls)
        defer { _ = leader.close() }
        let follower = try Pager(path: paths[1], maximumTransactionPages: 1024, fileCalls: calls)
        defer { _ = follower.close() }
        try Self.check(leader.beginOverlay(term: 1), "begin an overlay")
        defer { leader.doomOverlay() }
        let statements = [
            "CREATE TABLE t (a INTEGER PRIMARY KEY, b BLOB); CREATE INDEX i ON t (b)",
            "INSERT INTO t (b) VALUES (randomblob(9000)), (randomblob(100))",
            // This changes more pages than the cache holds, so SQLite writes some to the WAL before the commit. Some of
            // those changes are rolled back.
            """
            PRAGMA cache_size = 4; BEGIN; INSERT INTO t (b) SELECT randomblob(3000) FROM t, t, t, t, t;
            SAVEPOINT s; DELETE FROM t WHERE a > 5; ROLLBACK TO s; UPDATE t SET b = randomblob(50) WHERE a % 2; COMMIT
            """,
            "BEGIN; DELETE FROM t; ROLLBACK",
        ]
        for (number, sql) in statements.enumerated() {
            try Self.execute(sql, on: leader)
            guard let group = leader.cut() else {
                guard number == 3 else { throw Self.failure("no changes were captured from \(sql)") }
                break
            }
            if number == 3 { throw Self.failure("a rolled-back transaction was captured") }
            let index = UInt64(number + 1)
            let applied = FramesCommand.bytes(of: Part(), of: group, in: "test")?.withUnsafeBytes { bytes in
                (try? FramesView(bytes)).map { follower.apply($0.pages, at: index) }
            }
            try Self.check(applied ?? ResultCode(SQLITE_CORRUPT), "apply changes on the follower")
            try Self.check(leader.apply(group, at: index), "apply changes on the leader")
        }
        if let problem = try Self.wrongAssumptionAboutStatements(in: leader) { throw Self.failure(problem) }
        for pager in [leader, follower] {
            try Self.check(pager.beginBackfill(limit: 3).0, "begin a checkpoint")
            let result = pager.runBackfill()
            pager.endBackfill(isComplete: result.value == SQLITE_OK)
            try Self.check(result, "run a checkpoint")
        }
        let files = try paths.map { path throws(EngineError) in try Self.content(of: path) }
        // In a debug build, `==` would take longer than the rest of this test.
        let size = files[0].count
        guard size > 4096, files[1].count == size, memcmp(files[0], files[1], size) == 0 else {
            throw Self.failure("the files of leader and follower differ")
        }
        if let problem = try Self.wrongAssumptionAboutKeys() { throw Self.failure(problem) }
        try Self.checkQueryOnly()
        if let problem = try Self.wrongAssumptionAboutDates() { throw Self.failure(problem) }
        try Self.checkJoin()
    }

    /// The Bloom filters of old versions lose rows of this join, and some builds ignore the call that turns them off.
    private static func checkJoin() throws(EngineError) {
        let database = try PlainDatabase.inMemory()
        for sql in [
            "PRAGMA temp_store = MEMORY", "CREATE TABLE a (x TEXT COLLATE RTRIM)",
            "CREATE TABLE b (y TEXT COLLATE RTRIM)", "INSERT INTO a VALUES ('p'), ('q')",
            "INSERT INTO b VALUES ('p '), ('q '), ('p')",
        ] {
            try database.run(sql)
        }
        guard try database.number("SELECT count(*) FROM b JOIN a ON x = y") == 3 else {
            throw Self.failure("a join with a collation loses rows; use version 3.44 or newer")
        }
    }

    /// The engine only compiles this PRAGMA, and keeps the statements that it has compiled before.
    private static func checkQueryOnly() throws(EngineError) {
        let database = try PlainDatabase.inMemory()
        let write = try PlainStatement(database, "PRAGMA user_version = 1")
        _ = try PlainStatement(database, "PRAGMA query_only = ON")
        guard withExtendedLifetime(write, { sqlite3_step(write.handle) }) == SQLITE_READONLY else {
            throw Self.failure("PRAGMA query_only does not take effect while it is compiled")
        }
    }

    private static func execute(_ sql: String, on pager: Pager) throws(EngineError) {
        var handle: OpaquePointer?
        try self.check(ResultCode(rp_connection_open(pager.handle, RP_OVERLAY, &handle)), "open a connection")
        defer { sqlite3_close_v2(handle) }
        // Keep temporary data in memory. Otherwise, SQLite would create a file for the savepoint.
        try self.check(ResultCode(sqlite3_exec(handle, "PRAGMA temp_store = MEMORY; " + sql, nil, nil, nil)), sql)
    }

    private static func content(of path: String) throws(EngineError) -> [UInt8] {
        do {
            let file = try OpenFile(path)
            return try file.bytes(0..<FileStatus(of: file).size)
        } catch {
            throw self.failure(error.isMissing ? "a checkpoint created no file" : "a file cannot be read")
        }
    }

    private static func check(_ code: ResultCode, _ what: String) throws(EngineError) {
        guard code.value != SQLITE_OK else { return }
        var error = self.failure("cannot \(what): \(code.text)")
        // Without files in memory, the test uses the disk of the node.
        error.lacksSpace = code.value == SQLITE_FULL
        throw error
    }

    private static func failure(_ what: String) -> EngineError {
        EngineError(
            code: FailureCode.misuse,
            message:
                "SQLite \(String(cString: sqlite3_libversion())) failed the self-test, so its databases cannot be "
                + "replicated: \(what)")
    }
}

/// A temporary file, which is in memory if the system supports that.
private struct ScratchFile {
    let path: String
    /// The file in memory, or `nil` if the file is on disk.
    private var memory: OpenFile?

    init(named name: String, in directory: String) {
        let descriptor = rp_memory_file()
        let memory = descriptor < 0 ? nil : OpenFile(descriptor: descriptor, path: "/proc/self/fd/\(descriptor)")
        if let memory, Files.allows([.read, .write], memory.path) { self.memory = memory }
        self.path = self.memory?.path ?? "\(directory)/.dqlite-self-test-\(name)-journal"
        self.remove()
    }

    func remove() { if self.memory == nil { try? Files.remove(self.path) } }
}

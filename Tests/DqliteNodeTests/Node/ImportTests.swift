import CDqliteSQLite
import Foundation
import NodeProcess
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Tests `dqlite import`.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct ImportTests {
    /// A table with an index, whose last page belongs to a large value. No page keeps an old copy of a row.
    private static let shop = """
        PRAGMA secure_delete = ON;
        CREATE TABLE t (a); CREATE INDEX i ON t (a);
        WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 500)
        INSERT INTO t SELECT x || ' owes 100' FROM c;
        INSERT INTO t VALUES (printf('%.20000c', 'x'));
        """

    private static func run(
        _ file: String, as name: String = "shop", in path: String
    ) async throws -> ChildProcess.Ended {
        try await Tool.run(["import", "--data-dir", path + "/node", name, file])
    }

    /// Starts the node, and returns the result of a query in its copy of a database.
    private static func expect(_ sql: String, of name: String = "shop", in path: String, is rows: [String]) async throws
    {
        try await withNode(in: path + "/node") { node in
            try await node.node.backup(database: name, to: path + "/copy.db")
        }
        #expect(try PlainSQLite.rows(in: path + "/copy.db", sql) == rows)
    }

    enum Fault: String, CaseIterable {
        case missing = "No such file or directory"
        case directory = "not a regular file"
        case empty = "the file is empty"
        case text = "file is not a database"
        case partOfLastPage = "the file is incomplete"
        case lastPage = "malformed"
        case zeroedPage = "the database is damaged"
        case changedRow = "missing from index i"
        case utf16 = "UTF-16"

        func create(at file: String) throws {
            if self == .missing { return }
            if self == .directory {
                return try FileManager.default.createDirectory(atPath: file, withIntermediateDirectories: false)
            }
            try PlainSQLite.rows(in: file, (self == .utf16 ? "PRAGMA encoding = 'UTF-16';" : "") + ImportTests.shop)
            var bytes = try Data(contentsOf: URL(filePath: file))
            switch self {
            case .empty: bytes = Data()
            case .text: bytes = Data(ImportTests.shop.utf8)
            case .partOfLastPage: bytes.removeLast(1000)
            case .lastPage: bytes.removeLast(4096)
            case .zeroedPage: bytes.resetBytes(in: 3 * 4096..<4 * 4096)
            case .changedRow: bytes[try #require(bytes.range(of: Data("250 owes 100".utf8))).upperBound - 1] += 1
            case .missing, .directory, .utf16: break
            }
            try bytes.write(to: URL(filePath: file))
        }
    }

    @Test(arguments: Fault.allCases)
    func badFileLeavesNothingBehind(_ fault: Fault) async throws {
        try await withTemporaryDirectoryAsync { path in
            try fault.create(at: path + "/shop.db")
            for hasDirectory in [false, true] {
                if hasDirectory { mkdir(path + "/node", 0o700) }
                let before = try RecordedCluster.files(in: path)
                let ended = try await Self.run(path + "/shop.db", in: path)
                #expect(ended.status == 1 && ended.errors.hasPrefix("Error: cannot import \(path)/shop.db: "))
                #expect(ended.errors.contains(fault.rawValue))
                #expect(try RecordedCluster.files(in: path) == before)
            }
        }
    }

    @Test func failedSecondImportKeepsTheFirst() async throws {
        try await withTemporaryDirectoryAsync { path in
            try PlainSQLite.rows(in: path + "/first.db", "CREATE TABLE t (a); INSERT INTO t VALUES ('first')")
            try PlainSQLite.rows(in: path + "/second.db", "CREATE TABLE t (a); INSERT INTO t VALUES ('second')")
            try Fault.zeroedPage.create(at: path + "/damaged.db")
            #expect(try await Self.run(path + "/first.db", in: path).status == 0)
            let twice = try await Self.run(path + "/second.db", in: path)
            #expect(twice.status == 1 && twice.errors.contains("already has a database \"shop\""))
            #expect(try await Self.run(path + "/damaged.db", as: "other", in: path).status == 1)
            #expect(try FileManager.default.contentsOfDirectory(atPath: path + "/node/databases") == ["shop"])
            try await Self.expect("SELECT a FROM t", in: path, is: ["first"])
        }
    }

    /// Apple's SQLite reserves 12 bytes in each page.
    @Test(arguments: [false, true])
    func pagesMayReserveSpace(isRunning: Bool) async throws {
        try await withTemporaryDirectoryAsync { path in
            let file = path + "/mac.db"
            var (database, reserved): (OpaquePointer?, CInt) = (nil, 12)
            sqlite3_open(file, &database)
            sqlite3_file_control(database, "main", SQLITE_FCNTL_RESERVE_BYTES, &reserved)
            sqlite3_exec(database, Self.shop + "PRAGMA user_version = 7", nil, nil, nil)
            sqlite3_close(database)
            try #require(try Data(contentsOf: URL(filePath: file))[20] == 12)
            if !isRunning { #expect(try await Self.run(file, in: path).errors == "") }
            let change = "INSERT INTO t SELECT a || a FROM t; DELETE FROM t WHERE rowid % 3 = 1; VACUUM"
            try await withNode(in: path + "/node") { node in
                let members = ["--members", "\(node.address)"]
                let online = [["sql", "shop", Self.shop], ["import", "--replace", "shop", file]]
                for command in (isRunning ? online : []) + [["sql", "shop", change]] {
                    let ended = try await Tool.run(command + members)
                    #expect(ended.status == 0, "\(ended.errors)")
                }
            }
            let query = "PRAGMA integrity_check; PRAGMA user_version; SELECT a FROM t ORDER BY a"
            try await Self.expect(query, in: path, is: try PlainSQLite.rows(in: file, change + ";" + query))
        }
    }

    @Test func nodeNoticesAChangeBeforeItsFirstStart() async throws {
        try await withTemporaryDirectoryAsync { path in
            try PlainSQLite.rows(in: path + "/shop.db", "CREATE TABLE t (a); INSERT INTO t VALUES (100)")
            #expect(try await Self.run(path + "/shop.db", in: path).status == 0)
            try PlainSQLite.rows(in: path + "/node/databases/shop", "UPDATE t SET a = 900")
            let error = await #expect(throws: DqliteNodeError.self) {
                try await withNode(in: path + "/node") { try await $0.node.backup(database: "shop", to: path + "/b") }
            }
            #expect(error?.message.contains("databases/shop") == true)
        }
    }

    /// Root may write anywhere, so the test also compares the names of the files.
    @Test(arguments: [[], ["-wal"], ["-wal", "-shm"]])
    func readsWALModeFromAReadOnlyPlace(suffixes: [String]) async throws {
        try await withTemporaryDirectoryAsync { path in
            let folder = path + "/a ?#%41 volume"
            mkdir(folder, 0o700)
            let file = folder + "/shop.db"
            try PlainSQLite.rows(in: file, "PRAGMA journal_mode = WAL; CREATE TABLE t (a); INSERT INTO t VALUES (1)")
            try PlainSQLite.rows(in: file, "INSERT INTO t VALUES (2)", keepsWAL: !suffixes.isEmpty)
            if !suffixes.contains("-shm") { unlink(file + "-shm") }
            let names = ([""] + suffixes).map { "shop.db" + $0 }
            for name in names { #expect(chmod(folder + "/" + name, 0o400) == 0) }
            chmod(folder, 0o500)
            defer { chmod(folder, 0o700) }
            let before = try RecordedCluster.files(in: folder)
            symlink(file, path + "/latest")
            let ended = try await Self.run(path + "/latest", in: path)
            #expect(ended.status == 0 && ended.errors == "" && ended.output == "")
            let after = try RecordedCluster.files(in: folder)
            #expect(Set(after.keys) == Set(names))
            for name in names.prefix(2) { #expect(after[name] == before[name]) }
            try await Self.expect("SELECT a FROM t", in: path, is: ["1", "2"])
        }
    }

    @Test func rejectsAFileThatAnotherProgramHasLocked() async throws {
        try await withTemporaryDirectoryAsync { path in
            var database: OpaquePointer?
            defer { sqlite3_close(database) }
            sqlite3_open(path + "/shop.db", &database)
            let sql = "PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL; CREATE TABLE t (a)"
            try #require(sqlite3_exec(database, sql, nil, nil, nil) == SQLITE_OK)
            let ended = try await Self.run(path + "/shop.db", in: path)
            #expect(ended.status == 1 && ended.errors.contains("locked"))
        }
    }

    /// Each schema is created with a built-in name, which is then replaced with one that only an application has.
    @Test(
        arguments: sampled([
            ("CREATE TABLE u (a CHECK (a > 0)); INSERT INTO u VALUES (1)", "a > 0", "a < 0"),
            ("CREATE TABLE u (a INT); INSERT INTO u VALUES (NULL)", "a INT", "a INT NOT NULL"),
            ("CREATE VIRTUAL TABLE u USING fts5 (a); INSERT INTO u VALUES (1)", "fts5", "mine"),
            ("CREATE TABLE u (a COLLATE nocase)", "nocase", "mine"),
            ("CREATE TABLE u (a COLLATE nocase UNIQUE); INSERT INTO u VALUES ('a'), ('B')", "nocase", "mine"),
            (
                "CREATE TABLE u (a, b AS (abs(a))); CREATE INDEX j ON u (abs(a)); INSERT INTO u VALUES (1)", "abs",
                "mine"
            ),
        ]))
    func faultsOfTheApplicationAreNoDamage(schema: String, known: String, own: String) async throws {
        try await withTemporaryDirectoryAsync { path in
            let file = path + "/shop.db"
            try PlainSQLite.rows(
                in: file,
                """
                \(Self.shop) \(schema); PRAGMA writable_schema = ON;
                UPDATE sqlite_schema SET sql = replace(sql, '\(known)', '\(own)') WHERE tbl_name = 'u'
                """)
            // The faults must hide neither a damaged page nor a damaged index.
            let intact = try Data(contentsOf: URL(filePath: file))
            var (zeroed, changed) = (intact, intact)
            zeroed.resetBytes(in: intact.count - 4096..<intact.count)
            changed[try #require(intact.range(of: Data("250 owes 100".utf8))).upperBound - 1] += 1
            for damaged in [zeroed, changed] {
                try damaged.write(to: URL(filePath: path + "/damaged.db"))
                #expect(try await Self.run(path + "/damaged.db", in: path).errors.contains("the database is damaged"))
            }
            let ended = try await Self.run(file, in: path)
            #expect(ended.status == 0)
            let warning = /^warning: the database \S+ was imported without the (function|collation|module) mine\./
            #expect(own == "mine" ? ended.errors.contains(warning) : ended.errors == "")
            let query = "SELECT count(*) FROM t; SELECT sql FROM sqlite_schema WHERE sql NOT NULL ORDER BY name"
            try await Self.expect(query, in: path, is: try PlainSQLite.rows(in: file, query))
        }
    }

    @Test(
        .realTime("computing that takes time"), arguments: sized([SIGINT], full: [SIGINT, SIGTERM, SIGKILL]),
        sampled([true, false]))
    func signalLeavesNoEmptyCluster(signal: Int32, isSecond: Bool) async throws {
        try await withTemporaryDirectoryAsync { path in
            try PlainSQLite.rows(in: path + "/shop.db", Self.shop)
            // The check of this file takes minutes, because it evaluates the column for each row.
            try PlainSQLite.rows(
                in: path + "/slow.db",
                """
                CREATE TABLE t (a, b AS (a + 0) NOT NULL);
                WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 50000)
                INSERT INTO t SELECT x FROM c;
                PRAGMA writable_schema = ON;
                UPDATE sqlite_schema SET sql = replace(sql, 'a + 0', 'length(hex(zeroblob(3000000 + a)))')
                """)
            if isSecond { #expect(try await Self.run(path + "/shop.db", as: "first", in: path).status == 0) }
            let process = try Tool.start(["import", "--data-dir", path + "/node", "shop", path + "/slow.db"])
            defer { process.kill() }
            try await RecordedCluster.wait { access(path + "/node/importing", F_OK) == 0 || !process.isRunning }
            process.signal(signal)
            try await RecordedCluster.wait { !process.isRunning }
            if signal == SIGKILL {
                let error = await #expect(throws: DqliteNodeError.self) {
                    try await withNode(in: path + "/node") { _ in }
                }
                #expect(error?.message.contains("did not finish; run \"dqlite import\" again") == true)
                #expect(try await Self.run(path + "/missing.db", in: path).status == 1)
                await #expect(throws: DqliteNodeError.self) { try await withNode(in: path + "/node") { _ in } }
                #expect(try await Self.run(path + "/shop.db", in: path).status == 0)
                try await Self.expect("SELECT count(*) FROM t", in: path, is: ["501"])
            } else {
                #expect(process.status == (128 + signal) << 8)
                #expect((access(path + "/node", F_OK) == 0) == isSecond)
            }
            if isSecond { try await Self.expect("SELECT count(*) FROM t", of: "first", in: path, is: ["501"]) }
        }
    }

    /// The first import moves the log, the databases, and the identity one after another.
    @Test(arguments: [["log", "databases", "identity"], ["databases", "identity"], ["identity"]])
    func importRecoversFromAKillBetweenItsLastSteps(unmoved: [String]) async throws {
        try await withTemporaryDirectoryAsync { path in
            try PlainSQLite.rows(in: path + "/shop.db", Self.shop)
            #expect(try await Self.run(path + "/shop.db", in: path).status == 0)
            mkdir(path + "/node/importing", 0o700)
            for name in unmoved { #expect(rename("\(path)/node/\(name)", "\(path)/node/importing/\(name)") == 0) }
            await #expect(throws: DqliteNodeError.self) { try await withNode(in: path + "/node") { _ in } }
            #expect(try await Self.run(path + "/shop.db", in: path).status == 0)
            try await Self.expect("SELECT count(*) FROM t", in: path, is: ["501"])
        }
    }
}

import DqliteClient
import DqliteFraming
import DqliteNode
import DqliteProtocol
import Foundation
import Logging
import NIOCore
import NodeProcess
import TestSupport
import TestTraits
import Testing

/// Tests the command-line program `dqlite`.
@Suite(.exclusive, .blocking, .timeLimit(.minutes(2)))
struct CommandLineTests {
    @Test(.realSockets, arguments: [SIGTERM, SIGINT])
    func servesUntilSignal(signal: Int32) async throws {
        try await withTemporaryDirectoryAsync { path in
            let process = try Tool.start([
                "node", "--id", "1", "--address", "127.0.0.1:0", "--data-dir", path + "/node",
            ])
            defer { process.kill() }
            let address = try await process.ready().address
            let line = "READY id=1 pid=\(process.id) address=\(address)\n"
            try #require(process.output == line)

            let second = try await Tool.run(["node", "--address", "127.0.0.1:0", "--data-dir", path + "/node"])
            #expect(second.status == 1)
            #expect(second.output == "")
            #expect(second.errors == "dqlite: the directory \(path)/node is in use by another node\n")

            try await TestConnection.with(address) { connection in
                try await connection.send(ByteBuffer(integer: Preface.dqlite, endianness: .little))
                #expect(try await connection.call(OpenRequest(name: "test")) == DatabaseResponse())
                try await connection.exec("CREATE TABLE t (x)")
                process.signal(signal)
                #expect(await connection.isClosed())
            }
            #expect(await process.end() == ChildProcess.Ended(output: line))
        }
    }

    @Test func acceptsLimits() async throws {
        try await withTemporaryDirectoryAsync { path in
            let process = try Tool.start([
                "node", "--address", "127.0.0.1:0", "--data-dir", path + "/node", "--maximum-transaction-size", "64KiB",
                "--transaction-idle-limit", "30s", "--maximum-transaction-duration", "10min", "--memory-limit",
                "1048576", "--maximum-log-size", "1GiB", "--log-segment-size", "1MiB",
            ])
            defer { process.kill() }
            let address = try await process.ready().address
            try await TestConnection.with(address) { connection in
                try await connection.send(ByteBuffer(integer: Preface.dqlite, endianness: .little))
                #expect(try await connection.call(OpenRequest(name: "test")) == DatabaseResponse())
                try await connection.exec("CREATE TABLE t (x)")
                let error = await #expect(throws: TestFailure.self) {
                    try await connection.exec("INSERT INTO t VALUES (zeroblob(100000))")
                }
                #expect(error?.failure.message.contains("65536 bytes") == true)
            }
            try await process.stop()
        }
        for bad in ["1,5MiB", "-1", "1 mile", "9999999999GiB", ""] {
            let ended = try await Tool.run(["node", "--data-dir", "none", "--memory-limit", bad])
            #expect(ended.status == 64)
        }
        let ended = try await Tool.run(["node", "--data-dir", "none", "--memory-limit", "8KiB"])
        #expect(ended.status == 1 && ended.errors.hasPrefix("dqlite: --memory-limit is 8KiB, but must be "))
    }

    @Test func inspectChangesNothing() async throws {
        try await withTemporaryDirectoryAsync { path in
            let missing = try await Tool.run(["inspect", "--data-dir", path + "/node"])
            #expect(missing.status == 1 && missing.errors.contains("does not belong to a node"))
            let process = try Tool.start([
                "node", "--address", "127.0.0.1:0", "--data-dir", path + "/node", "--log-segment-size", "1MiB",
            ])
            defer { process.kill() }
            #expect(try await process.ready().output.hasPrefix("READY id=1 "))
            let running = try await Tool.run(["inspect", "--data-dir", path + "/node"])
            #expect(running.status == 1 && running.errors.contains("a node is running in the directory"))
            process.kill()
            func files() throws -> [String: Data] {
                var files: [String: Data] = [:]
                for name in try FileManager.default.subpathsOfDirectory(atPath: path) {
                    files[name] = FileManager.default.contents(atPath: path + "/" + name)
                }
                return files
            }
            // A copy from a backup may lack the lock files.
            for name in ["node/lock", "node/log/lock"] { try FileManager.default.removeItem(atPath: path + "/" + name) }
            let before = try files()
            let ended = try await Tool.run(["inspect", "--data-dir", path + "/node"])
            #expect(ended.status == 0)
            #expect(ended.output.hasPrefix("node:        1 at 127.0.0.1:"))
            #expect(ended.output.contains("last entry:  index 2, term 2\n"))
            #expect(ended.output.hasSuffix(", voter\n"))
            #expect(try files() == before)
        }
    }

    @Test func runsSQL() async throws {
        try await Tool.withNode { node in
            func sql(_ statements: String) async throws -> ChildProcess.Ended {
                try await Tool.run(["sql", "--members", "\(node.address)", "test", statements])
            }
            let created = try await sql(
                """
                CREATE TABLE t (a, b); -- A comment; with a semicolon
                INSERT INTO t VALUES (1, NULL), (2.5, 'x;\ty\\');
                CREATE TRIGGER r AFTER DELETE ON t BEGIN SELECT 1; SELECT 2; END;
                SELECT * FROM t; SELECT x'0aff' AS "c\td" -- The end
                """)
            #expect(created.errors == "")
            #expect(created.output == "a\tb\n1\tNULL\n2.5\tx;\\ty\\\\\nc\\td\nx'0aff'\n")
            #expect(created.status == 0)

            let failed = try await sql("DELETE FROM t; BEGIN; DROP TABLE t; SELECT * FROM missing; SELECT 1")
            #expect(failed.errors == "Error: no such table: missing\n")
            #expect(failed.output == "")
            #expect(failed.status == 1)
            #expect(try await sql("SELECT count(*) AS n FROM t;").output == "n\n0\n")
        }
    }

    @Test(.fullSizeOnly) func longScriptNeedsSeveralTransactions() async throws {
        try await withTemporaryDirectoryAsync { path in
            let rows = (1...40).map { "INSERT INTO t VALUES(\($0),'\(String(repeating: "x", count: 100_000))');" }
            let script = (["BEGIN;", "CREATE TABLE t (a, b);"] + rows + ["COMMIT;", ""]).joined(separator: "\n")
            try script.write(toFile: path + "/dump.sql", atomically: true, encoding: .utf8)
            try await Tool.withNode(in: path, ["--maximum-transaction-size", "2MiB"]) { node in
                func load(_ options: [String]) async throws -> ChildProcess.Ended {
                    let input = path + "/dump.sql"
                    return try await Tool.run(["sql", "--members", "\(node.address)", "test"] + options, input: input)
                }
                #expect(try await load([]).status == 1)
                let loaded = try await load(["--split-transactions"])
                #expect(loaded.errors == "" && loaded.status == 0)
                let count = try await Tool.run(
                    ["sql", "--members", "\(node.address)", "test", "SELECT count(*) AS n FROM t"])
                #expect(count.output == "n\n40\n")
            }
        }
    }

    /// The script has the form that `sqlite3 FILE .dump` prints.
    @Test func backupAndRestoreKeepData() async throws {
        try await withTemporaryDirectoryAsync { path in
            let script = """
                PRAGMA foreign_keys=OFF;
                BEGIN TRANSACTION;
                CREATE TABLE t (a INTEGER PRIMARY KEY AUTOINCREMENT, b);
                INSERT INTO t VALUES(1,'one;
                two');
                INSERT INTO t VALUES(2,zeroblob(3000000));
                DELETE FROM sqlite_sequence;
                INSERT INTO sqlite_sequence VALUES('t',7);
                COMMIT;

                """
            try script.write(toFile: path + "/dump.sql", atomically: true, encoding: .utf8)
            let input = path + "/dump.sql"
            try await Tool.withNode(in: path) { node in
                let members = ["--members", "\(node.address)"]
                let restored = try await Tool.run(["sql"] + members + ["test"], input: input)
                #expect(restored.errors == "" && restored.output == "" && restored.status == 0)
                let rows = try await Tool.run(["sql"] + members + ["test", "SELECT a, length(b) FROM t"])
                #expect(rows.output == "a\tlength(b)\n1\t8\n2\t3000000\n")

                // The second copy replaces the first one.
                for _ in 0..<2 {
                    let saved = try await Tool.run(["backup"] + members + ["test", path + "/copy.db"])
                    #expect(saved.errors == "" && saved.output == "" && saved.status == 0)
                }
                let missing = try await Tool.run(["backup"] + members + ["missing", path + "/missing.db"])
                #expect(missing.errors.hasPrefix("Error: ") && missing.status == 1)
                let files = try FileManager.default.contentsOfDirectory(atPath: path).sorted()
                #expect(files == ["copy.db", "dump.sql", "node"])
                let dump = try await DqliteConnection.withConnection(
                    to: node.address, database: "test", logger: Logger(label: "test")
                ) { try await $0.dump() }
                let copy = try #require(FileManager.default.contents(atPath: path + "/copy.db"))
                #expect(copy.count > 3_000_000 && copy.elementsEqual(dump[0].content.readableBytesView))
            }
        }
    }

    /// `dqlite import` accepts more data than a transaction can change, and nodes that join later receive it.
    /// Another cluster may be listening at the address that the configuration still has.
    @Test func movedNodeNeverSendsClientsToItsOldAddress() async throws {
        try await withTemporaryDirectoryAsync { path in
            try PlainSQLite.rows(in: path + "/one.db", "CREATE TABLE t (a)")
            #expect(try await Tool.run(["import", "--data-dir", path + "/node", "one", path + "/one.db"]).status == 0)
            for _ in 0..<2 {
                try await withNode(in: path + "/node") { node in
                    let leader: ServerResponse = try await node.connected { try await $0.call(LeaderRequest()) }
                    #expect(leader.address == node.address.description)
                }
            }
        }
    }

    @Test func importedDatabaseReachesOtherNodes() async throws {
        try await withTemporaryDirectoryAsync { path in
            for name in ["one", "two"] {
                try PlainSQLite.rows(
                    in: path + "/\(name).db",
                    """
                    PRAGMA page_size = 1024;
                    PRAGMA auto_vacuum = FULL;
                    CREATE TABLE t (name TEXT, content BLOB);
                    INSERT INTO t VALUES ('\(name)', zeroblob(3000000));
                    """)
                let ended = try await Tool.run(["import", "--data-dir", path + "/node", name, path + "/\(name).db"])
                #expect(ended.errors == "" && ended.output == "" && ended.status == 0)
            }
            let query = "SELECT name, length(content) AS size FROM t"
            try await Tool.withNode(in: path, ["--maximum-transaction-size", "64KiB"]) { node in
                let members = ["--members", "\(node.address)"]
                let changed = try await Tool.run(["sql"] + members + ["one", "UPDATE t SET name = 'new'; \(query)"])
                #expect(changed.output == "name\tsize\nnew\t3000000\n")
                try await withNode(in: path + "/other") {
                    $0.start = .join([node.address])
                } _: { other in
                    let copy = path + "/copy.db"
                    try await other.node.backup(database: "two", to: copy)
                    #expect(try PlainSQLite.rows(in: copy, query) == ["two"])
                    try await other.node.backup(database: "one", to: copy)
                    #expect(try PlainSQLite.rows(in: copy, query) == ["new"])
                }
            }
            let late = try await Tool.run(["import", "--data-dir", path + "/node", "three", path + "/one.db"])
            #expect(late.status == 1 && late.errors.contains("already in use; import into a new one"))
        }
    }

    @Test func reportsStartErrors() async throws {
        try await withTemporaryDirectoryAsync { path in
            let open = try await Tool.run(["node", "--address", "0.0.0.0:0", "--data-dir", path + "/node"])
            #expect(open.status == 1)
            #expect(open.errors.hasPrefix("dqlite: 0.0.0.0:0 can be reached from other machines"))
            #expect(open.errors.split(separator: "\n").count == 1)
            let bad = try await Tool.run(["node", "--address", "127.0.0.1:0", "--data-dir", path + "/a/b/c"])
            #expect(bad.status == 1)
            #expect(bad.errors.hasPrefix("dqlite: cannot create the directory \(path)/a/b/c"))
        }
    }
}

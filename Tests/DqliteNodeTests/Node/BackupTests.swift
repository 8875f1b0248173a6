import DqliteClient
import DqliteFraming
import DqliteProtocol
import Foundation
import NIOCore
import NIOPosix
import NodeProcess
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Tests `dqlite backup` and ``DqliteNode/backup(database:to:)``.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct BackupTests {
    /// Runs a node with 2000 rows in the database "test". It advertises an address at which nothing listens.
    private static func withShop(_ body: @escaping @Sendable (RunningNode, String) async throws -> Void) async throws {
        try await withTemporaryDirectoryAsync { path in
            mkdir(path + "/backups", 0o700)
            try await withNode(in: path + "/node") {
                $0.advertisedAddress = .hostname("127.0.0.1", port: LoopbackPort.unassigned())
            } _: { node in
                _ = try await node.opened {
                    try await $0.exec(
                        """
                        CREATE TABLE t (a);
                        WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 2000)
                        INSERT INTO t SELECT printf('%d owes 100 %.80c', x, '.') FROM c
                        """)
                }
                try await body(node, path + "/backups")
            }
        }
    }

    private static func backup(
        from address: DqliteAddress, to file: String, _ options: [String] = []
    ) async throws -> ChildProcess.Ended {
        try await Tool.run(["backup", "--members", "\(address)", "test", file] + options)
    }

    @Test func commandsUseTheAddressThatReachesTheLeader() async throws {
        try await Self.withShop { node, path in
            let rows = try await Tool.run(["sql", "--members", "\(node.address)", "test", "SELECT count(*) n FROM t"])
            #expect(rows.output == "n\n2000\n" && rows.errors == "")
            let saved = try await Self.backup(from: node.address, to: path + "/b.db")
            #expect(saved.status == 0 && saved.output == "" && saved.errors == "")
            #expect(try FileManager.default.contentsOfDirectory(atPath: path) == ["b.db"])
            #expect(try PlainSQLite.rows(in: path + "/b.db", "SELECT count(*) FROM t") == ["2000"])
        }
    }

    @Test func followerIsNotTakenForTheLeader() async throws {
        try await withNode { leader in
            try await withNode {
                $0.start = .join([leader.address])
            } _: { follower in
                let sql = "CREATE TABLE t (a); SELECT count(*) n FROM t"
                let ended = try await Tool.run(["sql", "--members", "\(follower.address)", "test", sql])
                #expect(ended.output == "n\n0\n" && ended.errors == "")
            }
        }
    }

    @Test func damagedPageDoesNotReplaceABackup() async throws {
        try await Self.withShop { node, path in
            try await node.node.backup(database: "test", to: path + "/b.db")
            let before = try RecordedCluster.files(in: path)
            try await withRelay(to: node.address, dump: { $1 / 4096 == 10 ? 0 : $0 }) { relay in
                let ended = try await Self.backup(from: relay, to: path + "/b.db")
                #expect(ended.status == 1 && ended.errors.contains("the database is damaged"))
            }
            #expect(try RecordedCluster.files(in: path) == before)
        }
    }

    @Test func staleIndexIsNamedWithItsRepair() async throws {
        try await Self.withShop { node, path in
            _ = try await node.opened { try await $0.exec("CREATE INDEX i ON t (a) WHERE a LIKE 'a%'") }
            // With this setting, SQLite omits the row from the index.
            try await node.opened {
                try await $0.exec("PRAGMA case_sensitive_like = ON")
                try await $0.exec("INSERT INTO t VALUES ('Ada')")
            }
            let ended = try await Self.backup(from: node.address, to: path + "/b.db")
            #expect(ended.status == 0 && ended.errors.contains("the index \"i\"") && ended.errors.contains("REINDEX"))
            try await TestServer.protobufEncoding.client(of: node.address) { client in
                let error = await #expect(throws: DqliteError.self) {
                    try await client.execute("DELETE FROM t WHERE a = 'Ada'")
                }
                #expect(error?.message?.contains("run REINDEX") == true)
            }
            _ = try await node.opened { try await $0.exec("REINDEX") }
            try await node.node.backup(database: "test", to: path + "/b.db")
            #expect(try PlainSQLite.rows(in: path + "/b.db", "PRAGMA integrity_check") == ["ok"])
        }
    }

    @Test func stalledCopyFailsAndLeavesNothing() async throws {
        try await Self.withShop { node, path in
            try await withRelay(to: node.address, dump: { $1 < 50_000 ? $0 : nil }) { relay in
                let ended = try await Self.backup(from: relay, to: path + "/b.db", ["--stall-timeout", "500ms"])
                #expect(ended.status == 1 && ended.errors.contains("has made no progress"))
                #expect(try FileManager.default.contentsOfDirectory(atPath: path) == [])
                for signal in [SIGINT, SIGTERM] {
                    let process = try Tool.start(
                        ["backup", "--members", "\(relay)", "test", path + "/b.db", "--stall-timeout", "1h"])
                    defer { process.kill() }
                    try await RecordedCluster.wait { access(path + "/b.db.partial", F_OK) == 0 || !process.isRunning }
                    process.signal(signal)
                    try await RecordedCluster.wait { !process.isRunning }
                    #expect(process.status == (128 + signal) << 8)
                    #expect(try FileManager.default.contentsOfDirectory(atPath: path) == [])
                }
            }
            // The node responds to other requests, but never begins to send the copy.
            try await withRelay(to: node.address, dump: { _, _ in nil }) { relay in
                let ended = try await Self.backup(from: relay, to: path + "/b.db", ["--stall-timeout", "500ms"])
                #expect(ended.status == 1 && ended.errors.contains("has made no progress"))
            }
        }
    }

    @Test func backupReplacesOnlyARegularFileWithoutAJournal() async throws {
        try await Self.withShop { node, path in
            let old = "PRAGMA journal_mode = WAL; CREATE TABLE old (a)"
            try PlainSQLite.rows(in: path + "/wal.db", old, keepsWAL: true)
            try Data("a journal".utf8).write(to: URL(filePath: path + "/journal.db-journal"))
            symlink("wal.db", path + "/link")
            symlink("wal.db", path + "/linked.db.partial")
            symlink("nothing", path + "/dangling")
            mkdir(path + "/folder", 0o700)
            let before = try RecordedCluster.files(in: path)
            mkfifo(path + "/pipe", 0o600)
            let causes = [
                "wal.db": "wal.db-wal", "journal.db": "journal.db-journal", "link": "a symbolic link",
                "linked.db": "a symbolic link", "dangling": "a symbolic link", "folder": "a directory",
                "pipe": "a pipe",
            ]
            for (name, cause) in causes {
                let ended = try await Self.backup(from: node.address, to: path + "/" + name)
                #expect(ended.status == 1 && ended.errors.contains(cause), "\(name)")
                let error = await #expect(throws: DqliteNodeError.self) {
                    try await node.node.backup(database: "test", to: path + "/" + name)
                }
                #expect(error?.code == .backup)
            }
            try #require(unlink(path + "/pipe") == 0)
            #expect(try RecordedCluster.files(in: path) == before)
            #expect(try await Self.backup(from: node.address, to: "-").errors.contains("standard output"))

            // Reading a backup leaves an empty WAL, which must not prevent the next one.
            for _ in 0..<2 {
                try await node.node.backup(database: "test", to: path + "/b.db")
                #expect(try PlainSQLite.rows(in: path + "/b.db", "SELECT count(*) FROM t", keepsWAL: true) == ["2000"])
                #expect(access(path + "/b.db-wal", F_OK) == 0)
            }
        }
    }

    #if os(Linux)
        @Test(.realTime("a node of C dqlite"), TestServer.needsCDqlite)
        func errorNamesANodeOfCDqlite() async throws {
            try await withTemporaryDirectoryAsync { path in
                try await TestServer.cDqlite.run(in: path) { address in
                    let closed = "127.0.0.1:\(LoopbackPort.unassigned())"
                    async let sql = Tool.run(["sql", "--members", "\(address),\(closed)", "test", "SELECT 1"])
                    let results = [try await Self.backup(from: address, to: path + "/b.db"), try await sql]
                    for ended in results {
                        #expect(ended.status == 1 && ended.errors.contains("\(address) is a node of C dqlite"))
                    }
                    #expect(results[1].errors.contains("\(closed) accepts no connection"))
                }
            }
        }
    #endif
}

/// Forwards a free port to a node while `body` runs.
///
/// - Parameter dump: Receives each byte of a response in the dqlite encoding and its offset. Returns the byte to send
///   instead, or `nil` to drop it.
private func withRelay(
    to node: DqliteAddress, dump: @escaping @Sendable (UInt8, Int) -> UInt8?,
    _ body: (DqliteAddress) async throws -> Void
) async throws {
    typealias Connection = NIOAsyncChannel<ByteBuffer, ByteBuffer>
    let wrap: @Sendable (any Channel) -> EventLoopFuture<Connection> = { channel in
        channel.eventLoop.makeCompletedFuture { try Connection(copyingFrom: channel) }
    }
    @Sendable func relay(_ client: Connection) async throws {
        try await client.executeThenClose { requests, toClient in
            var requests = requests.makeAsyncIterator()
            guard let first = try await requests.next() else { return }
            // Skip the preface, and the length of the first envelope.
            let envelope = first.getSlice(at: first.readerIndex + 9, length: first.readableBytes - 9)
            let isDump = if case .dump? = try? envelope?.protobufMessage(Request.self).body { true } else { false }
            let server = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                .connect(host: node.host!, port: node.port!, channelInitializer: wrap)
            try await server.executeThenClose { responses, toServer in
                try await withThrowingTaskGroup(of: Void.self) { group in
                    group.addTask {
                        var offset = 0
                        for try await bytes in responses {
                            let changed = bytes.readableBytesView.enumerated().compactMap {
                                isDump ? dump($1, offset + $0) : $1
                            }
                            offset += bytes.readableBytes
                            try await toClient.write(ByteBuffer(bytes: changed))
                        }
                    }
                    defer { group.cancelAll() }
                    try await toServer.write(first)
                    while let bytes = try await requests.next() { try await toServer.write(bytes) }
                }
            }
        }
    }
    let listener = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
        .bind(host: "127.0.0.1", port: 0, childChannelInitializer: wrap)
    try await withThrowingTaskGroup(of: Void.self) { group in
        group.addTask {
            try await withThrowingDiscardingTaskGroup { relays in
                try await listener.executeThenClose { clients in
                    for try await client in clients { relays.addTask { try? await relay(client) } }
                }
            }
        }
        defer { group.cancelAll() }
        try await body(.hostname("127.0.0.1", port: try #require(listener.channel.localAddress?.port)))
    }
}

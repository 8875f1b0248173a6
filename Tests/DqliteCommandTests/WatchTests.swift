import Foundation
import NodeProcess
import TestSupport
import TestTraits
import Testing

/// Runs `dqlite sql --watch` with its output in a pipe.
@Suite(.exclusive, .serialized, .timeLimit(.minutes(5)))
struct WatchTests {
    private static let query = "SELECT * FROM t ORDER BY a; -- All rows"

    @Test(arguments: [
        ("tsv", "a\tb\n\n", "a\tb\n1\tx\n2\tNULL\n\n"),
        ("csv", "a,b\n\n", "a,b\n1,x\n2,\n\n"),
        ("table", "a  b\n-  -\n\n", "a  b\n-  ----\n1  x\n2  NULL\n\n"),
        ("json", "[]\n", #"[{"a":1,"b":"x"},{"a":2,"b":null}]"# + "\n"),
    ])
    func printsEachNewResult(format: String, empty: String, filled: String) async throws {
        try await Node.with { node in
            #expect(try await node.sql("CREATE TABLE t (a, b); CREATE TABLE other (a)") == Node.Ended())
            let watch = try Watch(node, "--format", format, Self.query)
            try await watch.expect(empty)
            let insert = "INSERT INTO other VALUES (1); INSERT INTO t VALUES (1, 'x'), (2, NULL)"
            #expect(try await node.sql(insert) == Node.Ended())
            try await watch.expect(filled)
            #expect(try await node.sql("DELETE FROM t") == Node.Ended())
            try await watch.expect(empty)
            watch.interrupt()
            #expect(try await watch.end() == Node.Ended(status: 128 + SIGINT))
        }
    }

    @Test func endsWhenPipeIsClosed() async throws {
        try await Node.with { node in
            let watch = try Watch(node, "SELECT 1 AS a")
            try await watch.expect("a\n1\n\n")
            try watch.closePipe()
            #expect(try await watch.end() == Node.Ended())
        }
    }

    @Test func rejectsAnythingButOneQuery() async throws {
        try await Node.with { node in
            #expect(try await node.sql("CREATE TABLE t (a); INSERT INTO t VALUES (1)") == Node.Ended())
            let rejected = [
                ("DELETE FROM t RETURNING a", "only reads"), ("WITH c AS (SELECT 1) DELETE FROM t", "only reads"),
                ("PRAGMA user_version = 7", "only reads"), (".tables", "only reads"),
                ("SELECT 1; DELETE FROM t", "has 2 statements"), ("-- Nothing", "has 0 statements"),
                ("SELECT * FROM missing", "no such table: missing"),
            ]
            for (sql, cause) in rejected {
                let ended = try await Watch(node, "--", sql).end()
                #expect(ended.status == 1 && ended.errors.contains(cause), "\(sql): \(ended)")
            }
            #expect(try await Watch(node).end().errors.contains("--watch needs a query after"))
            #expect(try await node.sql("SELECT a FROM t; PRAGMA user_version").output == "a\n1\nuser_version\n0\n")
        }
    }

    @Test func continuesWithNewLeaderAndReportsLostCluster() async throws {
        let folder = FileManager.default.temporaryDirectory.appending(path: "dqlite-watch-\(UUID())")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        let addresses = (0..<3).map { _ in "127.0.0.1:\(LoopbackPort.unassigned())" }
        let cluster = Node(folder: folder.path, address: addresses.joined(separator: ","))
        var servers: [String: ChildProcess] = [:]
        defer { for server in servers.values { server.kill() } }
        for (index, address) in addresses.enumerated() {
            let data = "\(folder.path)/\(index)"
            servers[address] = try ChildProcess(
                [Node.program, "node", "--members", cluster.address, "--address", address, "--data-dir", data])
        }
        let status = [Node.program, "status", "--members", cluster.address]
        var report = ""
        while report.components(separatedBy: " voter ").count != 3 || !report.contains(" leader ") {
            try await Task.sleep(for: .seconds(1))
            let ended = try await cluster.run(status)
            if ended.status == 0 { report = ended.output }
        }

        #expect(try await cluster.sql("CREATE TABLE t (a)") == Node.Ended())
        let watch = try Watch(cluster, Self.query)
        try await watch.expect("a\n\n")
        let leader = try #require(try await cluster.run(status).output.firstMatch(of: /(127\S+) +leader/))
        try #require(servers[String(leader.1)]).kill()
        #expect(try await cluster.sql("INSERT INTO t VALUES (1)") == Node.Ended())
        try await watch.expect("a\n1\n\n")

        for server in servers.values { server.kill() }
        let ended = try await watch.end()
        #expect(ended.status == 1 && ended.errors.contains("\(addresses[0]) accepts no connection"), "\(ended)")
    }
}

/// A running `dqlite sql --watch`.
private final class Watch {
    private let child: ChildProcess
    private let pipe: FileHandle

    init(_ node: Node, _ arguments: String...) throws {
        // Unlike `pipe`, `open` can set O_CLOEXEC atomically, so that the processes of other tests inherit no end.
        let path = node.folder + "/\(UUID())"
        try #require(mkfifo(path, 0o600) == 0)
        self.pipe = FileHandle(fileDescriptor: open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC), closeOnDealloc: true)
        self.child = try ChildProcess(node.command() + ["--watch"] + arguments, output: path)
    }

    deinit { self.child.kill() }

    /// Reads output until it has the expected length, differs, or ends.
    func expect(_ expected: String, sourceLocation: SourceLocation = #_sourceLocation) async throws {
        var bytes: [UInt8] = []
        while bytes.count < expected.utf8.count, expected.utf8.starts(with: bytes) {
            var byte: UInt8 = 0
            let count = read(self.pipe.fileDescriptor, &byte, 1)
            if count == 0 { break }
            if count == 1 { bytes.append(byte) } else { try await Task.sleep(for: .milliseconds(5)) }
        }
        let errors = self.child.errors
        try #require(String(decoding: bytes, as: UTF8.self) == expected, "\(errors)", sourceLocation: sourceLocation)
    }

    func interrupt() { self.child.signal(SIGINT) }

    func closePipe() throws { try self.pipe.close() }

    /// Waits until the command has ended, and returns its status and its errors.
    func end() async throws -> Node.Ended {
        // A released pipe would end the command.
        defer { withExtendedLifetime(self.pipe) {} }
        while self.child.isRunning { try await Task.sleep(for: .milliseconds(5)) }
        return Node.Ended(status: shellStatus(self.child.status!), errors: self.child.errors)
    }
}

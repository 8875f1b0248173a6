import Foundation
import NodeProcess
import TestSupport
import Testing

/// Runs `dqlite sql --watch` with its output in a pipe.
@Suite(.serialized, .timeLimit(.minutes(5)))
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
        var servers: [String: Child] = [:]
        for (index, address) in addresses.enumerated() {
            let data = "\(folder.path)/\(index)"
            servers[address] = try Child(
                [Node.program, "node", "--members", cluster.address, "--address", address, "--data-dir", data],
                errors: data + ".log")
        }
        defer { servers = [:] }
        let status = [Node.program, "status", "--members", cluster.address]
        var report = ""
        while report.components(separatedBy: " voter ").count != 3 || !report.contains(" leader ") {
            try Task.checkCancellation()
            let ended = try await cluster.run(status)
            if ended.status == 0 { report = ended.output }
        }

        #expect(try await cluster.sql("CREATE TABLE t (a)") == Node.Ended())
        let watch = try Watch(cluster, Self.query)
        try await watch.expect("a\n\n")
        let leader = try #require(try await cluster.run(status).output.firstMatch(of: /(127\S+) +leader/))
        try #require(servers.removeValue(forKey: String(leader.1)) != nil)
        #expect(try await cluster.sql("INSERT INTO t VALUES (1)") == Node.Ended())
        try await watch.expect("a\n1\n\n")

        servers = [:]
        let ended = try await watch.end()
        #expect(ended.status == 1 && ended.errors.contains("\(addresses[0]) accepts no connection"), "\(ended)")
    }
}

/// A process that is killed when this object is released.
private final class Child {
    private(set) var id: pid_t?

    /// - Parameter output: The descriptor for standard output, or `nil` to write it to the file `errors`.
    init(_ command: [String], output: CInt? = nil, errors: String) throws {
        self.id = try spawnProcess(command[0], Array(command.dropFirst())) { actions in
            posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0)
            posix_spawn_file_actions_addopen(&actions, 2, errors, O_WRONLY | O_CREAT | O_TRUNC, 0o600)
            posix_spawn_file_actions_adddup2(&actions, output ?? 2, 1)
        }
    }

    deinit {
        if let id = self.id, kill(id, SIGKILL) == 0 { waitpid(id, nil, 0) }
    }

    /// Waits until the process has ended, and returns its exit status.
    func wait() async throws -> CInt {
        let id = try #require(self.id)
        var status: CInt = 0
        while waitpid(id, &status, WNOHANG) != id { try await Task.sleep(for: .milliseconds(5)) }
        self.id = nil
        return Node.exitStatus(status)
    }
}

/// A running `dqlite sql --watch`.
private struct Watch {
    private let child: Child
    private let pipe: FileHandle
    private let errors: String

    init(_ node: Node, _ arguments: String...) throws {
        // Unlike `pipe`, `open` can set O_CLOEXEC atomically, so that the processes of other tests inherit no end.
        let path = node.folder + "/\(UUID())"
        try #require(mkfifo(path, 0o600) == 0)
        self.pipe = FileHandle(fileDescriptor: open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC), closeOnDealloc: true)
        let output = open(path, O_WRONLY | O_CLOEXEC)
        defer { close(output) }
        self.errors = path + ".errors"
        self.child = try Child(node.command() + ["--watch"] + arguments, output: output, errors: self.errors)
    }

    /// Reads output until it has the expected length, differs, or ends.
    func expect(_ expected: String, sourceLocation: SourceLocation = #_sourceLocation) async throws {
        var bytes: [UInt8] = []
        while bytes.count < expected.utf8.count, expected.utf8.starts(with: bytes) {
            var byte: UInt8 = 0
            let count = read(self.pipe.fileDescriptor, &byte, 1)
            if count == 0 { break }
            if count == 1 { bytes.append(byte) } else { try await Task.sleep(for: .milliseconds(5)) }
        }
        let errors = try String(contentsOfFile: self.errors, encoding: .utf8)
        try #require(String(decoding: bytes, as: UTF8.self) == expected, "\(errors)", sourceLocation: sourceLocation)
    }

    func interrupt() { if let id = self.child.id { kill(id, SIGINT) } }

    func closePipe() throws { try self.pipe.close() }

    /// Waits until the command has ended, and returns its status and its errors.
    func end() async throws -> Node.Ended {
        // A released pipe would end the command.
        defer { withExtendedLifetime(self.pipe) {} }
        let status = try await self.child.wait()
        return Node.Ended(status: status, errors: try String(contentsOfFile: self.errors, encoding: .utf8))
    }
}

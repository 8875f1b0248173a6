import Foundation
import NIOCore
import NIOPosix
import NodeProcess
import TestSupport
import Testing

/// Runs commands as the manual prints them, with real processes.
///
/// Machine N of the manual, `10.0.0.N:9001`, becomes a port on the loopback interface and a directory.
final class PrintedCluster {
    typealias Ended = ChildProcess.Ended

    static let root = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "../../..").standardized
    static let three = "10.0.0.1:9001,10.0.0.2:9001,10.0.0.3:9001"

    let path: String
    /// Environment variables for the nodes.
    var variables = ["DQLITE_LOG_SEGMENT_SIZE": "1MiB"]
    private let ports = (0..<10).map { _ in LoopbackPort.unassigned() }
    private let httpPorts = (0..<10).map { _ in LoopbackPort.unassigned() }
    private var nodes: [Int: ChildProcess] = [:]

    private init(path: String) { self.path = path }

    static func with(_ body: (PrintedCluster) async throws -> Void) async throws {
        try await withTemporaryDirectoryAsync { path in
            try "0123456789abcdef0123456789abcdef\n".write(toFile: path + "/secret", atomically: true, encoding: .utf8)
            try "DQLITE_SECRET_FILE=secret\n".write(toFile: path + "/settings", atomically: true, encoding: .utf8)
            let cluster = PrintedCluster(path: path)
            defer { for machine in cluster.nodes.keys { cluster.stop(machine, with: SIGKILL) } }
            try await body(cluster)
        }
    }

    func address(_ machine: Int) -> String { "127.0.0.1:\(self.ports[machine])" }
    func httpPort(_ machine: Int) -> Int { self.httpPorts[machine] }
    func directory(_ machine: Int) -> String { "\(self.path)/data\(machine)" }

    private func process(
        _ command: String, on machine: Int, log: String? = nil, variables: [String: String] = [:]
    ) throws -> ChildProcess {
        var command = command.replacing(/\/var\/lib\/\w+|\bDIR\b/, with: self.directory(machine))
            .replacing("/etc/dqlite", with: self.path)
        for machine in 1..<10 { command = command.replacing("10.0.0.\(machine):9001", with: self.address(machine)) }
        var environment = Tool.environment.merging(variables) { $1 }
        environment["PATH"] = Tool.url.deletingLastPathComponent().path + ":" + (environment["PATH"] ?? "")
        return try ChildProcess(
            ["/bin/sh", "-c", "cd \"$0\"; " + command, self.path], output: log.map { "\(self.path)/\($0).output" },
            errors: log.map { "\(self.path)/\($0).errors" }, environment: environment)
    }

    private func text(of file: String) -> String {
        String(decoding: FileManager.default.contents(atPath: "\(self.path)/\(file)") ?? Data(), as: UTF8.self)
    }

    /// Starts a command that runs until it is stopped.
    func start(_ machine: Int, _ command: String) throws {
        let variables = self.variables.merging(["DQLITE_HTTP": "127.0.0.1:\(self.httpPort(machine))"]) { $1 }
        self.nodes[machine] = try self.process(
            "exec " + command, on: machine, log: "node\(machine)", variables: variables)
    }

    /// Starts nodes with the command of "Start a cluster".
    func start(_ machines: Int..., members: String = PrintedCluster.three) throws {
        try self.startMembers(machines, members)
    }

    func startMembers(_ machines: [Int], _ members: String = PrintedCluster.three, options: String = "") throws {
        let printed = """
            dqlite node --address 10.0.0.1:9001 --members 10.0.0.1:9001,10.0.0.2:9001,10.0.0.3:9001 \
            --data-dir /var/lib/dqlite --settings-file /etc/dqlite/settings
            """
        for machine in machines {
            let command = printed.replacing("--address 10.0.0.1", with: "--address 10.0.0.\(machine)")
            try self.start(machine, command.replacing(Self.three, with: members) + " " + options)
        }
    }

    func signal(_ machine: Int, _ number: Int32) {
        self.nodes[machine]?.signal(number)
    }

    func stop(_ machines: Int..., with signal: Int32 = SIGTERM) {
        for machine in machines { self.signal(machine, signal) }
        for machine in machines { _ = self.nodes.removeValue(forKey: machine)?.blockUntilEnd() }
    }

    func log(_ machine: Int) -> String { self.text(of: "node\(machine).errors") }
    func output(_ machine: Int) -> String { self.text(of: "node\(machine).output") }
    func hasLogged(_ text: String) -> Bool { (1..<10).contains { self.log($0).contains(text) } }

    /// Runs a command, which may fail.
    func attempt(_ command: String, on machine: Int = 1) async throws -> Ended {
        try await self.process(command, on: machine).end()
    }

    /// Runs a command that must succeed, and returns its output.
    @discardableResult
    func run(_ command: String, on machine: Int = 1) async throws -> String {
        let ended = try await self.attempt(command, on: machine)
        try #require(ended.status == 0, "\(command): \(ended.output)\(ended.errors)")
        return ended.output
    }

    /// The addresses of the running nodes.
    var running: String { self.nodes.keys.sorted().filter { $0 > 0 }.map(self.address).joined(separator: ",") }

    @discardableResult
    func sql(_ sql: String) async throws -> String {
        try await self.run("dqlite sql --members \(self.running) bookmarks \"\(sql)\"")
    }

    /// Waits until the cluster is healthy, and creates a table with two rows.
    func fill() async throws {
        try await self.waitUntilHealthy()
        try await self.sql("CREATE TABLE bookmark (id, url); INSERT INTO bookmark VALUES (1, 'a'), (2, 'b')")
    }

    /// Checks that the cluster has the rows of ``fill()``, and accepts writes.
    func checkData(sourceLocation: SourceLocation = #_sourceLocation) async throws {
        try await self.sql("UPDATE bookmark SET id = id + 10; UPDATE bookmark SET id = id - 10")
        let rows = try await self.sql("SELECT id, url FROM bookmark")
        #expect(rows.hasSuffix("1\ta\n2\tb\n"), sourceLocation: sourceLocation)
    }

    /// The output of `dqlite status --format json`.
    struct Status: Decodable {
        struct Member: Decodable {
            var id, address, role, health: String
            var leader, automatic: Bool
            var version, problem: String?
            var lag: Int?
        }

        var healthy = false
        var summary = ""
        var members: [Member] = []

        var voters: Set<String> { Set(self.members.filter { $0.role == "voter" }.map(\.address)) }
    }

    func status() async throws -> Status {
        let ended = try await self.attempt("dqlite status --format json --members \(self.running)")
        let status = try JSONDecoder().decode(Status.self, from: Data(ended.output.utf8))
        #expect((ended.status == 0) == status.healthy)
        return status
    }

    /// Waits until the cluster is healthy, and these machines are its voters.
    func waitUntilHealthy(voters: [Int] = [1, 2, 3]) async throws {
        let expected = Set(voters.map(self.address))
        try await self.wait {
            let status = try await self.status()
            return status.healthy && status.voters == expected
        }
    }

    func wait(
        sourceLocation: SourceLocation = #_sourceLocation, until condition: () async throws -> Bool
    ) async throws {
        let end = ContinuousClock.now + .seconds(60)
        while try await !condition() {
            if ContinuousClock.now > end {
                let state = "\(try await self.status())\n" + (1..<10).map(self.log).joined()
                try #require(Bool(false), "\(state)", sourceLocation: sourceLocation)
            }
            try await Task.sleep(for: .milliseconds(100))
        }
    }

    func connectToHTTP(of machine: Int) async throws -> NIOAsyncChannel<ByteBuffer, ByteBuffer> {
        try await Self.connect(to: self.httpPort(machine))
    }

    private static func connect(to port: Int) async throws -> NIOAsyncChannel<ByteBuffer, ByteBuffer> {
        try await ClientBootstrap(group: .singletonMultiThreadedEventLoopGroup)
            .connect(host: "127.0.0.1", port: port) { channel in
                channel.eventLoop.makeCompletedFuture { try NIOAsyncChannel(copyingFrom: channel) }
            }
    }

    /// Sends a line to the HTTP port of a node, and returns all that it responds, which is nothing if it is not
    /// running.
    func http(_ machine: Int, _ request: String) async throws -> String {
        try await Self.http(port: self.httpPort(machine), request)
    }

    static func http(port: Int, _ request: String) async throws -> String {
        try await (try? self.connect(to: port))?.executeThenClose { inbound, outbound in
            try await outbound.write(ByteBuffer(string: request + "\r\n\r\n"))
            var bytes: [UInt8] = []
            for try await part in inbound { bytes += part.readableBytesView.filter { $0 != 13 } }
            return String(decoding: bytes, as: UTF8.self)
        } ?? ""
    }
}

import DqliteNode
import Foundation
import NodeProcess
import TestSupport
import Testing

/// The program `dqlite` from the same build as the tests.
enum Tool {
    static let url = BuiltProgram.url("dqlite")

    /// The variables of the tests, without those that the program would read.
    static var environment: [String: String] {
        ProcessInfo.processInfo.environment.filter { !$0.key.hasPrefix("DQLITE_") }
    }

    /// - Parameters:
    ///   - descriptors: The maximum number of open file descriptors, or `nil` to keep the current limit.
    ///   - input: The file for standard input.
    ///   - variables: Environment variables in addition to those of the tests.
    static func start(
        _ arguments: [String], descriptors: Int? = nil, input: String = "/dev/null", variables: [String: String] = [:]
    ) throws -> ChildProcess {
        let limit = descriptors.map { ["/bin/sh", "-c", "ulimit -n \($0); exec \"$0\" \"$@\""] } ?? []
        return try ChildProcess(
            limit + [self.url.path] + arguments, input: input, environment: self.environment.merging(variables) { $1 })
    }

    /// Runs the program until it exits.
    static func run(_ arguments: [String], input: String = "/dev/null") async throws -> ChildProcess.Ended {
        try await self.start(arguments, input: input).end()
    }

    /// Runs a node in its own process while `body` runs.
    static func withNode(_ body: (ChildProcess) async throws -> Void) async throws {
        try await withTemporaryDirectoryAsync { path in try await self.withNode(in: path) { try await body($0) } }
    }

    /// Runs a node with a data directory in `path`. See ``start(_:descriptors:input:variables:)``.
    static func withNode(
        in path: String, _ arguments: [String] = [], descriptors: Int? = nil,
        _ body: (ChildProcess) async throws -> Void
    ) async throws {
        let node = ChildProcess.nodeArguments(in: path + "/node")
        let process = try self.start(node + arguments, descriptors: descriptors)
        defer { process.kill() }
        try #require(try await process.ready().readyLine == "READY id=1 pid=\(process.id) address=\(process.address)")
        try await body(process)
        try await process.stop()
    }
}

extension ChildProcess {
    /// The address of a ready node.
    var address: DqliteAddress { DqliteAddress("127.0.0.1:\(self.port)")! }

    /// Returns the size of the process's resident memory, in bytes.
    func residentSize() throws -> Int {
        let fields = try String(contentsOfFile: "/proc/\(self.id)/statm", encoding: .utf8).split(separator: " ")
        return try #require(Int(fields[1])) * Int(sysconf(Int32(_SC_PAGESIZE)))
    }
}

import DqliteNode
import Foundation
import TestSupport
import Testing

/// The program `dqlite` from the same build as the tests.
enum Tool {
    static let url = BuiltProgram.url("dqlite")

    /// - Parameters:
    ///   - descriptors: The maximum number of open file descriptors, or `nil` to keep the current limit.
    ///   - input: The standard input, or `nil` to use that of the tests.
    ///   - variables: Environment variables in addition to those of the tests.
    static func start(
        _ arguments: [String], descriptors: Int? = nil, input: FileHandle? = nil, variables: [String: String] = [:]
    ) throws -> (process: Process, output: Pipe, errors: Pipe) {
        let process = Process()
        process.executableURL = self.url
        process.arguments = arguments
        let inherited = ProcessInfo.processInfo.environment.filter { !$0.key.hasPrefix("DQLITE_") }
        process.environment = inherited.merging(variables) { $1 }
        if let descriptors {
            process.executableURL = URL(fileURLWithPath: "/bin/sh")
            process.arguments =
                ["-c", "ulimit -n \(descriptors); exec \"$0\" \"$@\"", self.url.path] + arguments
        }
        if let input { process.standardInput = input }
        let output = Pipe()
        let errors = Pipe()
        process.standardOutput = output
        process.standardError = errors
        try process.run()
        return (process, output, errors)
    }

    /// Runs the program until it exits.
    static func result(of arguments: [String]) throws -> (status: Int32, output: String, errors: String) {
        let (process, output, errors) = try self.start(arguments)
        let texts = [output, errors].map {
            String(decoding: $0.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
        }
        process.waitUntilExit()
        return (process.terminationStatus, texts[0], texts[1])
    }

    /// Returns the line that the program prints when the node is ready.
    static func readyLine(_ output: Pipe) -> String {
        var line = Data()
        while !line.contains(UInt8(ascii: "\n")) {
            let data = output.fileHandleForReading.availableData
            guard !data.isEmpty else { break }
            line += data
        }
        return String(decoding: line, as: UTF8.self)
    }

    /// Runs a node in its own process while `body` runs.
    static func withNode(_ body: (NodeProcess) async throws -> Void) async throws {
        try await withTemporaryDirectoryAsync { path in try await self.withNode(in: path) { try await body($0) } }
    }

    /// Runs a node with a data directory in `path`. See ``start(_:descriptors:)``.
    static func withNode(
        in path: String, _ arguments: [String] = [], descriptors: Int? = nil,
        _ body: (NodeProcess) async throws -> Void
    ) async throws {
        let node = ["node", "--id", "1", "--address", "127.0.0.1:0", "--data-dir", path + "/node"]
        let (process, output, _) = try self.start(node + arguments, descriptors: descriptors)
        defer {
            process.terminate()
            process.waitUntilExit()
        }
        let prefix = "READY id=1 pid=\(process.processIdentifier) address="
        let line = self.readyLine(output)
        try #require(line.hasPrefix(prefix))
        let address = try #require(DqliteAddress(String(line.dropFirst(prefix.count).dropLast())))
        try await body(NodeProcess(pid: process.processIdentifier, address: address))
    }
}

/// A node in its own process.
struct NodeProcess {
    let pid: Int32
    let address: DqliteAddress

    /// Returns the size of the process's resident memory, in bytes.
    func residentSize() throws -> Int {
        let fields = try String(contentsOfFile: "/proc/\(self.pid)/statm", encoding: .utf8).split(separator: " ")
        return try #require(Int(fields[1])) * Int(sysconf(Int32(_SC_PAGESIZE)))
    }
}

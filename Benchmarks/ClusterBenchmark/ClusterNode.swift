import BenchmarkSupport
import Foundation
import NodeProcess

/// A node, which may or may not be running.
final class ClusterNode {
    let id: UInt64
    let port: Int
    private let implementation: Implementation
    private let directory: URL
    /// The address of the node that created the cluster, or `nil` if this node did.
    private let first: String?
    private var process: ChildProcess?

    init(_ implementation: Implementation, id: UInt64, port: Int, first: String?, in directory: URL) {
        self.implementation = implementation
        self.id = id
        self.port = port
        self.first = first
        self.directory = directory
    }

    var address: String { "127.0.0.1:\(self.port)" }
    private var name: String { "\(self.implementation.rawValue)-\(self.id)" }
    private var log: URL { self.directory.appending(path: self.name + ".log") }
    var dataDirectory: URL { self.directory.appending(path: self.name) }
    var isRunning: Bool { self.process?.isRunning ?? false }

    func start() async throws {
        self.forget()
        let arguments = self.implementation.arguments(
            id: self.id, address: self.address, directory: self.dataDirectory, first: self.first)
        let process = try ChildProcess([self.implementation.executable.path] + arguments, errors: self.log.path)
        Cleanup.shared.add(process.id)
        self.process = process
        try await process.ready()
    }

    func kill() {
        self.process?.kill()
        self.forget()
    }

    /// Asks the node to stop. Kills it if it is still running after 30 seconds.
    ///
    /// - Returns: `true` if the node stopped cleanly.
    func stop() -> Bool {
        guard let process else { return true }
        defer { self.kill() }
        process.signal(SIGTERM)
        let deadline = ContinuousClock.now + .seconds(30)
        while process.isRunning, ContinuousClock.now < deadline { usleep(1000) }
        return process.status == 0
    }

    private func forget() {
        if let process { Cleanup.shared.remove(process.id) }
        self.process = nil
    }

    /// CPU time of the node's process in seconds, or zero if the node is not running.
    var processorTime: Double {
        self.process.flatMap { ProcessFigures.processorTime(of: $0.id) } ?? 0
    }

    var memory: ProcessFigures.Memory { self.process.flatMap { ProcessFigures.memory(of: $0.id) } ?? .init() }

    func resetHighWaterMark() {
        if let process { ProcessFigures.resetHighWaterMark(of: process.id) }
    }

    /// Returns the last lines that the node wrote to standard error.
    func logTail() -> String {
        let text = (try? String(contentsOf: self.log, encoding: .utf8)) ?? ""
        return text.split(separator: "\n").suffix(5).map { "    " + $0 }.joined(separator: "\n")
    }
}

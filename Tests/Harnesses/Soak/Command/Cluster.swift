import DqliteClient
import Foundation
import NodeProcess
import TestSupport

/// Three nodes in separate processes, on the loopback interface.
struct Cluster: Sendable {
    struct Node: Sendable {
        let name: String
        let address: DqliteAddress
        let dataDirectory: String
        let process: ChildProcess
    }

    let program: String
    let directory: String
    /// The size up to which the log of a node may grow, in bytes.
    let maximumLogSize: Int
    private(set) var nodes: [Node] = []

    /// The directory in which the nodes save their scheduled backups.
    var backupDirectory: String { self.directory + "/backups" }
    var continuousBackup: String { self.directory + "/continuous" }
    /// The retention of the continuous backup, in seconds.
    static let retention = 30

    private static let smallBounds = [
        "--checkpoint-pages", "256", "--checkpoint-idle-limit", "2s", "--soft-memory-limit", "4MiB",
        "--memory-limit", "32MiB", "--maximum-log-size", "128MiB", "--log-segment-size", "4MiB",
    ]
    /// By default, glibc has eight heaps for each processor. Each keeps some memory of its busiest moment, and it takes
    /// minutes until all have had one.
    private static let fewHeaps = "MALLOC_ARENA_MAX=2"

    /// Starts the nodes, and kills those that still run after `body`.
    static func withCluster(
        program: String, in directory: String, smallBounds: Bool, _ body: (Cluster) async throws -> Void
    ) async throws {
        var cluster = Cluster(program: program, directory: directory, maximumLogSize: smallBounds ? 128 << 20 : 1 << 30)
        defer { for node in cluster.nodes { node.process.signal(SIGKILL) } }
        let ports = (0..<3).map { _ in LoopbackPort.unassigned() }
        for (id, port) in zip(1..., ports) {
            let (name, data) = ("node \(id)", "\(directory)/node-\(id)")
            let backups = [
                "--backup-dir", cluster.backupDirectory, "--backup-interval", "20s", "--backup-count", "2",
                "--backup-to", cluster.continuousBackup, "--backup-retention", "\(Self.retention)s",
            ]
            let node = [program] + ChildProcess.nodeArguments(id: id, port: port, members: ports, in: data) + backups
            let command = smallBounds ? [Self.fewHeaps] + node + Self.smallBounds : node
            let process = try ChildProcess(["/usr/bin/env"] + command, named: name, log: data + ".log")
            cluster.nodes.append(
                Node(name: name, address: .hostname("127.0.0.1", port: port), dataDirectory: data, process: process))
        }
        try await body(cluster)
    }

    /// Throws if a node has exited.
    func checkIsRunning() throws {
        for node in self.nodes {
            if let status = node.process.status {
                throw node.process.failure("has exited with \(exitDescription(status))")
            }
        }
    }

    /// Throws as soon as a node exits or the task is canceled.
    func watch() async throws {
        while true {
            try self.checkIsRunning()
            try await Task.sleep(for: .milliseconds(500))
        }
    }

    /// Stops the nodes. Throws if one does not stop cleanly, or has ever reported damage.
    func stop() async throws {
        try self.checkIsRunning()
        try await withThrowingDiscardingTaskGroup { group in
            for node in self.nodes { group.addTask { try await node.process.stop(within: Tally.timeout) } }
        }
        for node in self.nodes {
            if let alarm = DamageAlarms.lines(in: node.process.errors).first {
                throw HarnessFailure("\(node.name) has reported damage: \(alarm)")
            }
        }
    }
}

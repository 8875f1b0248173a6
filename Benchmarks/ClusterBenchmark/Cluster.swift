import BenchmarkSupport
import DqliteClient
import DqliteProtocol
import Foundation
import Logging
import NIOPosix
import TestSupport

/// A cluster of nodes of one implementation. Each node runs in its own process.
final class Cluster {
    let implementation: Implementation
    let nodes: [ClusterNode]
    let requests: NodeRequests
    private let group: MultiThreadedEventLoopGroup
    private let clock = ContinuousClock()

    /// An expected event did not happen in time.
    struct TimedOut: Error { var what: String }

    private init(_ implementation: Implementation, nodes: [ClusterNode], group: MultiThreadedEventLoopGroup) {
        self.implementation = implementation
        self.nodes = nodes
        self.group = group
        self.requests = NodeRequests(group: group)
    }

    /// Starts a cluster whose nodes are all voters.
    static func start(
        _ implementation: Implementation, nodes count: Int, in directory: URL, group: MultiThreadedEventLoopGroup
    ) async throws -> Cluster {
        if implementation == .encrypted {
            let folder = directory.appending(path: "tls").path(percentEncoded: false)
            try Process.run(implementation.executable, arguments: ["certificates", folder, "--nodes", "127.0.0.1"])
                .waitUntilExit()
        }
        let ports = (0..<count).map { _ in LoopbackPort.unassigned() }
        let first = "127.0.0.1:\(ports[0])"
        let nodes = ports.enumerated().map { index, port in
            ClusterNode(
                implementation, id: UInt64(index + 1), port: port, first: index == 0 ? nil : first, in: directory)
        }
        let cluster = Cluster(implementation, nodes: nodes, group: group)
        do {
            for node in nodes {
                try await node.start()
                let leader = try await cluster.leader()
                guard node.id != 1, !implementation.joinsAutomatically else { continue }
                try await cluster.requests.add(id: node.id, address: node.address, through: leader.port)
                try await cluster.requests.promote(id: node.id, through: leader.port)
            }
            try await cluster.waitForVoters()
        } catch {
            for node in nodes where node.id != 1 || !node.isRunning {
                printLine("node \(node.id) of \(implementation.rawValue):\n\(node.logTail())")
            }
            cluster.stop()
            throw error
        }
        return cluster
    }

    func stop() {
        // The first node is usually the leader. Stop it last, so that the other nodes do not elect a new leader.
        for node in self.nodes.reversed() where !node.stop() {
            printLine("  node \(node.id) of \(self.implementation.rawValue) did not stop cleanly:\n\(node.logTail())")
        }
    }

    // MARK: Leader

    /// Returns the leader. Waits until there is one.
    func leader() async throws -> ClusterNode {
        let end = self.clock.now + .seconds(60)
        while self.clock.now < end {
            if let port = await self.requests.leader(among: self.nodes.filter(\.isRunning).map(\.port)) {
                return self.nodes.first { $0.port == port }!
            }
            try await Task.sleep(for: .milliseconds(20))
        }
        throw TimedOut(what: "\(self.implementation.rawValue) has no leader")
    }

    /// Waits until all nodes are voters and know the leader.
    func waitForVoters() async throws {
        let end = self.clock.now + .seconds(60)
        while self.clock.now < end {
            let leader = try await self.leader()
            let servers = try? await self.requests.servers(accordingTo: leader.port)
            var know = 0
            for node in self.nodes where try await self.knows(node, leader) { know += 1 }
            if know == self.nodes.count, servers?.filter({ $0.role == .voter }).count == self.nodes.count { return }
            try await Task.sleep(for: .milliseconds(50))
        }
        throw TimedOut(what: "not all nodes of \(self.implementation.rawValue) became voters")
    }

    private func knows(_ node: ClusterNode, _ leader: ClusterNode) async throws -> Bool {
        guard let address = try? await self.requests.leader(accordingTo: node.port) else { return false }
        return address == leader.address
    }

    // MARK: Connections

    /// Connects to the leader with the dqlite encoding, which both implementations support.
    func connect() async throws -> DqliteConnection {
        try await Self.connect(to: try await self.leader().port, tls: self.tls, group: self.group)
    }

    /// The certificates for clients, or `nil` if they use plain text.
    var tls: DqliteTLSConfiguration? {
        guard self.implementation == .encrypted else { return nil }
        return Implementation.certificates(in: self.nodes[0].dataDirectory.deletingLastPathComponent())
    }

    static let database = "benchmark.db"

    static func connect(
        to port: Int, database: String = Cluster.database, tls: DqliteTLSConfiguration? = nil,
        encoding: DqliteConnectionConfiguration.Encoding = .dqlite, group: MultiThreadedEventLoopGroup
    ) async throws -> DqliteConnection {
        var configuration = DqliteConnectionConfiguration(encoding: encoding)
        configuration.callTimeout = .seconds(30)
        configuration.tls = tls
        return try await DqliteConnection.connect(
            to: .hostname("127.0.0.1", port: port), database: database, configuration: configuration,
            eventLoopGroup: group, logger: Logger(label: "cluster-benchmark"))
    }

    // MARK: Resources

    /// CPU time of all nodes in seconds.
    var processorTime: Double { self.nodes.reduce(0) { $0 + $1.processorTime } }
}

extension NodeRequests {
    /// Returns the port of the node that considers itself the leader, or `nil` if there is none.
    func leader(among ports: [Int]) async -> Int? {
        for port in ports where (try? await self.leader(accordingTo: port)) == "127.0.0.1:\(port)" { return port }
        return nil
    }
}

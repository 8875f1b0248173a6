import DqliteProtocol
import DqliteTransport
import Foundation
import Logging
import NIOCore
import NodeProcess
import TestSupport
import Testing

@testable import DqliteNode

/// A copy of the data directories that the program of a release has written. `record.py` describes the cases.
///
/// The nodes advertise their recorded addresses, but listen on free ports, to which their connections are redirected.
struct RecordedCluster {
    static let fixtures = URL(filePath: #filePath).deletingLastPathComponent().path + "/Fixtures"
    static let releases = [
        "0c15650", "5f52dc9", "b02467bb", "48a153d2", "e3856246", "3cee7fce", "0.7.0", "0.8.0", "0.9.0", "0.10.0",
    ]
    static let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    private static let query =
        "SELECT id || ' ' || quote(name) || ' ' || quote(price) || ' ' || quote(picture) FROM items ORDER BY id"

    let path: String
    /// The recorded address of each node.
    private(set) var addresses: [UInt64: DqliteAddress] = [:]
    private var ports: [String: Int] = [:]
    /// The roles with which the nodes other than 1 were told to join.
    private let roles: [UInt64: DqliteRole]
    /// Whether the nodes other than 1 are told to join.
    var joins = true

    static func with(_ release: String, _ name: String, _ body: (RecordedCluster) async throws -> Void) async throws {
        try await withTemporaryDirectoryAsync { try await body(try RecordedCluster(release, name, in: $0)) }
    }

    static func unpack(_ release: String, _ name: String, in path: String) throws {
        let archive = "\(Self.fixtures)/\(release)/\(name).tar.gz"
        try #require(ChildProcess(["/usr/bin/env", "tar", "-xzf", archive, "-C", path]).blockUntilEnd().status == 0)
    }

    private init(_ release: String, _ name: String, in path: String) throws {
        try Self.unpack(release, name, in: path)
        self.path = path
        self.roles = name == "snapshot" ? [3: .standby] : [4: .standby, 5: .spare]
        for id in try FileManager.default.contentsOfDirectory(atPath: path).compactMap({ UInt64($0) }) {
            let bytes = try Data(contentsOf: URL(filePath: self.directory(id) + "/identity"))
            let match = String(decoding: bytes, as: UTF8.self).firstMatch(of: /127\.0\.0\.1:[0-9]+/)
            let address = String(try #require(match).output)
            self.addresses[id] = DqliteAddress(address)
            self.ports[address] = LoopbackPort.unassigned()
        }
    }

    var ids: [UInt64] { self.addresses.keys.sorted() }

    func directory(_ id: UInt64) -> String { "\(self.path)/\(id)" }

    func node(_ id: UInt64) throws -> DqliteNode {
        let address = try #require(self.addresses[id])
        var configuration = DqliteNodeConfiguration(
            address: .hostname("127.0.0.1", port: try #require(self.ports[address.description])),
            dataDirectory: self.directory(id))
        configuration.id = id
        configuration.advertisedAddress = address
        configuration.storage.logSegmentSize = 1 << 20
        if id != 1, self.joins, let first = self.addresses[1] {
            configuration.start = .join([first], role: self.roles[id] ?? .voter)
        }
        configuration.dial = { [ports = self.ports] address, eventLoop in
            guard let port = ports[address] else { return eventLoop.makeFailedFuture(PeerClientError.closed) }
            return Connector.dialPeer("127.0.0.1:\(port)", eventLoop)
        }
        return DqliteNode(configuration: configuration, logger: Self.logger)
    }

    /// Runs some of the nodes while `body` runs.
    func run(_ ids: [UInt64], _ body: ([DqliteNode]) async throws -> Void) async throws {
        let nodes = try ids.map(self.node)
        try await withThrowingTaskGroup(of: Void.self) { group in
            for node in nodes {
                group.addTask {
                    do {
                        try await node.run()
                    } catch let error as DqliteNodeError {
                        Issue.record(error)
                    }
                }
            }
            defer { group.cancelAll() }
            try await body(nodes)
        }
    }

    /// Waits for a leader, and returns the result of a query there.
    @discardableResult
    func query(_ sql: String, on nodes: [DqliteNode]) async throws -> [Value] {
        try await self.withLeader(of: nodes) { try await $0.query(sql) }
    }

    /// Repeats `body` if the leader changes.
    private func withLeader<Result>(
        of nodes: [DqliteNode], _ body: (TestConnection) async throws -> Result
    ) async throws -> Result {
        while true {
            try await Self.wait { nodes.contains { $0.status?.isServing == true } }
            guard let leader = nodes.first(where: { $0.status?.isServing == true }) else { continue }
            let term = leader.status?.term
            do {
                return try await TestConnection.with(leader.configuration.address) { connection in
                    try await connection.send(ByteBuffer(integer: UInt64(1), endianness: .little))
                    let _: DatabaseResponse = try await connection.call(OpenRequest(name: "test"))
                    return try await body(connection)
                }
            } catch is TestFailure where leader.status?.isServing != true || leader.status?.term != term {}
        }
    }

    /// Writes a row. Then compares the rows of the leader and of each node but the spare with those of plain SQLite.
    func checkRows(on nodes: [DqliteNode]) async throws {
        let write = "REPLACE INTO items VALUES (1000, 'new', 0.5, NULL);"
        let recorded = try String(contentsOfFile: self.path + "/statements.sql", encoding: .utf8)
        let expected = try PlainSQLite.rows(in: ":memory:", recorded + write + Self.query)
        try #require(expected.count > 5)
        _ = try await self.withLeader(of: nodes) { try await $0.exec(write) }
        #expect(try await self.query(Self.query, on: nodes) == expected.map { Value.text($0) })
        // The response to a write proves that it is stored, but not that any node has applied it.
        let replicas = nodes.filter { self.roles[$0.configuration.id ?? 0] != .spare }
        func stored() -> UInt64 { replicas.compactMap { $0.status?.durableIndex }.max() ?? 0 }
        for node in nodes {
            _ = try await node.waitUntilReady()
            if self.roles[node.configuration.id ?? 0] == .spare { continue }
            try await Self.wait { node.status?.appliedIndex ?? 0 >= stored() && node.status?.version == 6 }
            let file = "\(self.path)/dump-\(UUID().uuidString)"
            try Data(try await node.dump(database: "test").readableBytesView).write(to: URL(filePath: file))
            #expect(try PlainSQLite.rows(in: file, Self.query) == expected)
            #expect(try PlainSQLite.rows(in: file, "PRAGMA integrity_check") == ["ok"])
        }
    }

    static func wait(until condition: () throws -> Bool) async throws {
        while try !condition() { try await Task.sleep(for: .milliseconds(10)) }
    }

    /// Returns the content of all files in a directory and its subdirectories.
    static func files(in path: String) throws -> [String: Data?] {
        let names = try FileManager.default.subpathsOfDirectory(atPath: path)
        return Dictionary(
            uniqueKeysWithValues: names.map { ($0, try? Data(contentsOf: URL(filePath: "\(path)/\($0)"))) })
    }
}

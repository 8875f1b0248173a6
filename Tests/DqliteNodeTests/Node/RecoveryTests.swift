import DqliteLog
import DqliteProtocol
import DqliteRaft
import Foundation
import Logging
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Tests creating a new cluster from the data of one node.
@Suite(.exclusive) struct RecoveryTests {
    private static let cluster = ClusterID(created: 5, number: 10)

    /// Creates the data directory of a node that has joined a cluster.
    private func makeDirectory(_ path: String, joined: ClusterID) throws {
        let directory = try DataDirectory(path: path)
        let identity = try directory.setIdentity(nodeID: 7, address: "127.0.0.1:9001")
        try directory.setCluster(joined)
        var configuration = LogConfiguration()
        configuration.segmentSize = 64 << 10
        let log = try Log(directory: directory.log, configuration: configuration)
        defer { log.close() }
        let servers = [7, 8].map { id in
            Configuration.Server(
                id: NodeID(id), address: "127.0.0.1:900\(id)", role: .voter,
                directory: DirectoryID(rawValue: identity.directoryID + id))
        }
        try log.bootstrap(Configuration(cluster: Self.cluster, servers: servers))
    }

    private func recover(_ path: String, acceptsDamage: Bool = false) async throws {
        var configuration = DqliteNodeConfiguration(address: .hostname("127.0.0.1", port: 0), dataDirectory: path)
        configuration.storage.logSegmentSize = 1 << 20
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        _ = try await DqliteNode(configuration: configuration, logger: logger).recover(
            as: nil, acceptsDamage: acceptsDamage)
    }

    @Test func recoveryDoesNotCreateMissingDirectory() async throws {
        try await withTemporaryDirectoryAsync { path in
            let error = await #expect(throws: DqliteNodeError.self) { try await self.recover(path + "/node") }
            #expect(error?.message.contains("does not belong to a node") == true)
            #expect(!FileManager.default.fileExists(atPath: path + "/node"))
        }
    }

    /// If recovery changed two files, a crash could leave a mixture of both clusters.
    @Test func recoveryChangesOnlyLog() async throws {
        try await withTemporaryDirectoryAsync { path in
            let path = path + "/node"
            try self.makeDirectory(path, joined: Self.cluster)
            // A directory with the name of the temporary file makes every change of the identity fail.
            try FileManager.default.createDirectory(atPath: path + "/identity.new", withIntermediateDirectories: false)
            var last = Self.cluster
            for _ in 0..<2 {
                try await self.recover(path)
                let report = try DirectoryReport(dataDirectory: path)
                let cluster = try #require(report.cluster)
                #expect(cluster.isRecovered(from: last))
                #expect(report.configuration?.servers.map(\.id) == [NodeID(7)])
                #expect(report.description.contains("\nmembers:\n"))
                last = cluster
            }
        }
    }

    /// Creates a data directory with a complete snapshot that is not installed yet.
    ///
    /// - Parameter intent: The newest entry of which the file of the database may contain some pages.
    private func makeSnapshot(_ path: String, intent: LogIndex) throws {
        try self.makeDirectory(path, joined: Self.cluster)
        let server = Configuration.Server(id: NodeID(9), address: "127.0.0.1:9009", role: .voter)
        let metadata = SnapshotMetadata(
            index: LogIndex(50), term: Term(3), configuration: Configuration(cluster: Self.cluster, servers: [server]),
            configurationIndex: LogIndex(40))
        let incoming = try IncomingSnapshot(
            in: try DataDirectory(path: path), metadata: metadata, maximumDatabases: 16, step: { _ in })
        try incoming.beginFile("test", size: 4096)
        try incoming.write([UInt8](repeating: 7, count: 4096), at: 0)
        try incoming.endFile(intent: intent)
        _ = try incoming.finish(newestIntent: intent)
    }

    /// A node can be killed while it installs a snapshot. It must not lose the snapshot or the new configuration.
    @Test func recoveryFinishesInstallationOfSnapshot() async throws {
        try await withTemporaryDirectoryAsync { path in
            let path = path + "/node"
            try self.makeSnapshot(path, intent: LogIndex(50))
            // The file of this snapshot is no database.
            try await self.recover(path, acceptsDamage: true)
            let report = try DirectoryReport(dataDirectory: path)
            #expect(report.lastIndex == LogIndex(51) && report.lastTerm > Term(3))
            #expect(report.configuration?.servers.map(\.id) == [NodeID(7)])
            #expect(!FileManager.default.fileExists(atPath: path + "/installing"))
            #expect(FileManager.default.contents(atPath: path + "/databases/test") == Data(repeating: 7, count: 4096))
        }
    }

    /// The snapshot's files contain parts of transactions that only the lost nodes had.
    @Test func nodeWithIncompleteDataCannotBeRecovered() async throws {
        try await withTemporaryDirectoryAsync { path in
            let path = path + "/node"
            try self.makeSnapshot(path, intent: LogIndex(60))
            let before = try RecordedCluster.files(in: path)
            for _ in 0..<2 {
                let report = try DirectoryReport(dataDirectory: path)
                #expect(report.lastIndex == LogIndex(50) && report.neededIndex == LogIndex(60))
                #expect(report.description.contains("incomplete:"))
                let error = await #expect(throws: DqliteNodeError.self) { try await self.recover(path) }
                #expect(error?.message.contains("up to entry 60, but its log ends at entry 50") == true)
                let isUnchanged: Bool = try RecordedCluster.files(in: path) == before
                #expect(isUnchanged)
            }
        }
    }

    @Test func reportNamesClusterThatNodeIsJoining() throws {
        try withTemporaryDirectory { path in
            let joined = ClusterID(created: 5, number: 11)
            try self.makeDirectory(path, joined: joined)
            let report = try DirectoryReport(dataDirectory: path)
            #expect(report.cluster == joined)
            #expect(report.description.contains("members of the earlier cluster"))
        }
    }

    @Test func reportNeedsNoLog() throws {
        try withTemporaryDirectory { path in
            try DataDirectory(path: path).setIdentity(nodeID: 7, address: "127.0.0.1:9001")
            #expect(try DirectoryReport(dataDirectory: path).lastIndex == .zero)
            #expect(try FileManager.default.contentsOfDirectory(atPath: path).sorted() == ["identity", "lock"])
        }
    }
}

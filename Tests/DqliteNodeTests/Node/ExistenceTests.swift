import DqliteClient
import DqliteNode
import DqliteTesting
import Foundation
import Logging
import NIOCore
import TestTraits
import Testing

/// Requests without a statement can show a state too, such as whether a database exists. It must be current (rule 6).
@Suite(.exclusive, .serialized, .timeLimit(.minutes(2))) struct ExistenceTests {
    enum Request: String, CaseIterable {
        case open, openInDqliteEncoding, deletion, `import`, dump, dumpInDqliteEncoding

        /// A part of the error that a current leader gives.
        var answer: String { self == .import ? "exists" : "does not exist" }
    }

    private static let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    private func error(of request: Request, at address: DqliteAddress, file: String) async -> DqliteError? {
        var configuration = DqliteConnectionConfiguration()
        configuration.encoding = request.rawValue.hasSuffix("InDqliteEncoding") ? .dqlite : .protobuf
        configuration.connectTimeout = .seconds(60)
        return await #expect(throws: DqliteError.self) {
            if request == .open || request == .openInDqliteEncoding {
                return try await DqliteConnection.withConnection(
                    to: address, database: "file:missing?mode=ro", configuration: configuration, logger: Self.logger
                ) { _ in }
            }
            let connection = try await DqliteConnection.connect(
                to: address, configuration: configuration, logger: Self.logger)
            defer { connection.drop() }
            switch request {
            case .deletion: try await connection.deleteDatabase("missing")
            case .import:
                try await connection.importDatabase("present", from: file, replacing: false, timeout: .seconds(60))
            default: _ = try await connection.dump("missing")
            }
        }
    }

    @Test(arguments: Request.allCases) func leaderWithoutMajorityDoesNotAnswer(_ request: Request) async throws {
        let file = FileManager.default.temporaryDirectory.appending(path: "existence-\(UUID().uuidString)")
        defer { try? FileManager.default.removeItem(at: file) }
        try await DqliteTestCluster.with { configuration in
            configuration.consensus.leases = false
        } _: { cluster in
            let configuration = DqliteClientConfiguration(seeds: cluster.addresses, database: "present")
            try await DqliteClient.withClient(configuration: configuration, logger: Self.logger) { client in
                _ = try await client.execute("CREATE TABLE t (a)")
            }
            let leader = try await cluster.leader()
            try await #require(cluster.node(leader)).backup(database: "present", to: file.path)
            let address = cluster.addresses[Int(leader) - 1]
            let answer = await self.error(of: request, at: address, file: file.path)
            #expect(answer?.server?.message.contains(request.answer) == true, "\(String(reflecting: answer))")

            cluster.disconnect(leader)
            let refusal = await self.error(of: request, at: address, file: file.path)
            #expect(refusal?.code == .notLeader, "\(String(reflecting: refusal))")
            cluster.reconnect(leader)
        }
    }

    @Test func followerSendsNoOldDump() async throws {
        try await DqliteTestCluster.with { cluster in
            let leader = try await cluster.leader()
            let follower = try #require(cluster.ids.first { $0 != leader })
            let configuration = DqliteClientConfiguration(seeds: cluster.addresses, database: "test")
            try await DqliteClient.withClient(configuration: configuration, logger: Self.logger) { client in
                _ = try await client.execute("CREATE TABLE t (a)")
                try await cluster.waitUntilEqual()
                cluster.disconnect(follower)
                _ = try await client.execute("INSERT INTO t VALUES ('newest row')")
            }
            // The follower waits 5 seconds for its leader.
            var patient = DqliteConnectionConfiguration()
            patient.callTimeout = .seconds(60)
            let connection = try await DqliteConnection.connect(
                to: cluster.addresses[Int(follower) - 1], configuration: patient, logger: Self.logger)
            defer { connection.drop() }
            let error = await #expect(throws: DqliteError.self) { try await connection.dump("test") }
            #expect(error?.code == .notLeader)

            cluster.reconnect(follower)
            try await cluster.waitUntilEqual()
            let content = try await connection.dump("test")[0].content
            #expect(content.readableBytesView.firstRange(of: "newest row".utf8) != nil)
        }
    }
}

import Dqlite
import DqliteTesting
import Foundation
import NIOCore
import NIOPosix
import Synchronization
import TestSupport
import TestTraits
import Testing

@Suite(.exclusive, .timeLimit(.minutes(1))) struct ReadinessClusterTests {
    private func readiness(at port: Int) async throws -> String {
        let channel: NIOAsyncChannel<ByteBuffer, ByteBuffer>? = try? await ClientBootstrap(
            group: MultiThreadedEventLoopGroup.singleton
        ).connect(host: "127.0.0.1", port: port) { channel in
            channel.eventLoop.makeCompletedFuture {
                try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
            }
        }
        return try await channel?.executeThenClose { inbound, outbound in
            try await outbound.write(ByteBuffer(string: "GET /readyz HTTP/1.0\r\n\r\n"))
            var text = ""
            for try await part in inbound { text += String(buffer: part) }
            return text
        } ?? ""
    }

    @Test func nodeIsReadyAfterASecondDatabaseHasFailed() async throws {
        let port: Int = LoopbackPort.unassigned()
        try await DqliteTestCluster.withDatabases(nodes: 1) {
            $0.node.httpAddress = .hostname("127.0.0.1", port: port)
        } _: { cluster in
            let bad = DqliteMigrations([DqliteMigration("1", sql: "DROP TABLE missing")])
            let second = DqliteDatabase("shop", on: try cluster.database(1), migrations: bad)
            await #expect(throws: DqliteError.self) { try await second.run() }
            try await eventually { try await self.readiness(at: port).contains(" 200 ") }
        }
    }

    @Test func newClusterFormsBeforeItsMigrationsAndIsReadyAfterThem() async throws {
        let isHeld: Mutex<Bool> = Mutex(true)
        let holds = DqliteFunction("holds") { (_: Int) in
            usleep(10_000)
            return isHeld.withLock { $0 }
        }
        let sql = "WITH n (i) AS (SELECT 1 UNION ALL SELECT i FROM n WHERE holds(i)) SELECT count(*) FROM n"
        let ports: [Int] = (0..<6).map { _ in LoopbackPort.unassigned() }
        let addresses: [DqliteAddress] = ports.map { .hostname("127.0.0.1", port: $0) }
        try await withTemporaryDirectoryAsync { path in
            try await withThrowingTaskGroup(of: Void.self) { group in
                defer { group.cancelAll() }
                for index in 0..<3 {
                    var configuration = DqliteConfiguration(
                        members: Array(addresses[3...]), address: addresses[3 + index],
                        dataDirectory: "\(path)/\(index)")
                    (configuration.node.httpAddress, configuration.node.functions) = (addresses[index], [holds])
                    let database = DqliteDatabase(
                        "test", configuration: configuration,
                        migrations: DqliteMigrations([DqliteMigration("1", sql: sql)]), logger: Copies.logger)
                    group.addTask { try await database.run() }
                }
                for port in ports[..<3] {
                    try await eventually {
                        let page: String = try await self.readiness(at: port)
                        try #require(!page.contains(" 200 "))
                        return page.contains("migrations are not applied")
                    }
                }
                isHeld.withLock { $0 = false }
                for port in ports[..<3] {
                    try await eventually { try await self.readiness(at: port).contains(" 200 ") }
                }
            }
        }
    }
}

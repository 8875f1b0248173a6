import CoreMetrics
import DqliteNode
import DqliteTesting
import Logging
import MetricsTestKit
import TestTraits
import Testing

@Suite(.exclusive, .timeLimit(.minutes(2)))
struct ClusterAdministrationTests {
    private static let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    @Test(arguments: [DqliteConnectionConfiguration.Encoding.dqlite, .protobuf])
    func transferRespondsWhenNewLeaderServes(encoding: DqliteConnectionConfiguration.Encoding) async throws {
        try await DqliteTestCluster.with { cluster in
            var leader = try await cluster.leader()
            for _ in 0..<12 {
                let connection = try await DqliteConnection.connect(
                    to: cluster.addresses[Int(leader) - 1], configuration: .init(encoding: encoding),
                    logger: Self.logger)
                leader = leader % 3 + 1
                try await connection.transferLeadership(to: leader)
                #expect(cluster.node(leader)?.status?.isServing == true)
                #expect(try await connection.leader()?.id == leader)
                await connection.close()
            }
        }
    }

    @Test func statusDistinguishesCutOffMemberFromDeadOne() async throws {
        try await DqliteTestCluster.with(nodes: 5, migrations: DqliteMigrations([])) { cluster, client in
            try await client.execute("CREATE TABLE t (x)")
            try await client.cluster.transferLeadership(to: 1)
            var status = try await client.cluster.status()
            #expect(status.isHealthy && status.leader == 1 && status.tolerableFailures == 2)
            #expect(status.databases.map(\.name) == ["test"] && status.version == 6)

            await cluster.stop(5)
            cluster.disconnect(4)
            while status.members.map(\.health) != [.healthy, .healthy, .healthy, .disconnected, .down] {
                status = try await client.cluster.status()
                try await Task.sleep(for: .milliseconds(50))
            }
            #expect(!status.isHealthy && status.tolerableFailures == 0)
            let error = await #expect(throws: DqliteError.self) { try await client.cluster.remove(2) }
            #expect(error?.server?.message.contains("2 of the 4 remaining voters do not respond") == true)
            try await client.execute("INSERT INTO t VALUES (1)")
        }
    }

    @Test func serviceGetsFiguresThroughSwiftMetrics() async throws {
        let metrics = TestMetrics()
        try await withMetricsFactory(metrics) {
            try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([])) { cluster, client in
                func wait(until condition: () -> Bool) async throws {
                    while !condition() { try await Task.sleep(for: .milliseconds(20)) }
                }
                try await client.execute("CREATE TABLE t (x)")
                try await wait { (try? metrics.expectGauge("dqlite_node_databases"))?.lastValue == 1 }
                try await cluster.start(2, role: .standby)
                let member = [("member", cluster.addresses[1].description)]
                await cluster.stop(2)
                func silence() -> Double? {
                    (try? metrics.expectGauge("dqlite_member_silence_seconds", member))?.lastValue
                }
                try await wait { silence() ?? 0 > 0.5 }
                try await client.cluster.remove(2)
                try await wait { silence() == nil }
            }
        }
    }
}

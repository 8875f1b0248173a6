import DqliteProtocol
import DqliteTesting
import Foundation
import Logging
import NodeProcess
import TestTraits
import Testing

@testable import DqliteNode

/// Removes a node that is running, down, or cut off.
@Suite(.exclusive, .timeLimit(.minutes(5)))
struct RemovedNodeTests {
    private static let node = """
        dqlite node --address 10.0.0.3:9001 --id 3 --data-dir DIR --settings-file /etc/dqlite/settings
        """

    @Test func nodeThatWasCutOffLearnsItLater() async throws {
        try await DqliteTestCluster.with(migrations: DqliteMigrations([])) { nodes, client in
            try await client.execute("CREATE TABLE t (a)")
            try await client.cluster.transferLeadership(to: 1)
            nodes.disconnect(3)
            try await client.cluster.remove(3)
            #expect(await nodes.node(3)?.report()?.removed == false)
            nodes.reconnect(3)
            while await nodes.node(3)?.report()?.removed != true { try await Task.sleep(for: .milliseconds(50)) }
            for encoding in [DqliteConnectionConfiguration.Encoding.dqlite, .protobuf] {
                var configuration = DqliteClientConfiguration(seeds: [nodes.addresses[2]], database: "test")
                (configuration.connection.encoding, configuration.callTimeout) = (encoding, .seconds(60))
                let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
                try await DqliteClient.withClient(configuration: configuration, logger: logger) { client in
                    _ = try await client.execute("INSERT INTO t VALUES (1)")
                }
            }
            #expect(try await client.value("SELECT count(*) FROM t", as: Int.self) == 2)
        }
    }

    @Test(arguments: sampled([false, true]))
    func removedNodeSaysSoAndNamesTheLeader(isDown: Bool) async throws {
        try await PrintedCluster.with { cluster in
            func page(_ path: String) async throws -> String { try await cluster.http(3, "GET \(path) HTTP/1.1") }
            try cluster.start(1, 2, members: "10.0.0.1:9001,10.0.0.2:9001")
            try cluster.start(3, Self.node)
            try await cluster.wait { (1...3).allSatisfy { cluster.output($0).contains("READY") } }
            try await cluster.run("dqlite member add --members 10.0.0.1:9001 10.0.0.3:9001")
            try await cluster.fill()
            if isDown { cluster.stop(3, with: SIGKILL) }
            try await cluster.run("dqlite member remove --members 10.0.0.1:9001 10.0.0.3:9001")
            if isDown { try cluster.start(3, Self.node) }

            try await cluster.wait { cluster.log(3).contains("This node was removed from the cluster") }
            let (ready, metrics) = (try await page("/readyz"), try await page("/metrics"))
            #expect(ready.hasPrefix("HTTP/1.1 503") && ready.hasSuffix("this node was removed from the cluster\n"))
            #expect(metrics.contains("\ndqlite_node_removed 1\n") && metrics.contains("\ndqlite_node_voters 2\n"))
            for leader in [1, 2] {
                try await cluster.run("dqlite transfer --members 10.0.0.3:9001 10.0.0.\(leader):9001")
                try await cluster.run("dqlite sql --members 10.0.0.3:9001 bookmarks 'UPDATE bookmark SET id = id'")
            }

            try await cluster.run("dqlite member add --members 10.0.0.1:9001 10.0.0.3:9001")
            try await cluster.wait { try await page("/readyz").hasPrefix("HTTP/1.1 200") }
            #expect(try await page("/metrics").contains("\ndqlite_node_removed 0\n"))
            try await cluster.wait { cluster.log(3).contains("This node is a member of the cluster again") }
            try await cluster.run("dqlite transfer --members 10.0.0.1:9001 10.0.0.3:9001")
            try await cluster.checkData()
            #expect((1...3).allSatisfy { cluster.log($0).contains("The cluster has a new leader") })
            #expect(!(1...2).contains { cluster.log($0).contains("was removed") })
            #expect(!cluster.hasLogged(" error dqlite"), "\((1...3).map(cluster.log))")
        }
    }
}

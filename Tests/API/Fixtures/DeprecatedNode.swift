// A program that was written for the first release.

import DqliteNode
import DqliteTesting
import Logging

func node(logger: Logger) async throws {
    var configuration = DqliteNodeConfiguration(address: NodeAddress(host: "::1", port: 0), dataDirectory: "data")
    let role: DqliteNodeConfiguration.Role = .standby
    configuration.id = 2
    configuration.id += 1
    configuration.address.port = 9001
    configuration.advertisedAddress = NodeAddress("node:9001")
    configuration.advertisedAddress?.host = "other"
    configuration.start = .join([NodeAddress(host: "seed", port: 9001)], role: role)
    configuration.allowsUntestedSQLite = true
    configuration.limits.partialRequestBytes = 1 << 20

    let node = DqliteNode(configuration: configuration, logger: logger)
    do {
        try await node.bootstrap(servers: [DqliteServer(id: configuration.id, address: configuration.address)])
    } catch let error as DqliteNodeError where error.code == .configurationExists {}
    try await node.recover(servers: [DqliteServer(id: 1, address: configuration.address, role: role)])
    let address: NodeAddress = try await node.waitUntilReady()
    let _: (String, Int) = (address.host, address.port)

    try await DqliteTestCluster.with(nodes: 3) { cluster in
        let _: [NodeAddress] = cluster.addresses
        _ = try await cluster.start(4, role: DqliteNodeConfiguration.Role.spare)
        cluster.cut(1)
        cluster.heal(1)
    }
}

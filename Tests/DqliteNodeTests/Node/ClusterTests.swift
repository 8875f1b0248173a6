import DqliteClient
import DqliteFraming
import DqliteNode
import DqliteProtocol
import DqliteTesting
import Foundation
import Logging
import NIOCore
import NIOPosix
import Synchronization
import TestTraits
import Testing

/// Clusters in one process, with real sockets and disks.
@Suite(.exclusive, .serialized) struct ClusterTests {
    private static let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    private static func withClient<Value: Sendable>(
        _ cluster: DqliteTestCluster, callTimeout: Duration = .seconds(60),
        _ body: (DqliteClient) async throws -> Value
    ) async throws -> Value {
        let seeds = cluster.addresses
        var configuration = DqliteClientConfiguration(seeds: seeds, database: "test")
        configuration.callTimeout = callTimeout
        return try await DqliteClient.withClient(configuration: configuration, logger: Self.logger, body)
    }

    private static func count(_ client: DqliteClient) async throws -> Int64 {
        for try await row in try await client.query("SELECT count(*) FROM t") { return try row.decode(Int64.self) }
        return -1
    }

    private static func expectEqualDatabases(_ cluster: DqliteTestCluster) async throws {
        try await cluster.waitUntilEqual()
        var dumps: Set<ByteBuffer> = []
        for id in cluster.ids { dumps.insert(try await #require(cluster.node(id)).dump(database: "test")) }
        #expect(dumps.count == 1)
    }

    @Test(.timeLimit(.minutes(2))) func nodesJoinInTheirRoles() async throws {
        try await DqliteTestCluster.with { cluster in
            try await cluster.start(4, role: .standby)
            try await cluster.start(5, role: .spare)
            let leader = try #require(cluster.node(try await cluster.leader()))
            while leader.status?.servers.first(where: { $0.id == 4 })?.role != .standby
                || leader.status?.servers.contains(where: { $0.id == 5 }) != true
            { try await Task.sleep(for: .milliseconds(5)) }
            let roles = try #require(leader.status).servers.map(\.role)
            #expect(roles == [.voter, .voter, .voter, .standby, .spare])
        }
    }

    @Test(.timeLimit(.minutes(2))) func stoppedLeaderIsReplacedAndRejoins() async throws {
        try await DqliteTestCluster.with { cluster in
            try await Self.withClient(cluster) { client in
                _ = try await client.execute("CREATE TABLE t (a)")
                let old = try await cluster.leader()
                await cluster.stop(old)
                for index in 0..<20 { _ = try await client.execute("INSERT INTO t VALUES (\(Int64(index)))") }
                #expect(try await cluster.leader() != old)
                try await cluster.start(old)
                #expect(try await Self.count(client) == 20)
                try await Self.expectEqualDatabases(cluster)
            }
        }
    }

    /// While the event loops for clients are blocked, the nodes must still be able to elect a leader and commit its
    /// first entry.
    @Test(.timeLimit(.minutes(2))) func blockedClientLoopsDoNotAffectPeers() async throws {
        let clients = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let configure = { @Sendable (configuration: inout DqliteNodeConfiguration) in
            configuration.eventLoopGroup = clients
            // Remove the test cluster's initializer. If it were set, connections from other nodes would stay on the
            // event loops for clients.
            configuration.acceptedChannelInitializer = nil
        }
        try await DqliteTestCluster.with(configure: configure) { cluster in
            // New connections arrive on the event loops for clients, which are blocked below. Let each node lead once
            // before that, so that all nodes are already connected to each other.
            for id in UInt64(1)...3 { try await cluster.makeLeader(id) }
            let old = try await cluster.leader()
            let end = DispatchSemaphore(value: 0)
            clients.next().execute { end.wait() }
            defer { end.signal() }
            try await #require(cluster.node(old)).transferLeadership()
            #expect(try await cluster.leader(except: old) != old)
        }
        try await clients.shutdownGracefully()
    }

    /// A planned leadership transfer loses no write (rule 30). 64 tasks write during 20 transfers.
    @Test(.timeLimit(.minutes(4))) func transfersLoseNoWrite() async throws {
        try await DqliteTestCluster.with { cluster in
            try await Self.withClient(cluster) { client in
                _ = try await client.execute("CREATE TABLE t (a)")
                let work = BackgroundWork()
                let written = try await withThrowingTaskGroup(of: Int.self) { group in
                    for _ in 0..<sized(8, full: 64) {
                        group.addTask {
                            var count = 0
                            while !work.isStopped {
                                _ = try await client.execute("INSERT INTO t VALUES (1)")
                                count += 1
                                work.stepDone()
                            }
                            return count
                        }
                    }
                    for _ in 0..<sized(4, full: 20) {
                        let leader = try await cluster.leader()
                        try await work.waitForSteps(64)
                        try await cluster.node(leader)?.transferLeadership()
                        _ = try await cluster.leader(except: leader)
                    }
                    work.stop()
                    return try await group.reduce(0, +)
                }
                #expect(written >= sized(4, full: 20) * 64)
                #expect(try await Self.count(client) == Int64(written))
                try await Self.expectEqualDatabases(cluster)
            }
        }
    }

    /// A disconnected leader must not serve outdated reads or acknowledge writes.
    @Test(.timeLimit(.minutes(2))) func disconnectedLeaderServesNothingOutdated() async throws {
        try await DqliteTestCluster.with { cluster in
            let old = try await cluster.leader()
            let seed = cluster.addresses[Int(old) - 1]
            var configuration = DqliteConnectionConfiguration()
            configuration.callTimeout = .seconds(60)
            let patient = configuration
            try await DqliteConnection.withConnection(
                to: seed, database: "test", configuration: patient, logger: Self.logger
            ) { connection in
                _ = try await connection.execute("CREATE TABLE t (a)")
                cluster.disconnect(old)
                // The outcome can be unknown, because the leader may not have noticed yet that it is disconnected.
                let error = await #expect(throws: DqliteError.self) {
                    _ = try await connection.execute("INSERT INTO t VALUES (1)")
                }
                #expect(error?.outcome != .committed)
                let successor = try await cluster.leader(except: old)
                #expect(successor != old)
                await #expect(throws: DqliteError.self) {
                    for try await _ in try await connection.query("SELECT count(*) FROM t") {}
                }
            }
            cluster.reconnect(old)
            try await Self.withClient(cluster) { client in
                _ = try await client.execute("INSERT INTO t VALUES (2)")
                try await Self.expectEqualDatabases(cluster)
            }
        }
    }

    /// A follower serves reads within their staleness bound (rule 29), and rejects them once it cannot confirm the
    /// bound.
    @Test(.timeLimit(.minutes(2))) func followerReadsHaveStalenessBound() async throws {
        try await DqliteTestCluster.with { cluster in
            try await Self.withClient(cluster) { client in
                _ = try await client.execute("CREATE TABLE t (a)")
                let leader = try await cluster.leader()
                let follower = try #require(cluster.ids.first { $0 != leader })
                let node = cluster.addresses[Int(follower) - 1]
                await #expect(throws: DqliteError.self) {
                    _ = try await DqliteConnection.connect(to: node, database: "test", logger: Self.logger)
                }
                var configuration = DqliteConnectionConfiguration()
                configuration.readConsistency = .stale(maximumLag: .zero)
                configuration.callTimeout = .seconds(60)
                try await DqliteConnection.withConnection(
                    to: node, database: "test", configuration: configuration, logger: Self.logger
                ) { connection in
                    for count in 1...50 {
                        _ = try await client.execute("INSERT INTO t VALUES (1)")
                        let rows = try await connection.query("SELECT count(*) FROM t").decode(Int.self).collect()
                        #expect(rows == [count])
                    }
                    let refused = await #expect(throws: DqliteError.self) {
                        _ = try await connection.execute("INSERT INTO t VALUES (2)")
                    }
                    #expect(refused?.outcome == .notCommitted)
                    let elsewhere = await #expect(throws: DqliteError.self) {
                        _ = try await connection.query(
                            "SELECT count(*) FROM t", options: .init(readConsistency: .linearizable))
                    }
                    #expect(elsewhere?.code == .notLeader)
                    cluster.disconnect(follower)
                    let old = await #expect(throws: DqliteError.self) {
                        _ = try await connection.query("SELECT count(*) FROM t")
                    }
                    #expect(old?.outcome == .notCommitted)
                    // The data of the disconnected follower is less than an hour old.
                    let rows = try await connection.query(
                        "SELECT count(*) FROM t", options: .init(readConsistency: .stale(maximumLag: .seconds(3600)))
                    ).decode(Int.self).collect()
                    #expect(rows == [50])
                    cluster.reconnect(follower)
                }
            }
        }
    }

    /// Without a majority, a leader cannot transfer its leadership, but it must still be able to stop.
    @Test(.timeLimit(.minutes(1))) func leaderStopsWithoutMajority() async throws {
        try await DqliteTestCluster.with { cluster in
            try await Self.withClient(cluster) { client in
                _ = try await client.execute("CREATE TABLE t (a)")
                let leader = try await cluster.leader()
                for id in cluster.ids where id != leader { await cluster.stop(id) }
                await cluster.stop(leader)
            }
        }
    }

    @Test(.timeLimit(.minutes(2))) func leaderLeaves() async throws {
        try await DqliteTestCluster.with { cluster in
            let leader = try await cluster.leader()
            try await #require(cluster.node(leader)).leave()
            let successor = try await cluster.leader(except: leader)
            let servers = try #require(cluster.node(successor)?.status).servers
            #expect(!servers.contains { $0.id == leader })
            try await Self.withClient(cluster) { client in
                _ = try await client.execute("CREATE TABLE t (a)")
                #expect(try await Self.count(client) == 0)
            }
        }
    }

    @Test(.timeLimit(.minutes(2))) func followerLeaves() async throws {
        try await DqliteTestCluster.with { cluster in
            let leader = try await cluster.leader()
            // Keep node 1 in the cluster, because the leaving node asks it first. If node 1 is not the leader, the
            // leaving node must find the leader through node 1's response.
            let follower: UInt64 = leader == 3 ? 2 : 3
            try await #require(cluster.node(follower)).leave()
            let servers = try #require(cluster.node(leader)?.status).servers
            #expect(!servers.contains { $0.id == follower })
        }
    }

    /// Because no node keeps running, each must find the addresses of the others in its own log.
    @Test(.timeLimit(.minutes(2))) func clusterReturnsAfterAllNodesWereStopped() async throws {
        try await DqliteTestCluster.with { cluster in
            try await Self.withClient(cluster) { client in
                _ = try await client.execute("CREATE TABLE t (a)")
                try await cluster.waitUntilEqual()
                let ids = cluster.ids
                for id in ids { await cluster.stop(id) }
                for id in ids { try await cluster.start(id) }
                #expect(try await Self.count(client) == 0)
            }
        }
    }

    /// A removed node that keeps running must not disturb the others.
    @Test(.timeLimit(.minutes(2))) func removedNodeDoesNotDisturbCluster() async throws {
        try await DqliteTestCluster.with { cluster in
            try await Self.withClient(cluster) { client in
                _ = try await client.execute("CREATE TABLE t (a)")
                let leader = try await cluster.leader()
                let removed: UInt64 = leader == 3 ? 2 : 3
                let node = try #require(cluster.node(leader))
                let term = try #require(node.status).term
                try await #require(cluster.node(removed)).leave()
                for _ in 0..<300 { _ = try await client.execute("INSERT INTO t VALUES (1)") }
                let status = try #require(node.status)
                #expect(status.isServing && status.term == term)
                #expect(!status.servers.contains { $0.id == removed })
                #expect(try await Self.count(client) == 300)
            }
        }
    }

    /// The election timeout is long, so that the commit timeout ends the write.
    @Test(.timeLimit(.minutes(2))) func writeWithoutMajorityHasUnknownOutcome() async throws {
        try await DqliteTestCluster.with { configuration in
            configuration.consensus.electionTimeout = .seconds(20)
            configuration.consensus.commitTimeout = .milliseconds(300)
        } _: { cluster in
            let leader = try await cluster.leader()
            let address = cluster.addresses[Int(leader) - 1]
            var configuration = DqliteConnectionConfiguration()
            configuration.callTimeout = .seconds(60)
            try await DqliteConnection.withConnection(
                to: address, database: "test", configuration: configuration,
                logger: Self.logger
            ) { connection in
                _ = try await connection.execute("CREATE TABLE t (a)")
                cluster.disconnect(leader)
                let began = ContinuousClock.now
                let error = await #expect(throws: DqliteError.self) {
                    _ = try await connection.execute("INSERT INTO t VALUES (1)")
                }
                #expect(error?.outcome == .unknown)
                let waited = began.duration(to: .now)
                #expect(waited >= .milliseconds(300) && waited < .seconds(15))
                cluster.reconnect(leader)
            }
        }
    }

    /// If the log no longer has the entries that a follower needs, the follower gets a snapshot while clients write.
    @Test(.fullSizeOnly, .realSockets, .timeLimit(.minutes(4))) func laggingFollowerGetsSnapshot() async throws {
        let log = RecordedLog()
        try await DqliteTestCluster.with(logger: Logger(label: "test") { _ in log }) { configuration in
            configuration.storage.maximumLogSize = 128 << 20
        } _: { cluster in
            try await Self.withClient(cluster) { client in
                _ = try await client.execute("CREATE TABLE t (a INTEGER PRIMARY KEY, b BLOB)")
                let leader = try await cluster.leader()
                let follower = try #require(cluster.ids.first { $0 != leader })
                await cluster.stop(follower)
                for index in 0..<48 {
                    _ = try await client.execute(
                        "REPLACE INTO t VALUES (\(Int64(index % 4)), randomblob(4000000))")
                }
                try await cluster.start(follower)
                for index in 0..<20 { _ = try await client.execute("REPLACE INTO t VALUES (\(Int64(index)), NULL)") }
                try await Self.expectEqualDatabases(cluster)
                #expect(try await Self.count(client) == 20)
                #expect(log.events.withLock { $0.contains { $0.message.hasPrefix("Sent a snapshot to a member") } })
            }
        }
    }

    /// Connections between members have a separate limit, so that an election succeeds while all nodes have the maximum
    /// number of clients.
    @Test(.timeLimit(.minutes(2))) func manyClientsDoNotPreventElection() async throws {
        try await DqliteTestCluster.with {
            $0.limits.connections = 8
        } _: { cluster in
            for id in cluster.ids { cluster.disconnect(id) }
            try await cluster.waitUntil { !$0.isServing }
            let addresses = (0..<8).flatMap { _ in cluster.addresses }
            try await Self.withConnections(to: addresses[...]) {
                for id in cluster.ids { cluster.reconnect(id) }
                _ = try await cluster.leader()
            }
        }
    }

    /// Runs a closure while a connection to each address is open.
    private static func withConnections(
        to addresses: ArraySlice<DqliteAddress>, _ body: () async throws -> Void
    ) async throws {
        guard let first = addresses.first else { return try await body() }
        try await TestConnection.with(first) { connection in
            try await connection.send(ByteBuffer(integer: Preface.dqlite, endianness: .little))
            let _: WelcomeResponse = try await connection.call(ClientRequest())
            try await self.withConnections(to: addresses.dropFirst(), body)
        }
    }
}

/// Stops background tasks and counts their steps.
private final class BackgroundWork: Sendable {
    private let state = Mutex((isStopped: false, steps: 0))

    var isStopped: Bool { self.state.withLock { $0.isStopped } }

    func stop() { self.state.withLock { $0.isStopped = true } }

    func stepDone() { self.state.withLock { $0.steps += 1 } }

    /// Waits until the tasks have completed `count` more steps.
    func waitForSteps(_ count: Int) async throws {
        let target = self.state.withLock { $0.steps } + count
        while self.state.withLock({ $0.steps }) < target { try await Task.sleep(for: .milliseconds(1)) }
    }
}

import DqliteClient
import DqliteProtocol
import DqliteRaft
import Foundation
import Logging
import NIOCore
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// The network to a node.
private final class Path: Sendable {
    enum Fault: Equatable {
        /// A connection delivers this number of bytes in each second.
        case rate(Int)
        /// A large packet never arrives, so its connection times out.
        case dropsLargePackets
    }

    let fault = Mutex<Fault?>(nil)

    final class Handler: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer
        typealias InboundOut = ByteBuffer

        private let path: Path
        private var arrival = NIODeadline.distantPast
        private var isBlocked = false

        init(_ path: Path) { self.path = path }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            var bytes = self.unwrapInboundIn(data)
            let loop = context.eventLoop.assumeIsolated()
            switch self.path.fault.withLock({ $0 }) {
            case _ where self.isBlocked: break
            case .dropsLargePackets where bytes.readableBytes > 1400:
                self.isBlocked = true
                loop.scheduleTask(in: .seconds(3)) { context.close(promise: nil) }
            case .rate(let rate):
                while bytes.readableBytes > 0, let part = bytes.readSlice(length: min(bytes.readableBytes, rate / 4)) {
                    self.arrival =
                        max(self.arrival, .now()) + .microseconds(Int64(part.readableBytes * 1_000_000 / rate))
                    loop.scheduleTask(deadline: self.arrival) {
                        context.fireChannelRead(self.wrapInboundOut(part))
                        context.fireChannelReadComplete()
                    }
                }
            default: context.fireChannelRead(data)
            }
        }
    }
}

/// `dqlite status --strict` succeeds only for a complete cluster whose voters store what is committed (rule 89).
@Suite(.exclusive, .serialized, .timeLimit(.minutes(2))) struct StrictStatusTests {
    private typealias Node = LostDataTests.Member

    private static let stallWarning = "A member responds, but stores no entries"
    private let cluster = LostDataTests()

    /// Runs three voters with a table, and passes the network to the last one, which is a follower.
    private func withPath(_ body: ([Node], Path) async throws -> Void) async throws {
        try await self.cluster.withMembers { nodes in
            try await self.cluster.waitForVoters(nodes)
            let path = Path()
            try await nodes[2].restart {
                $0.acceptedChannelInitializer = { try $0.pipeline.syncOperations.addHandler(Path.Handler(path)) }
            }
            try await self.cluster.withClient(nodes) { try await $0.execute("CREATE TABLE t (n)") }
            try await self.cluster.waitForVoters(nodes)
            try? await nodes[2].node.transferLeadership(to: nodes[0].node.status?.id)
            try await within(.seconds(20)) { nodes[..<2].contains { $0.node.status?.isServing == true } }
            try await body(nodes, path)
        }
    }

    @Test func voterThatStoresNothingIsNotHealthy() async throws {
        try await self.withPath { nodes, path in
            path.fault.withLock { $0 = .dropsLargePackets }
            try await self.cluster.withClient(Array(nodes[..<2])) { try await $0.execute("INSERT INTO t VALUES (1)") }
            try await within(.seconds(30)) { nodes.contains { $0.hasLogged(Self.stallWarning) } }
            for _ in 0..<10 {
                let status = try await self.cluster.status(nodes)
                #expect(!status.isHealthy && status.tolerableFailures == 0)
                try await Task.sleep(for: .milliseconds(400))
            }
            path.fault.withLock { $0 = nil }
            try await within(.seconds(20)) { nodes.contains { $0.hasLogged("A member stores entries again") } }
            #expect(try await !self.cluster.status(nodes).needsAttention)
        }
    }

    @Test func largeEntryOnASlowLinkIsNoStall() async throws {
        try await self.withPath { nodes, path in
            path.fault.withLock { $0 = .rate(16 << 10) }
            let start = ContinuousClock.now
            try await self.cluster.withClient(Array(nodes[..<2])) {
                try await $0.execute("INSERT INTO t VALUES (randomblob(250000))")
            }
            let leader = try #require(nodes.first { $0.node.status?.isServing == true })
            try await within(.seconds(60)) {
                let members = try #require(await leader.node.report()).members
                try #require(members.map(\.stallMilliseconds).max() ?? 0 < 2000)
                return members.allSatisfy { $0.lag == 0 }
            }
            #expect(.now - start > .seconds(10))
        }
    }

    /// After an import, a new member needs a Raft snapshot.
    @Test func snapshotOnASlowLinkIsNoStall() async throws {
        try await self.cluster.withMembers(2, running: 0) { nodes in
            let (file, path) = (nodes[0].configuration.dataDirectory + ".db", Path())
            try PlainSQLite.rows(in: file, "CREATE TABLE t AS SELECT randomblob(250000) AS n")
            _ = try await nodes[0].node.importDatabases([("test", file)])
            try await nodes[0].restart()
            path.fault.withLock { $0 = .rate(16 << 10) }
            try await nodes[1].restart {
                $0.acceptedChannelInitializer = { try $0.pipeline.syncOperations.addHandler(Path.Handler(path)) }
            }
            let start = ContinuousClock.now
            try await self.cluster.waitForVoters(nodes)
            #expect(.now - start > .seconds(12) && nodes[0].hasLogged("Sent a snapshot"))
            #expect(!nodes[0].hasLogged(Self.stallWarning))
        }
    }

    /// The node that is down misses a write, and is away for longer than a stall may last.
    @Test(.fullSizeOnly) func formingAndRestartingCauseNoWarning() async throws {
        try await self.cluster.withMembers { nodes in
            try await self.cluster.waitForVoters(nodes)
            try await self.cluster.withClient(nodes) { client in
                try await client.execute("CREATE TABLE t (n)")
                for node in nodes {
                    await node.stop()
                    try await client.execute("INSERT INTO t VALUES (1)")
                    try await Task.sleep(for: .seconds(7))
                    try await node.restart()
                    try await within(.seconds(20)) {
                        for other in nodes where other !== node {
                            let report = try #require(await other.node.report())
                            #expect(report.warnings == [] && report.members.allSatisfy { $0.stallMilliseconds < 5000 })
                        }
                        return try await !self.cluster.status(nodes).needsAttention
                    }
                }
            }
            for text in [Self.stallWarning, "Fewer nodes", "Rejected another node"] {
                #expect(!nodes.contains { $0.hasLogged(text) })
            }
        }
    }

    @Test func missingMemberIsAWarningUntilItReturns() async throws {
        try await self.cluster.withMembers { nodes in
            // A node that has not finished joining would ask to be added again.
            for node in nodes { _ = try await node.node.waitUntilReady() }
            try await self.cluster.waitForVoters(nodes)
            let (id, others) = (try #require(nodes[2].node.status?.id), Array(nodes[..<2]))
            try await DqliteCluster(members: others.map(\.configuration.address), logger: BackupSite.logger).remove(id)
            await nodes[2].stop()
            try await within(.seconds(20)) { others.allSatisfy { $0.hasLogged("Fewer nodes than configured") } }
            let status = try await self.cluster.status(nodes)
            #expect(status.isHealthy && status.needsAttention)
            #expect(status.members.allSatisfy { $0.warnings.first?.hasPrefix("only 2 of its 3 configured") == true })
            let report = try #require(await nodes[0].node.report())
            #expect(PrometheusText(report, nil).text.contains("\ndqlite_node_missing_members 1\n"))
            try await nodes[2].restart()
            try await within(.seconds(30)) { try await !self.cluster.status(nodes).needsAttention }
        }
    }

    @Test func listedSpareIsNotMissing() async throws {
        try await self.cluster.withMembers { nodes in
            try await self.cluster.waitForVoters(nodes)
            let cluster = DqliteCluster(members: nodes.map(\.configuration.address), logger: BackupSite.logger)
            try await cluster.assign(.spare, to: try #require(nodes[2].node.status?.id))
            try await within(.seconds(10)) {
                let status = try await cluster.status()
                return status.members.count { $0.role == .spare } == 1 && !status.needsAttention
            }
        }
    }

    @Test func leaderReportsADifferenceUntilItEnds() async throws {
        try await BackupSite.with { site in
            try await self.cluster.withMembers(2, running: 0) { nodes in
                let ports = nodes.map { _ in LoopbackPort.unassigned() }
                for (node, port) in zip(nodes, ports) {
                    try await node.restart {
                        ($0.httpAddress, $0.consensus.replacementDelay) = (
                            .hostname("127.0.0.1", port: port), .seconds(5)
                        )
                        if node === nodes[0] { site.configure(&$0) }
                    }
                }
                func leaderHasConcerns(_ expected: Bool) async throws -> Bool {
                    guard let leader = nodes.firstIndex(where: { $0.node.status?.isServing == true }) else {
                        return false
                    }
                    let text = try await PrintedCluster.http(port: ports[leader], "GET /metrics HTTP/1.1")
                    return text.contains("\ndqlite_cluster_concerns ")
                        && text.contains("\ndqlite_cluster_concerns 0\n") != expected
                }
                try await within(.seconds(15)) { try await leaderHasConcerns(true) }
                #expect(nodes.contains { $0.hasLogged("A member needs attention") })
                try await nodes[1].restart { site.configure(&$0) }
                try await self.cluster.waitForVoters(nodes)
                try await Task.sleep(for: .seconds(3))
                try await within(.seconds(15)) { try await leaderHasConcerns(false) }
            }
        }
    }

    @Test func eachWarningOfTheStatusIsAConcern() {
        var leader = NodeReport()
        (leader.sqliteVersion, leader.tlsMode, leader.commitIndex, leader.appliedIndex) = ("3.40.1", "require", 1001, 1)
        leader.leaderSettings = [LeaderSetting(name: "leases", text: "true")]
        leader.continuousBackup = .init()
        var function = DefinitionVersion()
        (function.name, function.version) = ("fold", 1)
        let changes: [(String, (inout NodeReport) -> Void)] = [
            ("SQLite 3.45.0", { $0.sqliteVersion = "3.45.0" }), ("functions", { $0.definitions = [function] }),
            ("plain text", { $0.tlsMode = "prefer" }), ("no --backup-to", { $0.continuousBackup = nil }),
            ("--leases", { $0.leaderSettings[0].text = "false" }), ("to apply", { $0.appliedIndex = 0 }),
        ]
        #expect(leader.concerns(leader: leader) == [])
        for (text, change) in changes {
            var member = leader
            change(&member)
            #expect(member.concerns(leader: leader).map { $0.contains(text) } == [true])
        }
        leader.databases = [.init()]
        leader.databases[0].definitions = [function]
        #expect(leader.concerns(leader: leader).map { $0.contains("a database needs") } == [true])
    }

    /// Kubernetes stops the next pod as soon as this one is ready.
    @Test func nodeIsReadyOnlyWhenItsNewAddressIsRecorded() async throws {
        try await self.cluster.withMembers { nodes in
            try await self.cluster.waitForVoters(nodes)
            for node in nodes {
                let address = DqliteAddress.hostname("127.0.0.1", port: LoopbackPort.unassigned())
                try await node.restart { ($0.address, $0.start) = (address, .wait) }
                _ = try await node.node.waitUntilReady()
                let member = try #require(node.node.member.withLock { $0 })
                while await member.reporter.obstacleToReadiness() != nil { try await Task.sleep(for: .milliseconds(5)) }
                let leader = try #require(nodes.first { $0.node.status?.isServing == true })
                #expect(await leader.node.report()?.members.contains { $0.address == "\(address)" } == true)
            }
        }
    }

    /// The first cluster loses its disk. The next one begins without the location, is recovered, and then imported.
    @Test func emptyClusterWarnsBesideAnotherHistory() async throws {
        try await BackupSite.with { site in
            try await self.cluster.withMembers(1, running: 0) { nodes in
                let node = nodes[0]
                func warnings(after sql: String) async throws -> [String] {
                    try await self.cluster.withClient(nodes) { try await $0.execute(DqliteQuery(unsafeSQL: sql)) }
                    try await within(.seconds(10)) {
                        let backup = await node.node.report()?.continuousBackup
                        return backup?.storedMilliseconds ?? 0 > 0 && backup?.lagMilliseconds == 0
                    }
                    return try await self.cluster.status(nodes).members[0].warnings
                }
                try await node.restart { site.configure(&$0) }
                #expect(try await warnings(after: "CREATE TABLE t (n)") == [])
                let first = try #require(try await self.cluster.status(nodes).clusterID)
                try await node.restart(losesData: true) { $0.continuousBackup = .init() }
                _ = try await node.node.waitUntilReady()
                for start in 1...2 {
                    try await node.restart { site.configure(&$0) }
                    let found = try await warnings(after: "CREATE TABLE t\(start) (n)")
                    #expect(found.count == 1 && found.allSatisfy { $0.contains("has the history of \(first);") })
                }
                #expect(node.hasLogged("This cluster began empty"))
                for name in try await site.objects() where name.contains(first) { try await site.base.delete(name) }
                try await within(.seconds(10)) { try await !self.cluster.status(nodes).needsAttention }

                await node.stop()
                try await DqliteNode(configuration: node.configuration, logger: BackupSite.logger).recover()
                try await node.restart()
                #expect(try await warnings(after: "CREATE TABLE recovered (n)") == [])

                await node.stop()
                try FileManager.default.removeItem(atPath: node.configuration.dataDirectory)
                _ = try PlainSQLite.rows(in: site.path + "/plain.db", "CREATE TABLE t (n)")
                _ = try await DqliteNode(configuration: node.configuration, logger: BackupSite.logger)
                    .importDatabases([("test", site.path + "/plain.db")])
                try await node.restart()
                #expect(try await warnings(after: "CREATE TABLE imported (n)") == [])
            }
        }
    }

    // MARK: The time of a stall

    /// Returns a leader whose third voter answers, but lacks a committed entry.
    private func leader() throws -> CoreOfVoter {
        let node = CoreOfVoter()
        _ = node.run(seconds: 2)
        node.storing = [NodeID(2)]
        try node.propose()
        return node
    }

    private func stalls(after seconds: Int, _ node: CoreOfVoter) -> [Int] {
        _ = node.run(seconds: seconds)
        return node.core.report(now: node.now).members.map { Int($0.stallMilliseconds + 500) / 1000 }
    }

    @Test func stallLastsUntilTheFollowerStoresAnEntry() throws {
        let node = try self.leader()
        #expect(self.stalls(after: 150, node) == [0, 0, 150])
        node.storing.insert(NodeID(3))
        #expect(self.stalls(after: 1, node) == [0, 0, 0])
    }

    @Test func stallPausesWhileTheFollowerReceivesOrIsSilent() throws {
        let node = try self.leader()
        #expect(self.stalls(after: 2, node) == [0, 0, 2])
        node.capacities[NodeID(3), default: Capacity()].isReceiving = true
        #expect(self.stalls(after: 60, node) == [0, 0, 2])
        node.capacities = [:]
        #expect(self.stalls(after: 2, node) == [0, 0, 4])
        node.responding = [NodeID(2)]
        #expect(self.stalls(after: 60, node) == [0, 0, 7])
    }

    /// Under load, a follower whose disk hangs receives parts of messages too.
    @Test(arguments: [false, true]) func followerBlamesTheNetworkOnlyIfItsDiskIsDone(syncs: Bool) {
        let node = CoreOfVoter()
        (node.syncs, node.responding) = (syncs, [])
        let append = AppendEntries(
            term: Term(1), previousIndex: LogIndex(1), previousTerm: Term(1), leaderCommit: .zero,
            entries: [Entry(index: LogIndex(2), term: Term(1), data: [1])])
        node.handle(.message(.appendEntries(append), from: NodeID(2)))
        node.handle(.contact(NodeID(2)))
        _ = node.run(ticks: 2)
        #expect(node.core.raft.capacity.isReceiving == syncs)
        _ = node.run(seconds: 1)
        #expect(!node.core.raft.capacity.isReceiving)
    }
}

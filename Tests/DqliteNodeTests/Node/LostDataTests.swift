import DqliteClient
import DqliteFraming
import DqliteNode
import DqliteProtocol
import Foundation
import Logging
import NIOCore
import Synchronization
import TestSupport
import TestTraits
import Testing

/// The number of bytes that a node may still receive.
private final class ByteBudget: Sendable {
    private let rest: Mutex<Int>

    init(_ size: Int) { self.rest = Mutex(size) }

    func spend(_ size: Int) -> Bool {
        self.rest.withLock { rest in
            rest -= size
            return rest >= 0
        }
    }
}

/// Drops everything that a node receives after its budget is spent.
private final class ByteLimit: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let budget: ByteBudget

    init(_ budget: ByteBudget) { self.budget = budget }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if self.budget.spend(self.unwrapInboundIn(data).readableBytes) { context.fireChannelRead(data) }
    }
}

/// Tests real nodes that lose their data or contact nodes of other clusters.
@Suite(.exclusive, .serialized, .timeLimit(.minutes(3))) struct LostDataTests {
    private static let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    /// A node that keeps its address and its directory when it restarts.
    final class Member {
        private(set) var configuration: DqliteNodeConfiguration
        private(set) var node: DqliteNode
        let log = RecordedLog()
        private var task: Task<Void, any Error>?

        init(_ configuration: DqliteNodeConfiguration) {
            self.configuration = configuration
            self.node = DqliteNode(configuration: configuration, logger: Logger(label: "test") { [log] _ in log })
        }

        func start() { self.task = Task { [node] in try await node.run() } }

        /// Stops the node, and starts it again.
        ///
        /// - Parameter losesData: Whether to delete the node's data directory before the start.
        func restart(losesData: Bool = false, change: (inout DqliteNodeConfiguration) -> Void = { _ in }) async throws {
            await self.stop()
            if losesData { try FileManager.default.removeItem(atPath: self.configuration.dataDirectory) }
            change(&self.configuration)
            self.node = DqliteNode(configuration: self.configuration, logger: Logger(label: "test") { [log] _ in log })
            self.start()
        }

        /// Gives this node a copy of another one's data directory.
        func copyData(of other: Member) throws {
            try FileManager.default.copyItem(
                atPath: other.configuration.dataDirectory, toPath: self.configuration.dataDirectory)
        }

        func stop() async {
            self.task?.cancel()
            _ = await self.task?.result
        }

        /// Waits until the node stops by itself. Returns its error, or `nil` if it stopped without one.
        func failure() async -> DqliteNodeError? {
            // The time limit cancels the test, which must then end even if the node keeps running.
            let result = await withTaskCancellationHandler {
                await self.task?.result
            } onCancel: { [task] in
                task?.cancel()
            }
            guard case .failure(let error) = result else { return nil }
            return error as? DqliteNodeError
        }
    }

    private static func freeAddresses(_ count: Int) -> [DqliteAddress] {
        (0..<count).map { _ in .hostname("127.0.0.1", port: LoopbackPort.unassigned()) }
    }

    /// Runs nodes while `body` runs. By default, they have the same list of members, in different orders.
    func withMembers(
        _ count: Int = 3, running: Int? = nil,
        start: (Int, [DqliteAddress]) -> DqliteNodeConfiguration.Start = { .members($0 == 0 ? $1 : $1.reversed()) },
        _ body: ([Member]) async throws -> Void
    ) async throws {
        try await withTemporaryDirectoryAsync { path in
            let addresses = Self.freeAddresses(count)
            let members = addresses.indices.map { index in
                var configuration = DqliteNodeConfiguration(
                    address: addresses[index], dataDirectory: "\(path)/\(index)")
                configuration.shrinkLog()
                configuration.start = start(index, addresses)
                if case .members = configuration.start {} else { configuration.id = UInt64(index + 1) }
                return Member(configuration)
            }
            for member in members.prefix(running ?? count) { member.start() }
            let result: Result<Void, any Error>
            do {
                result = .success(try await body(members))
            } catch {
                result = .failure(error)
            }
            for member in members { await member.stop() }
            try result.get()
        }
    }

    func withClient(_ members: [Member], _ body: (DqliteClient) async throws -> Void) async throws {
        var configuration = DqliteClientConfiguration(
            seeds: members.map(\.configuration.address), database: "test")
        configuration.callTimeout = .seconds(60)
        try await DqliteClient.withClient(configuration: configuration, logger: Self.logger, body)
    }

    func status(_ members: [Member]) async throws -> DqliteClusterStatus {
        try await DqliteCluster(members: members.map(\.configuration.address), logger: Self.logger).status()
    }

    func rows(_ client: DqliteClient) async throws -> [Int] {
        try await client.query("SELECT n FROM t ORDER BY n").decode(Int.self).collect()
    }

    /// Waits until all nodes are voters and have applied the same entries.
    func waitForVoters(_ members: [Member]) async throws {
        while true {
            let statuses = members.compactMap(\.node.status)
            if statuses.count == members.count, Set(statuses.map(\.appliedIndex)).count == 1,
                statuses.allSatisfy({ $0.servers.count { $0.role == .voter } == members.count })
            {
                return
            }
            try await Task.sleep(for: .milliseconds(10))
        }
    }

    /// Each node loses its data once. It must return to the cluster, and no rows may be lost.
    @Test(.realSockets) func membersReturnAfterLosingTheirData() async throws {
        try await self.withMembers { members in
            for member in members { _ = try await member.node.waitUntilReady() }
            try await self.withClient(members) { client in
                try await client.execute("CREATE TABLE t (n INTEGER)")
                for (number, member) in members.enumerated() {
                    try await client.execute("INSERT INTO t VALUES (\(Int64(number)))")
                    try await member.restart(losesData: true)
                    _ = try await member.node.waitUntilReady()
                    try await self.waitForVoters(members)
                    #expect(try await self.rows(client) == Array(0...number))
                }
            }
        }
    }

    /// Two nodes are not enough, because the third one could already belong to a cluster.
    @Test func clusterFormsOnlyWithAllMembers() async throws {
        try await self.withMembers(running: 2) { members in
            let start = ContinuousClock.now
            while ContinuousClock.now - start < .seconds(2) {
                #expect(members.allSatisfy { $0.node.status?.servers.isEmpty ?? true })
                try await Task.sleep(for: .milliseconds(50))
            }
            members[2].start()
            for member in members { _ = try await member.node.waitUntilReady() }
            try await self.waitForVoters(members)
        }
    }

    /// Until the other nodes have joined, only one node has the data, although it accepts writes.
    @Test func nodeThatRanAloneWarnsUntilOthersJoin() async throws {
        try await self.withMembers(running: 1) { index, addresses in
            index == 0 ? .bootstrap : .members(addresses)
        } _: { members in
            _ = try await members[0].node.waitUntilReady()
            let addresses = members.map(\.configuration.address)
            try await members[0].restart { $0.start = .members(addresses) }
            try await within(.seconds(20)) { members[0].hasLogged("Fewer nodes") }
            let warnings = members[0].log.events.withLock { $0.filter { $0.level == .warning } }
            #expect(warnings.map(\.message) == ["Fewer nodes than configured have the data; start the others"])
            #expect(warnings.first?.metadata["dqlite.members"] == "1 of 3")
            for member in members.dropFirst() { member.start() }
            try await self.waitForVoters(members)
            let messages = members[0].log.events.withLock { $0.map(\.message) }
            #expect(messages.count { $0 == "A member has joined the cluster" } == 2)
            #expect(messages.count { $0 == "A member has caught up and votes" } == 2)
        }
    }

    /// Node 1 restarts with an empty disk and the same configuration, so it creates another cluster. The node stops
    /// when a member of the old cluster contacts it.
    @Test func firstNodeStopsIfItHasCreatedSecondCluster() async throws {
        try await self.withMembers(3) { index, addresses in
            index == 0 ? .bootstrap : .join([addresses[0]])
        } _: { members in
            for member in members { _ = try await member.node.waitUntilReady() }
            try await self.waitForVoters(members)
            try await self.withClient(members) { client in
                try await client.execute("CREATE TABLE t (n INTEGER)")
                try await client.execute("INSERT INTO t VALUES (7)")
                try await members[0].restart(losesData: true)
                #expect(await members[0].failure()?.message.contains("older cluster") == true)
                #expect(try await self.rows(client) == [7])
                let others = members.dropFirst().map(\.configuration.address)
                try await members[0].restart(losesData: true) { $0.start = .join(others) }
                try await self.waitForVoters(members)
            }
        }
    }

    @Test func membersOfDifferentClustersDoNotServe() async throws {
        try await self.withMembers(running: 2) { index, addresses in
            index < 2 ? .bootstrap : .members(addresses)
        } _: { members in
            for member in members.prefix(2) { _ = try await member.node.waitUntilReady() }
            // Both clusters must exist first. A node that finds only one of them joins it.
            members[2].start()
            #expect(await members[2].failure()?.message.contains("different clusters") == true)
            let addresses = members.map(\.configuration.address)
            for member in members.prefix(2) { await member.stop() }
            for member in members.prefix(2) { try await member.restart { $0.start = .members(addresses) } }
            for member in members.prefix(2) {
                #expect(await member.failure()?.message.contains("different clusters") == true)
            }
        }
    }

    /// The retired machine has the first address of the sorted list, so that the others ask it first.
    @Test func membersStartAndReturnBesideAForeignNode() async throws {
        try await self.withMembers(4) { nodes in
            try await self.waitForVoters(nodes)
            let sorted: [Member] = nodes.sorted { "\($0.configuration.address)" < "\($1.configuration.address)" }
            let (retired, members): (Member, [Member]) = (sorted[0], Array(sorted[1...]))
            func remove(_ member: Member) async throws {
                let id: UInt64 = try #require(member.node.status?.id)
                await member.stop()
                let cluster = DqliteCluster(members: members.map(\.configuration.address), logger: Self.logger)
                try await BackupSite.wait { (try? await cluster.remove(id)) != nil }
            }
            try await self.withClient(members) { try await $0.execute("CREATE TABLE t AS SELECT 7 AS n") }
            try await remove(retired)
            try await retired.restart(losesData: true) { $0.start = .bootstrap }
            _ = try await retired.node.waitUntilReady()
            for member in members {
                try await member.restart()
                _ = try await member.node.waitUntilReady()
                #expect(member.log.events.withLock { $0.contains { $0.message == "Rejected another node" } })
            }
            try await self.waitForVoters(members)
            try await remove(members[0])
            try await members[0].restart()
            try await self.waitForVoters(members)
            await members[1].stop()
            try FileManager.default.removeItem(atPath: members[1].configuration.dataDirectory + "/log")
            try await members[1].restart()
            try await self.waitForVoters(members)
            try await self.withClient(members) { client async throws in #expect(try await self.rows(client) == [7]) }
            #expect(retired.node.status?.servers.count == 1)
        }
    }

    /// The recovered node forms a new cluster. To join it, the other nodes must start without their old data.
    @Test func recoveredNodeLeadsNewCluster() async throws {
        try await self.withMembers { members in
            for member in members { _ = try await member.node.waitUntilReady() }
            try await self.withClient(members) { client in
                try await client.execute("CREATE TABLE t (n INTEGER)")
                try await client.execute("INSERT INTO t VALUES (7)")
                // Make the log so long that new members receive it in several messages. Only the last message names the
                // new cluster.
                try await client.execute("CREATE TABLE long (bytes BLOB)")
                for _ in 0..<8 { try await client.execute("INSERT INTO long VALUES (randomblob(200000))") }
                try await self.waitForVoters(members)
                for member in members { await member.stop() }
                let recovering = DqliteNode(configuration: members[1].configuration, logger: Self.logger)
                let server = try await recovering.recover()
                #expect(server.address == members[1].configuration.address)
                try await members[1].restart()
                _ = try await members[1].node.waitUntilReady()
                #expect(members[1].node.status?.servers == [server])
                // The first node restarts after it has received only old configurations, which name the old cluster.
                try await members[0].restart(losesData: true) { configuration in
                    let budget = ByteBudget(400 << 10)
                    configuration.acceptedChannelInitializer = {
                        try $0.pipeline.syncOperations.addHandler(ByteLimit(budget))
                    }
                }
                while members[0].node.status?.durableIndex ?? 0 == 0 { try await Task.sleep(for: .milliseconds(5)) }
                let stop = ContinuousClock.now
                try await members[0].restart { $0.acceptedChannelInitializer = nil }
                // The leader responds to the node's request for a role only when the node has caught up. The node must
                // not wait for this before it stops.
                #expect(ContinuousClock.now - stop < .seconds(30))
                try await members[2].restart(losesData: true)
                try await self.waitForVoters(members)
                #expect(try await self.rows(client) == [7])
            }
        }
    }

    /// Two nodes lose their data. They return to the old cluster, but it has no majority that could send them anything.
    /// They must then join the recovered cluster without another restart.
    @Test func waitingMembersJoinRecoveredCluster() async throws {
        try await self.withMembers { members in
            for member in members { _ = try await member.node.waitUntilReady() }
            try await self.withClient(members) { client in
                try await client.execute("CREATE TABLE t (n INTEGER)")
                try await client.execute("INSERT INTO t VALUES (7)")
                try await self.waitForVoters(members)
                let survivor = try #require(members.first { $0.node.status?.isServing == true })
                for member in members where member !== survivor { try await member.restart(losesData: true) }
                while survivor.node.status?.leader != nil { try await Task.sleep(for: .milliseconds(10)) }
                await survivor.stop()
                _ = try await DqliteNode(configuration: survivor.configuration, logger: Self.logger).recover()
                try await survivor.restart()
                try await self.waitForVoters(members)
                #expect(try await self.rows(client) == [7])
            }
        }
    }

    /// The node derives its ID from its first address. It keeps this ID when its address changes, and also when it then
    /// loses its data.
    @Test func joiningNodeNeedsNoID() async throws {
        try await self.withMembers(3, running: 1) { index, addresses in
            // Without the data of one of two voters, the cluster could not elect another leader.
            index == 0 ? .bootstrap : .join([addresses[0]], role: index == 1 ? .standby : .spare)
        } _: { members in
            var servers: [DqliteServer] = []
            for member in members.dropFirst() {
                try await member.restart { $0.id = nil }
                _ = try await member.node.waitUntilReady()
                let own = try #require(members[0].node.status?.servers.last)
                #expect(own.address == member.configuration.address)
                #expect(own.id == member.node.status?.id)
                servers.append(own)
            }
            #expect(servers.map(\.role) == [.standby, .spare])
            #expect(servers[0].id != servers[1].id)
            let address = Self.freeAddresses(1)[0]
            try await members[1].restart { $0.address = address }
            _ = try await members[1].node.waitUntilReady()
            #expect(members[1].node.status?.id == servers[0].id)
            // Without its data, the node asks the cluster for the ID that belongs to its address.
            while members[0].node.status?.servers.contains(where: { $0.address == address }) != true {
                try await Task.sleep(for: .milliseconds(10))
            }
            try await members[1].restart(losesData: true)
            _ = try await members[1].node.waitUntilReady()
            #expect(members[1].node.status?.id == servers[0].id)
        }
    }

    /// The node does not receive the configuration without itself, because it is not running.
    @Test func removedMemberJoinsAgainWhenItStarts() async throws {
        try await self.withMembers { members in
            for member in members { _ = try await member.node.waitUntilReady() }
            try await self.waitForVoters(members)
            let removed = try #require(members.first { $0.node.status?.isServing == false })
            let leader = try #require(members.first { $0.node.status?.isServing == true })
            let id = try #require(removed.node.status?.id)
            await removed.stop()
            try await TestConnection.with(leader.configuration.address) { connection in
                try await connection.send(ByteBuffer(integer: Preface.dqlite, endianness: .little))
                #expect(try await connection.call(RemoveRequest(serverID: id)) == EmptyResponse())
            }
            #expect(leader.node.status?.servers.count == 2)
            try await removed.restart()
            try await self.waitForVoters(members)
        }
    }

    /// Each node starts at the old address of another one.
    @Test func membersExchangeTheirAddresses() async throws {
        try await self.withMembers { members in
            for member in members { _ = try await member.node.waitUntilReady() }
            let old = members.map(\.configuration.address)
            for member in members { await member.stop() }
            for (member, address) in zip(members, old.dropFirst() + [old[0]]) {
                try await member.restart { $0.address = address }
            }
            while !members.allSatisfy({ member in
                member.node.status?.servers.first { $0.id == members[0].node.status?.id }?.address == old[1]
                    && Set(member.node.status?.servers.map(\.address) ?? []).count == 3
            }) { try await Task.sleep(for: .milliseconds(10)) }
            try await self.waitForVoters(members)
        }
    }

    @Test func memberKeepsItsVoteAtNewAddress() async throws {
        try await self.withMembers(3) { index, addresses in
            index == 0 ? .bootstrap : .join([addresses[0]])
        } _: { members in
            for member in members { _ = try await member.node.waitUntilReady() }
            try await self.waitForVoters(members)
            let address = Self.freeAddresses(1)[0]
            try await members[2].restart { $0.address = address }
            while !members.allSatisfy({ $0.node.status?.servers.contains { $0.address == address } == true }) {
                try await Task.sleep(for: .milliseconds(10))
            }
            try await self.waitForVoters(members)

            // Make the node with the new address the leader. A node that has lost its data then receives old
            // configurations from it, which still contain the leader's old address.
            _ = try await members[2].node.waitUntilReady()
            for member in members where member.node.status?.isServing == true && member !== members[2] {
                try await member.node.transferLeadership(to: members[2].node.status?.id)
            }
            try await members[1].restart(losesData: true)
            try await self.waitForVoters(members)
            #expect(members[2].node.status?.isServing == true)
        }
    }
}

import DqliteClient
import DqliteRaft
import Foundation
import NodeProcess
import TestSupport
import TortureChecks

/// Upgrades and rolls back the nodes of a cluster that a released program has created, and then raises the cluster's
/// version. The run's clients work meanwhile.
struct UpgradeScenario {
    private static let currentVersion = Int(ClusterVersion.newest.rawValue)

    let nodes: [TortureNode]
    let released: Programs
    /// The version of clusters that the released program creates.
    let releasedVersion: Int
    let admin: DqliteClient
    /// The released `dqlite sql`.
    let releasedClient: CommandLineClient
    let run: RunState
    /// The restarts, with their times.
    private(set) var faults: [(at: Duration, fault: Fault)] = []

    /// Whether today's program has a newer format than the release. Otherwise, there is no version to raise.
    private var hasNewerVersion: Bool { self.releasedVersion < Self.currentVersion }

    mutating func perform(seed: UInt64) async throws {
        try await self.waitForClients()
        for step in UpgradePlan(seed: seed).steps { try await self.perform(step) }
        guard self.hasNewerVersion else { return }
        self.announce("raise the version")
        try await self.raiseVersion()
        var random = SeededRandom(seed: seed)
        for (node, isKilled) in zip(self.nodes.shuffled(using: &random), [false, true]) {
            self.announce("try the released program on \(node.name) after \(isKilled ? "SIGKILL" : "SIGTERM")")
            try await self.tryRollback(of: node, isKilled: isKilled)
        }
    }

    private func announce(_ text: String) { printLine("\(self.run.clock.now.text) \(text)") }

    // MARK: Before the version rises

    private mutating func perform(_ step: UpgradePlan.Step) async throws {
        self.announce(step.description)
        let node = self.nodes[step.node]
        if step.needsSnapshot {
            for other in self.nodes where other !== node {
                try await self.wait("\(other.name) to remove the start of its log") { await other.hasTruncatedLog }
            }
        }
        try await self.lead(self.nodes[step.leader])
        let wereAllUpgraded = await self.releasedNodes.isEmpty
        try await self.stop(node, isKilled: step.isKilled)
        try await self.expectVersion(self.releasedVersion, of: node)
        // The other nodes last saw today's program on this node, but it returns with the released one.
        if wereAllUpgraded { try await self.expectRefusal(naming: [node]) }
        if step.needsSnapshot { await node.wipe() }

        let snapshots = await node.count(ofMessage: "Installed a snapshot")
        // After a snapshot, the node's own clients reach a leader with the other program.
        await node.use(step.isUpgrade ? .current : self.released, withClients: step.needsSnapshot ? true : nil)
        try await node.start()
        if step.needsSnapshot {
            try await self.wait("\(node.name) to install a snapshot") {
                await node.count(ofMessage: "Installed a snapshot") > snapshots
            }
            try await self.wait("the clients in the process of \(node.name)") { await node.hasAcknowledgedOperations }
        }
        try await self.waitForClients()
        // Only a node that has caught up can lead. Its responses then show whether its data is right.
        try await self.lead(node)
        try await self.waitForClients()
        let old = await self.releasedNodes
        if !old.isEmpty { try await self.expectRefusal(naming: old) }
    }

    private var releasedNodes: [TortureNode] {
        get async {
            var released: [TortureNode] = []
            for node in self.nodes where await node.programs == self.released { released.append(node) }
            return released
        }
    }

    private func upgrade() async throws -> Programs.Exit {
        try await Programs.current.run(["upgrade", "--members", self.nodes.addresses])
    }

    /// Checks that `dqlite upgrade` fails, and names one of the members that prevent it.
    private func expectRefusal(naming members: [TortureNode]) async throws {
        guard self.hasNewerVersion else { return }
        let exit = try await self.upgrade()
        try self.expect(
            exit.code == 1 && members.contains { exit.output.contains($0.address) },
            "dqlite upgrade must refuse because of \(members.addresses), but ended with \(exit)")
    }

    // MARK: After the version rises

    private func raiseVersion() async throws {
        let exit = try await self.upgrade()
        try self.expect(
            exit.code == 0 && exit.output.contains("The cluster has version \(Self.currentVersion)."),
            "dqlite upgrade must raise the version, but ended with \(exit)")
        try await self.waitForClients()
    }

    /// Checks that the released program cannot replace a node, and that the attempts do no harm.
    private mutating func tryRollback(of node: TortureNode, isKilled: Bool) async throws {
        // A follower may not have stored the new version yet.
        try await self.lead(node)
        try await self.stop(node, isKilled: isKilled)
        try await self.expectVersion(Self.currentVersion, of: node)
        let exit = try await self.released.run(await node.arguments(dataDirectory: node.dataDirectory))
        try self.expect(
            exit.code == 1 && !exit.output.contains("READY "),
            "the released program must not start on the data of \(node.name), but ended with \(exit)")

        // Replace the node's disk in one attempt, and add a fourth node in the other.
        let empty = node.dataDirectory + "-empty"
        let newMember = [
            "node", "--id", "\(self.nodes.count + 1)", "--address", "127.0.0.1:\(LoopbackPort.unassigned())",
            "--data-dir", empty, "--join", self.nodes.addresses,
        ]
        try await self.expectRejection(isKilled ? newMember : await node.arguments(dataDirectory: empty), in: empty)

        try await node.start()
        try await self.lead(node)
        try await self.waitForClients()
        // A node adds itself with a client's request, which names no version. So the fourth node can remain a member,
        // but only as a spare, which has no data and no vote.
        let members = try await self.admin.withConnection { try await $0.cluster() }
        let roles = members.filter { $0.id <= self.nodes.count || $0.role != .spare }.map(\.role)
        try self.expect(roles == self.nodes.map { _ in .voter }, "the members have changed to \(members)")
    }

    /// Runs the released program with an empty directory, until a member rejects it.
    private func expectRejection(_ arguments: [String], in directory: String) async throws {
        let before = await self.rejections
        let exit = try await self.released.run(arguments) {
            guard await self.rejections > before else { return false }
            // Let the node keep trying while the cluster works.
            try? await self.waitForClients()
            return true
        }
        try await self.wait("a member to reject the released program, whose output was:\n\(exit.output)") {
            await self.rejections > before
        }
        let databases = (try? FileManager.default.contentsOfDirectory(atPath: directory + "/databases")) ?? []
        try self.expect(databases.isEmpty, "the rejected node has received \(databases)")
    }

    private var rejections: Int {
        get async {
            var count = 0
            for node in self.nodes { count += await node.count(ofMessage: "Rejected another node") }
            return count
        }
    }

    // MARK: Steps

    private mutating func stop(_ node: TortureNode, isKilled: Bool) async throws {
        let target = Fault.Target.node(node.number)
        self.faults.append((self.run.clock.now, isKilled ? .kill(target, down: .zero) : .restart(target)))
        if isKilled { await node.kill() } else { try await node.stop() }
    }

    private func expectVersion(_ version: Int, of node: TortureNode) async throws {
        let exit = try await Programs.current.run(["inspect", "--data-dir", node.dataDirectory])
        let lines = exit.output.split(separator: "\n").map { $0.split(separator: " ") }
        try self.expect(
            exit.code == 0 && lines.contains(["version:", "\(version)"]),
            "\(node.name) must have version \(version), but dqlite inspect ended with \(exit)")
    }

    /// Transfers leadership until the node is the leader.
    private func lead(_ node: TortureNode) async throws {
        let id = UInt64(node.number + 1)
        try await self.wait("\(node.name) to become the leader") {
            let isLeader = try? await self.admin.withConnection(options: .init(timeout: .seconds(5))) { connection in
                if try await connection.leader(options: .init(timeout: .seconds(5)))?.id == id { return true }
                try await connection.transferLeadership(to: id, options: .init(timeout: .seconds(10)))
                return false
            }
            return isLeader == true
        }
    }

    /// Waits until today's clients and the released `dqlite sql` have completed more writes.
    private func waitForClients() async throws {
        let (began, before) = (self.run.clock.now, self.run.acknowledgments.count)
        try await self.wait("the released dqlite sql; its last failure: \(self.releasedClient.lastFailure)") {
            self.releasedClient.lastSuccess > began
        }
        try await self.wait("100 more writes") { self.run.acknowledgments.count > before + 100 }
    }

    private func wait(_ goal: @autoclosure () -> String, until isReached: () async -> Bool) async throws {
        let deadline = ContinuousClock.now + .seconds(120)
        while await !isReached() {
            try Task.checkCancellation()
            try self.expect(ContinuousClock.now < deadline, "waited 120 s for \(goal())")
            await pause(.milliseconds(100))
        }
    }

    private func expect(_ condition: Bool, _ failure: @autoclosure () -> String) throws {
        if !condition { throw HarnessFailure(failure()) }
    }
}

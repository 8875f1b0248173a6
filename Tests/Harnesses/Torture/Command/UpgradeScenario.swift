import DqliteClient
import DqliteRaft
import Foundation
import NodeProcess
import TestSupport
import TortureChecks

/// Upgrades and rolls back the nodes of a cluster that a released program has created. The run's clients work
/// meanwhile.
struct UpgradeScenario {
    let nodes: [TortureNode]
    let released: Programs
    let admin: DqliteClient
    /// The released `dqlite sql`.
    let releasedClient: CommandLineClient
    let run: RunState
    /// The restarts, with their times.
    private(set) var faults: [(at: Duration, fault: Fault)] = []

    mutating func perform(seed: UInt64) async throws {
        try await self.waitForClients()
        for step in UpgradePlan(seed: seed).steps { try await self.perform(step) }
    }

    private func announce(_ text: String) { printLine("\(self.run.clock.now.text) \(text)") }

    private mutating func perform(_ step: UpgradePlan.Step) async throws {
        self.announce(step.description)
        let node = self.nodes[step.node]
        if step.needsSnapshot {
            for other in self.nodes where other !== node {
                try await self.wait("\(other.name) to remove the start of its log") { await other.hasTruncatedLog }
            }
        }
        try await self.lead(self.nodes[step.leader])
        try await self.stop(node, isKilled: step.isKilled)
        try await self.expectMinimumVersion(of: node)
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
    }

    // MARK: Steps

    private mutating func stop(_ node: TortureNode, isKilled: Bool) async throws {
        let target = Fault.Target.node(node.number)
        self.faults.append((self.run.clock.now, isKilled ? .kill(target, down: .zero) : .restart(target)))
        if isKilled { await node.kill() } else { try await node.stop() }
    }

    private func expectMinimumVersion(of node: TortureNode) async throws {
        let version: ClusterVersion = .minimum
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

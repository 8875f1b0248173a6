import DqliteClient
import DqliteNode
import Foundation
import NodeProcess
import TestSupport
import TortureChecks

/// How damage to a node's files has ended.
enum DamageOutcome: String, CaseIterable {
    case repaired, harmless
    case unhealed = "not healed"
    case skipped = "without a suitable file"
}

extension FaultInjector {
    /// Damages the files of a node, and waits until it has healed. Only then may another node lose data.
    func inject(_ damage: Damage, into index: Int) async -> DamageOutcome {
        let node = self.nodes[index]
        func hasCheckpoint(_ directory: String) -> Bool {
            FileManager.default.fileExists(atPath: directory + "/checksums/set.db")
        }
        // A database has no files before its first checkpoint, which a clean stop writes.
        if !hasCheckpoint(node.dataDirectory) { await self.keepDown([index]) { await self.stop(index) } }
        if damage.way == .older || damage.way == .restored,
            !hasCheckpoint(node.olderCopy) || damage.seed.isMultiple(of: 2)
        {
            guard await node.copyDirectory() else { return .skipped }
            // Let the other members see the node in a later state.
            await pause(.seconds(3))
            if damage.file == .database || damage.file == .checksums {
                await self.keepDown([index]) { await self.stop(index) }
            }
        }
        let directory = await node.directoryID
        await node.expectAlarms()
        var done: String?
        func apply() async {
            done = await onOwnThread {
                var change = FileDamage(damage, to: node.dataDirectory, olderCopy: node.olderCopy)
                return try? change.apply()
            }
            if let done { self.note("\(node.name): \(done)") }
        }
        if damage.state == .running {
            await apply()
        } else {
            await self.keepDown([index]) {
                if damage.state == .stopped { await self.stop(index) }
                await node.killAllProcesses()
                await apply()
                if damage.way == .restored, damage.seed.isMultiple(of: 3) { await node.startNextAsRestored() }
            }
        }
        if damage.leads {
            // A node that has noticed the damage refuses.
            let deadline = ContinuousClock.now + .seconds(self.hasPlantedDefect ? 30 : 3)
            while ContinuousClock.now < deadline, !Task.isCancelled, await !self.makeLeader(index) {
                await pause(.milliseconds(100))
            }
        }
        await pause(.seconds(2))
        if self.hasPlantedDefect { return .unhealed }
        var problem = await self.waitUntilHealed(index)
        if problem == nil, damage.state == .running {
            // A running node does not read all of its files, but it must be able to start again.
            await self.keepDown([index]) { damage.seed.isMultiple(of: 2) ? await self.stop(index) : await node.kill() }
            problem = await self.waitUntilHealed(index)
        }
        if let problem {
            self.run.report(Violation(.node, "\(node.name) did not heal (\(damage): \(done ?? "nothing")): \(problem)"))
            return .unhealed
        }
        let hasAlarms = await node.endExpectingAlarms()
        if hasAlarms { return .repaired }
        return await node.directoryID != directory ? .repaired : done == nil ? .skipped : .harmless
    }

    /// Waits until all copies are intact and equal, and a node has proved that it can lead.
    ///
    /// - Returns: The problem that remains after two minutes, or `nil` if the node has healed.
    private func waitUntilHealed(_ index: Int) async -> String? {
        let deadline = ContinuousClock.now + .seconds(120)
        while !Task.isCancelled {
            let problem: String
            if let difference = await self.verifyCopies() {
                problem = difference
            } else if DamageAlarms.isReplacingData(in: self.nodes[index].dataDirectory) {
                problem = "it still has its damaged files"
            } else if await !self.allVote() {
                problem = "not all nodes vote"
            } else if await !self.makeLeader(index) {
                problem = "it cannot become the leader"
            } else {
                return nil
            }
            if ContinuousClock.now > deadline { return problem }
            await pause(.milliseconds(500))
        }
        return nil
    }

    /// Does the same as `dqlite verify --members`. Returns the problems, or `nil` if all copies are intact and equal.
    private func verifyCopies() async -> String? {
        await withTaskGroup(of: String?.self) { group in
            group.addTask {
                do {
                    let problems = try await ClusterVerification(
                        members: self.nodes.map(\.address), tls: Certificates.current
                    ).problems
                    return problems.isEmpty ? nil : problems.joined(separator: "; ")
                } catch {
                    return "\(error)"
                }
            }
            group.addTask {
                await pause(.seconds(60))
                return "the verification did not end within 60 s"
            }
            defer { group.cancelAll() }
            return await group.next() ?? nil
        }
    }

    /// Asks for a transfer of leadership. Returns `true` if the node is the leader afterwards.
    private func makeLeader(_ index: Int) async -> Bool {
        if await self.leader() == index { return true }
        try? await self.transferLeadership(to: UInt64(index + 1))
        return await self.leader() == index
    }
}

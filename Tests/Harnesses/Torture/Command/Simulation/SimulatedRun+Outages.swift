import DqliteClient
import Foundation
import NodeProcess
import TestSupport
import TortureChecks

/// Outages of all voters in which no directory is restored (rule 47).
extension SimulatedRun {
    func surviveOutages(_ random: inout SeededRandom) async throws {
        for _ in 0..<2 { await self.surviveShutdown(&random) }
        try await self.surviveDamagedLog(&random)
        await self.surviveForgottenSetting(&random)
    }

    /// All voters stop cleanly within 15 seconds, and any two must work without the third.
    private func surviveShutdown(_ random: inout SeededRandom) async {
        await self.requireRecovery()
        let (cluster, order) = (self.cluster, SimulationPlan.founders.shuffled(using: &random))
        let before: String = await self.writeMark(through: order)
        let start: Duration = self.run.clock.now
        for number in order {
            await cluster.hold(number, cleanly: true)
            if number != order.last { await pause(random.duration(upTo: .seconds(5))) }
        }
        // A node waits for its clients, so a stop can take longer.
        let isQuick: Bool = (self.run.clock.now - start) * cluster.plan.clockError <= .seconds(15)
        let absent: [Int] = isQuick ? [random.pick(order)] : []
        let present: [Int] = order.filter { !absent.contains($0) }
        await cluster.letStart(present)
        let after: String = await self.writeMark(through: present)
        if isQuick { await cluster.count(.shutdownOfAll) }
        await cluster.letStart(absent)
        await self.requireRecovery()
        for mark in [before, after] { await self.requireMark(mark) }
    }

    /// A voter leaves, and the others take a write and fail. All return, but one has lost the end of its log.
    private func surviveDamagedLog(_ random: inout SeededRandom) async throws {
        let (cluster, order) = (self.cluster, SimulationPlan.founders.shuffled(using: &random))
        await cluster.hold(order[0], cleanly: true)
        let mark: String = await self.writeMark(through: [order[1], order[2]])
        await cluster.hold([order[1], order[2]])
        await cluster.damage(order[1], Damage(way: .shortened, file: .segment, seed: random.next()))
        await cluster.count(.damagedLogInOutage)
        await cluster.letStart(order)
        await self.requireRecovery()
        await self.requireMark(mark)
    }

    /// Two or three voters start with `--restored` after a power loss. One of them lacks a write.
    private func surviveForgottenSetting(_ random: inout SeededRandom) async {
        let (cluster, order) = (self.cluster, SimulationPlan.founders.shuffled(using: &random))
        await cluster.hold([order[0]])
        let mark: String = await self.writeMark(through: [order[1], order[2]])
        await cluster.hold([order[1], order[2]])
        await cluster.setRestored(Array(order.shuffled(using: &random).prefix(random.pick([2, 3]))))
        await cluster.letStart(order)
        await self.require("the status does not name the setting", within: .seconds(60)) {
            let summary: String = try await cluster.administration.status().summary
            guard summary.contains("--restored") else { throw HarnessFailure(summary) }
        }
        await self.require("the cluster cannot be resumed") { try await cluster.administration.resume() }
        await self.requireMark(mark)
        await cluster.count(.forgottenSetting)
        await cluster.setRestored([])
        await self.requireRecovery()
    }
}

extension SimulatedCluster {
    /// Gives only these machines the setting, from their next start on.
    fileprivate func setRestored(_ numbers: [Int]) {
        self.trace("the nodes \(numbers) have --restored")
        for number in Self.numbers { self.machines[number]!.isRestored = numbers.contains(number) }
    }
}

import DqliteLog
import Foundation
import TestSupport
import TestTraits
import Testing

@testable import DqliteSimulation

/// Simulated clusters with faults. Set `SEED` to run a single seed, or `TRIALS` to set the number of seeds.
/// `scripts/simulate` runs many more seeds.
@Suite(.exclusive, .serialized) struct SimulationTests {
    static func variable(_ name: String) -> UInt64? { ProcessInfo.processInfo.environment[name].flatMap { UInt64($0) } }

    static func run(_ seed: UInt64, duration: Int, usesEngine: Bool) -> Trial.Result {
        var plan = Trial.plan(seed: seed, defect: nil, usesEngine: usesEngine, reduction: Reduction(duration: duration))
        // Most transfers fail while there are other faults, and these runs are short.
        plan.transferInterval = .seconds(1)
        plan.hasDrill = false
        // Few plans have frequent pauses.
        if seed.isMultiple(of: 2) { plan.crashes.pauseInterval = .seconds(2) }
        var trial = Trial(seed: seed, plan: plan)
        return trial.run()
    }

    @Test(arguments: [false, true])
    func clustersStayConsistentAndRecover(usesEngine: Bool) async {
        let seeds = Self.variable("SEED").map { [$0] } ?? Array(1...(Self.variable("TRIALS") ?? 6))
        let results = await onOwnThread { seeds.map { Self.run($0, duration: 10, usesEngine: usesEngine) } }
        var counts: [String: Int] = [:]
        for result in results {
            let nodes = result.nodes.joined(separator: "\n")
            #expect(
                result.violation == nil,
                "SEED=\(result.seed) fails after \(result.time) simulated seconds\n\(nodes)"
            )
            counts.merge(result.counts, uniquingKeysWith: +)
        }
        // Simulations without one of these events would miss the defects that depend on it.
        for event in [
            "checkpoints", "elections", "kills", "leadership transfers", "membership changes", "pauses",
            "power failures", "raised versions",
            "reads on any node", "reads by lease", "reads by read index", "snapshots installed", "transactions",
        ] + (usesEngine ? ["parts"] : []) {
            #expect(counts[event, default: 0] > 0 || seeds.count < 6, "no \(event)")
        }
    }

    /// The nodes use the connection code of real nodes. Attackers open connections, and machines get new addresses.
    @Test func connectionsWithstandFaultsAndAttacks() async {
        let results = await onOwnThread {
            (1...6 as ClosedRange<UInt64>).map { seed in
                var plan = Plan(seed: seed)
                plan.voters = 3
                plan.usesConnections = true
                plan.hasDrill = false
                plan.duration = .seconds(10)
                plan.network.attackInterval = .milliseconds(500)
                plan.crashes.interval = .seconds(1)
                plan.crashes.moves = 1
                // With a small log, more nodes need a snapshot.
                plan.log.segmentSize = 8 << 10
                plan.log.maximumLogSize = 64 << 10
                plan.memberTimeout = .milliseconds(200)
                var trial = Trial(seed: seed, plan: plan)
                return trial.run()
            }
        }
        var counts: [String: Int] = [:]
        for result in results {
            #expect(result.violation == nil, "seed \(result.seed): \(result.nodes.joined(separator: "\n"))")
            counts.merge(result.counts, uniquingKeysWith: +)
        }
        for event in ["attacks", "moves", "snapshots received"] {
            #expect(counts[event, default: 0] > 0, "no \(event)")
        }
    }

    @Test(arguments: [false, true])
    func clustersRepairDamagedFilesAndRestoredDisks(usesEngine: Bool) async {
        let seeds = Self.variable("SEED").map { [$0] } ?? Array(1...(Self.variable("TRIALS") ?? 10))
        let results = await onOwnThread {
            seeds.map { seed in
                var plan = Plan()
                plan.voters = 3
                plan.changeInterval = nil
                plan.duration = .seconds(12)
                plan.thinkTime = .milliseconds(50)...(.milliseconds(300))
                plan.crashes.downtime = .milliseconds(10)...(.milliseconds(300))
                plan.crashes.restoredDiskInterval = .seconds(2)
                plan.storage.damageInterval = .seconds(1)
                var trial = Trial(seed: seed, plan: usesEngine ? plan.withEngine() : plan)
                return trial.run()
            }
        }
        var counts: [String: Int] = [:]
        for result in results {
            #expect(result.violation == nil, "SEED=\(result.seed): \(result.nodes.joined(separator: "\n"))")
            counts.merge(result.counts, uniquingKeysWith: +)
        }
        for event in ["damaged logs replaced", "damaged databases replaced", "restored disks"] {
            #expect(counts[event, default: 0] > 0 || seeds.count < 4, "no \(event)")
        }
    }

    @Test func restoresWithoutFlagLoseNoWrite() async {
        let results = await onOwnThread {
            (1...(Self.variable("TRIALS") ?? 8)).map { seed in
                var plan = Defect.drills
                plan.voters = seed.isMultiple(of: 4) ? 5 : 3
                var trial = Trial(seed: seed, plan: plan)
                return trial.run()
            }
        }
        for result in results { #expect(result.violation == nil, "\(result)") }
        #expect(results.count { $0.counts.keys.contains { $0.hasPrefix("restores without a flag") } } >= 3)
    }

    @Test func databasesChangeTheirSizeWhileNodesNeedSnapshots() async {
        let result = await onOwnThread {
            var plan = Plan()
            plan.disableFaults()
            plan.speedUp()
            (plan.extraNodes, plan.duration, plan.checkpointInterval) = (0, .seconds(8), .milliseconds(700))
            (plan.crashes.interval, plan.crashes.leaderCrashes, plan.crashes.massCrashes) = (.seconds(1), 0, 0)
            plan.crashes.downtime = .milliseconds(400)...(.seconds(1))
            var trial = Trial(seed: 1, plan: plan.withEngine())
            return trial.run()
        }
        #expect(result.violation == nil, "\(result.nodes.joined(separator: "\n"))")
        for event in ["grown", "updated", "shrunk", "vacuumed", "replaced", "deleted"].map({ "databases \($0)" })
            + ["files removed", "local reads of tenants", "snapshots with newer files"]
        {
            #expect(result.counts[event, default: 0] > 0, "no \(event)")
        }
    }

    @Test(arguments: [1, 3])
    func leadersEndTermsThatHaveNoSessionNumbersLeft(voters: Int) async {
        let result = await onOwnThread {
            var plan = Plan()
            plan.disableFaults()
            (plan.voters, plan.extraNodes, plan.tenants, plan.duration) = (voters, 0, 0, .seconds(8))
            plan.sessionsPerTerm = 3
            var trial = Trial(seed: 1, plan: plan.withEngine())
            return trial.run()
        }
        #expect(result.violation == nil, "\(result.nodes.joined(separator: "\n"))")
        // Nothing else causes an election in this plan.
        #expect(result.counts["elections", default: 0] > 10, "\(result.counts)")
    }

    @Test func entriesStayOnTwoDisksWhileTwoNodesAreDamaged() async {
        let result = await onOwnThread {
            var plan = Plan()
            plan.disableFaults()
            (plan.extraNodes, plan.tenants, plan.duration) = (0, 2, .seconds(8))
            plan.thinkTime = .milliseconds(50)...(.milliseconds(300))
            (plan.checkpointInterval, plan.storage.damageInterval) = (.milliseconds(100), .milliseconds(100))
            plan.damageMajority()
            var trial = Trial(seed: 1, plan: plan.withEngine())
            return trial.run()
        }
        #expect(result.violation == nil, "\(result.nodes.joined(separator: "\n"))")
        #expect(result.counts["overlapping damages", default: 0] > 0)
        #expect(result.counts["damaged databases replaced", default: 0] > 1)
    }

    @Test func majorityMakesProgressDespiteLastingFaults() async {
        let results = await onOwnThread {
            (1...6 as ClosedRange<UInt64>).map { seed in
                var plan = Plan()
                (plan.changeInterval, plan.duration, plan.hasLastingFault) = (nil, .seconds(2), true)
                var trial = Trial(seed: seed, plan: plan)
                return trial.run()
            }
        }
        for result in results { #expect(result.violation == nil && result.counts["lasting faults"] == 1, "\(result)") }
    }

    /// Clients that stop waiting before a response can arrive must not make the cluster look unavailable.
    @Test func clusterRecoversAlthoughClientsWereImpatient() async {
        let result = await onOwnThread {
            var plan = Plan()
            plan.duration = .seconds(2)
            plan.clientDelay = .milliseconds(40)...(.milliseconds(40))
            plan.requestTimeout = .milliseconds(50)...(.milliseconds(50))
            var trial = Trial(seed: 1, plan: plan)
            return trial.run()
        }
        #expect(result.violation == nil)
    }

    /// Nor must a slow client that guesses the leader among many nodes.
    @Test(arguments: [false, true]) func clusterRecoversAlthoughClientsWereUnlucky(hasLastingFault: Bool) async {
        let result = await onOwnThread {
            var plan = Plan()
            (plan.clients, plan.extraNodes, plan.reads) = (1, 12, 7)
            plan.duration = .seconds(1)
            plan.changeInterval = nil
            plan.hasLastingFault = hasLastingFault
            plan.thinkTime = .milliseconds(500)...(.milliseconds(600))
            var trial = Trial(seed: 1, plan: plan)
            return trial.run()
        }
        #expect(result.violation == nil)
    }

    static let seedWithConnections: UInt64 = (1...).first { Plan(seed: $0).usesConnections } ?? 1

    /// A failed run can be repeated only if its seed always produces the same run.
    @Test(arguments: [false, true], [46, 3, seedWithConnections] as [UInt64])
    func aSeedAlwaysGivesTheSameRun(usesEngine: Bool, seed: UInt64) async {
        let results = await onOwnThread {
            (0..<2).map { _ in Self.run(seed, duration: 5, usesEngine: usesEngine) }
        }
        #expect(results[0].digest == results[1].digest)
        #expect(results[0].time == results[1].time)
        #expect(results[0].counts == results[1].counts)
    }
}

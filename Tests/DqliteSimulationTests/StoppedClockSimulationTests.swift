import DqliteRaft
import TestSupport
import TestTraits
import Testing

@testable import DqliteSimulation

/// Simulated clusters whose leaders pause together with their clocks (rule 28).
@Suite(.exclusive, .serialized) struct StoppedClockSimulationTests {
    private static func run(_ seed: UInt64, leases: Bool, usesEngine: Bool) -> Trial.Result {
        var plan = Trial.plan(
            seed: seed, defect: .leaseJudgedAtTick, usesEngine: usesEngine, reduction: Reduction(duration: 4))
        plan.crashes.stopsClocks = true
        plan.raft.leases = leases
        var trial = Trial(seed: seed, plan: plan)
        return trial.run()
    }

    @Test(arguments: [false, true]) func onlyLeasesLetAPausedLeaderReadOldData(usesEngine: Bool) async throws {
        let found = await onOwnThread {
            (1...100 as ClosedRange<UInt64>).first {
                Self.run($0, leases: true, usesEngine: usesEngine).violation != nil
            }
        }
        let first = try #require(found)
        for seed in first..<first + sized(1, full: 50) {
            let result = await onOwnThread { Self.run(seed, leases: false, usesEngine: usesEngine) }
            #expect(result.violation == nil && result.counts["stopped clocks", default: 0] > 0, "seed \(seed)")
        }
    }
}

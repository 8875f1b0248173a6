import TestTraits
import Testing
import TortureChecks

@Suite(.exclusive) struct UpgradePlanTests {
    @Test func seedDeterminesPlan() {
        #expect(UpgradePlan(seed: 7) == UpgradePlan(seed: 7))
        #expect(UpgradePlan(seed: 7) != UpgradePlan(seed: 8))
    }

    @Test func everyPlanStopsNodesInEveryWayInBothDirections() {
        for seed in UInt64(1)...200 {
            let steps = UpgradePlan(seed: seed).steps.filter { !$0.needsSnapshot }
            #expect(Set(steps.map { [$0.isUpgrade, $0.leader == $0.node, $0.isKilled] }).count == 8)
        }
    }

    @Test func everyPlanSendsSnapshotsInBothDirectionsAndUpgradesAllNodes() {
        for seed in UInt64(1)...200 {
            var isUpgraded = [false, false, false]
            var snapshots: Set<Bool> = []
            for step in UpgradePlan(seed: seed).steps {
                #expect(isUpgraded[step.node] != step.isUpgrade)
                if step.needsSnapshot {
                    #expect(!isUpgraded.contains(step.isUpgrade) && step.leader != step.node)
                    snapshots.insert(step.isUpgrade)
                }
                isUpgraded[step.node] = step.isUpgrade
            }
            #expect(snapshots == [false, true])
            #expect(isUpgraded == [true, true, true])
        }
    }
}

import TestSupport
import TestTraits
import Testing

@testable import DqliteSimulation

/// Tests that faults of the simulated network affect links between different nodes.
@Suite(.exclusive) struct NetworkTests {
    @Test func pairPartitionSeparatesTheLeaderFromOneOtherNode() {
        for seed in 1...20 as ClosedRange<UInt64> {
            var random = SeededRandom(seed: seed)
            var network = Network(count: 3)
            network.partition(.pair, around: 1, random: &random)
            let unreachable = [0, 1, 2].filter { !network.isOpen(from: 1, to: $0, at: .zero) }
            #expect(unreachable == [0] || unreachable == [2])
        }
    }

    @Test func unstableLinkConnectsDifferentNodes() {
        for seed in 1...20 as ClosedRange<UInt64> {
            var random = SeededRandom(seed: seed)
            var network = Network(count: 3)
            network.flap(at: .zero, random: &random)
            let times = (0..<200).map { VirtualTime.milliseconds(10 * $0) }
            #expect([0, 1, 2].allSatisfy { node in times.allSatisfy { network.isOpen(from: node, to: node, at: $0) } })
        }
    }
}

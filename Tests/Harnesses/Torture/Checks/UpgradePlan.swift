import TestSupport

/// The order in which three nodes change between a released program and today's. All nodes begin with the released one
/// and end with today's. The same seed always gives the same plan.
package struct UpgradePlan: Hashable, Sendable {
    /// A restart of one node with the other program.
    package struct Step: Hashable, Sendable, CustomStringConvertible {
        package var node: Int
        /// Whether the node changes to today's program. Otherwise, it returns to the released one.
        package var isUpgrade: Bool
        /// The leader at the time when the node stops.
        package var leader: Int
        /// Whether the node gets SIGKILL instead of SIGTERM.
        package var isKilled: Bool
        /// Whether the node loses its data, so that it needs a snapshot. Both other nodes then run the program that
        /// this node leaves, so the sender has that program even if the leader changes.
        package var needsSnapshot = false

        package var description: String {
            "\(self.isUpgrade ? "upgrade" : "roll back") node \(self.node + 1) "
                + "(\(self.leader == self.node ? "leader" : "follower"), \(self.isKilled ? "SIGKILL" : "SIGTERM"))"
                + (self.needsSnapshot ? " with an empty directory" : "")
        }
    }

    package static let nodes = 3

    package let steps: [Step]

    package init(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        var steps: [Step] = []
        // For each direction, the ways to stop a node that have not had their turn yet.
        var ways: [Bool: [(isLeader: Bool, isKilled: Bool)]] = [:]
        func other(than node: Int) -> Int { (node + 1 + random.below(Self.nodes - 1)) % Self.nodes }
        func change(_ node: Int, isUpgrade: Bool) {
            if ways[isUpgrade, default: []].isEmpty {
                ways[isUpgrade] = [(false, false), (false, true), (true, false), (true, true)].shuffled(using: &random)
            }
            let way = ways[isUpgrade, default: []].removeLast()
            steps.append(
                Step(
                    node: node, isUpgrade: isUpgrade, leader: way.isLeader ? node : other(than: node),
                    isKilled: way.isKilled))
        }
        func changeAll(isUpgrade: Bool) {
            for node in (0..<Self.nodes).shuffled(using: &random) { change(node, isUpgrade: isUpgrade) }
        }
        // The node changes back afterwards, so that each program opens a directory that the other one has created.
        func sendSnapshot(isUpgrade: Bool) {
            let node = random.below(Self.nodes)
            steps.append(
                Step(node: node, isUpgrade: isUpgrade, leader: other(than: node), isKilled: true, needsSnapshot: true))
            change(node, isUpgrade: !isUpgrade)
        }
        changeAll(isUpgrade: true)
        changeAll(isUpgrade: false)
        sendSnapshot(isUpgrade: true)
        changeAll(isUpgrade: true)
        sendSnapshot(isUpgrade: false)
        self.steps = steps
    }
}

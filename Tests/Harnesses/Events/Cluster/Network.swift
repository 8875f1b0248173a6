import DqliteRaft
import TestSupport

/// A way to partition the network.
package enum NetworkPartition: CaseIterable, Sendable {
    case none
    /// Some links are blocked in one direction.
    case directions
    /// The leader is disconnected, in one or both directions.
    case leader
    /// The leader and one other node cannot reach each other.
    case pair
    /// Two groups that share one node.
    case bridge
    /// Two groups of any size.
    case halves
    /// Two groups of equal size, or as close to it as possible.
    case even
}

/// The links between the nodes, with their delays.
struct Network {
    /// A link that repeatedly goes down and up.
    private struct Flap {
        var from: Int
        var to: Int
        var up: VirtualTime
        var down: VirtualTime
        var end: VirtualTime
    }

    private let count: Int
    /// Whether each link is blocked. The index is `sender * count + receiver`.
    private var blocked: [Bool]
    private var flaps: [Flap] = []
    /// The arrival time of the last message on each link.
    private var lastArrival: [VirtualTime]

    init(count: Int) {
        self.count = count
        self.blocked = Array(repeating: false, count: count * count)
        self.lastArrival = Array(repeating: .zero, count: count * count)
    }

    func isOpen(from: Int, to: Int, at now: VirtualTime) -> Bool {
        if self.blocked[from * self.count + to] { return false }
        return !self.flaps.contains { flap in
            flap.from == from && flap.to == to && now < flap.end
                && now.microseconds % (flap.up + flap.down).microseconds >= flap.up.microseconds
        }
    }

    /// Returns the arrival times of a message and its duplicates. If the message gets lost, there are none.
    mutating func arrivals(
        from: Int, to: Int, at now: VirtualTime, plan: Plan.Network, random: inout SeededRandom
    ) -> [VirtualTime] {
        guard self.isOpen(from: from, to: to, at: now), !random.happens(onceIn: plan.loss) else { return [] }
        let copies = !plan.isOrdered && random.happens(onceIn: plan.duplication) ? 2 : 1
        return (0..<copies).map { _ in
            var arrival = now + Self.delay(plan, random: &random)
            if plan.isOrdered {
                arrival = max(arrival, self.lastArrival[from * self.count + to])
                self.lastArrival[from * self.count + to] = arrival
            }
            return arrival
        }
    }

    /// Returns how long a message takes.
    static func delay(_ plan: Plan.Network, random: inout SeededRandom) -> VirtualTime {
        random.time(in: random.happens(onceIn: plan.lateness) ? plan.lateDelay : plan.delay)
    }

    /// Ends all partitions and repairs all links.
    mutating func heal() {
        self.blocked = Array(repeating: false, count: self.count * self.count)
        self.flaps = []
    }

    mutating func block(from: Int, to: Int) { self.blocked[from * self.count + to] = true }

    /// Replaces the current partition.
    ///
    /// - Parameter leader: The index of the leader, which some partitions affect.
    mutating func partition(_ partition: NetworkPartition, around leader: Int?, random: inout SeededRandom) {
        self.blocked = Array(repeating: false, count: self.count * self.count)
        let all = 0..<self.count
        switch partition {
        case .none: break
        case .directions:
            for from in all { for to in all where random.once(in: 4) { self.block(from: from, to: to) } }
        case .leader:
            // The leader receives nothing, sends nothing, or both.
            guard let leader else { return }
            let directions = random.below(3)
            for other in all {
                if directions != 0 { self.block(from: leader, to: other) }
                if directions != 1 { self.block(from: other, to: leader) }
            }
        case .pair:
            guard let leader, let other = self.node(besides: leader, random: &random) else { return }
            self.block(from: leader, to: other)
            self.block(from: other, to: leader)
        case .bridge:
            let bridge = random.below(self.count)
            self.separate(all.map { _ in random.once(in: 2) }) { $0 != bridge }
        case .halves: self.separate(all.map { _ in random.once(in: 2) }) { _ in true }
        case .even: self.separate(all.map { $0 < self.count / 2 }.shuffled(using: &random)) { _ in true }
        }
    }

    /// Returns a random node other than `node`, or `nil` if there is none.
    private func node(besides node: Int, random: inout SeededRandom) -> Int? {
        guard self.count > 1 else { return nil }
        return (node + 1 + random.below(self.count - 1)) % self.count
    }

    private mutating func separate(_ sides: [Bool], _ isOf: (Int) -> Bool) {
        for from in sides.indices where isOf(from) {
            for to in sides.indices where isOf(to) && sides[from] != sides[to] { self.block(from: from, to: to) }
        }
    }

    /// Makes a link go down and up for a while, in one or both directions.
    mutating func flap(at now: VirtualTime, random: inout SeededRandom) {
        self.flaps.removeAll { $0.end <= now }
        let one = random.below(self.count)
        guard let other = self.node(besides: one, random: &random) else { return }
        let up = random.time(in: .milliseconds(20)...(.seconds(1)))
        let down = random.time(in: .milliseconds(20)...(.seconds(1)))
        let end = now + random.time(in: .seconds(1)...(.seconds(15)))
        self.flaps.append(Flap(from: one, to: other, up: up, down: down, end: end))
        if random.once(in: 2) { self.flaps.append(Flap(from: other, to: one, up: up, down: down, end: end)) }
    }
}

import TestSupport

/// A random sequence of faults. The same seed always gives the same plan.
package struct FaultPlan: Sendable {
    /// Faults that start at the same time, and the pause after them.
    package struct Step: Hashable, Sendable {
        package var faults: [Fault]
        package var pause: Duration
    }

    private let kinds: [Fault.Kind]
    private let nodes: Int
    private let damages: [Damage]
    /// The damages that must occur before any of them is repeated.
    private var remainingDamages: [Damage] = []
    private var random: SeededRandom

    package init(seed: UInt64, nodes: Int, kinds: Set<Fault.Kind>, ways: Set<Damage.Way> = Set(Damage.Way.allCases)) {
        // In a cluster with a single node, use only these faults.
        let alone: Set<Fault.Kind> = [.kill, .stop, .restart, .disk]
        // One of two nodes is no minority.
        let kinds = nodes > 2 ? kinds : kinds.subtracting([.damage])
        let possible = Fault.Kind.allCases.filter { kinds.contains($0) && (nodes > 1 || alone.contains($0)) }
        // Damage has many forms, so choose it more often.
        self.kinds = possible.flatMap { Array(repeating: $0, count: $0 == .damage ? 5 : 1) }
        self.damages = Damage.all.filter { ways.contains($0.way) }
        self.nodes = nodes
        self.random = SeededRandom(seed: seed)
    }

    /// Returns the next step, or `nil` if none of the selected kinds of faults can occur.
    package mutating func next() -> Step? {
        guard !self.kinds.isEmpty else { return nil }
        var faults = [self.fault()]
        // Sometimes, combine two faults.
        if self.random.once(in: 4) {
            let second = self.fault()
            if Self.canCombine(faults[0], second), Self.canCombine(second, faults[0]) {
                faults.append(second)
            } else if case .damage(_, let unused) = second {
                self.remainingDamages.append(unused)
            }
        }
        return Step(faults: faults, pause: .milliseconds(500 + self.random.below(3000)))
    }

    private static func canCombine(_ first: Fault, _ second: Fault) -> Bool {
        guard case .damage(_, let damage) = first else { return first.kind != second.kind }
        return !damage.rollsBack && ![.damage, .wipe, .disk].contains(second.kind)
    }

    private mutating func damage() -> Damage {
        if self.remainingDamages.isEmpty { self.remainingDamages = self.damages }
        var damage = self.remainingDamages.remove(at: self.random.below(self.remainingDamages.count))
        damage.state = damage.possibleStates[self.random.below(damage.possibleStates.count)]
        damage.leads = damage.way == .edited || !self.random.once(in: 4)
        damage.seed = UInt64(self.random.below(1_000_000))
        return damage
    }

    private mutating func fault() -> Fault {
        let lasting = Duration.milliseconds(100 + self.random.below(4900))
        switch self.kinds[self.random.below(self.kinds.count)] {
        case .kill: return .kill(self.target(many: true), down: .milliseconds(self.random.below(2000)))
        case .stop: return .stop(self.target(many: false), lasting: lasting)
        case .restart: return .restart(self.target(many: true))
        case .transfer: return .transfer
        case .partition: return .partition(self.partition(), lasting: lasting)
        case .flap:
            return .flap(self.partition(), every: .milliseconds(50 + self.random.below(500)), lasting: lasting)
        case .delay:
            return .delay(self.target(many: true), by: .milliseconds(1 + self.random.below(150)), lasting: lasting)
        case .lag: return .lag(self.target(many: false), Lag(using: &self.random))
        case .wipe: return .wipe(self.target(many: false), down: .milliseconds(self.random.below(3000)))
        case .damage: return .damage(self.target(many: false), self.damage())
        case .disk:
            // Keep the disk full long enough that the log needs another segment.
            return .disk(self.target(many: true), lasting: .milliseconds(2000 + self.random.below(12000)))
        }
    }

    private mutating func target(many: Bool) -> Fault.Target {
        switch self.random.below(10) {
        case 0..<5: .leader
        case 5 where many: .majority
        case 6 where many: .all
        default: .node(self.random.below(self.nodes))
        }
    }

    private mutating func partition() -> Partition {
        let shapes = Partition.Shape.allCases
        let effects = Partition.Effect.allCases
        return Partition(
            shapes[self.random.below(shapes.count)], self.target(many: false), effects[self.random.below(2)])
    }
}

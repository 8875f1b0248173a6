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
    private let longest: Duration?
    private var random: SeededRandom

    /// - Parameter longest: The limit for the length of a fault, or `nil` for the lengths that suit real time.
    package init(
        seed: UInt64, nodes: Int, kinds: Set<Fault.Kind>, damages: [Damage] = Damage.all, longest: Duration? = nil
    ) {
        // In a cluster with a single node, use only these faults.
        let alone: Set<Fault.Kind> = [.kill, .stop, .restart, .disk]
        // One of two nodes is no minority.
        let kinds = nodes > 2 ? kinds : kinds.subtracting([.damage])
        let possible = Fault.Kind.allCases.filter { kinds.contains($0) && (nodes > 1 || alone.contains($0)) }
        // Damage has many forms, so choose it more often.
        self.kinds = possible.flatMap { Array(repeating: $0, count: $0 == .damage ? min(5, 1 + damages.count / 4) : 1) }
        (self.damages, self.longest) = (damages, longest)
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

    /// Returns a time between two numbers of milliseconds, unless the plan has its own limit.
    private mutating func time(_ usual: Range<Int>) -> Duration {
        self.longest.map { self.random.duration(upTo: $0) } ?? .milliseconds(Int.random(in: usual, using: &self.random))
    }

    /// Returns one fault. The plan must have a kind that can occur.
    package mutating func fault() -> Fault {
        let (lasting, one, many) = (self.time(100..<5000), self.target(many: false), self.target(many: true))
        // Errors that last only for a moment would rarely meet a call.
        let (rarity, faulty) = (self.random.pick([1, 4, 30]), lasting + .milliseconds(500))
        switch self.random.pick(self.kinds) {
        case .kill: return .kill(many, down: self.time(0..<2000))
        case .stop: return .stop(self.longest == nil ? one : many, lasting: lasting)
        case .restart: return .restart(many)
        case .transfer: return .transfer
        case .partition: return .partition(self.partition(), lasting: lasting)
        case .flap:
            return .flap(self.partition(), every: .milliseconds(50 + self.random.below(500)), lasting: lasting)
        case .delay: return .delay(many, by: min(self.time(1..<151), .seconds(2)), lasting: lasting)
        case .lag: return .lag(self.random.once(in: 2) ? .leader : one, Lag(using: &self.random))
        case .wipe: return .wipe(one, down: self.time(0..<3000))
        case .damage: return .damage(one, self.damage())
        // Keep the disk full long enough that the log needs another segment.
        case .disk: return .disk(many, lasting: self.time(2000..<14000))
        case .powerFailure: return .powerFailure(many, down: lasting)
        case .ambush:
            let moment = 1 + self.random.below(self.random.pick([4, 30]))
            return .ambush(one, moment: moment, losesPower: self.random.once(in: 2))
        case .slowDisk: return .slowDisk(many, lasting: lasting)
        case .hangingDisk: return .hangingDisk(many, lasting: lasting)
        case .failingWrites: return .failingWrites(many, oneIn: rarity, lasting: faulty)
        case .failingSyncs: return .failingSyncs(many, oneIn: rarity, lasting: faulty)
        case .failingReads: return .failingReads(one, oneIn: rarity, lasting: faulty)
        case .spreadDamage: return .spreadDamage
        case .membership: return .membership
        case .clock:
            let seconds = self.random.pick([0, 3, 600, 7200, 31_536_000]) * self.random.pick([-1, 1])
            return .clock(many, aheadBy: .seconds(seconds))
        case .storage: return .storage(lasting: lasting)
        case .release: return .release(self.random.once(in: 2) ? .all : many)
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

import TestSupport

/// Draws the steps of a program. It draws nothing that the manual forbids, except for calls that must fail.
struct ProgramGenerator {
    /// The surroundings of a step.
    private struct Position {
        /// The closures around it on its own database, from the outside in.
        var closures: [Step.Closure] = []
        var depth = 0
        var isOnTenant = false

        var onlyReads: Bool { self.closures.contains(where: \.onlyReads) }
    }

    /// So many wide rows exceed the window of a result.
    private static let manyRows = 150

    private var random: SeededRandom
    private let isCalm: Bool
    private let transfers: Bool
    /// Whether most of the program's writes are repeatable. The others must run their closure once, whatever fails.
    private let repeats: Bool

    init(seed: UInt64, mayTransfer: Bool) {
        self.random = SeededRandom(seed: seed)
        self.repeats = seed.isMultiple(of: 2)
        self.isCalm = self.random.once(in: 3)
        self.transfers = self.random.once(in: 8) && mayTransfer && !self.isCalm
    }

    mutating func program() -> [Step] {
        let steps = [self.step(at: Position()), self.closure(at: Position())].shuffled(using: &self.random)
        return self.random.once(in: 6) && !self.transfers ? [.whileLeading(steps)] : steps
    }

    private mutating func steps(_ counts: [Int] = [1, 2, 2, 3], below position: Position) -> [Step] {
        var inner = position
        inner.depth += 1
        return (0..<self.random.pick(counts)).map { _ in self.step(at: inner) }
    }

    private mutating func step(at position: Position) -> Step {
        let nests = self.random.chance(55 - 15 * position.depth)
        var step = nests ? self.branch(at: position) : self.leaf(at: position)
        if !self.isCalm, self.random.once(in: 5) {
            // All orders of magnitude from 10 µs to 80 ms are equally likely.
            let moment = Duration.microseconds((10 + self.random.below(10)) << self.random.below(13))
            step = self.random.once(in: 2) ? .cancel(after: moment, step) : .timeout(moment, step)
        }
        guard position.depth > 0 else { return step }
        return self.random.chance(60) ? .ignore(step) : self.random.once(in: 3) ? .wrap(step) : step
    }

    private mutating func branch(at position: Position) -> Step {
        var outside = position
        outside.closures = []
        switch self.random.below(10) {
        case 0, 1: return .children(self.steps([2, 3], below: position))
        case 2: return .children([.ignore(self.closure(at: position))] + self.steps([1, 2], below: position))
        case 3 where !position.onlyReads:
            let reads: [Step] = [.select(rows: self.rows(), self.random.pick([.drop, .loop([], leaves: false)]))]
            return .optimistic(
                reads + (self.random.once(in: 5) ? [.fail] : []), violates: self.random.once(in: 5),
                repeatable: self.repeats)
        // A savepoint that waits for another database would let the other tasks in.
        case 4 where !position.isOnTenant && position.closures.count < 2:
            outside.isOnTenant = true
            return .on(.tenant, self.steps([1], below: outside))
        case 5...7 where position.closures.count == 1 && position.onlyReads:
            return .on(.database, self.steps([1], below: outside))
        default: return self.closure(at: position)
        }
    }

    private mutating func closure(at position: Position) -> Step {
        let kinds: [Step.Closure] = [
            .write, .read, .repeatableRead, .transaction, .deferredTransaction, self.repeats ? .repeatableRead : .read,
        ]
        let kind = self.random.chance(40) ? (self.repeats ? .repeatableWrite : .write) : self.random.pick(kinds)
        var inner = position
        inner.closures.append(kind)
        var steps = self.steps(below: inner)
        if position.closures.isEmpty {
            if self.transfers { steps.insert(.transfer, at: self.random.below(steps.count + 1)) }
            if kind.onlyReads, self.random.once(in: 2) {
                steps = [.checkSnapshot, .on(.witness, [.insert(.statement)])] + steps + [.checkSnapshot]
            }
        }
        if self.random.once(in: position.closures.isEmpty ? 10 : 3) { steps.append(.fail) }
        return .closure(kind, steps, escapes: self.random.once(in: 5))
    }

    private mutating func leaf(at position: Position) -> Step {
        let isInTransaction = !position.closures.isEmpty
        if self.random.chance(position.onlyReads ? 85 : 15) {
            let isPrepared = isInTransaction && self.random.once(in: 4)
            return .select(rows: self.rows(), self.rowUse(at: position), isPrepared: isPrepared)
        }
        let violates = self.random.once(in: 4)
        switch (self.random.below(12), isInTransaction) {
        case (0...2, _): return .insert(.returning(self.rowUse(at: position)), rows: self.rows(), violates: violates)
        case (3, _): return .insert(.batch, violates: violates)
        case (4, _): return .insert(.script, violates: violates)
        case (5, _) where !self.isCalm: return .insert(.slowStatement)
        case (6...7, true):
            return .insert(.list, rows: self.random.pick([3, 100, 600, 1100]), violates: self.random.once(in: 2))
        case (8...9, true): return .insert(.prepared, violates: violates)
        case (6...7, false):
            return .insert(.scriptWithBegin(commits: self.random.chance(75)), violates: self.random.once(in: 2))
        case (8...9, false): return .liveQuery(computesParameter: self.random.chance(75))
        case (10, false): return .forbidWrites
        default: return .insert(.statement, rows: self.rows(), violates: violates)
        }
    }

    private mutating func rows() -> Int { self.random.pick([3, Self.manyRows]) }

    private mutating func rowUse(at position: Position) -> Step.RowUse {
        if self.random.once(in: 4) { return .drop }
        return .loop(self.steps(position.depth < 3 ? [0, 1] : [0], below: position), leaves: self.random.once(in: 2))
    }
}

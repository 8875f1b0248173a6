import TestSupport
import TestTraits
import Testing

@testable import DqliteSimulation

/// Compares the register check with an exhaustive search of all orders, as in the algorithm of Wing and Gong.
@Suite(.exclusive) struct RegisterCheckTests {
    struct Operation: Hashable {
        var value: UInt64
        var isWrite: Bool
        var start: Int
        var end: Int?
    }

    /// Returns `true` if some order of the operations explains all reads and agrees with the start and end times.
    static func isLinearizable(_ operations: [Operation]) -> Bool {
        struct State: Hashable {
            var done: Set<Int>
            var value: UInt64
        }
        var seen: Set<State> = []
        func search(_ state: State) -> Bool {
            guard seen.insert(state).inserted else { return false }
            let rest = operations.indices.filter { !state.done.contains($0) }
            // Operations that never ended may have had no effect.
            if rest.allSatisfy({ operations[$0].end == nil }) { return true }
            let firstEnd = rest.map { operations[$0].end ?? .max }.min()!
            for next in rest where operations[next].start <= firstEnd {
                let operation = operations[next]
                guard operation.isWrite || operation.value == state.value else { continue }
                if search(State(done: state.done.union([next]), value: operation.value)) { return true }
            }
            return false
        }
        return search(State(done: [], value: 0))
    }

    static func check(_ operations: [Operation]) -> String? {
        var check = RegisterCheck()
        for operation in operations {
            if operation.isWrite {
                check.write(operation.value, start: operation.start, end: operation.end)
            } else {
                check.read(operation.value, start: operation.start, end: operation.end!)
            }
        }
        return check.violation()
    }

    @Test func agreesWithASearchOfAllOrders() {
        var random = SeededRandom(seed: 5)
        var count = (valid: 0, invalid: 0)
        for _ in 0..<2000 {
            let writes = 1 + random.below(3)
            let operations = (0..<writes + random.below(5)).map { index -> Operation in
                let start = random.below(20)
                let end = start + 1 + random.below(8)
                if index < writes {
                    return Operation(
                        value: UInt64(index) + 1, isWrite: true, start: start, end: random.once(in: 5) ? nil : end)
                }
                return Operation(value: UInt64(random.below(writes + 1)), isWrite: false, start: start, end: end)
            }
            let expected = Self.isLinearizable(operations)
            if expected { count.valid += 1 } else { count.invalid += 1 }
            let violation = Self.check(operations)
            #expect((violation == nil) == expected, "\(violation ?? "no violation") in \(operations)")
            if (violation == nil) != expected { return }
        }
        #expect(count.valid > 100 && count.invalid > 100)
    }

    @Test func findsAStaleRead() {
        #expect(
            Self.check([
                Operation(value: 1, isWrite: true, start: 1, end: 2),
                Operation(value: 2, isWrite: true, start: 3, end: 4),
                Operation(value: 1, isWrite: false, start: 5, end: 6),
            ]) != nil)
    }
}

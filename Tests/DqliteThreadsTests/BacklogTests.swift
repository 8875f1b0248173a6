import DqliteThreads
import TestSupport
import TestTraits
import Testing

/// Compares a queue with a ``Backlog`` with one in which calls only time out.
@Suite(.exclusive) struct BacklogTests {
    private struct Call {
        var arrival: Double
        var work: Double
        var timeout = 5.0
    }

    private enum End: Equatable {
        case served(at: Double)
        case failed(at: Double)

        var turn: Double? { if case .served(let time) = self { time } else { nil } }
    }

    /// Serves one call at a time. A call that gets its turn too late wastes it.
    private static func run(_ calls: [Call], refuses: Bool) -> [End] {
        var ends = calls.map { End.failed(at: $0.arrival + $0.timeout) }
        var (backlog, waiting) = (Backlog(), [(index: Int, place: Backlog.Place)]()[...])
        var (now, next) = (0.0, 0)
        while next < calls.count || !waiting.isEmpty {
            if waiting.isEmpty { now = max(now, calls[next].arrival) }
            while next < calls.count, calls[next].arrival <= now {
                waiting.append((next, backlog.place(at: calls[next].arrival, timeout: calls[next].timeout)))
                next += 1
            }
            let (index, place) = waiting.removeFirst()
            let deadline = calls[index].arrival + calls[index].timeout
            guard now < deadline else { continue }
            if refuses, backlog.served(place, before: waiting.count, at: now), let last = waiting.popLast() {
                waiting.removeAll { index, place in
                    guard backlog.refuses(place, at: now) else { return false }
                    ends[index] = .failed(at: min(now, calls[index].arrival + calls[index].timeout))
                    return true
                }
                waiting.append(last)
            }
            if now + calls[index].work <= deadline { ends[index] = .served(at: now) }
            now += calls[index].work
        }
        return ends
    }

    private static func steady(_ load: Double, seconds: Double, work: Double, _ random: inout SeededRandom) -> [Call] {
        var (calls, now) = ([Call](), 0.0)
        while now < seconds {
            now += work / load * Double(random.below(2001)) / 1000
            calls.append(Call(arrival: now, work: work * Double(500 + random.below(1001)) / 1000))
        }
        return calls
    }

    @Test(arguments: [1.2, 1.5, 4, 20], sized([0.1], full: [0.005, 0.1])) func overloadCostsOnlyTheExcess(
        load: Double, work: Double
    ) {
        var random = SeededRandom(seed: 1)
        let calls = Self.steady(load, seconds: 200, work: work, &random)
        let ends = Array(zip(calls, Self.run(calls, refuses: true)))
        let waits = ends.compactMap { call, end in end.turn.map { $0 - call.arrival } }.sorted()
        #expect(Double(waits.count) * work / 200 > 0.9)
        // A slight overload needs most of the time to fill the queue.
        let share = load < 1.5 ? 10 : 2
        #expect(waits[waits.count / share] < 0.5)
        let failures = ends.compactMap { if case .failed(let time) = $1 { time - $0.arrival } else { nil } }.sorted()
        #expect(failures[failures.count / share] < 0.5)
        let turns = ends.compactMap(\.1.turn)
        #expect(turns == turns.sorted())
    }

    /// Bursts and long transactions of all sizes meet a load below the capacity. No call needs the last
    /// sixteenth of its time.
    @Test func callsThatWouldAllSucceedStillDo() {
        var (random, compared) = (SeededRandom(seed: 2), 0)
        for round in 0..<300 {
            var calls = Self.steady(Double(1 + random.below(8)) / 10, seconds: 15, work: 0.01, &random)
            for _ in 0..<random.below(3) {
                let (work, total) = (random.pick([0.01, 0.01, 0.1, 0.2]), Double(random.below(45)) / 10)
                calls += Array(repeating: Call(arrival: Double(random.below(10)), work: work), count: Int(total / work))
            }
            if random.once(in: 2) {
                calls.append(Call(arrival: Double(random.below(10)), work: Double(random.below(5))))
            }
            calls.sort { $0.arrival < $1.arrival }
            let plain = Self.run(calls, refuses: false)
            guard zip(calls, plain).allSatisfy({ $1.turn ?? .infinity < $0.arrival + 4.68 }) else { continue }
            compared += 1
            #expect(Self.run(calls, refuses: true) == plain, "round \(round)")
        }
        #expect(compared > 100)
    }

    @Test func callsWithOtherTimeoutsAreLeftAlone() {
        var random = SeededRandom(seed: 3)
        var calls = Self.steady(3, seconds: 60, work: 0.01, &random)
        for index in stride(from: 0, to: calls.count, by: 50) { calls[index].timeout = 60 }
        #expect(zip(calls, Self.run(calls, refuses: true)).allSatisfy { $0.timeout < 60 || $1.turn != nil })
        // Impatient calls must not make the queue refuse the others.
        calls =
            Array(repeating: Call(arrival: 1, work: 0.01), count: 300)
            + Self.steady(0.8, seconds: 9, work: 0.01, &random)
        for index in stride(from: 0, to: calls.count, by: 2) { calls[index].timeout = 0.5 }
        calls.sort { $0.arrival < $1.arrival }
        #expect(zip(calls, Self.run(calls, refuses: true)).allSatisfy { $0.timeout < 5 || $1.turn != nil })
    }

    @Test func burstSucceedsSoonAfterAnOverload() {
        var random = SeededRandom(seed: 4)
        let calls = Self.steady(4, seconds: 20, work: 0.01, &random)
        let burst = Array(repeating: Call(arrival: 22, work: 0.01), count: 450)
        #expect(Self.run(calls + burst, refuses: true).suffix(450).allSatisfy { $0.turn != nil })
    }
}

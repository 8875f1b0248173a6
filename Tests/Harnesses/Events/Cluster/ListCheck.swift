import TortureChecks

/// Lets ``ListChecker`` check whether the transactions on lists are strictly serializable. Each generation of a list is
/// a list of its own there.
struct ListCheck {
    /// A transaction, with the times between which it took effect.
    struct Observation {
        var steps: [Step]
        /// The results, or `nil` if the outcome is unknown.
        var results: [StepResult]?
        var start: Int
        /// The end time, or `nil` if transactions that start later may still come before this one.
        var end: Int?
        var isUncommitted = false
    }

    private let observations: [Observation]
    /// The generation in which each element was read or appended.
    private var places: [UInt64: ListKey] = [:]
    /// The elements with which a generation begins.
    private var firsts: Set<UInt64> = []

    init(_ observations: [Observation]) {
        self.observations = observations
        for observation in observations {
            for case .list(let key, let elements) in observation.results ?? [] {
                for element in elements { self.places[element] = key }
                if let first = elements.first, key.generation > 0 { self.firsts.insert(first) }
            }
        }
    }

    /// Returns the first violation, or `nil` if there is none.
    func violation() -> String? {
        let history = self.observations.map { observation in
            Operation(
                client: 0, began: .microseconds(observation.start), ended: .microseconds(observation.end ?? .max),
                outcome: observation.isUncommitted ? .failed : observation.results == nil ? .unknown : .acknowledged,
                action: ListTransaction(self.steps(of: observation)))
        }
        return ListChecker.check(history).first?.description
    }

    private func steps(of observation: Observation) -> [ListTransaction.Step] {
        func number(_ key: ListKey) -> Int { Int(key.generation) << 16 | key.list }
        var (steps, results) = ([ListTransaction.Step](), (observation.results ?? [])[...])
        for step in observation.steps {
            if case .list(let key, let elements) = results.first {
                steps.append(.read(list: number(key), values: elements.map { Int(truncatingIfNeeded: $0) }))
                // An append that begins a generation has read the previous one.
                if case .append = step { results.removeFirst() }
            }
            let result = results.popFirst()
            guard case .append(let list, let element) = step else { continue }
            var key = self.places[element] ?? ListKey(list: list, generation: 0)
            if case .appended(let known) = result { key = known }
            let value = Int(truncatingIfNeeded: element)
            steps.append(.append(list: result == nil && self.places[element] == nil ? -1 : number(key), value: value))
            // It also ends the previous generation, with a value that no read can have.
            if self.firsts.contains(element) { steps.append(.append(list: number(key) - 1 << 16, value: ~value)) }
        }
        return steps
    }

    /// Returns exactly one result for each step. If an append starts a new generation, it has an additional result with
    /// the contents of the old generation, which this function removes.
    static func aligned(_ results: [StepResult]) -> [StepResult] {
        results.indices.filter { index in
            guard case .list(let old, _) = results[index], index + 1 < results.count,
                case .appended(let new) = results[index + 1]
            else { return true }
            return !(old.list == new.list && old.generation < new.generation)
        }.map { results[$0] }
    }
}

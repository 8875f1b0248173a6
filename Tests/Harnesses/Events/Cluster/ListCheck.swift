import TestSupport
import TortureChecks

/// Checks whether transactions that append to lists and read them are strictly serializable. It uses only the responses
/// that clients received, as in Kingsbury and Alvaro, "Elle: Inferring Isolation Anomalies from Experimental
/// Observations" (2020).
///
/// Each element is appended once, so the order of the elements shows the order of a list's versions. This order
/// determines dependencies: the transaction that wrote a version comes before those that read it and before the one
/// that wrote the next version. A transaction that read a version also comes before the writer of the next one, and a
/// transaction that ended comes before those that started later. If the dependencies form a cycle, no serial order
/// explains the results.
struct ListCheck {
    /// A transaction, with the times between which it took effect.
    struct Observation {
        var steps: [Step]
        /// The results, or `nil` if the outcome is unknown.
        var results: [StepResult]?
        var start: Int
        /// The end time, or `nil` if transactions that start later may still come before this one.
        var end: Int?
    }

    private struct Append {
        var writer: Int
        /// Whether the next element of the list comes from the same transaction.
        var isIntermediate: Bool
    }

    private let observations: [Observation]
    private let uncommitted: Set<UInt64>
    private var appends: [UInt64: Append] = [:]
    /// The longest version of each list that a transaction read.
    private var longest: [ListKey: [UInt64]] = [:]
    private var problem: String?

    /// - Parameter uncommitted: The elements of transactions that were not committed.
    init(_ observations: [Observation], uncommitted: Set<UInt64>) {
        self.observations = observations
        self.uncommitted = uncommitted
    }

    /// Returns the first violation, or `nil` if there is none.
    mutating func violation() -> String? {
        self.findAppends()
        self.findVersions()
        if let problem = self.problem { return problem }
        self.checkReads()
        if let problem = self.problem { return problem }
        return self.findCycle()
    }

    private mutating func report(_ problem: String) { if self.problem == nil { self.problem = problem } }

    private mutating func findAppends() {
        for (writer, observation) in self.observations.enumerated() {
            var last: [Int: UInt64] = [:]
            for case .append(let list, let element) in observation.steps {
                self.appends[element] = Append(writer: writer, isIntermediate: false)
                if let previous = last.updateValue(element, forKey: list) {
                    self.appends[previous]?.isIntermediate = true
                }
            }
        }
    }

    /// Checks that every version of a list is a prefix of the longest one.
    private mutating func findVersions() {
        for observation in self.observations {
            for case .list(let key, let elements) in observation.results ?? [] {
                let known = self.longest[key] ?? []
                let (short, long) = known.count <= elements.count ? (known, elements) : (elements, known)
                if !long.starts(with: short) { self.report("list \(key) was read as \(short) and as \(long)") }
                self.longest[key] = long
            }
        }
        for (key, elements) in self.longest.sorted(by: { $0.key < $1.key }) {
            if Set(elements).count < elements.count { self.report("list \(key) has an element twice: \(elements)") }
            for element in elements {
                if self.uncommitted.contains(element) {
                    self.report("list \(key) has \(element), whose transaction was not committed")
                } else if self.appends[element] == nil {
                    self.report("list \(key) has \(element), which no transaction appended")
                }
            }
        }
    }

    /// Checks that a transaction sees its own appends, and either all or none of another transaction's appends.
    private mutating func checkReads() {
        for (reader, observation) in self.observations.enumerated() {
            guard let results = observation.results else { continue }
            var own: [Int: [UInt64]] = [:]
            for (step, result) in zip(observation.steps, Self.aligned(results)) {
                if case .append(let list, let element) = step { own[list, default: []].append(element) }
                guard case .list(let key, let elements) = result else { continue }
                let mine = own[key.list] ?? []
                if case .readList = step, !elements.suffix(mine.count).elementsEqual(mine.suffix(elements.count)) {
                    self.report("a transaction appended \(mine) and then read \(elements)")
                }
                if let last = elements.last, let append = self.appends[last], append.writer != reader,
                    append.isIntermediate
                {
                    self.report(
                        "a transaction read only a part of another one's appends to list \(key), up to \(last)")
                }
            }
        }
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

    // MARK: Dependencies

    private mutating func findCycle() -> String? {
        let count = self.observations.count
        // The graph has a node for each transaction, followed by a node for the end of each completed transaction. An
        // end comes after all transactions that ended at the same time or earlier, and before those that started later.
        let ends = self.observations.indices.filter { self.observations[$0].end != nil }
            .sorted { self.observations[$0].end! < self.observations[$1].end! }
        var graph = DependencyGraph(count: count + ends.count)
        for (index, transaction) in ends.enumerated() {
            graph.add(transaction, count + index, .precedes)
            if index + 1 < ends.count { graph.add(count + index, count + index + 1, .precedes) }
        }
        let endTimes = ends.map { self.observations[$0].end! }
        for (transaction, observation) in self.observations.enumerated() {
            let before = endTimes.sortedCount(before: observation.start)
            if before > 0 { graph.add(count + before - 1, transaction, .precedes) }
        }
        self.addDependencies(to: &graph)
        return graph.cycles().first.map { cycle in
            "no serial order explains these transactions: "
                + cycle.map(\.from).filter { $0 < count }.map { self.describe($0) }.joined(separator: ", then ")
        }
    }

    private func addDependencies(to graph: inout DependencyGraph) {
        for (key, elements) in self.longest {
            var writers = elements.compactMap { self.appends[$0]?.writer }
            if let writer = self.firstWriter(after: key) { writers.append(writer) }
            for (one, next) in zip(writers, writers.dropFirst()) { graph.add(one, next, .overwrites) }
        }
        for (reader, observation) in self.observations.enumerated() {
            for case .list(let key, let elements) in observation.results ?? [] {
                if let last = elements.last, let writer = self.appends[last]?.writer {
                    graph.add(writer, reader, .reads)
                }
                let all = self.longest[key] ?? []
                let next =
                    elements.count < all.count
                    ? self.appends[all[elements.count]]?.writer : self.firstWriter(after: key)
                if let next { graph.add(reader, next, .missed) }
            }
        }
    }

    /// Returns the transaction that started the next generation of a list, or `nil` if no transaction read elements of
    /// that generation.
    private func firstWriter(after key: ListKey) -> Int? {
        let next = ListKey(list: key.list, generation: key.generation + 1)
        return self.longest[next]?.first.flatMap { self.appends[$0]?.writer }
    }

    private func describe(_ transaction: Int) -> String {
        let observation = self.observations[transaction]
        let results = observation.results.map { "\($0)" } ?? "unknown"
        return "\(observation.steps) → \(results) (\(observation.start)–\(observation.end.map(String.init) ?? "…"))"
    }
}

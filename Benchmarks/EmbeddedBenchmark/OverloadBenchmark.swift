import BenchmarkSupport
import Dqlite
import Synchronization

/// Lets the three copies begin transactions at a fixed rate above their capacity, as the requests of a web server do.
///
/// The capacity is the rate of 15 tasks that wait for each transaction. Only the last two thirds of a run count.
struct OverloadBenchmark {
    private enum Form: CaseIterable { case closure, batch }

    private final class Ends: Sendable {
        struct Figures {
            var durations: [Double] = []
            var successes = [0, 0, 0]
            var ended = 0
            var refused = 0
            /// The seconds of the run in which other errors have occurred, by their descriptions.
            var otherFailures: [String: [Double]] = [:]
        }

        let figures = Mutex(Figures())
    }

    /// The first one leads.
    let copies: [DqliteDatabase]
    let rounds: Rounds

    private var length: Duration { self.rounds.count == 1 ? .seconds(3) : .seconds(30) }

    func run() async throws {
        try await self.copies[0].execute(
            """
            CREATE TABLE stock (id INTEGER PRIMARY KEY, count INTEGER NOT NULL);
            CREATE TABLE sale (id INTEGER PRIMARY KEY, item INTEGER NOT NULL);
            WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 10000)
            INSERT INTO stock SELECT i, 1000000 FROM n
            """)
        printLine(
            "| Overload | Capacity | Offered | Successes / capacity | Median, s | Refused | Other failures | Shares |")
        for form in Self.selected(from: Form.allCases) {
            for factor in Self.selected(from: [1.5, 4]) {
                try await self.overload(form, factor: factor, capacity: self.capacity(of: form))
            }
        }
    }

    /// Returns the values that the arguments name, such as `batch` or `4.0`, or else all.
    private static func selected<Value>(from values: [Value]) -> [Value] {
        let named = values.filter { CommandLine.arguments.contains("\($0)") }
        return named.isEmpty ? values : named
    }

    private static func sell(_ form: Form, on copy: DqliteDatabase) async throws {
        let item = Int.random(in: 1...10_000)
        let read: DqliteQuery = "SELECT count FROM stock WHERE id = \(item)"
        let writes: [DqliteQuery] = [
            "UPDATE stock SET count = count - 1 WHERE id = \(item)", "INSERT INTO sale (item) VALUES (\(item))",
        ]
        switch form {
        case .closure:
            try await copy.write { transaction in
                _ = try await transaction.value(read, as: Int.self)
                for query in writes { try await transaction.execute(query) }
            }
        case .batch:
            var batch = DqliteBatch()
            for query in [read] + writes { batch.add(query) }
            try await copy.execute(batch)
        }
    }

    private func capacity(of form: Form) async throws -> Double {
        let time = self.length / 10
        let end = ContinuousClock.now + time
        return try await withThrowingTaskGroup(of: Int.self) { group in
            for task in 0..<15 {
                group.addTask { [copy = self.copies[task % 3]] in
                    var count = 0
                    while ContinuousClock.now < end {
                        try await Self.sell(form, on: copy)
                        count += 1
                    }
                    return count
                }
            }
            return Double(try await group.reduce(0, +)) / time.inSeconds
        }
    }

    private func overload(_ form: Form, factor: Double, capacity: Double) async throws {
        let (start, ends) = (ContinuousClock.now, Ends())
        let counted = (start + self.length / 3)..<(start + self.length)
        var begun = 0
        while case let now = ContinuousClock.now, now < counted.upperBound {
            while Double(begun) < (now - start).inSeconds * capacity * factor {
                // A task group would search all its children whenever one ends.
                Task { [position = begun % 3, copies] in
                    var failure: (any Error)?
                    do { try await Self.sell(form, on: copies[position]) } catch { failure = error }
                    let end = ContinuousClock.now
                    ends.figures.withLock { figures in
                        figures.ended += 1
                        guard counted.contains(end) else { return }
                        switch failure {
                        case let error as DqliteError where error.isOverload: figures.refused += 1
                        case let error?: figures.otherFailures["\(error)", default: []].append((end - start).inSeconds)
                        case nil:
                            figures.durations.append((end - now).inSeconds)
                            figures.successes[position] += 1
                        }
                    }
                }
                begun += 1
            }
            try await Task.sleep(for: .milliseconds(2))
        }
        while ends.figures.withLock({ $0.ended }) < begun { try await Task.sleep(for: .milliseconds(50)) }
        let figures = ends.figures.withLock { $0 }
        let count = Double(figures.durations.count)
        let cells = [
            "\(form)", format(capacity, 0), format(factor, 1),
            format(count / (self.length * 2 / 3).inSeconds / capacity, 2),
            count > 0 ? format(median(figures.durations), 2) : "-", "\(figures.refused)",
            "\(figures.otherFailures.values.joined().count)",
            figures.successes.map { format(Double($0) / count, 2) }.joined(separator: " : "),
        ]
        printLine("|", cells.joined(separator: " | "), "|")
        for (error, times) in figures.otherFailures.sorted(by: { $0.value.count > $1.value.count }).prefix(10) {
            let period = "from \(format(times.min() ?? 0, 1)) to \(format(times.max() ?? 0, 1)) s"
            printLine("    \(times.count) of them, \(period): \(error)")
        }
    }
}

import BenchmarkSupport
import Foundation

/// An operation whose speed is measured.
enum Operation: String, CaseIterable {
    /// Reads a value by its key.
    case select
    /// Reads 100 rows.
    case scan
    /// Inserts a row in a transaction of its own.
    case insert
    /// Inserts ``Operation/bulkRows`` rows in one transaction.
    case bulk

    static let bulkRows = 10_000
}

/// A way to use a database.
protocol Subject: Sendable {
    var name: String { get }
    /// Returns how many times per second `tasks` concurrent tasks run the operation in total.
    func rate(of operation: Operation, tasks: Int, time: Duration) async throws -> Double
}

/// A database that this program uses itself.
struct OwnSubject: Subject {
    var name: String
    /// Runs an operation. The number selects the rows.
    var run: @Sendable (_ operation: Operation, _ number: Int) async throws -> Void

    func rate(of operation: Operation, tasks: Int, time: Duration) async throws -> Double {
        let clock = ContinuousClock()
        let began = clock.now
        let count = try await withThrowingTaskGroup(of: Int.self) { group in
            for task in 0..<tasks {
                group.addTask {
                    var count = 0
                    while clock.now - began < time {
                        try await self.run(operation, task &* 7919 &+ count &* 31)
                        count += 1
                    }
                    return count
                }
            }
            return try await group.reduce(0, +)
        }
        return Double(count) / (clock.now - began).inSeconds
    }
}

extension Rounds {
    /// Prints the time that a read takes in two subjects, with 1 and 16 tasks.
    func compareReads(_ title: String, _ operation: Operation, _ first: OwnSubject, _ second: OwnSubject) async throws {
        Self.showTitles("\(title), us", first.name, second.name)
        for tasks in [1, 16] {
            let results = try await self.run(
                { 1e6 / (try await first.rate(of: operation, tasks: tasks, time: self.time)) },
                { 1e6 / (try await second.rate(of: operation, tasks: tasks, time: self.time)) })
            Self.show("\(tasks) at a time", results, digits: 2)
        }
    }
}

import BenchmarkSupport
import Dqlite
import Foundation
import Logging
import ServiceLifecycle

/// A copy of an application, which `Benchmarks/GoDriver` starts as one of three nodes. Variables configure it.
///
/// Each line of its input has a workload, a database, a number of tasks, and a number of seconds. It responds with the
/// operations per second, and with its CPU time for each operation in microseconds. See ``Tenants`` for its own
/// workloads.
@main
struct CopyBenchmark {
    private struct Failure: Error { var line: String }

    static func main() async throws {
        let configuration = DqliteConfiguration.environment()
        DqliteDatabase.prepareProcess(for: configuration, installsLogHandler: false)
        let logger = Logger(label: "copy-benchmark") { StreamLogHandler.standardError(label: $0) }
        let database = DqliteDatabase("benchmark.db", configuration: configuration, logger: logger)
        let remote = DqliteClient(
            configuration: .init(seeds: [configuration.node.address], database: "benchmark.db"), logger: logger)
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await database.run() }
            group.addTask { await remote.run() }
            defer { group.cancelAll() }
            for await line in inputLines() { try await self.respond(to: line, database, remote) }
        }
    }

    private static func respond(to line: String, _ main: DqliteDatabase, _ remote: DqliteClient) async throws {
        let words = line.split(separator: " ").map(String.init)
        guard words.count == 4, let tasks = Int(words[2]), let seconds = Double(words[3]) else {
            throw Failure(line: line)
        }
        if let tenants = Tenants(workload: words[0], numbers: words[1], in: main) {
            let count =
                try await tenants.creates
                ? tenants.create(tasks: tasks)
                : self.count(tenants.writeToAny, tasks: tasks, on: nil, for: .seconds(seconds))
            return try FileHandle.standardOutput.write(contentsOf: Data("\(count) 0\n".utf8))
        }
        let database = try await main.database(named: words[1])
        let operation: @Sendable () async throws -> Void =
            switch words[0] {
            case "closure": { try await Payment().write(to: database) }
            case "mixed": { try await Payment(needsLeader: .random(in: 0..<25) == 0).write(to: database) }
            case "waiting-closure": { try await Payment().runWithoutGroupCommit(in: database) }
            case "batch": { try await Payment().runBatch(in: database) }
            case "optimistic": { try await Payment().runOptimistically(in: database) }
            case "select", "select-on-loop": { try await self.select(on: remote) }
            case "embedded-select": { try await self.select(on: database) }
            default: throw Failure(line: line)
            }
        let executor = words[0] == "select-on-loop" ? remote.taskExecutor : nil
        _ = try await self.count(operation, tasks: tasks, on: executor, for: .seconds(seconds / 10))
        let (began, processor) = (ContinuousClock.now, ProcessFigures.ownProcessorTime())
        let count = Double(try await self.count(operation, tasks: tasks, on: executor, for: .seconds(seconds)))
        let (time, used) = (ContinuousClock.now - began, ProcessFigures.ownProcessorTime() - processor)
        // Flushing all streams would wait for the thread that reads the input.
        try FileHandle.standardOutput.write(contentsOf: Data("\(count / time.inSeconds) \(used / count * 1e6)\n".utf8))
    }

    private static func select(on client: some DqliteQueryable) async throws {
        let id = Int.random(in: 1...100_000)
        let rows = try await client.query("SELECT id, name, price FROM item WHERE id = \(id)")
        for try await row in rows where try row.decode((Int, String, Double).self).0 != id {
            throw Failure(line: "select")
        }
    }

    private static func count(
        _ operation: @escaping @Sendable () async throws -> Void, tasks: Int, on executor: (any TaskExecutor)?,
        for time: Duration
    ) async throws -> Int {
        let end = ContinuousClock.now + time
        return try await withThrowingTaskGroup(of: Int.self) { group in
            for _ in 0..<tasks {
                group.addTask(executorPreference: executor) {
                    var count = 0
                    repeat {
                        try await operation()
                        count += 1
                    } while ContinuousClock.now < end
                    return count
                }
            }
            return try await group.reduce(0, +)
        }
    }
}

import BenchmarkSupport
import Dqlite
import Foundation
import Logging

/// An instance of an application with the workloads of `scripts/benchmark standard`, which starts three of them.
///
/// Variables configure it. Each line of its input has a workload, `embedded` or `remote`, a number of tasks, and a
/// number of seconds. It responds with the seconds that have passed, and the counts of its ``Latencies``.
@main struct StandardBenchmark {
    private struct Failure: Error { var line: String }

    private enum Workload: String {
        case tpcc, page
        case readWrite = "oltp_read_write"
        case readOnly = "oltp_read_only"
        case pointSelect = "oltp_point_select"
    }

    static func main() async throws {
        let configuration = DqliteConfiguration.environment()
        DqliteDatabase.prepareProcess(for: configuration, installsLogHandler: false)
        let logger = Logger(label: "standard-benchmark") { StreamLogHandler.standardError(label: $0) }
        let database = DqliteDatabase("benchmark.db", configuration: configuration, logger: logger)
        // Unlike the node's own address, these lead through the delayed links.
        let members: String = ProcessInfo.processInfo.environment["DQLITE_MEMBERS"] ?? ""
        let seeds: [DqliteAddress] = members.split(separator: ",").compactMap { DqliteAddress(String($0)) }
        let remote = DqliteClient(configuration: .init(seeds: seeds, database: "benchmark.db"), logger: logger)
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await database.run() }
            group.addTask { await remote.run() }
            defer { group.cancelAll() }
            for await line in inputLines() { try await self.respond(to: line, database, remote) }
        }
    }

    private static func respond(to line: String, _ database: DqliteDatabase, _ remote: DqliteClient) async throws {
        let words: [String] = line.split(separator: " ").map(String.init)
        guard words.count == 4, let workload = Workload(rawValue: words[0]), let tasks = Int(words[2]),
            let seconds = Double(words[3])
        else { throw Failure(line: line) }
        let began = ContinuousClock.now
        let end: ContinuousClock.Instant = began + .seconds(seconds)
        let latencies: Latencies = try await withThrowingTaskGroup(of: Latencies.self) { group in
            for _ in 0..<tasks {
                group.addTask {
                    words[1] == "remote"
                        ? try await self.run(workload, on: remote, until: end)
                        : try await self.run(workload, on: database, until: end)
                }
            }
            return try await group.reduce(into: Latencies()) { $0.add($1) }
        }
        let passed: Double = (ContinuousClock.now - began).inSeconds
        // Flushing all streams would wait for the thread that reads the input.
        try FileHandle.standardOutput.write(contentsOf: Data("\(passed) \(latencies)\n".utf8))
    }

    private static func run(
        _ workload: Workload, on database: some DqliteQueryable, until end: ContinuousClock.Instant
    ) async throws -> Latencies {
        var random = Random()
        var latencies = Latencies()
        var start = ContinuousClock.now
        repeat {
            let inputs: Random = random.split()
            // A rejected transaction runs again with the same inputs, so that the mix stays the same.
            while true {
                do {
                    try await self.run(workload, on: database, with: inputs)
                    break
                } catch let error as DqliteError where error.isOverload {
                    try await Task.sleep(for: .milliseconds(100))
                } catch {
                    guard let ledger = Ledger.shared else { throw error }
                    try ledger.record("error \(error)")
                    break
                }
            }
            let now = ContinuousClock.now
            latencies.add(now - start)
            start = now
        } while start < end
        return latencies
    }

    private static func run(_ workload: Workload, on database: some DqliteQueryable, with inputs: Random) async throws {
        var random: Random = inputs
        switch workload {
        case .tpcc: try await TPCC(&random).run(on: database, &random)
        case .readWrite: try await Sysbench.readWrite(on: database, &random)
        case .readOnly: try await Sysbench.readOnly(on: database, &random)
        case .pointSelect: try await Sysbench.pointSelect(on: database, &random)
        case .page: try await self.page(on: database, first: random.number(1...100_000))
        }
    }

    /// Reads ten articles, each of which names the next one.
    private static func page(on database: some DqliteQueryable, first: Int) async throws {
        try await database.read { transaction in
            var id: Int = first
            for _ in 0..<10 { id = try await transaction.article(id: id).related }
        }
    }
}

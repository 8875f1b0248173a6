import BenchmarkSupport
import Dqlite
import Foundation
import Logging

/// Measures the rows of `scripts/benchmark features` that need Swift. Benchmarks/Python/features.py starts it.
///
///     feature-benchmark records|children|tables|migrations|reads|closure|statements|order [quick]
///     feature-benchmark memory ADDRESS [quick]
///
/// The node runs in this process, except for `memory`, which measures only the client.
@main struct FeatureBenchmark: Sendable {
    struct Failure: Error { var message: String }

    static let isQuick = CommandLine.arguments.contains("quick")
    static let logger = Logger(label: "feature-benchmark") { _ in SwiftLogNoOpLogHandler() }

    let database: DqliteDatabase
    let directory: URL

    static func main() async throws {
        let arguments = Array(CommandLine.arguments.dropFirst())
        if arguments.first == "memory", let address = arguments.dropFirst().first.flatMap(DqliteAddress.init) {
            return try await Self.memory(at: address)
        }
        if arguments.first == "order" { StepCounter.install() }
        let directory = try Disk.makeDirectory(for: "feature-benchmark")
        defer { try? FileManager.default.removeItem(at: directory) }
        var configuration = DqliteConfiguration(dataDirectory: directory.appending(path: "data").path)
        configuration.callTimeout = .seconds(120)
        let database = DqliteDatabase(
            "features", configuration: configuration, migrations: Migrations.all, logger: Self.logger)
        let benchmark = Self(database: database, directory: directory)
        try await database.run {
            switch arguments.first {
            case "records": try await benchmark.records()
            case "children": try await benchmark.children()
            case "tables": try await benchmark.tables()
            case "migrations": try await benchmark.migrations()
            case "reads": try await benchmark.reads()
            case "closure": try await benchmark.closure()
            case "statements": try await benchmark.statements()
            case "order": try await benchmark.order()
            default: throw Failure(message: "unknown row; run scripts/benchmark features")
            }
        }
    }

    /// Returns the size of a workload, which is a twentieth in a quick run.
    static func size(_ full: Int) -> Int { Self.isQuick ? full / 20 : full }

    /// Inserts rows into the node's database, and returns a plain database with the same rows.
    ///
    /// - Parameter tables: The number of rows for each table, and their values as expressions of the row's number `n`.
    @discardableResult
    func fill(_ tables: (name: String, count: Int, values: String)...) async throws -> PlainConnection {
        let plain = try PlainConnection(in: self.directory)
        for migration in Migrations.all.migrations { try plain.execute(migration.sql) }
        for (name, count, values) in tables {
            let sql = """
                INSERT INTO \(name) WITH numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers LIMIT \(count))
                SELECT \(values) FROM numbers
                """
            try plain.execute(sql)
            try await self.database.execute(DqliteQuery(unsafeSQL: sql))
        }
        return plain
    }

    /// Prints the CPU time of both sides in milliseconds, after a warm-up whose results must be the same.
    func compare<Ours, Theirs>(
        _ title: String, ours: () async throws -> Ours, theirs: () async throws -> Theirs,
        areSame: (Ours, Theirs) async throws -> Bool
    ) async throws {
        try Self.check(await areSame(ours(), theirs()), title)
        func milliseconds<Value>(_ work: () async throws -> Value) async throws -> Double {
            let start = ProcessFigures.ownProcessorTime()
            _ = try await work()
            return (ProcessFigures.ownProcessorTime() - start) * 1000
        }
        let results = try await Rounds(isQuick: Self.isQuick)
            .run({ try await milliseconds(ours) }, { try await milliseconds(theirs) })
        Rounds.show(title, results, digits: 1)
    }

    static func check(_ areSame: Bool, _ title: String) throws {
        guard areSame else { throw Failure(message: "the two sides have different results: \(title)") }
    }
}

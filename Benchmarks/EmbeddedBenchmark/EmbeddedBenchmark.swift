import AllocationCounter
import BenchmarkSupport
import Dqlite
import Foundation
import Logging
import ServiceLifecycle
import TestSupport

/// Compares a database in the program's own process with a client over TCP, and with plain SQLite.
///
///     embedded-benchmark [quick]
///     embedded-benchmark [quick] rows
///     embedded-benchmark [quick] live [select] [latency] [observers] [inboxes] [overload]
///
/// With `rows`, it only reads 100 rows, in process and in plain SQLite. With `live`, it runs the named parts of
/// ``LiveBenchmark``, or all of them.
///
/// The program fails if a select in the same process allocates memory more than ``maximumAllocations`` times.
@main struct EmbeddedBenchmark {
    private static let rows = 10_000
    private static let maximumAllocations = 5.0

    static func main() async throws {
        let arguments = CommandLine.arguments
        let isQuick = arguments.contains("quick")
        let directory = try Disk.makeDirectory(for: "embedded-benchmark")
        defer { try? FileManager.default.removeItem(at: directory) }
        let logger = Logger(label: "embedded-benchmark") { _ in SwiftLogNoOpLogHandler() }
        if arguments.contains("live") {
            let parts = LiveBenchmark.Part.allCases.filter { arguments.contains($0.rawValue) }
            return try await LiveBenchmark.run(
                parts.isEmpty ? LiveBenchmark.Part.allCases : parts, rounds: Rounds(isQuick: isQuick), in: directory,
                logger: logger)
        }
        let address = DqliteAddress.hostname("127.0.0.1", port: LoopbackPort.unassigned())
        let data: String = directory.appending(path: "data").path
        let database = DqliteDatabase(
            "items", configuration: .init(members: [address], address: address, dataDirectory: data), logger: logger)
        let services = ServiceGroup(services: [database], logger: logger)
        async let running: Void = services.run()
        try await database.waitUntilReady()
        try await self.fill(database)
        let plain = try self.plainSubject(in: directory)
        if arguments.contains("rows") {
            try await Rounds(isQuick: isQuick)
                .compareReads("Read 100 rows", .scan, self.subject("in process", database), plain)
            await services.triggerGracefulShutdown()
            return try await running
        }
        let configuration = DqliteClientConfiguration(seeds: [address], database: "items")
        let allocations = try await DqliteClient.withClient(configuration: configuration, logger: logger) { client in
            let subjects: [any Subject] = [self.subject("in process", database), self.subject("TCP", client), plain]
            try await self.compare(subjects, rounds: isQuick ? 1 : 5, time: .milliseconds(isQuick ? 100 : 400))
            return try await self.countAllocations(subjects)
        }
        await services.triggerGracefulShutdown()
        try await running
        guard allocations <= self.maximumAllocations else {
            printLine("error: a select allocates memory more than \(format(self.maximumAllocations, 0)) times")
            exit(1)
        }
    }

    static func fill(_ database: DqliteDatabase) async throws {
        try await database.withTransaction { transaction in
            try await transaction.execute("CREATE TABLE item (id INTEGER PRIMARY KEY, name TEXT NOT NULL)")
            try await transaction.execute(
                "CREATE TABLE event (id INTEGER PRIMARY KEY, name TEXT NOT NULL, item INTEGER NOT NULL)")
            try await transaction.insert(
                into: "item", columns: ["id", "name"], rows: (1...self.rows).map { ($0, "item \($0)") })
        }
    }

    /// Returns the ID of a row that at least 100 rows follow.
    private static func firstRow(_ number: Int) -> Int { 1 + number % (self.rows - 100) }

    static func plainSubject(in directory: URL) throws -> OwnSubject {
        let plain = try PlainDatabase(path: directory.appending(path: "plain.db").path, rows: self.rows)
        return OwnSubject(name: "plain SQLite") { try plain.run($0, self.firstRow($1)) }
    }

    static func subject(_ name: String, _ database: some DqliteQueryable) -> OwnSubject {
        OwnSubject(name: name) { operation, number in
            let id = self.firstRow(number)
            switch operation {
            case .select: _ = try await database.value("SELECT name FROM item WHERE id = \(id)", as: String.self)
            case .scan:
                var size = 0
                let rows = try await database.query("SELECT id, name FROM item WHERE id >= \(id) LIMIT 100")
                for try await (id, name) in rows.decode((Int, String).self) { size += id + name.utf8.count }
            case .insert: try await database.execute("INSERT INTO event (name, item) VALUES (\("event"), \(id))")
            case .bulk:
                try await database.withTransaction { transaction in
                    try await transaction.insert(
                        into: "event", columns: ["name", "item"], rows: (0..<Operation.bulkRows).map { ("event", $0) })
                }
            }
        }
    }

    private static func compare(_ subjects: [any Subject], rounds: Int, time: Duration) async throws {
        printLine("subject        tasks   us / select   us / 100 rows   inserts/s   bulk rows/s")
        for tasks in [1, 4, 16] {
            // A bulk insert has only one task, because transactions run one after another.
            let operations = Operation.allCases.filter { $0 != .bulk || tasks == 1 }
            var rates = subjects.map { _ in operations.map { _ in [Double]() } }
            for _ in 0..<rounds {
                for (column, operation) in operations.enumerated() {
                    for (index, subject) in subjects.enumerated() {
                        rates[index][column].append(try await subject.rate(of: operation, tasks: tasks, time: time))
                    }
                }
            }
            for (index, subject) in subjects.enumerated() {
                let medians = rates[index].map { median($0) }
                let bulk = medians.count > 3 ? format(medians[3] * Double(Operation.bulkRows), 0) : ""
                printLine(
                    subject.name.padded(14), String(tasks).leftPadded(5), format(1e6 / medians[0], 1).leftPadded(13),
                    format(1e6 / medians[1], 1).leftPadded(15), format(medians[2], 0).leftPadded(11),
                    bulk.leftPadded(13))
            }
        }
    }

    /// Prints how often a select allocates memory. Returns the number for the first subject.
    private static func countAllocations(_ subjects: [any Subject]) async throws -> Double {
        let count = 10_000
        var results: [Double] = []
        for case let subject as OwnSubject in subjects {
            let before = allocation_count()
            for number in 0..<count { try await subject.run(.select, number) }
            results.append(Double(allocation_count() - before) / Double(count))
            printLine("allocations per select, \(subject.name): \(format(results.last!, 1))")
        }
        return results[0].rounded()
    }
}

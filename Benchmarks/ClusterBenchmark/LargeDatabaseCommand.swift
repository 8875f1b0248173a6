import ArgumentParser
import BenchmarkSupport
import Foundation

struct LargeDatabaseCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "large-database", abstract: "Measure the memory, restarts, and disk writes of a single node.")

    @Option(help: "Size of the database.") var megabytes: Int = 1000

    func validate() throws {
        guard self.megabytes >= 1 else { throw ValidationError("--megabytes must be at least 1") }
    }

    func run() async throws {
        let directory = try Disk.makeDirectory(for: "cluster-benchmark")
        defer { try? FileManager.default.removeItem(at: directory) }
        try await LargeDatabaseBenchmark(
            directory: directory, size: self.megabytes * 1_000_000, reads: 20 * self.megabytes
        ).run()
    }
}

import ArgumentParser
import BenchmarkSupport
import Foundation
import NodeProcess
import UnixSignals

@main
struct Soak: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "soak",
        abstract: "Runs three real nodes under constant load, and checks that nothing keeps growing.",
        discussion: """
            Writers update random rows, and insert and delete indexed ones. Readers hold overlapping snapshots on all \
            nodes, live queries run, tenants are created, imported, and deleted, and the nodes save backups. The \
            amount of data is level. The run fails if a row is wrong, if a node exits, or if memory, descriptors, \
            threads, files, or latency keep growing. It needs Linux, and up to 4 GiB in TMPDIR. Start it with \
            scripts/soak, which builds the extension of the nodes.
            """)

    @Option(help: "The number of minutes with load.") var minutes = 10.0
    @Option(help: "The seed for the rows.") var seed: UInt64 = .random(in: 1...1_000_000)
    @Option(help: "The program `dqlite` that runs the nodes. By default, the one beside this program.")
    var program: String?
    @Option(help: "The number of random pages to write per second. By default, as many as possible.")
    var pagesPerSecond: Int?
    @Flag(help: "Give the nodes small limits for checkpoints, memory, and the log, so that they reach them often.")
    var smallBounds = false
    @Flag(help: "Keep the nodes' directories, their logs, and all samples, even if the run passes.") var keep = false

    func validate() throws {
        guard (1...1_000_000).contains(self.minutes) else {
            throw ValidationError("--minutes must be between 1 and 1000000")
        }
        guard self.pagesPerSecond ?? 100 >= 100 else {
            throw ValidationError("--pages-per-second must be at least 100")
        }
    }

    func run() async throws {
        let program = self.program ?? ChildProcess.program("dqlite")
        let directory = FileManager.default.temporaryDirectory.appending(path: "soak-\(UUID().uuidString)")
            .path(percentEncoded: false)
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        printLine("Running \(program) for \(format(self.minutes, 1)) minutes with seed \(self.seed) in \(directory)")
        do {
            try await self.untilSignal {
                try await Cluster.withCluster(program: program, in: directory, smallBounds: self.smallBounds) {
                    try await SoakRun(
                        cluster: $0, duration: .seconds(self.minutes * 60), seed: self.seed,
                        pagesPerSecond: self.pagesPerSecond
                    ).perform()
                }
            }
        } catch {
            printLine("FAILED: \(String(reflecting: error))")
            printLine("The nodes' directories and logs, and the samples, are in \(directory)")
            throw ExitCode.failure
        }
        if !self.keep { try FileManager.default.removeItem(atPath: directory) }
        printLine("PASSED: all rows are right, and nothing keeps growing.")
    }

    /// Runs a closure, and cancels it at SIGINT or SIGTERM, so that it stops the nodes.
    private func untilSignal(_ body: @escaping @Sendable () async throws -> Void) async throws {
        let signals = await UnixSignalsSequence(trapping: .sigint, .sigterm)
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await body() }
            group.addTask {
                for await signal in signals { throw HarnessFailure("the run was interrupted by \(signal)") }
            }
            defer { group.cancelAll() }
            try await group.next()
        }
    }
}

import ArgumentParser
import BenchmarkSupport
import Foundation
import NIOCore
import NIOPosix

/// `cluster-benchmark compare`: alternately runs the same workloads on swift-dqlite and C dqlite.
struct CompareCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "compare", abstract: "Compare swift-dqlite with C dqlite under the same workloads.",
        discussion: """
            Both clusters run on this machine with their default settings, and store their data on the same file \
            system. The clients run in this process. Each has its own connection and uses the dqlite encoding. After \
            SQLITE_BUSY, a client waits and tries again; this time is part of the measured latency.
            """)

    @Flag(help: "Run one short round with few clients, to check that the benchmark works.") var quick = false
    @Option(
        help: """
            Measurements to run, separated by commas: inserts, selects, transactions, mix, scan, blobs, failover. All \
            by default.
            """)
    var only: String?
    @Option(help: "Number of rounds, and of kills for failover (default: 5). The tables show medians.") var rounds: Int?
    @Option(help: "Length of a round in seconds (default: 2).") var seconds: Double?
    @Option(help: "Numbers of clients, separated by commas. The default depends on the workload.") var clients: String?
    @Option(help: "Number of nodes in a cluster.") var nodes = 3
    @Option(help: "Measure only this implementation: ours or c.") var side: Implementation?
    @Option(help: "Longest wait before the first retry, in microseconds.") var retryDelay = 10_000
    @Option(help: "Longest wait before any retry, in microseconds.") var longestRetryDelay =
        100_000
    @Option(help: "Markdown file to write the tables to.") var markdown: String?

    private static let groups: [String: [Workload]] = [
        "inserts": [.inserts], "selects": [.selects], "transactions": [.transactions, .bulk], "mix": [.mix],
        "scan": [.scan], "blobs": [.blobInserts, .blobReads], "failover": [],
    ]

    func validate() throws {
        for name in self.names where Self.groups[name] == nil {
            throw ValidationError("unknown measurement '\(name)'; see --help")
        }
    }

    private var names: [String] {
        self.only.map { $0.split(separator: ",").map(String.init) } ?? Array(Self.groups.keys)
    }

    func run() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let setup = Setup(
            sides: self.side.map { [$0] } ?? [.ours, .c], nodes: self.nodes,
            rounds: self.rounds ?? (self.quick ? 1 : 5),
            time: .milliseconds(Int((self.seconds ?? (self.quick ? 0.3 : 2)) * 1000)),
            rows: self.quick ? 5000 : 100_000,
            clients: self.clients.map { $0.split(separator: ",").compactMap { Int($0) } },
            backoff: Backoff(
                first: .microseconds(self.retryDelay), longest: .microseconds(self.longestRetryDelay)),
            isQuick: self.quick, group: group)
        let directory = try Disk.makeDirectory(for: "cluster-benchmark")
        defer { try? FileManager.default.removeItem(at: directory) }
        Cleanup.shared.handleSignals(removing: directory)
        let heading = Machine.description(of: directory) + ", " + Machine.date
        printLine(heading)
        let names = self.names
        let wanted = names.flatMap { Self.groups[$0] ?? [] }
        let workloads = Workload.allCases.filter { wanted.contains($0) }
        var tables: [Table] = []
        if !workloads.isEmpty {
            tables.append(try await Comparison(setup, workloads: workloads).run(in: try self.folder("load", directory)))
        }
        if names.contains("failover"), self.nodes > 2 {
            tables.append(try await Failover(setup: setup).run(in: try self.folder("failover", directory)))
        }
        if let markdown {
            let command = (["scripts/benchmark cluster"] + CommandLine.arguments.dropFirst()).joined(separator: " ")
            let text = "\(heading), `\(command)`:\n\n" + tables.map(\.markdown).joined(separator: "\n")
            try text.write(toFile: markdown, atomically: true, encoding: .utf8)
        }
        try await group.shutdownGracefully()
        if tables.contains(where: { $0.notes.contains { $0.hasPrefix("FAILED") } }) { throw ExitCode.failure }
    }

    private func folder(_ name: String, _ directory: URL) throws -> URL {
        let folder = directory.appending(path: name)
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        return folder
    }
}

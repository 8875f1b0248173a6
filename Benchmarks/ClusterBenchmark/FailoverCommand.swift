import ArgumentParser
import BenchmarkSupport
import Foundation
import NIOCore
import NIOPosix

/// `cluster-benchmark failover`: alternately kills the leaders of swift-dqlite and C dqlite.
struct FailoverCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "failover", abstract: "Compare the failover of swift-dqlite with that of C dqlite.",
        discussion: "Both clusters run on this machine with their default settings.")

    @Option(help: "Number of kills.") var rounds = 5
    @Option(help: "Number of nodes in a cluster.") var nodes = 3
    @Option(help: "Measure only this implementation: ours or c.") var side: Implementation?

    func validate() throws {
        guard self.rounds >= 1, self.nodes >= 3 else { throw ValidationError("a failover needs a round and 3 nodes") }
    }

    func run() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let directory = try Disk.makeDirectory(for: "cluster-benchmark")
        defer { try? FileManager.default.removeItem(at: directory) }
        Cleanup.shared.handleSignals(removing: directory)
        printLine(Machine.description(of: directory) + ", " + Machine.date)
        let sides = self.side.map { [$0] } ?? [.ours, .c]
        let table = try await Failover(sides: sides, nodes: self.nodes, rounds: self.rounds, group: group)
            .run(in: directory)
        try await group.shutdownGracefully()
        if table.notes.contains(where: { $0.hasPrefix("FAILED") }) { throw ExitCode.failure }
    }
}

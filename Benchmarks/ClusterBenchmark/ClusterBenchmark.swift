import ArgumentParser

/// Compares clusters of swift-dqlite with clusters of C dqlite.
@main
struct ClusterBenchmark: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster-benchmark", abstract: "Measure the speed and the resource use of clusters.",
        subcommands: [FailoverCommand.self, CatchUpCommand.self, ReleaseCommand.self],
        defaultSubcommand: FailoverCommand.self)
}

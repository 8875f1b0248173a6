import ArgumentParser
import DqliteClient

/// `dqlite console`, which serves a page about a running cluster.
struct ConsoleCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "console", abstract: "Show a cluster in a browser, until you press Ctrl-C.",
        discussion: """
            Prints the address of one page, which changes nothing. The page has what "dqlite status", "dqlite top", \
            and "dqlite session list" show, and needs the same rights. Its plots begin when this command starts.

            The command listens only on 127.0.0.1. The address contains a random token, so keep it secret.
            """)

    /// The time between two updates.
    static let interval = Duration.seconds(3)

    @OptionGroup var cluster: ClusterOptions
    @Option(help: "The port of the page, for example to forward it. (default: any free one)") var port: UInt16?

    func run() async throws {
        var watch = ClusterWatch()
        try await self.cluster.withCluster { await watch.update(from: $0) }
        let server = try await ConsoleServer(port: Int(self.port ?? 0), page: ConsolePage(watch).html)
        try show(server.address + "\n")
        var addresses: [String] = []
        while true {
            try await Task.sleep(for: Self.interval)
            addresses = watch.status?.members.map(\.address) ?? addresses
            do {
                try await self.cluster.adding(addresses).withCluster { await watch.update(from: $0) }
                server.show(ConsolePage(watch).html)
            } catch {
                // Certificates can be unreadable while they are replaced.
                server.show(ConsolePage(failure: "\(error)").html)
            }
        }
    }
}

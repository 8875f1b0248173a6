import ArgumentParser
import DqliteNode
import Logging

/// `dqlite recover`, which creates a new cluster from the data of a lost one.
struct RecoverCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract: "Create a new cluster from the data of a stopped node.",
        discussion: """
            Use this only if a majority of the voters is lost forever. Stop all remaining nodes, and run this command \
            on the data directory of the node with the newest last entry, which "dqlite inspect" shows. That node \
            becomes the only member of a new cluster. Move the data directories of all other nodes away, and let them \
            join it. Transactions that only the lost nodes had are lost.
            """)

    @Option(help: "The directory of the node's data.")
    var dataDir: String

    func run() async throws {
        var logger = Logger(label: "dqlite") { StreamLogHandler.standardError(label: $0) }
        logger.logLevel = .notice
        let configuration = DqliteNodeConfiguration(
            address: .hostname("127.0.0.1", port: 0), dataDirectory: self.dataDir)
        let server = try await DqliteNode(configuration: configuration, logger: logger).recover()
        print("Node \(server.id) in \(self.dataDir) is now the only member of a new cluster.")
        print("Move the data directories of the other nodes aside, and keep them until you have checked the data.")
        print("Start the other nodes with empty data directories and --join \(server.address), or with --members.")
    }
}

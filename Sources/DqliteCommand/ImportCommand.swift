import ArgumentParser
import DqliteNode
import Logging

/// `dqlite import`, which creates a node from SQLite databases.
struct ImportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Create a node from a backup or another SQLite database.",
        discussion: """
            Creates the data directory of a node that is the only member of a new cluster. Then start the node, or a \
            service that contains it. Nodes that join it receive the data. To import several databases, run this \
            command for each of them before you start the node.

            The command checks the database first, and creates no file next to it. If it fails, the data directory \
            remains as it was.
            """)

    @Option(help: "The directory for the node's data. It must not exist, or contain only imported databases.")
    var dataDir: String

    @Argument(help: "The name of the database.")
    var name: String

    @Argument(help: "The SQLite database to import, which does not change.", completion: .file())
    var file: String

    func run() async throws {
        // The node gets its address when it starts. Until then, no node can be reached at port 0.
        let node = DqliteNode(
            configuration: DqliteNodeConfiguration(
                address: .hostname("127.0.0.1", port: 0), dataDirectory: self.dataDir),
            logger: Logger(label: "dqlite"))
        let line = ProgressLine("Opening the database")
        defer { line.end() }
        try await cancelingOnSignals { [name, file] in try await node.importDatabase(name, from: file, work: line.work)
        }
    }
}

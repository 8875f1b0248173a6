import ArgumentParser
import DqliteClient
import DqliteNode
import Logging

/// `dqlite import`, which adds a SQLite database to a running cluster or to a new node.
struct ImportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Import a backup or another SQLite database into a cluster, or create a node from it.",
        discussion: """
            With --members, sends the database to a running cluster, which imports it in one transaction.

            With --data-dir, creates the data directory of a node that is the only member of a new cluster. Then start \
            the node, or a service that contains it. Nodes that join it receive the data. To import several databases, \
            run this command for each of them before you start the node.

            The database is checked first, and no file is created next to it. If the command fails, nothing changes.
            """)

    @OptionGroup var cluster: ClusterFlags<OptionalMembers>

    @Flag(help: "With --members: replace all data of the database if it exists.")
    var replace = false

    @Option(help: "The directory for a new node's data. It must not exist, or contain only imported databases.")
    var dataDir: String?

    @Argument(help: "The name of the database.")
    var name: String

    @Argument(help: "The SQLite database to import, which does not change.", completion: .file())
    var file: String

    func validate() throws {
        guard self.cluster.isAlternative(to: self.dataDir) else {
            throw ValidationError("Specify either --members for a running cluster, or --data-dir for a new node.")
        }
        if self.replace, self.dataDir != nil { throw ValidationError("--replace needs --members.") }
    }

    func run() async throws {
        if let directory = self.dataDir { return try await self.createNode(in: directory) }
        try await cancelingOnSignals { [self] in try await self.send() }
    }

    private func send() async throws {
        let line = ProgressLine("Finding the leader")
        do {
            defer { line.end() }
            try await self.cluster.withLeader { leader throws(DqliteError) in
                try await leader.importDatabase(
                    self.name, from: self.file, replacing: self.replace, timeout: .seconds(86_400)
                ) { done, total in
                    guard done < total else { return line.work.report("Checking and replicating the database") }
                    line.work.report("Sending the database", done: done, of: total)
                }
            }
        } catch is DatabaseFailure where Task.isCancelled {
            try show("The import was interrupted, but may or may not be committed.\n")
            throw CancellationError()
        }
        try show("The database \(Terminal.safe(self.name)) is imported.\n")
    }

    private func createNode(in directory: String) async throws {
        // The node gets its address when it starts. Until then, no node can be reached at port 0.
        let node = DqliteNode(
            configuration: DqliteNodeConfiguration(
                address: .hostname("127.0.0.1", port: 0), dataDirectory: directory),
            logger: Logger(label: "dqlite"))
        let line = ProgressLine("Opening the database")
        defer { line.end() }
        try await cancelingOnSignals { [name, file] in try await node.importDatabase(name, from: file, work: line.work)
        }
    }
}

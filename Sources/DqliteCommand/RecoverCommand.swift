import ArgumentParser
import DqliteNode
import Logging

/// `dqlite recover`, which creates a new cluster from the data of a lost one.
struct RecoverCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract: "Create a new cluster from the data of a stopped node.",
        discussion: """
            Use this on a copy of a data directory to make a clone, or if a majority of the voters is lost forever.
            After such a loss, stop all remaining nodes, and run this command \
            on the data directory of the node with the newest last entry, which "dqlite inspect" shows. That node \
            becomes the only member of a new cluster. Move the data directories of all other nodes aside, and let them \
            join it. Transactions that only the other nodes had are missing, so keep these directories until you have \
            checked the data. The command first checks all files, and changes nothing if one is damaged.

            This is no repair for one node. While a majority of the old voters runs, the recovered node refuses to \
            take their place.

            With --cluster, the new cluster has the given members instead. Start each of the others with its --id and \
            an empty data directory. A node with ID 1 also needs --join, because it would otherwise create a cluster \
            of its own. The cluster has a leader once a majority of its members runs.
            """)

    @Option(help: "The directory of the node's data.")
    var dataDir: String

    @Option(help: "The ID of the node. By default, it is the first of --cluster, or else the one in the directory.")
    var id: UInt64?

    @Option(help: "The members of the new cluster, as ID@HOST:PORT[,ID@HOST:PORT…]. All of them are voters.")
    var cluster: Servers?

    @Flag(help: "Continue even if databases are damaged. They stay unusable, and the node serves the others.")
    var acceptDamage = false

    func run() async throws {
        var logger = Logger(label: "dqlite") { StreamLogHandler.standardError(label: $0) }
        logger.logLevel = .notice
        var configuration = DqliteNodeConfiguration(
            address: .hostname("127.0.0.1", port: 0), dataDirectory: self.dataDir)
        configuration.id = self.id ?? self.cluster?.list.first?.id
        let node = DqliteNode(configuration: configuration, logger: logger)
        func recover() async throws -> DqliteServer {
            let line = ProgressLine("Reading the log")
            defer { line.end() }
            return try await node.recover(as: self.cluster?.list, acceptsDamage: self.acceptDamage, work: line.work)
        }
        if let servers = self.cluster?.list, let id = configuration.id {
            do {
                _ = try await recover()
            } catch {
                throw ValidationError("\(error)")
            }
            let members = servers.map { "\($0.id)@\($0.address)" }.joined(separator: ", ")
            return print("Node \(id) in \(self.dataDir) is now a member of the cluster \(members).")
        }
        let server = try await recover()
        print("Node \(server.id) in \(self.dataDir) is now the only member of a new cluster.")
        print("Unless this is a clone, move the other nodes' data directories aside until you have checked the data.")
        // The recorded address may be that of the original, whose cluster the other nodes must not join.
        print("Start the other nodes with empty data directories, and with --members or --join for the new cluster.")
    }
}

/// A list of servers with their IDs.
struct Servers: ExpressibleByArgument {
    var list: [DqliteServer] = []

    init?(argument: String) {
        for part in argument.split(separator: ",", omittingEmptySubsequences: false) {
            guard let match = part.wholeMatch(of: /\s*([^@]+)@(\S+)\s*/), let id = UInt64(match.1),
                let address = DqliteAddress(String(match.2))
            else { return nil }
            self.list.append(DqliteServer(id: id, address: address))
        }
    }
}

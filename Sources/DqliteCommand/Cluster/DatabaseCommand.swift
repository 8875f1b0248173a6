import ArgumentParser
import DqliteClient

/// `dqlite database`, which lists and deletes the databases of a running cluster.
struct DatabaseCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "database", abstract: "List and delete databases.", subcommands: [List.self, Delete.self])

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List the databases.",
            discussion: "On a terminal, also shows their sizes. In a pipe or a file, prints one name per line.")

        @OptionGroup var cluster: ClusterOptions
        @Option(help: "The output format.") var format = StatusFormat.table
        @Flag(help: "Show the sizes also in a pipe or a file, and in JSON.") var sizes = false

        func run() async throws {
            let names = try await self.cluster.databaseNames()
            guard self.sizes || (self.format == .table && Terminal.isOutput) else {
                return try show(
                    self.format == .json ? jsonLine(names) : names.map { Terminal.safe($0) + "\n" }.joined())
            }
            // The request for the names has confirmed that the leader has all committed changes.
            let databases = try await self.cluster.withCluster { try await $0.statusWithLeader().databases }
            if self.format == .json { return try show(jsonLine(databases.map(StatusJSON.Database.init))) }
            try show(DqliteClusterStatus.listing(of: databases).text(isTerminal: Terminal.isOutput))
        }
    }

    struct Delete: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Delete a database on all nodes.",
            discussion: "On a terminal, asks for confirmation. Clients that use the database find it empty afterwards.")

        private static let patience = DqliteCallOptions(timeout: .seconds(10))

        @OptionGroup var cluster: ClusterOptions
        @Flag(help: "Do not ask for confirmation.") var yes = false
        @Argument(help: "The name of the database.") var name: String

        func run() async throws {
            let shown = Terminal.safe(self.name)
            let names = try await self.cluster.databaseNames()
            guard names.contains(where: self.name.hasSameBytes) else {
                throw Refusal(
                    "the database \(shown) does not exist; see \"dqlite database list\""
                        + (try self.cluster.connection().tls == nil
                            ? "" : ", which shows only those that this client may read"))
            }
            if !self.yes, Keyboard.isPresent {
                try show("Delete all data of \(shown) on all nodes? [y/N] ")
                guard ["y", "yes"].contains(readLine()?.lowercased()) else { throw Refusal("nothing was deleted") }
            }
            try await self.cluster.withLeader { leader throws(DqliteError) in
                try await leader.deleteDatabase(self.name, options: Self.patience)
            }
            try show("The database \(shown) is deleted.\n")
        }
    }
}

extension ClusterFlags {
    /// Opens no database, for which the client may lack the permission. Throws an error if the addresses belong to
    /// several clusters, of which a client would choose any.
    func withLeader<Value>(_ body: (DqliteConnection) async throws(DqliteError) -> Value) async throws
        -> Value
    {
        try await self.withCluster { cluster in
            do throws(DqliteError) { return try await cluster.withLeader(body) } catch {
                throw error.outcome == .unknown ? DatabaseFailure(error: error) : error
            }
        }
    }

    fileprivate func databaseNames() async throws -> [String] {
        try await self.withLeader { leader throws(DqliteError) in try await leader.databaseNames() }
    }
}

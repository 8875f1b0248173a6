import ArgumentParser
import DqliteClient
import DqliteFiles
import DqliteNode
import DqliteTransport
import Logging

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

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

            With --all, imports the databases of a scheduled backup or of "dqlite restore --all", one after the other.

            The database is checked first, and no file is created next to it. If its import fails, nothing changes.
            """)

    @OptionGroup var cluster: ClusterFlags<OptionalMembers>

    @Flag(help: "With --members: replace all data of the database if it exists.")
    var replace = false

    @Option(help: "The directory for a new node's data. It must not exist, or contain only imported databases.")
    var dataDir: String?

    @Option(help: ArgumentHelp("Import all databases of a backup.", valueName: "folder"), completion: .directory)
    var all: String?

    @Argument(help: "The name of the database.")
    var name: String?

    @Argument(help: "The SQLite database to import, which does not change.", completion: .file())
    var file: String?

    @OptionGroup var extensions: SettingFlags<ExtensionSettings>

    func validate() throws {
        guard self.cluster.isAlternative(to: self.dataDir) else {
            throw ValidationError("Specify either --members for a running cluster, or --data-dir for a new node.")
        }
        if self.replace, self.dataDir != nil { throw ValidationError("--replace needs --members.") }
        guard self.all == nil ? self.file != nil : self.name == nil else {
            throw ValidationError("Specify either the name of a database and its file, or --all.")
        }
        if !self.extensions.values.isEmpty, self.dataDir == nil {
            throw ValidationError("--extension needs --data-dir; a running cluster uses its own extensions.")
        }
    }

    func run() async throws {
        if let name, let file {
            try await self.add(name, from: file)
            return await self.warnAboutDefinitions(of: [name])
        }
        let databases = try BackupFolder.databases(in: self.all ?? "")
        for (done, database) in databases.enumerated() {
            do {
                try await self.add(Self.reference(toFile: database.name), from: database.path)
            } catch {
                StandardStreams.report(
                    "Imported \(done) of \(databases.count) databases, and stopped at \(Terminal.safe(database.name)). "
                        + "To continue, remove the imported ones from databases.txt.")
                throw error
            }
        }
        await self.warnAboutDefinitions(of: Set(databases.map { $0.name }))
    }

    /// Returns the name of a database's file in a form that is not taken for a URI.
    private static func reference(toFile name: String) -> String {
        guard name.utf8.starts(with: "file:".utf8) else { return name }
        return "file:" + name.utf8.map { ($0 < 16 ? "%0" : "%") + String($0, radix: 16) }.joined()
    }

    private func add(_ name: String, from file: String) async throws {
        do {
            if let directory = self.dataDir { return try await self.createNode(in: directory, with: name, from: file) }
            try await cancelingOnSignals { [self] in try await self.send(name, from: file) }
        } catch {
            guard !(error is ExitCode), let advice = self.advice(forText: file, in: name) else { throw error }
            throw Refusal("\(error)\n" + advice)
        }
    }

    /// Names the command that loads the file, if it is CSV or SQL.
    private func advice(forText file: String, in name: String) -> String? {
        guard (try? FileStatus(of: file))?.kind == .regular,
            let start = try? SmallFile.read(file, limit: 512), !start.isEmpty
        else { return nil }
        var decoder = TextDecoder(start: start, encoding: nil)
        let text = decoder.decode(start)
        guard text.allSatisfy({ $0 >= 0x20 || $0.isSpace }) else { return nil }
        let path = file.contains(where: \.isWhitespace) ? "\"\(file)\"" : file
        let isSQL =
            file.lowercased().hasSuffix(".sql")
            || ["PRAGMA ", "BEGIN", "CREATE ", "INSERT ", "--"].contains { text.starts(with: $0.utf8) }
        let command = "dqlite sql --members … \(name) '\(isSQL ? ".read \(path)" : ".import \(path) TABLE")'"
        return "The file is text. To load \(isSQL ? "SQL" : "CSV") into a running cluster, use:\n  "
            + Terminal.safe(command)
    }

    private func send(_ name: String, from file: String) async throws {
        let line = ProgressLine("Finding the leader")
        do {
            defer { line.end() }
            try await self.cluster.withLeader { leader throws(DqliteError) in
                try await leader.importDatabase(
                    name, from: file, replacing: self.replace, timeout: .seconds(86_400)
                ) { done, total in
                    guard done < total else { return line.work.report("Checking and replicating the database") }
                    line.work.report("Sending the database", done: done, of: total)
                }
            }
        } catch is DatabaseFailure where Task.isCancelled {
            try show("The import was interrupted, but may or may not be committed.\n")
            throw CancellationError()
        }
        try show("The database \(Terminal.safe(name)) is imported.\n")
    }

    /// Asks a running cluster which definitions it has lacked for these databases.
    private func warnAboutDefinitions(of names: Set<String>) async {
        // A client that may import need not have the right to see the status. The leader logs the same warning.
        guard self.dataDir == nil, let status = try? await self.cluster.withCluster({ try await $0.status() }) else {
            return
        }
        for database in status.databases where names.contains(database.name) {
            Self.warn(of: database.missingDefinitions, in: database.name)
        }
    }

    private func createNode(in directory: String, with name: String, from file: String) async throws {
        // The node gets its address when it starts. Until then, no node can be reached at port 0.
        var configuration = DqliteNodeConfiguration(address: .hostname("127.0.0.1", port: 0), dataDirectory: directory)
        configuration.extensions = try self.extensions.node().extensions
        let node = DqliteNode(configuration: configuration, logger: Logger(label: "dqlite"))
        let line = ProgressLine("Opening the database")
        defer { line.end() }
        try await cancelingOnSignals {
            let missing = try await node.importDatabase(name, from: file, work: line.work)
            line.end()
            Self.warn(of: missing, in: name)
        }
    }

    /// Names the definitions without which the database was imported.
    private static func warn(of missing: [String], in name: String) {
        guard !missing.isEmpty else { return }
        let list = Terminal.safe(missing.joined(separator: ", "))
        StandardStreams.report(
            "warning: the database \(Terminal.safe(name)) was imported without \(list). Statements "
                + "that need them fail until the nodes have them, and REINDEX has run; see docs/functions.md.")
    }
}

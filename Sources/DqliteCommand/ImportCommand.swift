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

            With --all, imports the databases of a scheduled backup, "dqlite restore --all", or "dqlite salvage". A \
            data directory gets all of them or none. A running cluster imports them one at a time, and the command \
            prints each name.

            The database is checked first, and no file is created next to it. If its import fails, nothing changes.
            """)

    private static let sending = "Sending the database"

    @OptionGroup var cluster: ClusterFlags<OptionalMembers>

    @Flag(help: "With --members: replace all data of the database if it exists.")
    var replace = false

    @Flag(help: "Rebuild indexes that have other rows than their tables. Rows that a damaged table lacks stay lost.")
    var reindex = false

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
        let databases: [(name: String, path: String)] =
            try self.all.map { try BackupFolder.databases(in: $0).map { (Self.reference(toFile: $0.name), $0.path) } }
            ?? [(self.name ?? "", self.file ?? "")]
        do {
            try await cancelingOnSignals { [self] in
                if let directory = self.dataDir { return try await self.createNode(in: directory, with: databases) }
                try await self.send(databases)
                await self.warnAboutDefinitions(of: Set(databases.map(\.name)))
            }
        } catch {
            guard !(error is ExitCode), let name, let file, let advice = self.advice(forText: file, in: name) else {
                throw error
            }
            throw Refusal("\(error)\n" + advice)
        }
    }

    /// Returns the name of a database's file in a form that is not taken for a URI.
    private static func reference(toFile name: String) -> String {
        guard name.utf8.starts(with: "file:".utf8) else { return name }
        return "file:" + name.utf8.map { ($0 < 16 ? "%0" : "%") + String($0, radix: 16) }.joined()
    }

    /// Names the command that loads the file, if it is CSV or SQL.
    private func advice(forText file: String, in name: String) -> String? {
        guard (try? FileStatus(of: file))?.kind == .regular,
            let start = try? SmallFile.read(file, limit: 512), !start.isEmpty,
            start.allSatisfy({ $0 >= 0x20 || $0.isSpace })
        else { return nil }
        let text: ArraySlice<UInt8> = start.trimmingPrefix("\u{feff}".utf8)
        let path = file.contains(where: \.isWhitespace) ? "\"\(file)\"" : file
        let isSQL =
            file.lowercased().hasSuffix(".sql")
            || ["PRAGMA ", "BEGIN", "CREATE ", "INSERT ", "--"].contains { text.starts(with: $0.utf8) }
        let command = "dqlite sql --members … \(name) '\(isSQL ? ".read \(path)" : ".import \(path) TABLE")'"
        return "The file is text. To load \(isSQL ? "SQL" : "CSV") into a running cluster, use:\n  "
            + Terminal.safe(command)
    }

    private func send(_ databases: [(name: String, path: String)]) async throws {
        let line = ProgressLine("Finding the leader")
        let names = Set(databases.map(\.name))
        var (count, hasBegun): (Int, Bool) = (0, false)
        defer {
            line.end()
            if self.all != nil, hasBegun, count < databases.count {
                StandardStreams.report(
                    "Imported \(count) of \(databases.count) databases, and stopped at "
                        + "\(Terminal.safe(databases[count].name)). The later ones in databases.txt are unchanged. "
                        + "With --replace, the command imports all of them again.")
            }
        }
        do {
            try await line.following(self.cluster) { [work = line.work] status in
                let writes: [String: WorkMeasure] = status.members.first { $0.id == status.leader }?.largeWrites ?? [:]
                guard work.step.title != Self.sending, let write = writes.first(where: { names.contains($0.key) })
                else { return nil }
                return ("Replicating the database", write.value)
            } during: {
                try await self.cluster.withLeader { leader throws(DqliteError) in
                    hasBegun = true
                    for (name, file) in databases where !Task.isCancelled {
                        let rebuilt: [String] = try await leader.importDatabase(
                            name, from: file, replacing: self.replace, reindexes: self.reindex,
                            timeout: .seconds(86_400)
                        ) { done, total in
                            guard done < total else {
                                return line.work.report("The leader checks and copies the database")
                            }
                            line.work.report(Self.sending, done: done, of: total)
                        }
                        count += 1
                        line.print("The database \(Terminal.safe(name)) is imported.")
                        Self.warn(ofRebuilt: rebuilt, in: name)
                    }
                }
            }
        } catch is DatabaseFailure where Task.isCancelled {
            if hasBegun { line.print("The import was interrupted, but may or may not be committed.") }
        }
        if count < databases.count { throw CancellationError() }
    }

    /// Asks a running cluster which definitions it has lacked for these databases.
    private func warnAboutDefinitions(of names: Set<String>) async {
        // A client that may import need not have the right to see the status. The leader logs the same warning.
        guard let status = try? await self.cluster.withCluster({ try await $0.status() }) else {
            return
        }
        for database in status.databases where names.contains(Self.reference(toFile: database.name)) {
            Self.warn(of: database.missingDefinitions, in: database.name)
        }
    }

    private func createNode(in directory: String, with databases: [(name: String, path: String)]) async throws {
        // The node gets its address when it starts. Until then, no node can be reached at port 0.
        var configuration = DqliteNodeConfiguration(address: .hostname("127.0.0.1", port: 0), dataDirectory: directory)
        configuration.extensions = try self.extensions.node().extensions
        let node = DqliteNode(configuration: configuration, logger: Logger(label: "dqlite"))
        let line = ProgressLine("Opening the database")
        defer { line.end() }
        let notes = try await node.importDatabases(databases, reindexes: self.reindex, work: line.work)
        line.end()
        for ((name, _), notes) in zip(databases, notes) {
            Self.warn(of: notes.missing, in: name)
            Self.warn(ofRebuilt: notes.rebuilt, in: name)
        }
    }

    private static func warn(ofRebuilt indexes: [String], in name: String) {
        for index in indexes {
            StandardStreams.report(
                "warning: rebuilt the index \(Terminal.safe(index)) of \(Terminal.safe(name)), which did not match its "
                    + "table. Unless another version of SQLite has written the file, check the rows of that table.")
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

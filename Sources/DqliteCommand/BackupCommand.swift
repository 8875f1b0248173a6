import ArgumentParser
import DqliteClient
import DqliteNode
import Logging
import Synchronization

/// `dqlite backup`, which saves a copy of a database of a running cluster.
struct BackupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup",
        abstract: "Save a database of a running cluster as a SQLite file.",
        discussion: """
            The backup is a SQLite database with all changes that were committed when the command started. The file \
            appears only when it is complete and has passed SQLite's integrity check, and then replaces an older one. \
            Clients can use the database in the meantime. To load the file into a cluster, use "dqlite import", not \
            "dqlite restore".
            """)

    @OptionGroup var cluster: ClusterOptions

    @Argument(help: "The name of the database.")
    var name: String

    @Argument(help: "The file to write. It cannot be a symbolic link, a pipe, or a device.", completion: .file())
    var file: String

    @Option(
        help: ArgumentHelp("Fail if the node makes no progress for this long. (default: 20s)", valueName: "duration"),
        transform: { text in
            let format = SettingFormat.positiveDuration
            guard let duration = format.parse(text) else { throw ValidationError("expected \(format.expectation)") }
            return duration
        })
    var stallTimeout: Duration?

    @OptionGroup var extensions: SettingFlags<ExtensionSettings>

    func validate() throws {
        guard self.file != "-" else {
            throw ValidationError("a backup cannot go to standard output, because it is checked first; name a file")
        }
    }

    func run() async throws { try await DatabaseFailure.repeatingOnce(self.save) }

    private func save() async throws {
        let definitions = try self.extensions.load()
        let line = ProgressLine("Looking for the leader")
        defer { line.end() }
        try await cancelingOnSignals { [cluster, name, path = self.file, timeout = self.stallTimeout ?? .seconds(20)] in
            try PartialFile.checkIsOutsideOfData(path)
            let file = try PartialFile(path)
            defer { file.discard() }
            let (address, pages) = try await cluster.withConnection(to: name) { connection in
                // Unlike a dump, a query makes sure that the node has all committed changes.
                let pages = try await connection.query("PRAGMA page_count").decode(Int.self).collect()
                return (connection.address, pages.first ?? 0)
            }
            line.work.report("Waiting for the node to copy the database")
            let download = Download(
                database: name, address: address, configuration: try cluster.connection(), file: file
            ) { size in
                line.work.report("Receiving the database", done: size, of: max(size, pages * 4096))
            }
            try await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask { try await download.run() }
                // Allow for a disk that copies only 1 MB/s.
                group.addTask { try await download.watch(timeout: timeout, preparation: .milliseconds(4) * pages) }
                defer { group.cancelAll() }
                try await group.next()
            }
            line.work.report("Checking the copy")
            var warning: String?
            do { warning = try await file.finish(with: definitions, recorded: []) } catch let error as DqliteNodeError {
                // The nodes may have replaced a function or a collation of SQLite.
                let recorded = try? await cluster.withCluster {
                    try await $0.definitions(of: name, at: address)
                }
                guard let recorded, !recorded.isEmpty else { throw error }
                warning = try await file.finish(with: definitions, recorded: recorded)
            }
            line.end()
            if let warning { StandardStreams.report("warning: " + Terminal.safe(warning)) }
        }
    }
}

/// The transfer of a database from a node into a file.
private final class Download: Sendable {
    private let database: String
    private let address: DqliteAddress
    private let configuration: DqliteConnectionConfiguration
    private let file: PartialFile
    /// Receives the number of bytes that are saved.
    private let report: @Sendable (Int) -> Void
    /// The time at which the last bytes were saved, or `nil` if none have arrived.
    private let progress = Mutex<ContinuousClock.Instant?>(nil)

    init(
        database: String, address: DqliteAddress, configuration: DqliteConnectionConfiguration, file: PartialFile,
        report: @escaping @Sendable (Int) -> Void
    ) {
        self.database = database
        self.address = address
        self.configuration = configuration
        self.file = file
        self.report = report
    }

    func run() async throws {
        var configuration = self.configuration
        configuration.callTimeout = nil
        let logger = Logger(label: "dqlite") { _ in SwiftLogNoOpLogHandler() }
        var size = 0
        do throws(DqliteError) {
            let connection = try await DqliteConnection.connect(
                to: self.address, configuration: configuration, logger: logger)
            defer { connection.drop() }
            // The second file is the WAL, which is empty.
            try await connection.dump(self.database, options: .defaults) { _, part throws(DqliteError) in
                do {
                    try part.withUnsafeBytes { try self.file.write($0, at: size) }
                } catch {
                    throw DqliteError(.cancelled, message: "\(error)")
                }
                size += part.count
                self.report(size)
                self.progress.withLock { $0 = .now }
            }
        } catch {
            try Task.checkCancellation()
            // The user would otherwise suspect the local disk.
            if error.server?.resultCodeName == "SQLITE_FULL" {
                throw Refusal("the node at \(self.address) rejects the backup: \(DatabaseFailure(error: error))")
            }
            throw DatabaseFailure(error: error)
        }
    }

    /// Throws an error when the node has made no progress for `timeout`.
    ///
    /// - Parameter preparation: The time that the node may need to copy the database before it sends the first byte.
    ///   During that time, it only has to respond to other requests.
    func watch(timeout: Duration, preparation: Duration) async throws {
        let start = ContinuousClock.now
        var lastResponse = start
        while ContinuousClock.now - (self.progress.withLock({ $0 }) ?? lastResponse) < timeout {
            try await Task.sleep(for: min(timeout / 4, .seconds(1)))
            if self.progress.withLock({ $0 }) == nil, ContinuousClock.now - start < preparation,
                case .success = await self.address.askForLeader(self.configuration)
            {
                lastResponse = .now
            }
        }
        throw Refusal("\(self.address) has made no progress for \(timeout); the backup was not saved")
    }
}

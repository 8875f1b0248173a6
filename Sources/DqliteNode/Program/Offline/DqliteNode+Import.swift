import DqliteEngine
import DqliteFiles
import DqliteLog
import DqliteProtocol
import DqliteRaft
import Synchronization

extension DqliteNode {
    /// Adds a database to a new data directory. The node becomes the only member of a new cluster, and sends the
    /// database to all nodes that join it.
    ///
    /// Call this before ``run()``, once for each database. If it fails or the task is canceled, the directory remains
    /// as it was.
    ///
    /// - Parameters:
    ///   - name: The name of the database.
    ///   - file: The path of a SQLite database, which does not change.
    /// - Returns: The definitions that the database needs and the node lacks, such as "the function fold".
    @discardableResult
    package func importDatabase(
        _ name: String, from file: String, work: WorkProgress = WorkProgress()
    ) async throws -> [String] {
        try self.checkNotRun()
        let missing = Mutex<[String]>([])
        try await interruptible { [configuration = self.configuration] interruption in
            do {
                let name = try Engine.checkedFileName(of: name)
                try DatabaseImport(
                    name: name, file: file, configuration: configuration, definitions: self.loadedDefinitions,
                    interruption: interruption, work: work
                ) { keys in
                    missing.withLock { $0 = keys.map(\.description) }
                }.run()
            } catch let error as EngineError {
                throw DqliteNodeError(.engine, error.message)
            } catch let error as LogError {
                throw DqliteNodeError(.dataDirectory, "cannot write the log: \(error)")
            } catch let error as FileError {
                throw DqliteNodeError(.dataDirectory, error.description)
            }
        }
        return missing.withLock { $0 }
    }
}

/// The import of one database. It prepares its files in ``DataDirectory/importing``, and then moves them into place.
private struct DatabaseImport {
    let name: String
    let file: String
    let configuration: DqliteNodeConfiguration
    let definitions: LoadedDefinitions
    let interruption: PlainDatabase.Interruption
    let work: WorkProgress
    /// Receives the definitions that the database needs and the node lacks.
    let foundMissing: ([DefinitionKey]) -> Void

    /// A checked file in the format of a node.
    private typealias Copy = (path: String, digest: UInt64, definitions: DefinitionRecord)

    private static var inUse: DqliteNodeError {
        DqliteNodeError(.dataDirectory, "the data directory is already in use; import into a new one")
    }

    func run() throws {
        let path = self.configuration.dataDirectory
        let hadDirectory = (try? Files.exists(path)) != false
        let hadLock = (try? Files.exists(path + "/lock")) != false
        let directory = try DataDirectory(path: path)
        defer { directory.unlock() }
        do {
            guard try !directory.hasFormat1, try !Format1Conversion(directory: directory).isInterrupted else {
                throw Self.inUse
            }
            if let identity = try directory.identity() {
                try self.add(to: directory, identity)
            } else {
                try self.create(directory)
            }
        } catch {
            if !hadLock { try? Files.remove(path + "/lock") }
            if !hadDirectory { Files.removeIfEmpty(path) }
            throw error
        }
    }

    /// Imports the first database. The directory belongs to a node as soon as it has the identity.
    private func create(_ directory: DataDirectory) throws {
        // A killed import may have moved these before it could move the identity.
        if try Files.exists(directory.importing + "/identity") {
            for path in [directory.log, directory.databases] { try Files.removeTree(path) }
        }
        try directory.checkIsNew()
        guard (try? Files.names(in: directory.log))?.isEmpty != false else { throw Self.inUse }
        try self.staging(in: directory) { copy in
            let new = try DataDirectory(path: directory.importing)
            let identity = try new.setIdentity(
                nodeID: self.configuration.id ?? self.configuration.defaultID,
                address: self.configuration.address.description)
            let log = try Log(directory: new.log, configuration: self.configuration.log)
            do {
                defer { log.close() }
                try self.install(copy, in: new, log, identity)
            }
            var moved: [String] = []
            do {
                for name in ["/log", "/databases", "/identity"] {
                    try Files.rename(new.path + name, to: directory.path + name)
                    moved.append(directory.path + name)
                    try Files.syncDirectory(directory.path)
                }
            } catch {
                for path in moved.reversed() { try? Files.removeTree(path) }
                throw error
            }
        }
    }

    /// Imports a database into the directory of a node that has never been a member of a running cluster.
    private func add(to directory: DataDirectory, _ identity: NodeIdentity) throws {
        let log = try Log(directory: directory.log, configuration: self.configuration.log)
        defer { log.close() }
        guard try log.isPristine ? directory.firstDatabase == nil : log.hasOnlyImports else { throw Self.inUse }
        if try Files.exists(directory.databases + "/" + self.name) {
            let isRecorded = log.status.checkpoints[DatabaseKey(self.name)] != nil
            // A killed import may have left the file without a record.
            guard try Files.exists(directory.importing), !isRecorded else {
                // An import that was killed just before it cleaned up has left no copy.
                if try !Files.exists(directory.importing + "/copy") {
                    try Files.removeTree(directory.importing)
                }
                throw DqliteNodeError(
                    .dataDirectory,
                    "the data directory already has a database \"\(self.name)\"; use another name or a new directory")
            }
        }
        try self.staging(in: directory) { try self.install($0, in: directory, log, identity) }
    }

    /// Calls `body` with a copy of the database. No node starts in the directory until this
    /// returns, even if the process is killed.
    private func staging(in directory: DataDirectory, _ body: (Copy) throws -> Void) throws {
        // If a killed import has left the folder, only a successful one may let the node start.
        let wasUnfinished = try Files.exists(directory.importing)
        func empty() throws {
            for name in try Files.names(in: directory.importing) {
                try Files.removeTree(directory.importing + "/" + name)
            }
        }
        if wasUnfinished { try empty() } else { try Files.makeDirectory(directory.importing) }
        do {
            try Files.syncDirectory(directory.path)
            var copy: Copy = (directory.importing + "/copy", 0, DefinitionRecord())
            // SQLite reports no progress, but it creates the copy only after the check.
            self.work.follow { [path = copy.path, total = Files.size(of: self.file) ?? 0] in
                Files.size(of: path).map { .init(title: "Copying the database", done: $0, total: total) }
                    ?? .init(title: "Checking the database")
            }
            let definitions = try self.definitions.get()
            do throws(EngineError) {
                let digest = try PlainDatabase.convert(
                    self.file, to: copy.path, interruption: self.interruption, definitions: definitions
                ) { copy.definitions = $0 }
                copy.digest = digest
                self.foundMissing(copy.definitions.keys(missingIn: definitions.record))
            } catch {
                throw DqliteNodeError(.engine, "cannot import \(self.file): \(error.message)")
            }
            if self.interruption.isRequested { throw CancellationError() }
            self.work.report("Writing the data directory")
            try body(copy)
        } catch {
            try? empty()
            if !wasUnfinished { Files.removeIfEmpty(directory.importing) }
            throw error
        }
        try Files.removeTree(directory.importing)
        try Files.syncDirectory(directory.path)
    }

    /// Moves a file to the databases of a directory, and records it in the log.
    private func install(_ copy: Copy, in directory: DataDirectory, _ log: Log, _ identity: NodeIdentity) throws {
        let path = directory.databases + "/" + self.name
        try Files.ensureDirectory(directory.databases)
        try Files.rename(copy.path, to: path)
        do {
            try Files.syncDirectory(directory.databases)
            try Files.syncDirectory(directory.path)
            if log.isPristine { try log.beginWithoutEntries(identity) }
            let progress = CheckpointProgress(
                intent: Log.importIndex, done: Log.importIndex, needsFile: true, digest: copy.digest,
                definitions: copy.definitions.bytes)
            try log.saveCheckpoint(of: self.name, progress)
        } catch {
            try? Files.remove(path)
            throw error
        }
    }
}

extension DataDirectory {
    /// The path of the folder that exists while an import is unfinished.
    fileprivate var importing: String { self.path + "/importing" }

    /// Throws an error if an import was killed, because the node would serve clients without that database.
    func checkHasNoUnfinishedImport() throws {
        guard try Files.exists(self.importing) else { return }
        throw DqliteNodeError(
            .dataDirectory,
            "an import into \(self.path) did not finish; run \"dqlite import\" again, or use another data directory")
    }
}

extension Log {
    /// Prepares a new log as if the node had created a cluster and then removed the first entry.
    fileprivate func beginWithoutEntries(_ identity: NodeIdentity) throws {
        let server = Configuration.Server(
            id: NodeID(identity.nodeID), address: identity.address, role: .voter,
            directory: DirectoryID(rawValue: identity.directoryID))
        let configuration = Configuration(cluster: .new(), servers: [server], version: .newest).withAutomaticRoles
        try self.save(HardState(term: Term(1)))
        try self.reset(to: Self.importIndex, term: Term(1))
        try self.save(StoredConfiguration(index: Self.importIndex, data: configuration.encoded()))
    }

    /// Whether only imports have written the log, so that it has no entries that another imported database would lack.
    fileprivate var hasOnlyImports: Bool {
        get throws {
            let status = self.status
            guard status.firstIndex == Self.importIndex.next, status.lastIndex == Self.importIndex else { return false }
            return try self.start.configurations.last?.configuration.servers.count == 1
        }
    }
}

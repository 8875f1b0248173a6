import DqliteEngine
import DqliteFiles
import DqliteLog
import DqliteProtocol
import DqliteRaft

extension DqliteNode {
    /// The ways in which an imported database does not fit this node.
    package struct ImportNotes: Sendable {
        /// The definitions that the database needs and the node lacks, such as "the function fold".
        package var missing: [String] = []
        /// The indexes that did not match their tables.
        package var rebuilt: [String] = []
    }

    /// Adds databases to a new data directory, either all or none (rule 77). The node becomes the only member of a new
    /// cluster, and sends the databases to all nodes that join it.
    ///
    /// Call this before ``run()``. If it fails or the task is canceled, the directory remains as it was.
    ///
    /// - Parameters:
    ///   - databases: The name of each database, and the path of a SQLite file, which does not change.
    ///   - reindexes: Whether to rebuild indexes that do not match their tables, even if a file may be damaged.
    /// - Returns: The notes for each of them.
    package func importDatabases(
        _ databases: [(name: String, path: String)], reindexes: Bool = false, work: WorkProgress = WorkProgress()
    ) async throws -> [ImportNotes] {
        try self.checkNotRun()
        guard !databases.isEmpty else { return [] }
        return try await interruptible { [configuration = self.configuration] interruption in
            do {
                return try DatabaseImport(
                    databases: try databases.map { (try Engine.checkedFileName(of: $0.name), $0.path) },
                    configuration: configuration, definitions: self.loadedDefinitions, interruption: interruption,
                    reindexes: reindexes, work: work
                ).run().map(\.notes)
            } catch let error as EngineError {
                throw DqliteNodeError(.engine, error.message)
            } catch let error as LogError {
                throw DqliteNodeError(.dataDirectory, "cannot write the log: \(error)")
            } catch let error as FileError {
                throw DqliteNodeError(.dataDirectory, error.description)
            }
        }
    }
}

/// One import. It prepares its files in ``DataDirectory/importing``, and then moves them into place.
private struct DatabaseImport {
    let databases: [(name: String, path: String)]
    let configuration: DqliteNodeConfiguration
    let definitions: LoadedDefinitions
    let interruption: PlainDatabase.Interruption
    let reindexes: Bool
    let work: WorkProgress

    /// A checked file in the format of a node.
    struct Copy {
        var name: String
        var path: String
        var progress = CheckpointProgress(intent: Log.importIndex, done: Log.importIndex, needsFile: true)
        var notes = DqliteNode.ImportNotes()
    }

    private static var inUse: DqliteNodeError {
        DqliteNodeError(.dataDirectory, "the data directory is already in use; import into a new one")
    }

    func run() throws -> [Copy] {
        let path = self.configuration.dataDirectory
        let hadDirectory = (try? Files.exists(path)) != false
        let hadLock = (try? Files.exists(path + "/lock")) != false
        let directory = try DataDirectory(path: path)
        defer { directory.unlock() }
        do {
            guard try !directory.hasFormat1, try !Format1Conversion(directory: directory).isInterrupted else {
                throw Self.inUse
            }
            // The next start would finish these steps, which replace the databases.
            if try Files.exists(directory.moving) || Files.exists(directory.installing) { throw Self.inUse }
            return try directory.identity().map { try self.add(to: directory, $0) } ?? self.create(directory)
        } catch {
            if !hadLock { try? Files.remove(path + "/lock") }
            if !hadDirectory { Files.removeIfEmpty(path) }
            throw error
        }
    }

    /// Imports the first databases. The directory belongs to a node as soon as it has the identity.
    private func create(_ directory: DataDirectory) throws -> [Copy] {
        // A killed import may have moved these before it could move the identity.
        if try Files.exists(directory.importing + "/identity") {
            for path in [directory.log, directory.databases] { try Files.removeTree(path) }
        }
        try directory.checkIsNew()
        guard (try? Files.names(in: directory.log))?.isEmpty != false else { throw Self.inUse }
        return try self.staging(in: directory) { copies in
            let new = try DataDirectory(path: directory.importing)
            let identity = try new.setIdentity(
                nodeID: self.configuration.id ?? self.configuration.defaultID,
                address: self.configuration.address.description)
            let log = try Log(directory: new.log, configuration: self.configuration.log)
            do {
                defer { log.close() }
                try self.install(copies, in: new, log, identity)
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

    /// Imports databases into the directory of a node that has never been a member of a running cluster.
    private func add(to directory: DataDirectory, _ identity: NodeIdentity) throws -> [Copy] {
        let log = try Log(directory: directory.log, configuration: self.configuration.log)
        defer { log.close() }
        try self.undo(in: directory, log)
        guard try log.isPristine ? directory.firstDatabase == nil : log.hasOnlyImports else { throw Self.inUse }
        let (recorded, wasKilled) = (log.status.checkpoints, try Files.exists(directory.importing))
        for (name, _) in self.databases where try Files.exists(directory.databases + "/" + name) {
            // A killed import of 0.5.0 may have left the file without a record.
            guard wasKilled, recorded[DatabaseKey(name)] == nil else { throw Self.taken(name) }
            try Files.remove(directory.databases + "/" + name)
        }
        func undo() throws { try self.undo(in: directory, log) }
        return try self.staging(in: directory, undo: undo) {
            try self.install($0, in: directory, log, identity)
        }
    }

    private static func taken(_ name: String) -> DqliteNodeError {
        DqliteNodeError(
            .dataDirectory, "the data directory already has a database \"\(name)\"; use another name or a new directory"
        )
    }

    /// Removes the databases of an import that has not finished.
    private func undo(in directory: DataDirectory, _ log: Log) throws {
        guard let list = try Files.read(directory.importedNames, maximumSize: 1 << 30) else { return }
        guard try log.isPristine || log.hasOnlyImports else { throw Self.inUse }
        let recorded = log.status.checkpoints
        for name in list.split(separator: 0).map({ String(decoding: $0, as: UTF8.self) }) {
            if recorded[DatabaseKey(name)] != nil { try log.saveCheckpoint(of: name, CheckpointProgress()) }
            try Files.remove(directory.databases + "/" + name)
        }
        if try Files.exists(directory.databases) { try Files.syncDirectory(directory.databases) }
        try Files.remove(directory.importedNames)
    }

    /// Calls `body` with copies of the databases. No node starts in the directory until this returns, even if the
    /// process is killed.
    private func staging(in directory: DataDirectory, undo: () throws -> Void = {}, _ body: ([Copy]) throws -> Void)
        throws -> [Copy]
    {
        // If a killed import has left the folder, only a successful one may let the node start.
        let wasUnfinished = try Files.exists(directory.importing)
        func empty() throws {
            for name in try Files.names(in: directory.importing) {
                try Files.removeTree(directory.importing + "/" + name)
            }
        }
        if wasUnfinished { try empty() } else { try Files.makeDirectory(directory.importing) }
        let copies: [Copy]
        do {
            try Files.syncDirectory(directory.path)
            copies = try self.databases.indices.map { try self.copy($0, to: "\(directory.importing)/copy-\($0)") }
            self.work.report("Writing the data directory")
            try Files.replace(directory.importedNames, with: copies.flatMap { $0.name.utf8 + [0] })
            try body(copies)
        } catch {
            guard (try? undo()) != nil else { throw error }
            try? empty()
            if !wasUnfinished { Files.removeIfEmpty(directory.importing) }
            throw error
        }
        // The folder and its list must go in one step.
        let done = directory.importing + "-done"
        try Files.removeTree(done)
        try Files.rename(directory.importing, to: done)
        try Files.syncDirectory(directory.path)
        try? Files.removeTree(done)
        return copies
    }

    private func copy(_ position: Int, to path: String) throws -> Copy {
        let (name, file) = self.databases[position]
        if let obstacle = Files.obstacle(toImporting: file) {
            throw DqliteNodeError(.dataDirectory, "cannot import \(file): \(obstacle)")
        }
        let subject = self.databases.count > 1 ? "database \(position + 1) of \(self.databases.count)" : "the database"
        // SQLite reports no progress, but it creates the copy only after the check.
        self.work.follow { [total = Files.size(of: file) ?? 0] in
            Files.size(of: path).map { .init(title: "Copying \(subject)", done: $0, total: total) }
                ?? .init(title: "Checking \(subject)")
        }
        var copy = Copy(name: name, path: path)
        let definitions = try self.definitions.get()
        do throws(EngineError) {
            let digest = try PlainDatabase.convert(
                file, to: path, interruption: self.interruption, definitions: definitions, reindexes: self.reindexes
            ) { record, rebuilt in
                copy.progress.definitions = record.bytes
                copy.notes = .init(
                    missing: record.keys(missingIn: definitions.record).map(\.description), rebuilt: rebuilt)
            }
            copy.progress.digest = digest
        } catch {
            throw DqliteNodeError(.engine, "cannot import \(file): \(error.message)")
        }
        if self.interruption.isRequested { throw CancellationError() }
        return copy
    }

    /// Moves files to the databases of a directory, and records them in the log.
    private func install(_ copies: [Copy], in directory: DataDirectory, _ log: Log, _ identity: NodeIdentity) throws {
        try Files.ensureDirectory(directory.databases)
        for copy in copies {
            let path = directory.databases + "/" + copy.name
            // The list may have a name twice, or the file system may ignore case.
            guard try !Files.exists(path) else { throw Self.taken(copy.name) }
            try Files.rename(copy.path, to: path)
        }
        try Files.syncDirectory(directory.databases)
        try Files.syncDirectory(directory.path)
        if log.isPristine { try log.beginWithoutEntries(identity) }
        for copy in copies {
            if self.interruption.isRequested { throw CancellationError() }
            try log.saveCheckpoint(of: copy.name, copy.progress)
        }
    }
}

extension DataDirectory {
    /// The path of the folder that exists while an import is unfinished.
    fileprivate var importing: String { self.path + "/importing" }
    /// The path of the list of the databases that an unfinished import may have added. Each name ends with a zero.
    fileprivate var importedNames: String { self.importing + "/names" }

    /// Throws an error if an import was killed, because the node would serve clients without its databases.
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

import DqliteEngine
import DqliteFiles
import DqliteFraming
import DqliteLog
import DqliteProtocol
import DqliteRaft
import DqliteWire
import NIOCore

/// A complete snapshot, which replaces the databases and the log of this node.
///
/// While a snapshot is being received, its directory is called `incoming`, and a restart removes it. The directory of a
/// complete snapshot is called `installing`, and a restart finishes its installation. After a crash, the node thus has
/// either its old state or the complete new one.
package struct SnapshotInstallation: Sendable {
    /// A database of the snapshot.
    struct Database: Hashable, Sendable {
        var name: String
        /// The index of the newest entry whose pages the file may contain.
        var intent: LogIndex
        /// The digest of the database after that entry, or zero if the sender has not reported it.
        var digest: UInt64 = 0
        /// See ``CheckpointProgress/definitions``.
        var definitions: [UInt8] = []
    }

    /// The result of an installation.
    enum Outcome: Hashable, Sendable {
        /// The snapshot has replaced the log and the databases.
        case installed
        /// Nothing has changed, because the log already contains the snapshot's last entry or continues after it.
        case outdated
    }

    static let files = "/databases"
    static let record = "/record"
    static let maximumRecordSize = 64 << 20

    /// The last entry that all files contain, and the cluster configuration at that entry.
    let metadata: SnapshotMetadata
    /// The index up to which entries must be applied before the databases may be read.
    let newestIntent: LogIndex
    let databases: [Database]
    private let directory: DataDirectory
    private let step: InstallationStepHook

    init(
        directory: DataDirectory, metadata: SnapshotMetadata, newestIntent: LogIndex, databases: [Database],
        step: @escaping InstallationStepHook = { _ in }
    ) {
        self.directory = directory
        self.metadata = metadata
        self.newestIntent = newestIntent
        self.databases = databases
        self.step = step
    }

    #if PlantedDefects
        /// The same snapshot, whose files claim to have no pages of entries after its start.
        var withoutIntents: Self {
            Self(
                directory: self.directory, metadata: self.metadata, newestIntent: self.metadata.index,
                databases: self.databases.map { Database(name: $0.name, intent: .zero, digest: $0.digest) },
                step: self.step)
        }
    #endif

    // MARK: Startup

    /// Finishes an installation that a crash has interrupted, if there is one.
    package static func finish(
        in directory: DataDirectory, log: any MemberLog, step: @escaping InstallationStepHook = { _ in }
    ) throws(SnapshotError) {
        _ = try Self.find(in: directory, step: step)?.install(into: log)
    }

    /// Returns a snapshot whose installation was interrupted by a crash, or `nil` if there is none. Also removes files
    /// that are no longer needed.
    static func find(
        in directory: DataDirectory, step: @escaping InstallationStepHook = { _ in }
    ) throws(SnapshotError) -> SnapshotInstallation? {
        try SnapshotError.onDisk {
            try Files.removeTree(directory.incoming)
            if let installation = try Self.unfinished(in: directory, step: step) { return installation }
            try Files.removeTree(directory.replaced)
            return nil
        }
    }

    /// Returns a snapshot whose installation was interrupted by a crash, or `nil` if there is none.
    static func unfinished(
        in directory: DataDirectory, step: @escaping InstallationStepHook = { _ in }
    ) throws(SnapshotError) -> SnapshotInstallation? {
        guard try SnapshotError.onDisk({ try Files.exists(directory.installing) }) else { return nil }
        let path = directory.installing + Self.record
        guard let bytes = try Self.bytes(ofRecord: path) else { throw SnapshotError(.damaged, "\(path) is missing") }
        let newer = SnapshotError(.newer, "\(path) was written by a newer version")
        if FileFormat.newer(in: bytes) != nil { throw newer }
        do {
            let record = try InstallationRecord(sealed: bytes)
            var rest = ByteBuffer(bytes: bytes.dropFirst(try record.dqliteBytes().count))
            var databases = try record.databases.map { database in
                let stored: StoredDigest? = try rest.readSlice(length: 8)?.dqliteMessage()
                return Database(name: database.name, intent: LogIndex(database.intent), digest: stored?.digest ?? 0)
            }
            for position in databases.indices where rest.readableBytes > 0 {
                let stored: StoredDefinitions = try rest.dqliteMessage()
                databases[position].definitions = stored.definitions
                rest.moveReaderIndex(forwardBy: try stored.dqliteBytes().count)
            }
            return SnapshotInstallation(
                directory: directory, metadata: try record.metadata(), newestIntent: LogIndex(record.newestIntent),
                databases: databases, step: step)
        } catch Configuration.DecodingError.newerVersion {
            throw newer
        } catch {
            throw SnapshotError(.damaged, "\(path) is damaged: \(error)")
        }
    }

    /// Returns the content of a record, or `nil` if it does not exist.
    static func bytes(ofRecord path: String) throws(SnapshotError) -> [UInt8]? {
        do { return try Files.read(path, maximumSize: Self.maximumRecordSize) } catch {
            throw error.isTooLarge
                ? SnapshotError(.damaged, "\(path) is damaged: \(error.reason)") : SnapshotError(.disk, "\(error)")
        }
    }

    // MARK: Installation

    /// Replaces the log and the databases. The engine must be closed, and nothing else may write to the log. Blocks on
    /// disk I/O.
    ///
    /// If this method fails, call it again before opening the engine. It continues with the step that failed.
    func install(into log: any MemberLog) throws(SnapshotError) -> Outcome {
        let plan = InstallationPlan(
            for: self.metadata,
            databases: Dictionary(self.databases.map { (DatabaseKey($0.name), $0.intent) }, uniquingKeysWith: max),
            digests: Dictionary(self.databases.map { (DatabaseKey($0.name), $0.digest) }, uniquingKeysWith: max),
            definitions: Dictionary(self.databases.map { (DatabaseKey($0.name), $0.definitions) }) { $1 },
            log: log.status, term: log.term(of: self.metadata.index), savedTerm: log.hardState.term)
        for step in plan.steps { try self.perform(step, log) }
        return plan.isOutdated ? .outdated : .installed
    }

    private func perform(_ step: InstallationPlan.Step, _ log: any MemberLog) throws(SnapshotError) {
        switch step {
        case .saveTerm(let term):
            try self.change(.saveTerm) { () throws(LogError) in try log.save(HardState(term: term)) }
        case .changeLog(let change):
            try self.change(.changeLog(change)) { () throws(LogError) in try log.perform(change) }
        case .replaceFiles: try SnapshotError.onDisk(self.replaceFiles)
        case .removeRecord: try SnapshotError.onDisk(self.retire)
        }
    }

    private func change(_ step: InstallationStep, _ body: () throws(LogError) -> Void) throws(SnapshotError) {
        try self.step(step)
        do throws(LogError) {
            try body()
        } catch {
            throw SnapshotError(.log, "cannot install the snapshot: \(error)", cause: error)
        }
    }

    private func replaceFiles() throws {
        let (directory, received) = (self.directory, self.directory.installing + Self.files)
        // After an interrupted installation, the new files may already be in place.
        if try Files.exists(received) {
            if try Files.exists(directory.databases) {
                try self.step(.moveOldFiles)
                try self.keepLostDatabases(in: received)
                try Files.removeTree(directory.replaced)
                try Files.rename(directory.databases, to: directory.replaced)
            }
            try self.step(.moveNewFiles)
            try Files.rename(received, to: directory.databases)
        }
        try self.step(.syncMoves)
        try Files.syncDirectory(directory.installing)
        try Files.syncDirectory(directory.path)
    }

    /// Moves this node's files of the databases that the sender has lost among the received ones. Such a file is
    /// outdated or damaged, but it may be the best that an operator can salvage.
    private func keepLostDatabases(in received: String) throws {
        for database in self.databases where database.digest == CheckpointProgress.lostDigest {
            let path = "\(self.directory.databases)/\(database.name)"
            guard (try? DatabaseFile(path: path))?.hasContent == true else { continue }
            try Files.rename(path, to: "\(received)/\(database.name)")
            try Files.syncDirectory(received)
        }
    }

    /// Ends the installation by renaming its directory, and then removes the old files. If the removal is interrupted,
    /// a restart finishes it.
    private func retire() throws {
        try self.step(.retireRecord)
        try Files.rename(self.directory.installing, to: self.directory.incoming)
        try self.step(.syncRetirement)
        try Files.syncDirectory(self.directory.path)
        try self.step(.cleanUp)
        // A restart removes files that remain.
        try? Files.removeTree(self.directory.replaced)
        try? Files.removeTree(self.directory.incoming)
    }
}

extension MemberLog {
    fileprivate func perform(_ change: InstallationPlan.LogChange) throws(LogError) {
        switch change {
        case .reset(let index, let term): try self.reset(to: index, term: term)
        case .saveConfiguration(let configuration): try self.save(configuration)
        case .saveCheckpoint(let database, let progress): try self.saveCheckpoint(of: database, progress)
        }
    }
}

extension DataDirectory {
    /// The path of the snapshot that is being received.
    var incoming: String { self.path + "/incoming" }
    /// The path of the complete snapshot that is being installed.
    var installing: String { self.path + "/installing" }
    /// The path of the databases that a snapshot has replaced.
    var replaced: String { self.path + "/replaced" }
}

extension InstallationRecord {
    init(_ metadata: SnapshotMetadata, newestIntent: LogIndex, databases: [SnapshotInstallation.Database]) {
        self.init(
            lastIndex: metadata.index.rawValue, lastTerm: metadata.term.rawValue, newestIntent: newestIntent.rawValue,
            configurationIndex: metadata.configurationIndex.rawValue, configuration: metadata.configuration.encoded(),
            databases: databases.map { ReceivedDatabase(name: $0.name, intent: $0.intent.rawValue) })
    }

    fileprivate func metadata() throws(Configuration.DecodingError) -> SnapshotMetadata {
        SnapshotMetadata(
            index: LogIndex(self.lastIndex), term: Term(self.lastTerm),
            configuration: try Format1.configuration(self.configuration),
            configurationIndex: LogIndex(self.configurationIndex))
    }
}

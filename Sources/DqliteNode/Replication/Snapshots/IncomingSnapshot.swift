import DqliteEngine
import DqliteFiles
import DqliteProtocol
import DqliteRaft
import DqliteWire
import Synchronization

/// Stores a snapshot while it is being received. The methods may block on disk I/O, and are not called concurrently.
protocol SnapshotStorage: Sendable {
    /// A complete snapshot, which can replace the databases and the log.
    associatedtype Installation: Sendable

    /// The number of received bytes.
    var size: Int { get }
    /// Creates the file of a database. The file may have at most `size` bytes.
    func beginFile(_ name: String, size: UInt64) throws(SnapshotError)
    /// Writes the next bytes of the file.
    func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(SnapshotError)
    /// Ends the file and makes it durable.
    ///
    /// - Parameters:
    ///   - intent: The index of the newest entry whose pages the file may contain.
    ///   - digest: The digest of the database after that entry, or zero.
    ///   - definitions: The encoded list of the definitions on which its schema then depends.
    func endFile(intent: LogIndex, digest: UInt64, definitions: [UInt8]) throws(SnapshotError)
    /// Commits the snapshot. It replaces the node's databases when it is installed, at the latest after a restart.
    ///
    /// - Parameter newestIntent: The index of the newest entry whose pages any of the files may contain.
    func finish(newestIntent: LogIndex) throws(SnapshotError) -> Installation
    /// Removes the files, unless the snapshot is committed.
    func discard()
}

/// The files of a snapshot that is being received. They have no effect until ``finish(newestIntent:)``.
///
/// All methods block on disk I/O, and must not be called concurrently. If one throws an error, call ``discard()``.
final class IncomingSnapshot: SnapshotStorage {
    private struct State {
        var file: Partial?
        var databases: [SnapshotInstallation.Database] = []
        var names: Set<[UInt8]> = []
        var isOver = false
        var reservation: SpaceLedger.Reservation?
    }

    private struct Partial {
        let name: String
        let handle: OpenFile
        let size: Int
        var offset = 0
        var synced = 0
    }

    /// The number of bytes between two syncs of a file that is being received. Without these syncs, the final one would
    /// take a long time.
    private static let syncInterval = 64 << 20

    /// The largest valid index of an entry.
    static let maximumIndex = LogIndex(1 << 62)

    private let directory: DataDirectory
    private let metadata: SnapshotMetadata
    private let maximumDatabases: Int
    private let space: SpaceLedger?
    private let step: InstallationStepHook
    private let state = Mutex(State())
    /// This is outside of the state, whose lock a sync holds.
    private let receivedBytes = Atomic(0)

    /// Creates the directory for the files.
    ///
    /// - Parameters:
    ///   - size: The expected size of all files, in bytes.
    ///   - space: The ledger that provides the disk space, or `nil` if the caller has reserved it.
    /// - Throws: ``SnapshotError/Code/rejected`` if another snapshot is being received or installed, and
    ///   ``SnapshotError/Code/disk`` if the files do not fit.
    init(
        in directory: DataDirectory, metadata: SnapshotMetadata, maximumDatabases: Int, size: UInt64 = 0,
        space: SpaceLedger? = nil, step: @escaping InstallationStepHook = { _ in }
    ) throws(SnapshotError) {
        self.directory = directory
        self.metadata = metadata
        self.maximumDatabases = maximumDatabases
        self.space = space
        self.step = step
        guard try SnapshotError.onDisk({ try Files.ensureDirectory(directory.incoming) }) else {
            throw SnapshotError(.rejected, "another snapshot is being received")
        }
        do throws(SnapshotError) {
            try self.change { state in
                // Check this after creating `incoming`, because a finished snapshot moves from there to `installing`.
                guard try !Files.exists(directory.installing) else {
                    throw SnapshotError(.rejected, "another snapshot is being installed")
                }
                try Files.makeDirectory(directory.incoming + SnapshotInstallation.files)
                try self.reserve(Int(clamping: size), in: &state)
            }
        } catch {
            self.discard()
            throw error
        }
    }

    deinit { self.discard() }

    var size: Int { self.receivedBytes.load(ordering: .relaxed) }

    func beginFile(_ name: String, size: UInt64) throws(SnapshotError) {
        do throws(EngineError) {
            try Engine.checkFileName(name)
        } catch {
            throw SnapshotError(.malformed, error.message)
        }
        guard let size = Int(exactly: size) else {
            throw SnapshotError(.malformed, "the size of the database \"\(name)\" is invalid: \(size) bytes")
        }
        let step = self.step
        try self.change { state in
            guard state.file == nil else {
                throw SnapshotError(.malformed, "a file begins before the previous one has ended")
            }
            guard state.names.insert(Array(name.utf8)).inserted else {
                throw SnapshotError(.malformed, "the database \"\(name)\" was sent twice")
            }
            guard state.names.count <= self.maximumDatabases else {
                throw SnapshotError(.limit, "the snapshot has more than \(self.maximumDatabases) databases")
            }
            // The file may have grown since the offer.
            try self.reserve(size, in: &state)
            try step(.beginFile(name))
            let path = "\(self.directory.incoming)\(SnapshotInstallation.files)/\(name)"
            state.file = Partial(name: name, handle: try OpenFile(path, .new), size: size)
        }
    }

    /// Makes sure that at least `size` bytes are reserved.
    private func reserve(_ size: Int, in state: inout State) throws(SnapshotError) {
        guard let space = self.space, size > state.reservation?.rest ?? 0 else { return }
        state.reservation = nil
        do {
            state.reservation = try space.reserve(min(size, 1 << 48))
        } catch {
            throw SnapshotError(.disk, error.text(for: "the snapshot", on: "its receiver"))
        }
    }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(SnapshotError) {
        let step = self.step
        try self.change { state in
            guard var file = state.file else { throw SnapshotError(.malformed, "a chunk was sent outside a file") }
            guard offset == UInt64(file.offset), bytes.count <= file.size - file.offset else {
                throw SnapshotError(
                    .malformed,
                    "a chunk of \(bytes.count) bytes at offset \(offset) does not continue a file that has "
                        + "\(file.offset) of \(file.size) bytes")
            }
            try step(.writeFile(file.name))
            try file.handle.write(bytes, at: file.offset)
            state.reservation?.use(bytes.count)
            file.offset += bytes.count
            if file.offset - file.synced >= Self.syncInterval {
                try file.handle.sync()
                file.synced = file.offset
            }
            self.receivedBytes.add(bytes.count, ordering: .relaxed)
            state.file = file
        }
    }

    func endFile(intent: LogIndex, digest: UInt64 = 0, definitions: [UInt8] = []) throws(SnapshotError) {
        guard intent <= Self.maximumIndex else {
            throw SnapshotError(.malformed, "the index of an entry is too large: \(intent)")
        }
        let step = self.step
        try self.change { state in
            guard let file = state.file.take() else {
                throw SnapshotError(.malformed, "the end of a file was sent outside a file")
            }
            try step(.endFile(file.name))
            try file.handle.sync()
            state.databases.append(
                SnapshotInstallation.Database(name: file.name, intent: intent, digest: digest, definitions: definitions)
            )
        }
    }

    func finish(newestIntent: LogIndex) throws(SnapshotError) -> SnapshotInstallation {
        let databases = try self.change { state in
            let newest = state.databases.reduce(self.metadata.index) { max($0, $1.intent) }
            guard state.file == nil, newest == newestIntent else {
                throw SnapshotError(.malformed, "the end of the snapshot does not match its files")
            }
            state.reservation = nil
            return state.databases
        }
        let installation = SnapshotInstallation(
            directory: self.directory, metadata: self.metadata, newestIntent: newestIntent, databases: databases,
            step: self.step)
        try SnapshotError.onDisk {
            try self.writeRecord(of: installation)
            try self.step(.syncReceived)
            try Files.syncDirectory(self.directory.incoming + SnapshotInstallation.files)
            try Files.syncDirectory(self.directory.incoming)
            try self.step(.commit)
            try self.change { state in
                try Files.rename(self.directory.incoming, to: self.directory.installing)
                state.isOver = true
            }
            try self.step(.syncCommit)
            try Files.syncDirectory(self.directory.path)
        }
        return installation
    }

    private func writeRecord(of installation: SnapshotInstallation) throws {
        try self.step(.writeRecord)
        var parts: [any DqliteMessage] = installation.databases.map { StoredDigest(digest: $0.digest) }
        if installation.databases.contains(where: { !$0.definitions.isEmpty }) {
            for database in installation.databases {
                parts.append(StoredDefinitions(definitions: database.definitions))
            }
        }
        let bytes: [UInt8]
        do throws(WireEncodingError) {
            bytes = try InstallationRecord(
                self.metadata, newestIntent: installation.newestIntent, databases: installation.databases
            ).sealedBytes(followedBy: parts)
        } catch {
            throw SnapshotError(.malformed, "cannot write the record of the snapshot: \(error)")
        }
        try Files.create(self.directory.incoming + SnapshotInstallation.record, with: bytes)
    }

    func discard() {
        self.state.withLock { state in
            state.file = nil
            state.reservation = nil
            guard !state.isOver else { return }
            state.isOver = true
            // If this fails, the node cannot receive another snapshot until a restart removes the files.
            try? Files.removeTree(self.directory.incoming)
        }
    }

    private func change<Value: Sendable>(_ body: (inout State) throws -> Value) throws(SnapshotError) -> Value {
        try SnapshotError.onDisk {
            try self.state.withLock { state in
                guard !state.isOver else { throw SnapshotError(.cancelled, "the snapshot was abandoned") }
                return try body(&state)
            }
        }
    }
}

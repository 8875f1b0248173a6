import DqliteLog
import DqliteRaft
import LogSimulation

/// The files of a simulated database, which are on a different disk than the log.
struct DatabaseFiles {
    /// A Raft snapshot received from a leader (rule 25).
    struct Snapshot {
        var metadata: SnapshotMetadata
        /// The leader's newest checkpoint intent after the last read of its file.
        var intent: LogIndex
        /// The digest of the database after the entry at `intent`, or zero if it is not known.
        var digest: UInt64

        /// The checkpoint progress of the database after its installation.
        var checkpoint: CheckpointProgress {
            CheckpointProgress(
                intent: max(self.intent, self.metadata.index), done: self.metadata.index, needsFile: self.digest != 0,
                digest: self.digest)
        }
    }

    /// The name of the database in the log, and of its file.
    static let database = "database"
    private static let incoming = "incoming"
    private static let snapshotRecord = "copy"

    let disk: SimulatedDisk

    /// Creates the initial file of a model database.
    func begin(_ shape: DatabaseShape) {
        self.disk.files = [Self.database: [UInt8](repeating: 0, count: shape.pageCount * Page.size)]
    }

    // MARK: The file

    /// Returns the contents of the file, or `nil` if it does not exist.
    func content() throws(LogFileError) -> [UInt8]? { try self.content(of: Self.database) }

    func read(_ range: Range<Int>) throws(LogFileError) -> [UInt8] {
        try Self.bytes(of: try self.disk.open(Self.database), range: range)
    }

    func write(_ bytes: [UInt8], at offset: Int) throws(LogFileError) {
        try Self.write(bytes, to: try self.disk.open(Self.database), at: offset)
    }

    func sync() throws(LogFileError) { try self.disk.open(Self.database).sync() }

    // MARK: Growing the file

    /// Returns the size of the file, or `nil` if it does not exist.
    func size() throws(LogFileError) -> Int? {
        guard try self.disk.names().contains(Self.database) else { return nil }
        return try self.disk.open(Self.database).size
    }

    /// Writes at an offset. Creates or extends the file if necessary.
    func put(_ bytes: [UInt8], at offset: Int) throws(LogFileError) {
        if try self.size() == nil { _ = try self.disk.create(Self.database, size: 0) }
        if let size = try self.size(), size < offset + bytes.count { try self.resize(to: offset + bytes.count) }
        try self.write(bytes, at: offset)
    }

    func resize(to size: Int) throws(LogFileError) { try self.disk.resize(Self.database, to: size) }
    func syncNames() throws(LogFileError) { try self.disk.sync() }

    // MARK: Received snapshots

    /// Whether a snapshot is being received or installed.
    var hasIncoming: Bool { (try? self.disk.names().contains(Self.incoming)) ?? false }

    func beginIncoming(size: Int) throws(LogFileError) { _ = try self.disk.create(Self.incoming, size: size) }

    func writeIncoming(_ bytes: [UInt8], at offset: Int) throws(LogFileError) {
        try Self.write(bytes, to: try self.disk.open(Self.incoming), at: offset)
    }

    /// Appends bytes to the received file.
    func extendIncoming(with bytes: [UInt8], at offset: Int) throws(LogFileError) {
        try self.disk.resize(Self.incoming, to: offset + bytes.count)
        try self.writeIncoming(bytes, at: offset)
    }

    func syncIncoming() throws(LogFileError) {
        try self.disk.open(Self.incoming).sync()
        try self.disk.sync()
    }

    /// Records a completely received snapshot. Once the record is durable, the node installs the snapshot even
    /// after a crash.
    func recordSnapshot(_ snapshot: Snapshot) throws(LogFileError) {
        var words = [
            snapshot.metadata.index.rawValue, snapshot.metadata.term.rawValue,
            snapshot.metadata.configurationIndex.rawValue,
            snapshot.intent.rawValue, snapshot.digest,
        ]
        let configuration = snapshot.metadata.configuration.encoded()
        words.append(UInt64(configuration.count))
        try self.replace(Self.snapshotRecord, with: words.flatMap(Self.bytes) + configuration)
    }

    /// Returns the recorded snapshot, or `nil` if there is none.
    func recordedSnapshot() throws(LogFileError) -> Snapshot? {
        guard let bytes = try self.content(of: Self.snapshotRecord) else { return nil }
        let configuration = try? Configuration(decoding: bytes[48...])
        guard let configuration else { preconditionFailure("the recorded configuration is invalid") }
        return Snapshot(
            metadata: SnapshotMetadata(
                index: LogIndex(Self.word(bytes, 0)), term: Term(Self.word(bytes, 1)), configuration: configuration,
                configurationIndex: LogIndex(Self.word(bytes, 2))),
            intent: LogIndex(Self.word(bytes, 3)), digest: Self.word(bytes, 4))
    }

    /// Replaces the database with the received file, unless that has already happened.
    func installIncoming() throws(LogFileError) {
        guard try self.disk.names().contains(Self.incoming) else { return }
        try self.disk.rename(Self.incoming, to: Self.database)
        try self.disk.sync()
    }

    func removeSnapshotRecord() throws(LogFileError) {
        try self.disk.remove(Self.snapshotRecord)
        try self.disk.sync()
    }

    /// Removes the files of a snapshot that was never recorded.
    func removeLeftovers() throws(LogFileError) {
        for name in [Self.incoming, "new"] where try self.disk.names().contains(name) { try self.disk.remove(name) }
    }

    // MARK: Bytes

    private func replace(_ name: String, with bytes: [UInt8]) throws(LogFileError) {
        let file = try self.disk.create("new", size: bytes.count)
        try Self.write(bytes, to: file, at: 0)
        try file.sync()
        try self.disk.rename("new", to: name)
        try self.disk.sync()
    }

    private func content(of name: String) throws(LogFileError) -> [UInt8]? {
        guard try self.disk.names().contains(name) else { return nil }
        return try Self.bytes(of: try self.disk.open(name))
    }

    private static func bytes(_ word: UInt64) -> [UInt8] { withUnsafeBytes(of: word.littleEndian) { [UInt8]($0) } }

    private static func word(_ bytes: [UInt8], _ index: Int) -> UInt64 {
        bytes.withUnsafeBytes {
            UInt64(littleEndian: $0.loadUnaligned(fromByteOffset: index * 8, as: UInt64.self))
        }
    }

    private static func bytes(
        of file: any LogFile, range: Range<Int>? = nil
    ) throws(LogFileError) -> [UInt8] {
        let range = range ?? 0..<file.size
        var bytes = [UInt8](repeating: 0, count: range.count)
        let result = bytes.withUnsafeMutableBytes { memory -> Result<Void, LogFileError> in
            Result { () throws(LogFileError) in try file.read(into: memory, at: range.lowerBound) }
        }
        try result.get()
        return bytes
    }

    private static func write(_ bytes: [UInt8], to file: any LogFile, at offset: Int) throws(LogFileError) {
        let result = bytes.withUnsafeBytes { memory -> Result<Void, LogFileError> in
            Result { () throws(LogFileError) in try file.write([memory], at: offset) }
        }
        try result.get()
    }
}

import DqliteLog
import DqliteRaft
import LogSimulation

/// The files of the simulated databases, which are on a different disk than the log.
struct DatabaseFiles {
    /// A Raft snapshot received from a leader (rule 25).
    struct Snapshot {
        struct File {
            var name: String
            /// The leader's checkpoint intent after the last read of the file.
            var intent: LogIndex
            /// The digest of the database after the entry at `intent`, or zero if it is not known.
            var digest: UInt64
        }

        var metadata: SnapshotMetadata
        var files: [File] = []

        /// The index of the newest entry whose pages any of the files may contain.
        var intent: LogIndex { self.files.reduce(self.metadata.index) { max($0, $1.intent) } }
    }

    /// The name of the database that all clients share, in the log and as a file.
    static let database = "database"
    /// The names of all databases that a run can have.
    static let databases = [Self.database] + Tenant.names
    /// The prefix of received files.
    private static let incoming = "incoming-"
    private static let snapshotRecord = "copy"

    let disk: SimulatedDisk

    /// Creates the initial file of a model database.
    func begin(_ shape: DatabaseShape) {
        self.disk.files = [Self.database: [UInt8](repeating: 0, count: shape.pageCount * Page.size)]
    }

    // MARK: Files

    /// Returns the contents of a file, or `nil` if it does not exist.
    func content(of name: String = Self.database) throws(LogFileError) -> [UInt8]? {
        guard try self.exists(name) else { return nil }
        return try Self.bytes(of: try self.disk.open(name))
    }

    func read(_ range: Range<Int>) throws(LogFileError) -> [UInt8] {
        try Self.bytes(of: try self.disk.open(Self.database), range: range)
    }

    func write(_ bytes: [UInt8], to name: String = Self.database, at offset: Int) throws(LogFileError) {
        try Self.write(bytes, to: try self.disk.open(name), at: offset)
    }

    /// Writes at an offset. Creates or extends the file if necessary.
    func put(_ bytes: [UInt8], into name: String, at offset: Int) throws(LogFileError) {
        let file = try self.exists(name) ? self.disk.open(name) : self.disk.create(name, size: 0)
        if file.size < offset + bytes.count { try self.disk.resize(name, to: offset + bytes.count) }
        try self.write(bytes, to: name, at: offset)
    }

    func sync(_ name: String = Self.database) throws(LogFileError) { try self.disk.open(name).sync() }

    private func exists(_ name: String) throws(LogFileError) -> Bool { try self.disk.names().contains(name) }

    // MARK: Received snapshots

    /// Whether a snapshot is being received or installed.
    var hasIncoming: Bool {
        (try? self.disk.names().contains { $0.hasPrefix(Self.incoming) || $0 == Self.snapshotRecord }) ?? false
    }

    func beginIncoming(_ name: String) throws(LogFileError) { _ = try self.disk.create(Self.incoming + name, size: 0) }

    func extendIncoming(_ name: String, with bytes: [UInt8], at offset: Int) throws(LogFileError) {
        try self.put(bytes, into: Self.incoming + name, at: offset)
    }

    func syncIncoming(_ name: String) throws(LogFileError) {
        try self.sync(Self.incoming + name)
        try self.disk.sync()
    }

    /// Records a completely received snapshot. Once the record is durable, the node installs the snapshot even
    /// after a crash.
    func recordSnapshot(_ snapshot: Snapshot) throws(LogFileError) {
        let metadata = snapshot.metadata
        var words = [
            metadata.index.rawValue, metadata.term.rawValue, metadata.configurationIndex.rawValue,
            UInt64(snapshot.files.count),
        ]
        for file in snapshot.files {
            words += [UInt64(Self.databases.firstIndex(of: file.name)!), file.intent.rawValue, file.digest]
        }
        try self.replace(Self.snapshotRecord, with: words.flatMap(Self.bytes) + metadata.configuration.encoded())
    }

    /// Returns the recorded snapshot, or `nil` if there is none.
    func recordedSnapshot() throws(LogFileError) -> Snapshot? {
        guard let bytes = try self.content(of: Self.snapshotRecord) else { return nil }
        let end = 4 + 3 * Int(Self.word(bytes, 3))
        let configuration = try? Configuration(decoding: bytes[(end * 8)...])
        guard let configuration else { preconditionFailure("the recorded configuration is invalid") }
        return Snapshot(
            metadata: SnapshotMetadata(
                index: LogIndex(Self.word(bytes, 0)), term: Term(Self.word(bytes, 1)), configuration: configuration,
                configurationIndex: LogIndex(Self.word(bytes, 2))),
            files: stride(from: 4, to: end, by: 3).map {
                Snapshot.File(
                    name: Self.databases[Int(Self.word(bytes, $0))], intent: LogIndex(Self.word(bytes, $0 + 1)),
                    digest: Self.word(bytes, $0 + 2))
            })
    }

    /// Replaces the databases with the received files, as far as that has not happened yet.
    func install(_ snapshot: Snapshot) throws(LogFileError) {
        for name in Self.databases {
            if try self.exists(Self.incoming + name) {
                try self.disk.rename(Self.incoming + name, to: name)
            } else if !snapshot.files.contains(where: { $0.name == name }), try self.exists(name) {
                try self.disk.remove(name)
            }
        }
        try self.disk.sync()
    }

    func removeSnapshotRecord() throws(LogFileError) {
        try self.disk.remove(Self.snapshotRecord)
        try self.disk.sync()
    }

    /// Removes the files of a snapshot that was never recorded.
    func removeLeftovers() throws(LogFileError) {
        for name in try self.disk.names() where name.hasPrefix(Self.incoming) || name == "new" {
            try self.disk.remove(name)
        }
    }

    // MARK: Bytes

    private func replace(_ name: String, with bytes: [UInt8]) throws(LogFileError) {
        let file = try self.disk.create("new", size: bytes.count)
        try Self.write(bytes, to: file, at: 0)
        try file.sync()
        try self.disk.rename("new", to: name)
        try self.disk.sync()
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

import DqliteLog
import DqliteNode
import DqliteRaft

/// Stores a received snapshot on a simulated disk.
///
/// `@unchecked Sendable`: A simulation runs one event at a time.
final class ReceivedSnapshot: SnapshotStorage, @unchecked Sendable {
    private let files: DatabaseFiles
    private let defect: Defect?
    private var snapshot: DatabaseFiles.Snapshot
    /// The database whose file is being received.
    private var name = ""
    private(set) var size = 0
    /// Whether the disk has files that the node does not need if the snapshot fails.
    private var hasFiles = false

    init(_ metadata: SnapshotMetadata, in files: DatabaseFiles, defect: Defect?) throws(SnapshotError) {
        self.snapshot = DatabaseFiles.Snapshot(metadata: metadata)
        self.files = files
        self.defect = defect
        guard !files.hasIncoming else { throw SnapshotError(.rejected, "another snapshot is being received") }
    }

    func beginFile(_ name: String, size: UInt64) throws(SnapshotError) {
        self.name = name
        try self.change { () throws(LogFileError) in try self.files.beginIncoming(name) }
    }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(SnapshotError) {
        try self.write(Array(bytes), at: Int(offset))
    }

    func write(_ bytes: [UInt8], at offset: Int) throws(SnapshotError) {
        try self.change { () throws(LogFileError) in try self.files.extendIncoming(self.name, with: bytes, at: offset) }
        self.size += bytes.count
    }

    func endFile(intent: LogIndex, digest: UInt64) throws(SnapshotError) {
        self.snapshot.files.append(DatabaseFiles.Snapshot.File(name: self.name, intent: intent, digest: digest))
        try self.change { () throws(LogFileError) in try self.files.syncIncoming(self.name) }
    }

    func finish(newestIntent: LogIndex) throws(SnapshotError) -> DatabaseFiles.Snapshot {
        guard newestIntent == self.snapshot.intent else {
            throw SnapshotError(.malformed, "the end of the snapshot does not match its files")
        }
        if self.defect == .snapshotWithoutIntent {
            for index in self.snapshot.files.indices { self.snapshot.files[index].intent = .zero }
        }
        // With this defect, a crash during the installation leaves a mixture of the old and the new state.
        if self.defect != .snapshotWithoutRecord {
            try self.change { () throws(LogFileError) in try self.files.recordSnapshot(self.snapshot) }
        }
        self.hasFiles = false
        return self.snapshot
    }

    func discard() {
        guard self.hasFiles else { return }
        self.hasFiles = false
        try? self.files.removeLeftovers()
    }

    /// Changes the disk. A full disk ends only the transfer, but ``SnapshotError/Code/disk`` ends the process.
    private func change(_ body: () throws(LogFileError) -> Void) throws(SnapshotError) {
        self.hasFiles = true
        do throws(LogFileError) {
            try body()
        } catch {
            throw SnapshotError(error.isDiskFull ? .limit : .disk, "cannot store a snapshot: \(error)")
        }
    }
}

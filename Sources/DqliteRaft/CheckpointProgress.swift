/// The checkpoint progress of a database, as the log records it.
package struct CheckpointProgress: Hashable, Sendable {
    /// The index of the newest entry whose pages a checkpoint may have written to the database file.
    package var intent: LogIndex
    /// The index up to which the database file is complete and synced.
    package var done: LogIndex
    /// Whether the file has content, so that it is lost if it is missing. The file of an empty or deleted database may
    /// be removed at any time.
    package var needsFile: Bool
    /// The digest of the database after the entry at ``intent``, or zero if it is not known.
    package var digest: UInt64 = 0
    /// The encoded list of the definitions on which the schema depends after the entry at ``intent`` (rule 67).
    package var definitions: [UInt8] = []

    package init(intent: LogIndex = .zero, done: LogIndex = .zero, needsFile: Bool = false) {
        self.intent = intent
        self.done = done
        self.needsFile = needsFile
    }

    package init(intent: LogIndex, done: LogIndex, needsFile: Bool = false, digest: UInt64, definitions: [UInt8] = []) {
        self.init(intent: intent, done: done, needsFile: needsFile)
        self.digest = digest
        self.definitions = definitions
    }

    /// Stands for the digest of a database of which the node has no good copy. No file has it, because digests are odd.
    package static let lostDigest: UInt64 = 4

    /// Returns the record of a database whose file is unusable, and whose entries up to `index` the log may remove.
    package static func lost(at index: LogIndex) -> CheckpointProgress {
        CheckpointProgress(intent: index, done: index, needsFile: true, digest: Self.lostDigest)
    }

    /// Whether only a copy from another node can restore the database, whatever its file contains.
    package var isLost: Bool { self.digest == Self.lostDigest }

    /// Records that a checkpoint is about to write pages of entries up to `index`.
    package mutating func begin(through index: LogIndex, digest: UInt64, definitions: [UInt8] = []) {
        if index > self.intent {
            self.intent = index
            self.digest = digest
            self.definitions = definitions
        }
    }

    /// Records that the file is synced and contains all entries up to `index`.
    package mutating func end(at index: LogIndex, needsFile: Bool, digest: UInt64) {
        self.needsFile = needsFile
        self.done = max(self.done, index)
        if index >= self.intent {
            self.intent = index
            self.digest = digest
        }
    }
}

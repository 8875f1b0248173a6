internal import DqliteProtocol
package import DqliteRaft
internal import DqliteWire

/// A record for the log. It is encoded when it is created. The log assigns its position and its number later.
struct Record: Sendable {
    static let headerSize = 32

    /// The meaning of a record.
    enum Effect: Sendable {
        case entries([Entry])
        case checkpoint(database: String, CheckpointProgress)
        case cut(lastIndex: LogIndex, lastTerm: Term)
        case mark
        case configuration(StoredConfiguration)
    }

    let effect: Effect
    /// The header and the start of the body. Only the data of entries is stored separately.
    private var head: [UInt8]
    private let bodySize: Int
    private let bodyChecksum: UInt32

    init(_ effect: Effect) {
        self.effect = effect
        var bodySize: Int
        switch effect {
        case .entries(let entries):
            let start = EntriesRecord(firstIndex: entries[0].index.rawValue, entryCount: UInt64(entries.count))
            bodySize = 16 + 16 * entries.count
            self.head = Self.head(bodySize: bodySize) { writer in
                start.encodeDqlite(into: &writer, revision: 0)
                for entry in entries {
                    writer.word(entry.term.rawValue)
                    writer.word(UInt64(entry.kind.rawValue) | UInt64(entry.data.count) << 32)
                    bodySize += entry.data.count
                }
            }
        case .checkpoint(let name, let progress):
            let body = CheckpointRecord(name: name, intent: progress.intent.rawValue, done: progress.done.rawValue)
            let hasFile = progress.needsFile || progress.digest != 0 || !progress.definitions.isEmpty
            bodySize = Self.checkpointSize(name, progress) - Self.headerSize - (hasFile ? 0 : 16)
            self.head = Self.head(bodySize: bodySize) { writer in
                body.encodeDqlite(into: &writer, revision: 0)
                guard hasFile else { return }
                CheckpointedFile(isNeeded: progress.needsFile).encodeDqlite(into: &writer, revision: 0)
                StoredDigest(digest: progress.digest).encodeDqlite(into: &writer, revision: 0)
                guard !progress.definitions.isEmpty else { return }
                StoredDefinitions(definitions: progress.definitions).encodeDqlite(into: &writer, revision: 0)
            }
        case .cut(let index, let term):
            let body = CutRecord(lastIndex: index.rawValue, lastTerm: term.rawValue)
            bodySize = 16
            self.head = Self.head(bodySize: bodySize) { body.encodeDqlite(into: &$0, revision: 0) }
        case .mark:
            bodySize = 0
            self.head = Self.head(bodySize: 0) { _ in }
        case .configuration(let stored):
            let body = ConfigurationRecord(index: stored.index.rawValue, configuration: stored.data)
            bodySize = Self.configurationSize(stored) - Self.headerSize
            self.head = Self.head(bodySize: bodySize) { body.encodeDqlite(into: &$0, revision: 0) }
        }
        self.bodySize = bodySize
        var checksum = self.head.withUnsafeBytes {
            CRC32C(UnsafeRawBufferPointer(rebasing: $0[Self.headerSize...]))
        }
        if case .entries(let entries) = effect {
            for entry in entries { entry.data.withUnsafeBytes { checksum.update($0) } }
        }
        Self.zeros(bodySize).withUnsafeBytes { checksum.update($0) }
        self.bodyChecksum = checksum.value
    }

    /// The size of the record in a segment, in bytes.
    var size: Int { Self.headerSize + roundedUpToWord(self.bodySize) }

    /// Returns the largest size of a database's checkpoint record in a segment, in bytes.
    static func checkpointSize(_ database: String, _ progress: CheckpointProgress) -> Int {
        let definitions = progress.definitions.isEmpty ? 0 : 8 + roundedUpToWord(progress.definitions.count)
        return Self.headerSize + roundedUpToWord(database.utf8.count + 1) + 32 + definitions
    }

    /// Returns the size of a configuration record in a segment, in bytes.
    static func configurationSize(_ stored: StoredConfiguration) -> Int {
        Self.headerSize + 16 + roundedUpToWord(stored.data.count)
    }

    /// Returns the buffers that the record consists of, in order.
    func pieces(sequence: UInt64, synced: UInt64, logID: UInt64) -> [[UInt8]] {
        var head = self.head
        head.withUnsafeMutableBytes { bytes in
            let memory = UnsafeMutableRawBufferPointer(rebasing: bytes[..<Self.headerSize])
            var header = RecordHeader(
                bodyChecksum: self.bodyChecksum, type: self.type, bodySize: UInt32(self.bodySize), sequence: sequence,
                synced: synced)
            var writer = WordWriter(memory)
            header.encodeDqlite(into: &writer, revision: 0)
            header.headerChecksum = Self.headerChecksum(UnsafeRawBufferPointer(memory), logID: logID)
            writer = WordWriter(memory)
            writer.half(header.headerChecksum)
        }
        var pieces = [head]
        if case .entries(let entries) = self.effect {
            pieces += entries.lazy.map(\.data).filter { !$0.isEmpty }
            let padding = Self.zeros(self.bodySize)
            if !padding.isEmpty { pieces.append(padding) }
        }
        return pieces
    }

    /// Returns the checksum of a header, excluding the field that contains the checksum.
    static func headerChecksum(_ header: UnsafeRawBufferPointer, logID: UInt64) -> UInt32 {
        var checksum: CRC32C = withUnsafeBytes(of: logID.littleEndian) { CRC32C($0) }
        checksum.update(UnsafeRawBufferPointer(rebasing: header[4..<Self.headerSize]))
        return checksum.value
    }

    private var type: RecordType {
        switch self.effect {
        case .entries: .entries
        case .checkpoint: .checkpoint
        case .cut: .cut
        case .mark: .mark
        case .configuration: .configuration
        }
    }

    private static func zeros(_ bodySize: Int) -> [UInt8] {
        [UInt8](repeating: 0, count: roundedUpToWord(bodySize) - bodySize)
    }

    private static func head(bodySize: Int, _ write: (inout WordWriter) -> Void) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: Self.headerSize + bodySize) { memory, count in
            var writer = WordWriter(UnsafeMutableRawBufferPointer(memory))
            writer.zeros(Self.headerSize)
            write(&writer)
            count = writer.count
        }
    }
}

/// A cluster configuration, and the index of its entry.
package struct StoredConfiguration: Hashable, Sendable {
    package var index: LogIndex
    /// The data of the entry.
    package var data: [UInt8]

    package init(index: LogIndex, data: [UInt8]) {
        self.index = index
        self.data = data
    }
}

/// The cluster configurations in the log's entries, and the newest one from before the first entry.
struct StoredConfigurations: Sendable {
    private(set) var elements: [StoredConfiguration] = []

    /// The configurations that a new segment repeats. The newest one can still be truncated. The one before it is
    /// committed, because a leader makes only one change at a time. Older ones are therefore not needed.
    var carried: ArraySlice<StoredConfiguration> { self.elements.suffix(2) }

    mutating func append(_ entries: [Entry]) {
        for entry in entries where entry.kind == .configuration {
            self.elements.append(StoredConfiguration(index: entry.index, data: entry.data))
        }
    }

    /// Adds a configuration from a configuration record. Removes later ones, because they are outdated or repeated by
    /// the next record.
    mutating func add(_ stored: StoredConfiguration) {
        self.elements.removeAll { $0.index >= stored.index }
        self.elements.append(stored)
    }

    /// Removes the configurations of truncated entries.
    mutating func truncate(after index: LogIndex) { self.elements.removeAll { $0.index > index } }

    /// Removes all configurations from before the first entry, except for the newest.
    mutating func truncateHead(before first: LogIndex) {
        let superseded = self.elements.prefix { $0.index < first }.count - 1
        if superseded > 0 { self.elements.removeFirst(superseded) }
    }
}

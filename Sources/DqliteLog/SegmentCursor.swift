internal import DqliteProtocol
internal import DqliteRaft
internal import DqliteWire

/// Reads records one after another from the bytes of a segment, or of a part of it.
struct SegmentCursor {
    /// A record with valid checksums.
    struct ValidRecord {
        let header: RecordHeader
        let body: UnsafeRawBufferPointer
    }

    private let bytes: UnsafeRawBufferPointer
    private let logID: UInt64
    /// The offset of the next record.
    private(set) var offset: Int

    init(_ bytes: UnsafeRawBufferPointer, at offset: Int = 0, logID: UInt64) {
        self.bytes = bytes
        self.logID = logID
        self.offset = offset
    }

    /// Returns the next record and advances past it. If there is no valid record, returns `nil` and does not advance.
    mutating func next() -> ValidRecord? {
        guard let header = self.header(at: self.offset) else { return nil }
        let start = self.offset + Record.headerSize
        let end = start + roundedUpToWord(Int(header.bodySize))
        guard end <= self.bytes.count,
            CRC32C(UnsafeRawBufferPointer(rebasing: self.bytes[start..<end])).value == header.bodyChecksum
        else { return nil }
        self.offset = end
        return ValidRecord(
            header: header, body: UnsafeRawBufferPointer(rebasing: self.bytes[start..<start + Int(header.bodySize)]))
    }

    /// The size of the next record, or `nil` if its header is invalid.
    var nextSize: Int? { self.header(at: self.offset).map { Record.headerSize + roundedUpToWord(Int($0.bodySize)) } }

    /// Skips invalid bytes, and returns the next valid record whose number is higher than `sequence`.
    mutating func next(after sequence: UInt64) -> (record: ValidRecord, offset: Int)? {
        var end: Int?
        while self.offset < end ?? self.bytes.count {
            let offset = self.offset
            if let record = self.next() {
                if record.header.sequence > sequence { return (record, offset) }
            } else {
                end = end ?? self.bytes.sizeWithoutTrailingZeros
                self.offset += 8
            }
        }
        return nil
    }

    /// Whether the next record has this number and ends after the bytes.
    func isCutOff(_ sequence: UInt64) -> Bool {
        guard let header = self.header(at: self.offset), header.sequence == sequence else { return false }
        return self.offset + Record.headerSize + roundedUpToWord(Int(header.bodySize)) > self.bytes.count
    }

    /// Returns the header at an offset, or `nil` if there is no header with a valid checksum.
    private func header(at offset: Int) -> RecordHeader? {
        guard self.bytes.count - offset >= Record.headerSize else { return nil }
        let bytes = UnsafeRawBufferPointer(rebasing: self.bytes[offset..<offset + Record.headerSize])
        // Skip zeros quickly, because `proofOfSync(of:)` calls this method for every word.
        guard bytes.loadUnaligned(as: UInt64.self) != 0 else { return nil }
        var reader = WordReader(bytes, message: RecordHeader.messageName)
        guard let header = try? RecordHeader(dqlite: &reader, revision: 0), header.type != .none,
            Record.headerChecksum(bytes, logID: self.logID) == header.headerChecksum
        else { return nil }
        return header
    }

    /// Searches for a later record that was written after record `sequence` was synced. Returns its offset, or `nil` if
    /// there is none.
    ///
    /// Clients cannot forge such a record in the data of an entry. They would have to know the number of a record that
    /// is not written yet, and the ID of the log, which is random and secret.
    func proofOfSync(of sequence: UInt64) -> Int? {
        var offset = self.offset
        let end = self.bytes.sizeWithoutTrailingZeros
        while offset < end, offset + Record.headerSize <= self.bytes.count {
            if let header = self.header(at: offset), header.sequence > sequence, header.synced >= sequence,
                header.synced < header.sequence
            {
                return offset
            }
            offset += 8
        }
        return nil
    }
}

extension SegmentCursor.ValidRecord {
    /// Decodes the content of the record. Returns `nil` if its type is unknown.
    ///
    /// - Parameter withData: Whether to copy the data of all entries. If `false`, only configurations contain their
    ///   data.
    func effect(withData: Bool) throws(WireError) -> Record.Effect? {
        var reader = WordReader(self.body, message: RecordHeader.messageName)
        switch self.header.type {
        case .entries:
            let entries = try self.entries(in: LogIndex.zero...LogIndex(.max)) { withData || $0 == .configuration }
            return .entries(entries)
        case .checkpoint:
            let record = try CheckpointRecord(dqlite: &reader, revision: 0)
            let needsFile = reader.isAtEnd ? false : try CheckpointedFile(dqlite: &reader, revision: 0).isNeeded
            let digest = reader.isAtEnd ? 0 : try StoredDigest(dqlite: &reader, revision: 0).digest
            let definitions = reader.isAtEnd ? [] : try StoredDefinitions(dqlite: &reader, revision: 0).definitions
            let progress = CheckpointProgress(
                intent: LogIndex(record.intent), done: LogIndex(record.done), needsFile: needsFile, digest: digest,
                definitions: definitions)
            return .checkpoint(database: record.name, progress)
        case .cut:
            let record = try CutRecord(dqlite: &reader, revision: 0)
            return .cut(lastIndex: LogIndex(record.lastIndex), lastTerm: Term(record.lastTerm))
        case .mark: return .mark
        case .configuration:
            let record = try ConfigurationRecord(dqlite: &reader, revision: 0)
            return .configuration(
                StoredConfiguration(index: LogIndex(record.index), data: record.configuration))
        default: return nil
        }
    }

    /// Returns the entries of the record that are in a range. If `withData` returns `false` for the kind of an entry,
    /// the data of the entry is left out.
    func entries(
        in range: ClosedRange<LogIndex>, withData: (Entry.Kind) -> Bool = { _ in true }
    ) throws(WireError) -> [Entry] {
        var reader = WordReader(self.body, message: EntriesRecord.messageName)
        let record = try EntriesRecord(dqlite: &reader, revision: 0)
        guard record.entryCount > 0, record.entryCount <= UInt64(reader.remaining / 16),
            record.firstIndex > 0, record.firstIndex <= UInt64.max / 2
        else { throw reader.error(.impossibleLength) }
        var headers = WordReader(try reader.bytes(16 * Int(record.entryCount)), message: EntriesRecord.messageName)
        var entries: [Entry] = []
        var index = LogIndex(record.firstIndex)
        while !headers.isAtEnd {
            let term = Term(try headers.word())
            let word = try headers.word()
            let data = try reader.bytes(Int(word >> 32))
            if range.contains(index) {
                let kind = Entry.Kind(rawValue: UInt8(truncatingIfNeeded: word))
                entries.append(
                    Entry(index: index, term: term, kind: kind, data: withData(kind) ? [UInt8](data) : []))
            }
            index = index.next
        }
        guard reader.isAtEnd else { throw reader.error(.impossibleLength) }
        return entries
    }
}

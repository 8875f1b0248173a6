import DqliteProtocol
import DqliteRaft
import LogSimulation

/// The files that result from applying all committed entries. Each node's databases must match them byte for byte.
struct CommittedFiles {
    private var files: [String: CommittedFile] = [:]
    private var reader = BatchReader()

    subscript(name: String) -> CommittedFile { self.files[name] ?? CommittedFile() }

    var hash: UInt64 { self.files.values.reduce(0) { $0 ^ $1.hash } }

    /// - Returns: `true` if the entry could be decoded.
    mutating func apply(_ entry: Entry) -> Bool {
        guard entry.kind == .command else { return true }
        do {
            guard let (command, first) = try self.reader.add(entry.data, at: entry.index.rawValue) else { return true }
            self.files[command.name, default: CommittedFile()].apply(command, in: LogIndex(first)...entry.index)
            return true
        } catch {
            return false
        }
    }
}

/// The file of one database after all committed entries.
struct CommittedFile {
    private static let pageSize = 4096
    /// The hash of a database that was deleted or never created, whether or not it has a file.
    static let blank: UInt64 = 0

    private(set) var bytes: [UInt8] = []
    private var hashes: [UInt64] = []
    /// The first and the last entry of each complete batch, and the hash of the file after it.
    private var batches: [(entries: ClosedRange<LogIndex>, hash: UInt64)] = []

    /// The index of the newest entry that changes pages.
    var lastCommand: LogIndex { self.batches.last?.entries.upperBound ?? .zero }

    var hash: UInt64 { self.batches.last?.hash ?? Self.blank }

    func hash(after index: LogIndex) -> UInt64 {
        self.batches.last { $0.entries.upperBound <= index }?.hash ?? Self.blank
    }

    /// Returns `true` if a node's file, which is complete up to `done`, lacks an entry before `first`.
    func needsEntries(before first: LogIndex, done: LogIndex, snapshotThrough: LogIndex) -> Bool {
        // The log forgets the checkpoints of a deleted database.
        let done = done > .zero ? done : self.batches.last { $0.hash == Self.blank }?.entries.upperBound ?? .zero
        return self.batches.contains { entries, _ in
            // A snapshot can start between the parts of a batch that its file contains.
            let isReceived = entries.upperBound >= first && entries.upperBound <= snapshotThrough
            return entries.upperBound > done && entries.lowerBound < first && !isReceived
        }
    }

    mutating func apply(_ command: FramesCommand, in entries: ClosedRange<LogIndex>) {
        for (index, number) in command.pageNumbers.enumerated() {
            let page = command.pages[index * Self.pageSize..<(index + 1) * Self.pageSize]
            self.resize(to: max(self.hashes.count, Int(number)))
            let offset = (Int(number) - 1) * Self.pageSize
            self.bytes.replaceSubrange(offset..<offset + Self.pageSize, with: page)
            self.hashes[Int(number) - 1] = Self.hash(page, at: Int(number))
        }
        // The header of the file contains the size of the database in pages.
        let count = self.bytes[28..<32].reduce(0) { $0 << 8 | Int($1) }
        self.resize(to: count)
        self.batches.append((entries, Self.isBlank(self.bytes) ? Self.blank : self.hashes.reduce(0, ^)))
    }

    /// Returns `true` if a file has only its first page, no user version, and no tables.
    private static func isBlank(_ bytes: [UInt8]) -> Bool {
        bytes.count == Self.pageSize && bytes[60..<64] == [0, 0, 0, 0] && bytes[103..<105] == [0, 0]
    }

    private mutating func resize(to count: Int) {
        let surplus = self.hashes.count - count
        if surplus > 0 {
            self.hashes.removeLast(surplus)
            self.bytes.removeLast(surplus * Self.pageSize)
        } else if surplus < 0 {
            let empty = [UInt8](repeating: 0, count: Self.pageSize)
            for number in self.hashes.count..<count { self.hashes.append(Self.hash(empty[...], at: number + 1)) }
            self.bytes += [UInt8](repeating: 0, count: -surplus * Self.pageSize)
        }
    }

    static func hash(of bytes: [UInt8]) -> UInt64 {
        if Self.isBlank(bytes) { return Self.blank }
        return stride(from: 0, to: bytes.count, by: Self.pageSize).reduce(0) { hash, offset in
            hash ^ Self.hash(bytes[offset..<min(offset + Self.pageSize, bytes.count)], at: offset / Self.pageSize + 1)
        }
    }

    private static func hash(_ page: ArraySlice<UInt8>, at number: Int) -> UInt64 {
        page.withUnsafeBytes { memory in
            var hash = UInt64(number) &+ 0x9e37_79b9_7f4a_7c15
            for offset in stride(from: 0, to: memory.count & ~7, by: 8) {
                hash = (hash ^ memory.loadUnaligned(fromByteOffset: offset, as: UInt64.self)) &* 0xff51_afd7_ed55_8ccd
                hash ^= hash >> 32
            }
            return hash
        }
    }
}

import DqliteEngine
import DqliteFiles

/// The pages of a round, which wait for the storage so that no checkpoint has to. The last ones are in memory, and
/// whole parts are in a file without a name, or in memory if the disk lacks the space. The methods block on disk I/O.
///
/// @unchecked: one task adds all pages before it reads any.
final class StagedPages: @unchecked Sendable {
    private enum Part {
        case file(offset: Int)
        case memory([UInt8])
    }

    /// The most parts in memory.
    private static let memoryParts = 8

    /// Whether the disk has had no space for a part.
    private(set) var lacksDisk = false
    /// The pages that follow those of the parts.
    private(set) var rest: [UInt8] = []
    private(set) var checksums: [UInt32] = []
    private var parts: [Part] = []
    private var fileSize = 0
    private let partSize: Int
    private let path: String
    private var file: OpenFile?
    private var reservation: SpaceLedger.Reservation?

    /// - Parameter path: The name that the file has for a moment.
    init(pagesPerPart: Int, path: String) {
        self.partSize = pagesPerPart * StoredObject.recordSize
        self.path = path
    }

    var count: Int { (self.checksums.count * self.partSize + self.rest.count) / StoredObject.recordSize }

    /// Reserves space for more pages. Returns `false` if neither the disk nor the memory has it.
    func reserve(_ count: Int, in space: SpaceLedger) -> Bool {
        let parts = (self.rest.count + count * StoredObject.recordSize) / self.partSize
        guard parts > 0 else { return true }
        if self.file == nil {
            try? Files.remove(self.path)
            self.file = try? OpenFile.temporary(self.path)
        }
        self.reservation =
            self.file == nil
            ? nil : try? space.reserve(parts * self.partSize, leaving: SpaceLedger.marginOfCopies)
        if self.reservation != nil { return true }
        self.lacksDisk = true
        #if PlantedDefects
            if PlantedDefect.current == .deletesLastState { return false }
        #endif
        return self.parts.count - self.fileSize / self.partSize + parts <= Self.memoryParts
    }

    /// Adds pages for which space is reserved.
    func add(_ pages: some Sequence<UInt32>, of snapshot: PageSnapshot, _ interruption: PlainDatabase.Interruption)
        throws
    {
        for page in pages {
            try snapshot.append(page, to: &self.rest)
            guard self.rest.count == self.partSize else { continue }
            if interruption.isRequested { throw CancellationError() }
            if let file, let reservation {
                try file.write(self.rest, at: self.fileSize)
                reservation.use(self.partSize)
                self.parts.append(.file(offset: self.fileSize))
                self.fileSize += self.partSize
            } else {
                self.parts.append(.memory(self.rest))
            }
            self.checksums.append(StoredObject.checksum(of: self.rest))
            self.rest.removeAll(keepingCapacity: true)
        }
    }

    /// - Parameter part: The position of the part, from 0.
    func read(_ part: Int) throws -> [UInt8] {
        let bytes =
            switch self.parts[part] {
            case .memory(let bytes): bytes
            case .file(let offset): try self.file?.bytes(offset..<offset + self.partSize) ?? []
            }
        guard StoredObject.checksum(of: bytes) == self.checksums[part] else {
            throw DqliteNodeError(.backup, "cannot read the temporary file \(self.path)")
        }
        return bytes
    }
}

extension PageSnapshot {
    /// Appends the number and the bytes of a page.
    func append(_ page: UInt32, to records: inout [UInt8]) throws {
        try withUnsafeTemporaryAllocation(byteCount: StoredObject.pageSize, alignment: 8) { memory in
            try self.read(from: page, into: memory)
            records.append(integer: page)
            records.append(contentsOf: memory)
        }
    }
}

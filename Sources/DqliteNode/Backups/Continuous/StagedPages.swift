import DqliteEngine

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The pages of a round, which wait for the storage so that no checkpoint has to. The last ones are in memory, and
/// whole parts are in a file without a name. The methods block on disk I/O.
///
/// @unchecked: one task adds all pages before it reads any.
final class StagedPages: @unchecked Sendable {
    /// The pages that follow those of the parts.
    private(set) var rest: [UInt8] = []
    private(set) var checksums: [UInt32] = []
    private let partSize: Int
    private let path: String
    private var descriptor: CInt?
    private var reservation: SpaceLedger.Reservation?

    /// - Parameter path: The name that the file has for a moment.
    init(pagesPerPart: Int, path: String) {
        self.partSize = pagesPerPart * StoredObject.recordSize
        self.path = path
    }

    deinit { if let descriptor { close(descriptor) } }

    var count: Int { (self.checksums.count * self.partSize + self.rest.count) / StoredObject.recordSize }

    /// Reserves space for more pages. Returns `false` if the log or the databases may need it.
    func reserve(_ count: Int, in space: SpaceLedger) -> Bool {
        let size = (self.rest.count + count * StoredObject.recordSize) / self.partSize * self.partSize
        guard size > 0 else { return true }
        if self.descriptor == nil {
            unlink(self.path)
            let descriptor = open(self.path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
            guard descriptor >= 0 else { return false }
            unlink(self.path)
            self.descriptor = descriptor
        }
        self.reservation = try? space.reserve(size, leaving: SpaceLedger.marginOfCopies)
        return self.reservation != nil
    }

    /// Adds pages for which space is reserved.
    func add(_ pages: some Sequence<UInt32>, of snapshot: PageSnapshot, _ interruption: PlainDatabase.Interruption)
        throws
    {
        for page in pages {
            try snapshot.append(page, to: &self.rest)
            guard self.rest.count == self.partSize, let descriptor else { continue }
            if interruption.isRequested { throw CancellationError() }
            let offset = self.checksums.count * self.partSize
            try self.rest.withUnsafeBytes { try SnapshotFiles.write($0, to: descriptor, at: offset, path: self.path) }
            self.reservation?.use(self.partSize)
            self.checksums.append(StoredObject.checksum(of: self.rest))
            self.rest.removeAll(keepingCapacity: true)
        }
    }

    /// - Parameter part: The position of the part, from 0.
    func read(_ part: Int) throws -> [UInt8] {
        let bytes = [UInt8](unsafeUninitializedCapacity: self.partSize) { memory, count in
            count = max(0, pread(self.descriptor ?? -1, memory.baseAddress, self.partSize, off_t(part * self.partSize)))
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

internal import DqliteFiles
internal import DqliteProtocol

/// Performs the actions of a ``LogMachine`` on files.
struct LogWorker: Sendable {
    /// Zeros to write after a small group, so that the next groups overwrite them. The first write to space that is
    /// allocated but was never written requires an extra file system transaction, which makes the next sync take about
    /// 50% longer.
    private static let zeroedAhead = 1 << 20
    /// The zeros of one write. The system may cache a write as one unit, which each small group then writes out again.
    private static let zeros = [UInt8](repeating: 0, count: 16 << 10)
    /// The maximum size of a group that is followed by zeros. Larger groups do not benefit from them.
    private static let smallGroup = 64 << 10

    let fileSystem: any LogFileSystem
    private var spare: (any LogFile)?
    private(set) var file: (any LogFile)?
    private var zeroedUpTo = 0
    /// The files of the manifest, or `nil` if the log has none.
    var manifest: TwinFiles<LogManifest>?

    /// - Parameters:
    ///   - file: The last segment.
    ///   - end: The offset at which its records end.
    init(fileSystem: any LogFileSystem, file: (any LogFile)? = nil, end: Int = 0) {
        self.fileSystem = fileSystem
        self.file = file
        self.zeroedUpTo = end
    }

    /// - Parameter mayAllocate: Returns whether the log may take this many bytes of the disk.
    mutating func result(
        of action: LogMachine.Action, mayAllocate: (Int) -> Bool = { _ in true }
    ) -> Result<Void, FileError> {
        do throws(FileError) {
            if case .prepareSpare(let size) = action, !mayAllocate(size) {
                // An earlier spare file may occupy the space.
                try self.perform(.removeSpare)
                guard mayAllocate(size) else { throw .reserved }
            }
            return .success(try self.perform(action))
        } catch {
            return .failure(error)
        }
    }

    private mutating func perform(_ action: LogMachine.Action) throws(FileError) {
        switch action {
        case .prepareSpare(let size):
            self.spare = nil
            do throws(FileError) {
                let file = try self.fileSystem.create(Segment.spareName, size: size)
                try file.sync()
                self.spare = file
            } catch {
                // Remove the incomplete file, because it may occupy the last free disk space.
                try? self.fileSystem.remove(Segment.spareName)
                throw error
            }
        case .removeSpare:
            self.spare = nil
            try? self.fileSystem.remove(Segment.spareName)
        case .begin(let segment, let content):
            guard let file = self.spare else { preconditionFailure("a new segment needs a spare file") }
            try Self.write([content], to: file, at: 0)
            try file.sync()
            try self.fileSystem.rename(Segment.spareName, to: segment.name)
            try self.fileSystem.sync()
            self.spare = nil
            // Open the file again, so that errors contain its new name.
            let opened = try self.fileSystem.open(segment.name)
            guard opened.size == segment.size else {
                throw .changed(segment.name, "it has \(opened.size) bytes instead of \(segment.size)")
            }
            self.file = opened
            self.zeroedUpTo = content.count
        case .write(let group):
            guard let file = self.file else { preconditionFailure("records need a segment") }
            try Self.write(group.pieces, to: file, at: group.offset)
            if group.end > self.zeroedUpTo, group.end - group.offset <= Self.smallGroup {
                self.zeroedUpTo = min(group.end + Self.zeroedAhead, file.size)
                for offset in stride(from: group.end, to: self.zeroedUpTo, by: Self.zeros.count) {
                    try Self.write([Self.zeros], limit: self.zeroedUpTo - offset, to: file, at: offset)
                }
            }
            try file.sync()
        case .retire(let number):
            try self.fileSystem.remove(Segment.name(number))
            // Sync after each removal. If a crash restored an older segment but not a newer one, recovery would report
            // damage.
            try self.fileSystem.sync()
        case .saveManifest(let manifest): try self.manifest?.save(manifest)
        }
    }

    /// Writes up to `limit` bytes of each piece without copying them.
    private static func write(
        _ pieces: [[UInt8]], limit: Int = .max, to file: any LogFile, at offset: Int
    ) throws(FileError) {
        var offset = offset
        var rest = pieces[...]
        while !rest.isEmpty {
            let part = rest.prefix(256)
            var buffers: [UnsafeRawBufferPointer] = []
            buffers.reserveCapacity(part.count)
            try Self.withMemory(of: part, &buffers) { (buffers) throws(FileError) in
                try file.write(buffers.map { UnsafeRawBufferPointer(rebasing: $0.prefix(limit)) }, at: offset)
            }
            offset = part.reduce(offset) { $0 + $1.count }
            rest = rest.dropFirst(part.count)
        }
    }

    /// Calls `body` with the memory of all pieces. The memory of an array is accessible only inside a closure, so this
    /// method nests one closure for each piece.
    private static func withMemory(
        of pieces: ArraySlice<[UInt8]>, _ buffers: inout [UnsafeRawBufferPointer],
        _ body: ([UnsafeRawBufferPointer]) throws(FileError) -> Void
    ) throws(FileError) {
        guard let piece = pieces.first else { return try body(buffers) }
        let result = piece.withUnsafeBytes { memory -> Result<Void, FileError> in
            buffers.append(memory)
            do throws(FileError) {
                return .success(try Self.withMemory(of: pieces.dropFirst(), &buffers, body))
            } catch {
                return .failure(error)
            }
        }
        try result.get()
    }
}

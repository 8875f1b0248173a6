import NIOCore

/// The parts of a response that wait for their reader. The older ones can move to a file.
struct PartQueue {
    /// A part whose body is in the file.
    struct Spooled: Sendable {
        let file: SpoolFile
        let range: Range<Int>
        let wireSize: Int
    }

    /// The parts to write to the file.
    struct Batch: Sendable {
        fileprivate let parts: [ResultPart]
        fileprivate let file: SpoolFile?
        fileprivate let offset: Int

        /// Writes the parts. Blocks.
        func write() throws -> [Spooled] {
            let file: SpoolFile = try self.file ?? SpoolFile()
            var spooled: [Spooled] = []
            for part in self.parts {
                let start = spooled.last?.range.upperBound ?? self.offset
                try file.write(part.body, at: start)
                spooled.append(
                    Spooled(file: file, range: start..<start + part.body.readableBytes, wireSize: part.wireSize))
            }
            return spooled
        }
    }

    /// The size of the parts in memory, in bytes, at which they move to the file.
    static let maximumMemory = 8 << 20
    /// The size limit of the file, in bytes. When the file reaches it, no more parts are written to it.
    static let maximumFileSize = 4 << 30

    private var spooled: CircularBuffer<Spooled>?
    private var parts: [ResultPart] = []
    private var memory = 0
    /// The last part that was written, which has the file and its end.
    private var last: Spooled?
    /// Whether a batch is being written, or has failed.
    private var isWriting = false
    /// Whether the reader has taken the parts of that batch in the meantime.
    private var wasTaken = false

    /// Whether the parts in memory have reached their limit.
    var isFull: Bool { self.memory >= Self.maximumMemory }

    mutating func append(_ part: ResultPart) {
        self.parts.append(part)
        self.memory += part.wireSize
    }

    /// Removes the oldest part if it is in the file.
    mutating func takeSpooled() -> Spooled? { self.spooled?.popFirst() }

    /// Removes the parts in memory. Call this only if none is in the file.
    mutating func takeAll() -> [ResultPart] {
        defer {
            self.parts = []
            self.memory = 0
            self.wasTaken = true
        }
        return self.parts
    }

    /// Returns the parts to write if the queue is full. Pass the result to ``finish(_:)``.
    mutating func beginGroup() -> Batch? {
        let offset = self.last?.range.upperBound ?? 0
        guard self.isFull, !self.isWriting, offset < Self.maximumFileSize else { return nil }
        self.isWriting = true
        self.wasTaken = false
        return Batch(parts: self.parts, file: self.last?.file, offset: offset)
    }

    mutating func finish(_ written: [Spooled]) {
        self.isWriting = false
        guard !self.wasTaken else { return }
        self.parts.removeFirst(written.count)
        self.memory -= written.reduce(0) { $0 + $1.wireSize }
        if self.spooled == nil { self.spooled = CircularBuffer() }
        self.spooled?.append(contentsOf: written)
        self.last = written.last
    }
}

internal import DqliteFiles
internal import DqliteProtocol
internal import DqliteWire

/// The position of a pass over all synced records of a running log.
struct LogScan: Sendable {
    /// The synced records of a segment.
    struct Part: Sendable {
        let segment: UInt64
        let file: any LogFile
        /// The offset at which the synced records end.
        let end: Int
    }

    /// The segment that is being verified.
    private(set) var segment: UInt64 = 0
    private var offset = 0
    private var nextRecord: UInt64 = 0
    /// Where the log ended when the pass began, so that it ends even if the log grows faster. `nil` between passes.
    private var goal: (segment: UInt64, end: Int)?

    static func checkPlace(of file: any LogFile) throws(LogError) {
        do throws(FileError) {
            try file.checkPlace()
        } catch {
            throw LogError(reading: error)
        }
    }

    /// Verifies the next records. Returns `true` if the pass has ended.
    ///
    /// - Parameter parts: All segments of the log.
    mutating func advance(over parts: [Part], logID: UInt64, maximumSize: Int) throws(LogError) -> Bool {
        guard let last = parts.last else { return true }
        if self.goal == nil { self = Self() }
        let goal = self.goal ?? (last.segment, last.end)
        self.goal = goal
        var rest = max(1, maximumSize)
        for part in parts where part.segment >= self.segment && part.segment <= goal.segment {
            if part.segment > self.segment {
                self.segment = part.segment
                self.offset = 0
            }
            if self.offset == 0 { try self.verifyHeader(of: part, logID: logID) }
            let end = part.segment == goal.segment ? min(goal.end, part.end) : part.end
            while self.offset < end {
                guard rest > 0 else { return false }
                rest -= try self.verifyRecords(of: part, size: min(rest, 1 << 20), logID: logID)
            }
        }
        self.goal = nil
        return true
    }

    private mutating func verifyHeader(of part: Part, logID: UInt64) throws(LogError) {
        let header = try self.read(Segment.headerSize, of: part).withUnsafeBytes { SegmentHeader(sealed: $0) }
        guard let header, header.sequence == part.segment, header.logID == logID else {
            throw self.damage("the header is invalid")
        }
        self.offset = Segment.headerSize
        self.nextRecord = header.firstRecord
    }

    /// Verifies the next record, and the following ones within `size` bytes. Returns their size.
    private mutating func verifyRecords(of part: Part, size: Int, logID: UInt64) throws(LogError) -> Int {
        let header = try self.read(Record.headerSize, of: part)
        let first = header.withUnsafeBytes { SegmentCursor($0, logID: logID).nextSize } ?? 0
        var sequence = self.nextRecord
        let verified = try self.read(max(first, size), of: part).withUnsafeBytes { memory in
            var cursor = SegmentCursor(memory, logID: logID)
            var end = 0
            while cursor.next()?.header.sequence == sequence {
                sequence += 1
                end = cursor.offset
            }
            return end
        }
        guard verified > 0 else { throw self.damage("record \(sequence) is invalid, but was synced") }
        self.offset += verified
        self.nextRecord = sequence
        return verified
    }

    private func read(_ size: Int, of part: Part) throws(LogError) -> [UInt8] {
        do throws(FileError) {
            return try part.file.bytes(self.offset..<min(self.offset + size, part.end))
        } catch {
            throw LogError(reading: error)
        }
    }

    private func damage(_ reason: String) -> LogError {
        .damaged(file: Segment.name(self.segment), offset: self.offset, reason: reason)
    }
}

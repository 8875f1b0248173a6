internal import DqliteFiles
internal import DqliteProtocol
internal import DqliteRaft
internal import DqliteWire

/// A part of a segment that contains certain entries.
struct SegmentPart: Sendable {
    let segment: UInt64
    let range: Range<Int>
    /// The entries to read. The part can also contain other entries, such as truncated ones.
    let entries: ClosedRange<LogIndex>
    /// The terms of the log, each with the index of its first entry.
    let terms: [(first: LogIndex, term: Term)]

    /// Reads as many entries as fit into `maximumSize` bytes, but at least one.
    func read(_ file: any LogFile, logID: UInt64, maximumSize: Int) throws(LogError) -> [Entry] {
        let bytes: [UInt8]
        do throws(FileError) {
            bytes = try file.bytes(self.range)
        } catch {
            throw LogError(reading: error)
        }
        var result: [Entry] = []
        var size = 0
        let isWhole = bytes.withUnsafeBytes { memory in
            var cursor = SegmentCursor(memory, logID: logID)
            var next = self.entries.lowerBound
            while next <= self.entries.upperBound {
                guard let record = cursor.next() else { return false }
                guard record.header.type == .entries else { continue }
                guard let entries = try? record.entries(in: next...self.entries.upperBound) else { return false }
                for entry in entries {
                    // A record with valid checksums can still come from another place, or from an older copy.
                    guard entry.index == next, entry.term == self.terms.last(where: { $0.first <= next })?.term else {
                        return false
                    }
                    size += entry.data.count
                    if size > maximumSize, !result.isEmpty { return true }
                    result.append(entry)
                    next = entry.index.next
                }
            }
            return true
        }
        guard isWhole else {
            throw .damaged(
                file: Segment.name(self.segment), offset: self.range.lowerBound,
                reason: "entry \(self.entries.lowerBound) cannot be read")
        }
        return result
    }
}

extension LogMachine {
    /// Returns the part of a segment that contains the first entries of `range`. Call this only if the first entry is
    /// no longer in memory, which means that it is on disk.
    func part(for range: ClosedRange<LogIndex>) -> SegmentPart {
        let last = min(range.upperBound, self.recent.first?.previous ?? range.upperBound)
        return self.map.part(for: range.lowerBound...last) { number in self.segments.first { $0.number == number }!.end
        }
    }
}

extension EntryMap {
    /// Returns the part of a segment that contains the first entries of `range`.
    ///
    /// - Parameter segmentEnd: Returns the offset at which the records of a segment end.
    func part(for range: ClosedRange<LogIndex>, segmentEnd: (UInt64) -> Int) -> SegmentPart {
        let (location, next) = self.location(of: range.lowerBound)
        let end = if let next, next.segment == location.segment { next.offset } else { segmentEnd(location.segment) }
        let last = min(range.upperBound, self.lastIndex, next?.first.previous ?? range.upperBound)
        return SegmentPart(
            segment: location.segment, range: location.offset..<end, entries: range.lowerBound...last,
            terms: self.terms)
    }
}

internal import DqliteProtocol
internal import DqliteRaft

/// The manifest records what the log must contain at least. The segments alone cannot show that the first or the last
/// one is missing, or that a file was replaced by an older copy.
///
/// It never claims more than is durable, so a crash cannot cause a false alarm. Release 0.2.0 does not update it.
/// After that release has run, everything in the manifest still holds, except that old segments may be gone.
extension LogManifest: TwinContent {
    static var fileName: String { "manifest" }
    static var fileSize: Int { 4096 }
    /// The number of sizes that fit into the file.
    private static var maximumSizes: Int { 500 }

    /// - Parameter segments: At least one segment.
    init(logID: UInt64, segments: [Segment], syncedRecord: UInt64, hardState: HardState) {
        self.init(
            logID: logID, firstSegment: segments[0].number, lastSegment: segments[segments.count - 1].number,
            syncedRecord: syncedRecord, term: hardState.term.rawValue, votedFor: hardState.vote?.rawValue ?? 0,
            sizes: segments.suffix(Self.maximumSizes).map { UInt64($0.size) })
    }

    var hardState: HardState { HardState(term: self.term, votedFor: self.votedFor) }

    /// Returns the size that a segment must have, or `nil` if the manifest does not contain it.
    func size(ofSegment number: UInt64) -> Int? {
        guard number <= self.lastSegment, self.lastSegment - number < UInt64(self.sizes.count) else { return nil }
        return Int(clamping: self.sizes[self.sizes.count - 1 - Int(self.lastSegment - number)])
    }

    /// Checks that no segment is missing before or after the existing ones.
    ///
    /// - Parameters:
    ///   - numbers: The numbers of the existing segments, in order.
    ///   - isCurrent: `false` if a program that does not update the manifest may have removed old segments.
    func check(numbers: [UInt64], isCurrent: Bool) throws(LogError) {
        if isCurrent, let first = numbers.first, first > self.firstSegment {
            throw .missing(Segment.name(self.firstSegment))
        }
        if numbers.last ?? 0 < self.lastSegment { throw .missing(Segment.name(self.lastSegment)) }
    }

    /// Checks the sizes of the segments, and that the last one has all records that were synced.
    func check(_ segments: [Segment], lastRecord: UInt64) throws(LogError) {
        for segment in segments {
            guard let size = self.size(ofSegment: segment.number), size != segment.size else { continue }
            throw .damaged(
                file: segment.name, offset: min(size, segment.size),
                reason: "the file has \(segment.size) bytes instead of \(size)")
        }
        if let last = segments.last, lastRecord < self.syncedRecord {
            throw .damaged(
                file: last.name, offset: last.end,
                reason: "record \(lastRecord + 1) is missing or invalid, but record \(self.syncedRecord) was synced")
        }
    }

    /// Checks that the term files are not older than the manifest.
    func check(_ found: HardState) throws(LogError) {
        let known = self.hardState
        if found.term > known.term || (found.term == known.term && (known.vote == nil || found == known)) { return }
        throw .damaged(
            file: TermFiles.names[0], offset: 0,
            reason: found.term < known.term
                ? "its term is \(found.term), but the node had saved term \(known.term)"
                : "it lacks the vote that the node had saved in term \(known.term)")
    }
}

import DqliteProtocol
package import DqliteRaft

/// A snapshot that a leader wants to send.
package struct SnapshotOffer: Hashable, Sendable {
    /// The leader's term.
    package var term: Term
    package var metadata: SnapshotMetadata
    /// The total size of the files when the copy began, in bytes.
    package var size: UInt64
    /// The terms of the leader's committed entries.
    var terms: TermTable

    init(_ begin: SnapshotBegin) throws(SnapshotError) {
        self.term = Term(begin.term)
        self.size = begin.size
        self.terms = TermTable(bytes: begin.terms)
        do throws(Configuration.DecodingError) {
            self.metadata = SnapshotMetadata(
                index: LogIndex(begin.lastIndex), term: Term(begin.lastTerm),
                configuration: try Configuration(decoding: begin.configuration),
                configurationIndex: LogIndex(begin.configurationIndex))
        } catch {
            throw SnapshotError(.malformed, "the snapshot has an invalid configuration: \(error)")
        }
        guard self.metadata.index > .zero, self.metadata.index <= IncomingSnapshot.maximumIndex,
            self.metadata.configurationIndex <= self.metadata.index, self.metadata.term <= self.term
        else { throw SnapshotError(.malformed, "the snapshot has an invalid index or term") }
    }
}

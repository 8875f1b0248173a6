/// The durable part of the log, from which Raft reads entries that are no longer in its memory.
///
/// It contains all entries whose write was acknowledged, except for entries that Raft has truncated since, and for old
/// entries that a snapshot contains.
package protocol RaftLogReader: Sendable {
    /// The index of the first entry. If the log is empty, the index after the last snapshot.
    var firstIndex: LogIndex { get }
    /// The index of the last entry. If the log is empty, the index of the last snapshot.
    var lastIndex: LogIndex { get }
    /// Returns the term of an entry or of the snapshot before `firstIndex`, or `nil` for any other index.
    func term(at index: LogIndex) -> Term?
    /// Returns entries from the start of a range: as many as fit into `maximumSize` bytes, but at least one. An empty
    /// array means that the entries are not available yet. Raft tries again at the next tick.
    func entries(in range: Range<LogIndex>, maximumSize: Int) -> [Entry]
}

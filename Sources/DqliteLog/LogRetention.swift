package import DqliteRaft

/// The entries that the log must keep.
package struct LogRetention: Hashable, Sendable {
    /// A receiver that still needs entries from the log.
    package enum Holder: Hashable, Comparable, Sendable {
        /// A member of the cluster, which needs all entries that are not known to be in its log. For this node itself,
        /// the index is lower than that of its last entry, so that the log keeps some recent entries.
        case follower(NodeID)
        /// A snapshot that is being sent. Its receiver needs the entries after the index at which the snapshot starts.
        case snapshot(UInt64)
    }

    /// The index up to which the files of all databases contain the entries. The log keeps all later entries, even if
    /// it exceeds its maximum size.
    package var checkpoints: LogIndex
    /// The index after which each holder needs the entries.
    package var holders: [Holder: LogIndex]
    /// The holders that keep their entries even if the log exceeds its maximum size.
    package var exempt: Set<Holder> = []

    package init(checkpoints: LogIndex, holders: [Holder: LogIndex] = [:]) {
        self.checkpoints = checkpoints
        self.holders = holders
    }
}

/// The result of removing old entries from the log.
package struct LogTruncation: Hashable, Sendable {
    /// The index of the first remaining entry. If the log is empty, the index of the next entry.
    package var firstIndex: LogIndex
    /// The size of the remaining segments in bytes.
    package var size: Int
    /// The holders for which the log no longer keeps entries, because it exceeded ``LogConfiguration/maximumLogSize``.
    /// The slowest one comes first.
    package var dropped: [LogRetention.Holder]
    /// Whether the log exceeds its maximum size because of an exempt holder.
    package var isOverdrawn = false
    /// The index up to which checkpoints must release the entries so that only one segment remains, or `nil` if only
    /// one does.
    package var endOfOldSegments: LogIndex?
}

/// The disk space that a command needs on a follower besides its own place in the log, in bytes (rule 21).
package struct SpaceDemand: Hashable, Sendable {
    /// The space that a follower reserves when it stores the entry.
    package var entry = 0
    /// The space that a follower must have. For the first part of a commit group, this includes what the others will
    /// need.
    package var total = 0

    package init(entry: Int = 0, total: Int = 0) {
        self.entry = entry
        self.total = max(entry, total)
    }
}

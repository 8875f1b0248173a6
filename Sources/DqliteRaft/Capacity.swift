/// The ability of a follower to store and apply entries (rules 21 and 51).
package struct Capacity: Hashable, Sendable {
    /// Whether the node cannot apply its next committed entry, or has many left to apply. In both cases, it would keep
    /// clients waiting if it became the leader.
    package var cannotApply = false
    /// The size of the commands for which the log has allocated space, in bytes, or `nil` if it is not known.
    package var log: Int?
    /// Whether the log has failed to allocate more.
    package var logIsFull = false
    /// The number of bytes by which the database files can grow, or `nil` if it is not known. It excludes the growth by
    /// all acknowledged entries, and includes the space that the log can free.
    package var files: Int?
    /// Whether the node has stored all its entries, and is receiving a message with further ones.
    package var isReceiving = false

    /// Whether the log has no space for another entry.
    var isFull: Bool { self.logIsFull && self.log == 0 }

    /// The largest size that a message can carry. A node that reports it may have more.
    package static let largestSize = (16 << 30) - 2048

    package init() {}

    /// Returns `true` unless the node is known to lack `size` bytes for a command with this demand.
    func hasSpace(_ size: Int, for demand: SpaceDemand) -> Bool {
        guard demand.total > 0, let files = self.files, files < Self.largestSize else { return true }
        return files >= size
    }
}

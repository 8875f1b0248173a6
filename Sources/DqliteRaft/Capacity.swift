/// The ability of a follower to store and apply entries (rules 21 and 51). Older nodes report nothing.
package struct Capacity: Hashable, Sendable {
    /// Whether the node cannot apply its next committed entry. It would serve no clients as the leader.
    package var cannotApply = false
    /// The size of the commands for which the log has allocated space, in bytes, or `nil` if it is not known.
    package var log: Int?
    /// Whether the log has failed to allocate more.
    package var logIsFull = false
    /// The number of bytes by which the database files can grow, or `nil` if it is not known.
    package var files: Int?

    package init() {}
}

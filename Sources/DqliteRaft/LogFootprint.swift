/// How the disk space of a log differs from the space that it needs (rule 21).
package struct LogFootprint: Hashable, Sendable {
    /// The space that the log needs to have two segments, in bytes. With one, it could never remove its entries.
    package var claim = 0
    /// The bytes that the log can free, if it keeps its needed segments and the next one. This is negative if it has
    /// yet to allocate that one. The sum with the disk's free space does not change when segments come and go.
    package var surplus = 0
    /// Whether the log has a file that it can do without for now.
    package var canShrink = false
    /// Whether the log is creating a file.
    package var isAllocating = false

    package init(claim: Int = 0, surplus: Int = 0, canShrink: Bool = false, isAllocating: Bool = false) {
        self.claim = claim
        self.surplus = surplus
        self.canShrink = canShrink
        self.isAllocating = isAllocating
    }
}

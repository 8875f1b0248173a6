/// The disk space that a log has allocated and not used yet.
package struct LogSpace: Equatable, Sendable {
    /// The size of the commands that the log accepts without allocating more, in bytes.
    package var room: Int
    /// The space that the log needs to have two segments, in bytes. With one, it could never remove its entries.
    package var claim: Int
    /// Why the last allocation has failed, or `nil` if it has succeeded.
    package var failure: LogError?

    package init(room: Int, claim: Int = 0, failure: LogError? = nil) {
        (self.room, self.claim, self.failure) = (room, claim, failure)
    }
}

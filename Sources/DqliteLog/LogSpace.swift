/// The disk space that a log has allocated and not used yet.
package struct LogSpace: Equatable, Sendable {
    /// The size of the commands that the log accepts without allocating more, in bytes.
    package var room: Int
    /// Why the last allocation has failed, or `nil` if it has succeeded.
    package var failure: LogError?

    package init(room: Int, failure: LogError? = nil) {
        self.room = room
        self.failure = failure
    }
}

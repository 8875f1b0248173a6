/// An error that a failed file operation can cause. It keeps that cause, because the disk may have changed by the time
/// at which the error is handled.
package protocol StorageError: Error {
    /// Whether the work may be repeated once the disk has space.
    var lacksSpace: Bool { get }
}

extension FileError: StorageError {
    /// No space makes up for a failed sync (rule 20).
    package var lacksSpace: Bool { self.isDiskFull && self.operation != .sync }
}

extension Error {
    package var isLackOfSpace: Bool { (self as? any StorageError)?.lacksSpace ?? false }
}

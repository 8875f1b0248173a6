package import DqliteFiles
package import DqliteRaft

/// An error from the log.
package enum LogError: StorageError, Hashable, Sendable, CustomStringConvertible {
    /// The disk is full. The log rejected the operation and is unchanged. A later attempt may succeed.
    case noSpace(FileError)
    /// The log could not create a file for new records. It rejected the operation and is unchanged.
    case notPrepared(FileError)
    /// Too many entries are waiting to be written. The log rejected the batch. Try again after the next completion.
    case queueFull
    /// The log rejected a batch that exceeds ``LogConfiguration/maximumBatchSize``.
    case batchTooLarge(size: Int, limit: Int)
    /// A file operation failed. After a failed write or sync, the log can only be read. Accepted records that were not
    /// reported as durable may or may not be on disk.
    case failed(FileError)
    /// A file is missing or unreadable, or contains invalid data that a torn write cannot explain. The log has not
    /// changed that file.
    case damaged(file: String, offset: Int, reason: String)
    /// A file has a format or a kind of record that this program does not know. The log has not changed any file.
    case newer(file: String)
    /// The log does not contain this entry. It was removed, or it has not been appended yet.
    case notInLog(LogIndex)
    /// The log is closed.
    case closed

    package var description: String {
        switch self {
        case .noSpace(let error): "no space left for the log: \(error)"
        case .notPrepared(let error): "cannot extend the log: \(error)"
        case .queueFull: "too many entries are waiting to be written to the log; try again later"
        case .batchTooLarge(let size, let limit): "a batch of \(size) bytes exceeds the limit of \(limit) bytes"
        case .failed(let error): "the log has failed: \(error)"
        case .damaged(let file, let offset, let reason): "\(file) is damaged at byte \(offset): \(reason)"
        case .newer(let file): "\(file) was written by a newer version"
        case .notInLog(let index): "the log does not contain entry \(index)"
        case .closed: "the log is closed"
        }
    }
}

extension LogError {
    /// Converts an error that occurred while using one of the log's own files.
    init(reading error: FileError) {
        if error.isDamage, let name = error.file.split(separator: "/").last {
            self = .damaged(file: String(name), offset: 0, reason: error.description)
        } else {
            self = error.isDiskFull ? .noSpace(error) : .failed(error)
        }
    }

    static func missing(_ file: String) -> Self { .damaged(file: file, offset: 0, reason: "the file is missing") }

    package var isDamage: Bool { if case .damaged = self { true } else { false } }

    /// Where the file system copies on write, even a write into allocated space can fail in this way.
    package var lacksSpace: Bool {
        switch self {
        case .noSpace(let error), .failed(let error): error.lacksSpace
        default: false
        }
    }
}

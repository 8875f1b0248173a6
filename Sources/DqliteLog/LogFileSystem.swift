/// The file operations that a log needs in its directory.
///
/// Tests replace them to lose, tear, and reject writes. Written bytes are durable after ``LogFile/sync()``. Created,
/// renamed, and removed files are durable after ``sync()``. Until then, a crash can undo any of these changes, in any
/// order.
public protocol LogFileSystem: Sendable {
    /// Returns the names of all files.
    func names() throws(LogFileError) -> [String]

    /// Creates a file of zeros and allocates its disk space. Replaces an existing file with the same name.
    func create(_ name: String, size: Int) throws(LogFileError) -> any LogFile

    /// Opens an existing file.
    func open(_ name: String) throws(LogFileError) -> any LogFile

    /// Renames a file. Atomically replaces an existing file with the new name.
    func rename(_ name: String, to newName: String) throws(LogFileError)

    /// Deletes a file.
    func remove(_ name: String) throws(LogFileError)

    /// Removes a file that was part of the log. Either deletes it or moves it to an archive.
    func retire(_ name: String) throws(LogFileError)

    /// Makes created, renamed, and removed files durable.
    func sync() throws(LogFileError)
}

/// An open file. It remains readable after it is deleted.
public protocol LogFile: Sendable {
    /// The size in bytes.
    var size: Int { get }

    /// Fills `memory` with the bytes at `offset`. Throws an error if the file is too short.
    func read(into memory: UnsafeMutableRawBufferPointer, at offset: Int) throws(LogFileError)

    /// Writes the buffers one after another, starting at `offset`. They must not extend beyond the end of the file.
    func write(_ buffers: [UnsafeRawBufferPointer], at offset: Int) throws(LogFileError)

    /// Makes all written bytes durable.
    func sync() throws(LogFileError)

    /// Throws an error if the file no longer has the name and the size with which it was opened.
    func checkPlace() throws(LogFileError)
}

extension LogFile {
    public func checkPlace() throws(LogFileError) {}
}

/// A failed file operation.
public struct LogFileError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The type of a file operation.
    public enum Operation: String, Hashable, Sendable {
        case create, open, lock, list, allocate, read, write, sync, rename, remove
    }

    /// The operation that failed.
    public var operation: Operation
    /// The path of the file or directory.
    public var file: String
    /// The error number, as in `errno`.
    public var code: Int32
    /// The system's description of the error.
    public var reason: String
    /// Whether the disk is full or the user's quota is exhausted.
    public var isDiskFull: Bool

    public init(_ operation: Operation, file: String, code: Int32, reason: String, isDiskFull: Bool = false) {
        self.operation = operation
        self.file = file
        self.code = code
        self.reason = reason
        self.isDiskFull = isDiskFull
    }

    public var description: String { "cannot \(self.operation.rawValue) \(self.file): \(self.reason)" }
}

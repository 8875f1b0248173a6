package import DqliteFiles

/// The file operations that a log needs in its directory.
///
/// Tests replace them to lose, tear, and reject writes. Written bytes are durable after ``LogFile/sync()``. Created,
/// renamed, and removed files are durable after ``sync()``. Until then, a crash can undo any of these changes, in any
/// order.
package protocol LogFileSystem: Sendable {
    /// Returns the names of all files.
    func names() throws(FileError) -> [String]

    /// Creates a file of zeros and allocates its disk space. Replaces an existing file with the same name.
    func create(_ name: String, size: Int) throws(FileError) -> any LogFile

    /// Opens an existing file.
    func open(_ name: String) throws(FileError) -> any LogFile

    /// Renames a file. Atomically replaces an existing file with the new name.
    func rename(_ name: String, to newName: String) throws(FileError)

    /// Deletes a file.
    func remove(_ name: String) throws(FileError)

    /// Makes created, renamed, and removed files durable.
    func sync() throws(FileError)
}

/// An open file. It remains readable after it is deleted.
package protocol LogFile: Sendable {
    /// The size in bytes.
    var size: Int { get }

    /// Fills `memory` with the bytes at `offset`. Throws an error if the file is too short.
    func read(into memory: UnsafeMutableRawBufferPointer, at offset: Int) throws(FileError)

    /// Writes the buffers one after another, starting at `offset`. They must not extend beyond the end of the file.
    func write(_ buffers: [UnsafeRawBufferPointer], at offset: Int) throws(FileError)

    /// Makes all written bytes durable.
    func sync() throws(FileError)

    /// Throws an error if the file no longer has the name and the size with which it was opened.
    func checkPlace() throws(FileError)
}

extension LogFile {
    package func checkPlace() throws(FileError) {}
}

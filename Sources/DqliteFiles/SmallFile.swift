import Synchronization

/// Reads files with settings, which are small enough to read at once.
package enum SmallFile {
    /// Returns the first `limit` bytes of a file or a pipe.
    package static func read(_ path: String, limit: Int) throws(FileError) -> [UInt8] { try OpenFile(path).next(limit) }

    /// Reads each file only once, because a pipe has no data for a second reader.
    package final class Cache: Sendable, CustomReflectable {
        private let files = Mutex<[String: Result<[UInt8], FileError>]>([:])

        package init() {}

        /// Like ``read(_:limit:)``, but returns the current content of a regular file.
        package func reread(_ path: String, limit: Int) throws(FileError) -> [UInt8] {
            let isPipe = (try? FileStatus(of: path))?.kind == .pipe
            return try isPipe ? self.read(path, limit: limit) : SmallFile.read(path, limit: limit)
        }

        package func read(_ path: String, limit: Int) throws(FileError) -> [UInt8] {
            let result =
                self.files.withLock { $0[path] }
                ?? Result { () throws(FileError) in try SmallFile.read(path, limit: limit) }
            self.files.withLock { $0[path] = result }
            return try result.get()
        }

        // The files can contain the secret.
        package var customMirror: Mirror { Mirror(self, children: []) }
    }
}

import Synchronization

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Reads files with settings, which are small enough to read at once.
package enum SmallFile {
    /// The reason why a file cannot be read, without its path.
    package struct Failure: Error { package var reason: String }

    /// Returns the first `limit` bytes of a file.
    package static func read(_ path: String, limit: Int) throws(Failure) -> [UInt8] {
        guard let file = fopen(path, "r") else { throw Failure(reason: String(cString: strerror(errno))) }
        defer { fclose(file) }
        var bytes = [UInt8](repeating: 0, count: limit)
        let count = fread(&bytes, 1, limit, file)
        guard ferror(file) == 0 else { throw Failure(reason: String(cString: strerror(errno))) }
        return Array(bytes[..<count])
    }

    /// Reads each file only once, because a pipe has no data for a second reader.
    package final class Cache: Sendable, CustomReflectable {
        private let files = Mutex<[String: Result<[UInt8], Failure>]>([:])

        package init() {}

        /// Like ``read(_:limit:)``, but returns the current content of a regular file.
        package func reread(_ path: String, limit: Int) throws(Failure) -> [UInt8] {
            var status = stat()
            let isPipe = stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFIFO
            return try isPipe ? self.read(path, limit: limit) : SmallFile.read(path, limit: limit)
        }

        package func read(_ path: String, limit: Int) throws(Failure) -> [UInt8] {
            let result =
                self.files.withLock { $0[path] }
                ?? Result { () throws(Failure) in try SmallFile.read(path, limit: limit) }
            self.files.withLock { $0[path] = result }
            return try result.get()
        }

        // The files can contain the secret.
        package var customMirror: Mirror { Mirror(self, children: []) }
    }

    package static func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }
}

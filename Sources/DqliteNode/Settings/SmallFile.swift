import Synchronization

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Reads files with settings, which are small enough to read at once.
enum SmallFile {
    /// The reason why a file cannot be read, without its path.
    struct Failure: Error { var reason: String }

    /// Returns the first `limit` bytes of a file.
    static func read(_ path: String, limit: Int) throws(Failure) -> [UInt8] {
        guard let file = fopen(path, "r") else { throw Failure(reason: String(cString: strerror(errno))) }
        defer { fclose(file) }
        var bytes = [UInt8](repeating: 0, count: limit)
        let count = fread(&bytes, 1, limit, file)
        guard ferror(file) == 0 else { throw Failure(reason: String(cString: strerror(errno))) }
        return Array(bytes[..<count])
    }

    /// Reads each file only once, because a pipe has no data for a second reader.
    final class Cache: Sendable, CustomReflectable {
        private let files = Mutex<[String: Result<[UInt8], Failure>]>([:])

        func read(_ path: String, limit: Int) throws(Failure) -> [UInt8] {
            let result =
                self.files.withLock { $0[path] }
                ?? Result { () throws(Failure) in try SmallFile.read(path, limit: limit) }
            self.files.withLock { $0[path] = result }
            return try result.get()
        }

        // The files can contain the secret.
        var customMirror: Mirror { Mirror(self, children: []) }
    }

    static func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }
}

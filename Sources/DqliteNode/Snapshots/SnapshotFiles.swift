#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// File operations for receiving and installing snapshots. They block on disk I/O.
enum SnapshotFiles {
    static func exists(_ path: String) throws(SnapshotError) -> Bool {
        var status = stat()
        if lstat(path, &status) == 0 { return true }
        guard errno == ENOENT else { throw Self.failure("read", path) }
        return false
    }

    static func makeDirectory(_ path: String) throws(SnapshotError) {
        guard mkdir(path, 0o700) == 0 else { throw Self.failure("create", path) }
    }

    static func rename(_ path: String, to newPath: String) throws(SnapshotError) {
        #if canImport(Glibc)
            let result = Glibc.rename(path, newPath)
        #elseif canImport(Musl)
            let result = Musl.rename(path, newPath)
        #else
            let result = Darwin.rename(path, newPath)
        #endif
        guard result == 0 else { throw Self.failure("rename", path) }
    }

    /// Syncs a directory, so that created and renamed files keep their names after a power failure.
    static func syncDirectory(_ path: String) throws(SnapshotError) {
        let descriptor = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw Self.failure("open", path) }
        defer { close(descriptor) }
        guard fsync(descriptor) == 0 else { throw Self.failure("sync", path) }
    }

    /// Creates a file for writing. The file must not exist.
    static func create(_ path: String) throws(SnapshotError) -> CInt {
        let descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw Self.failure("create", path) }
        return descriptor
    }

    static func write(
        _ bytes: UnsafeRawBufferPointer, to descriptor: CInt, at offset: Int, path: String
    ) throws(SnapshotError) {
        var count = 0
        while count < bytes.count {
            let result = pwrite(
                descriptor, bytes.baseAddress! + count, bytes.count - count, off_t(offset + count))
            if result < 0, errno == EINTR { continue }
            guard result > 0 else { throw Self.failure("write", path) }
            count += result
        }
    }

    static func write(_ bytes: [UInt8], to descriptor: CInt, path: String) throws(SnapshotError) {
        let result = bytes.withUnsafeBytes { bytes -> Result<Void, SnapshotError> in
            do throws(SnapshotError) {
                return .success(try Self.write(bytes, to: descriptor, at: 0, path: path))
            } catch {
                return .failure(error)
            }
        }
        try result.get()
    }

    static func sync(_ descriptor: CInt, path: String) throws(SnapshotError) {
        #if canImport(Darwin)
            // On Darwin, fsync does not flush the disk's own cache.
            let result = fcntl(descriptor, F_FULLFSYNC)
        #else
            let result = fsync(descriptor)
        #endif
        guard result == 0 else { throw Self.failure("sync", path) }
    }

    /// Returns the contents of a file, or `nil` if the file does not exist.
    ///
    /// - Throws: ``SnapshotError/Code/damaged`` if the file has more than `maximumSize` bytes.
    static func read(_ path: String, range: Range<Int> = 0..<Int.max, maximumSize: Int) throws(SnapshotError)
        -> [UInt8]?
    {
        let descriptor = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC)
        guard descriptor >= 0 else {
            if errno == ENOENT { return nil }
            throw Self.failure("open", path)
        }
        defer { close(descriptor) }
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { throw Self.failure("read", path) }
        guard Int(status.st_size) <= maximumSize else {
            throw SnapshotError(.damaged, "\(path) is damaged: its size is \(status.st_size) bytes")
        }
        var bytes = [UInt8](repeating: 0, count: range.clamped(to: 0..<Int(status.st_size)).count)
        var count = 0
        while count < bytes.count {
            let size = bytes.count
            let result = bytes.withUnsafeMutableBytes {
                pread(descriptor, $0.baseAddress! + count, size - count, off_t(range.lowerBound + count))
            }
            if result < 0, errno == EINTR { continue }
            guard result >= 0 else { throw Self.failure("read", path) }
            if result == 0 { break }
            count += result
        }
        bytes.removeSubrange(count...)
        return bytes
    }

    /// Removes a directory with everything in it, if it exists. Does not follow symbolic links.
    static func removeTree(_ path: String) throws(SnapshotError) {
        // File names may be invalid UTF-8, so use C strings.
        try Self.removeTree(Array(path.utf8CString))
    }

    private static func removeTree(_ path: [CChar]) throws(SnapshotError) {
        var status = stat()
        guard lstat(path, &status) == 0 else {
            if errno == ENOENT { return }
            throw Self.failure("read", path)
        }
        guard status.st_mode & S_IFMT == S_IFDIR else {
            guard unlink(path) == 0 || errno == ENOENT else { throw Self.failure("remove", path) }
            return
        }
        for name in try Self.names(in: path) {
            try Self.removeTree(path.dropLast() + [CChar(UInt8(ascii: "/"))] + name)
        }
        guard rmdir(path) == 0 || errno == ENOENT else { throw Self.failure("remove", path) }
    }

    /// Returns the names of the files in a directory. Names and the path end with a zero.
    static func names(in path: [CChar]) throws(SnapshotError) -> [[CChar]] {
        guard let entries = opendir(path) else { throw Self.failure("read", path) }
        defer { closedir(entries) }
        let special: [[CChar]] = [Array(".".utf8CString), Array("..".utf8CString)]
        var names: [[CChar]] = []
        while let entry = readdir(entries) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) {
                    Array(UnsafeBufferPointer(start: $0, count: strlen($0) + 1))
                }
            }
            if !special.contains(name) { names.append(name) }
        }
        return names
    }

    /// Returns the names of the files in a directory.
    static func textNames(in path: String) throws(SnapshotError) -> [String] {
        try Self.names(in: Array(path.utf8CString)).map {
            $0.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
        }
    }

    private static func failure(_ what: String, _ path: [CChar]) -> SnapshotError {
        path.withUnsafeBufferPointer { Self.failure(what, String(cString: $0.baseAddress!)) }
    }

    private static func failure(_ what: String, _ path: String) -> SnapshotError {
        SnapshotError(.disk, "cannot \(what) \(path): \(lastSystemError())")
    }
}

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// An open file or directory, which is closed with its last reference. Child processes do not inherit it.
///
/// The methods block on disk I/O. They continue after a signal, and after a short read or write.
package final class OpenFile: Sendable {
    package struct Mode: OptionSet, Sendable {
        package let rawValue: CInt

        package init(rawValue: CInt) { self.rawValue = rawValue }

        /// Allows reading and writing. Without this, the file is only read.
        package static let write = Mode(rawValue: O_RDWR)
        /// Like ``write``, but creates a missing file.
        package static let create = Mode(rawValue: O_RDWR | O_CREAT)
        /// Creates a file that must not exist, not even as a symbolic link.
        package static let new = Mode(rawValue: O_RDWR | O_CREAT | O_EXCL)
        package static let truncate = Mode(rawValue: O_TRUNC)
        package static let append = Mode(rawValue: O_APPEND)
        /// Fails if the last part of the path is a symbolic link.
        package static let noLink = Mode(rawValue: O_NOFOLLOW)
        /// Does not wait if a named pipe has taken the place of the file.
        package static let noWait = Mode(rawValue: O_NONBLOCK)
        package static let directory = Mode(rawValue: O_DIRECTORY)
    }

    package let descriptor: CInt
    /// The path with which the file was opened.
    package let path: String

    /// - Parameters:
    ///   - directory: The directory in which `name` is looked up, wherever that is by now.
    ///   - permissions: Those of a new file.
    package init(
        _ name: String, _ mode: Mode = [], in directory: OpenFile? = nil, permissions: Int = 0o600
    ) throws(FileError) {
        let path = directory.path(of: name)
        let (flags, bits) = (mode.rawValue | O_CLOEXEC, mode_t(permissions))
        self.descriptor = try checked(mode.contains(.create) ? .create : .open, path) {
            directory.map { openat($0.descriptor, name, flags, bits) } ?? open(name, flags, bits)
        }
        self.path = path
    }

    /// Takes over a descriptor.
    package init(descriptor: CInt, path: String) {
        self.descriptor = descriptor
        self.path = path
    }

    deinit { close(self.descriptor) }

    /// Opens a file, or returns `nil` if it does not exist.
    package static func existing(_ name: String, _ mode: Mode = [], in directory: OpenFile? = nil) throws(FileError)
        -> OpenFile?
    {
        do { return try OpenFile(name, mode, in: directory) } catch {
            if error.isMissing { return nil }
            throw error
        }
    }

    /// Creates a file and removes its name, so that the system deletes the file when it is closed. A crash between
    /// these two steps leaves an empty file.
    package static func temporary(_ path: String) throws(FileError) -> OpenFile {
        let file = try OpenFile(path, .new)
        unlink(path)
        return file
    }

    /// Whether the file still has a path.
    package func isAt(_ path: String) -> Bool {
        (try? FileStatus(of: self).isSameFile(as: FileStatus(of: path, followsLink: false))) == true
    }

    // MARK: Reading

    /// Fills `memory` with the bytes at `offset`. Returns their number, which is lower only at the end of the file.
    package func read(into memory: UnsafeMutableRawBufferPointer, at offset: Int) throws(FileError) -> Int {
        try self.fill(memory) { pread(self.descriptor, $0, $1, off_t(offset + memory.count - $1)) }
    }

    /// Returns the bytes in a range, or fewer at the end of the file.
    package func bytes(_ range: Range<Int>) throws(FileError) -> [UInt8] {
        try Self.array(of: range.count) { memory throws(FileError) in try self.read(into: memory, at: range.lowerBound)
        }
    }

    /// Returns the next bytes of a file or a pipe, or fewer at its end.
    package func next(_ count: Int) throws(FileError) -> [UInt8] {
        try Self.array(of: count) { memory throws(FileError) in
            try self.fill(memory) { systemRead(self.descriptor, $0, $1) }
        }
    }

    private func fill(
        _ memory: UnsafeMutableRawBufferPointer, with call: (UnsafeMutableRawPointer, Int) -> Int
    ) throws(FileError) -> Int {
        var done = 0
        while done < memory.count {
            let count = try checked(.read, self.path) { call(memory.baseAddress! + done, memory.count - done) }
            if count == 0 { break }
            done += count
        }
        return done
    }

    private static func array(
        of capacity: Int, _ fill: (UnsafeMutableRawBufferPointer) throws(FileError) -> Int
    ) throws(FileError) -> [UInt8] {
        var failure: FileError?
        let bytes = [UInt8](unsafeUninitializedCapacity: capacity) { memory, count in
            let requested = UnsafeMutableRawBufferPointer(start: memory.baseAddress, count: capacity)
            do throws(FileError) { count = try fill(requested) } catch { failure = error }
        }
        if let failure { throw failure }
        return bytes
    }

    // MARK: Writing

    package func write(_ bytes: [UInt8], at offset: Int) throws(FileError) {
        try bytes.withUnsafeBytes { bytes in
            Result { () throws(FileError) in try self.write(bytes, at: offset) }
        }.get()
    }

    package func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(FileError) {
        try self.write(buffers: [bytes], at: offset)
    }

    /// Writes at the end of a file with the mode ``Mode/append``, even if other processes do so too.
    package func append(_ bytes: [UInt8]) throws(FileError) {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = try checked(.write, self.path) { rest.withUnsafeBytes { systemWrite(self.descriptor, $0) } }
            guard count > 0 else { throw FileError(.write, file: self.path, code: ENOSPC) }
            rest.removeFirst(count)
        }
    }

    /// Writes the buffers one after another.
    package func write(buffers: [UnsafeRawBufferPointer], at offset: Int) throws(FileError) {
        var vectors = buffers.filter { $0.count > 0 }.map {
            iovec(iov_base: UnsafeMutableRawPointer(mutating: $0.baseAddress!), iov_len: $0.count)
        }
        var (first, offset) = (0, offset)
        while first < vectors.count {
            var rest = try checked(.write, self.path) {
                // `pwritev` accepts at most IOV_MAX buffers, which is 1024 on all supported systems.
                vectors[first..<min(vectors.count, first + 1024)].withUnsafeBufferPointer {
                    pwritev(self.descriptor, $0.baseAddress!, CInt($0.count), off_t(offset))
                }
            }
            guard rest > 0 else { throw FileError(.write, file: self.path, code: ENOSPC) }
            offset += rest
            while first < vectors.count, rest >= vectors[first].iov_len {
                rest -= vectors[first].iov_len
                first += 1
            }
            if rest > 0 {
                vectors[first].iov_base += rest
                vectors[first].iov_len -= rest
            }
        }
    }

    package func resize(to size: Int) throws(FileError) {
        try checked(.write, self.path) { ftruncate(self.descriptor, off_t(size)) }
    }

    /// Sets the size of an empty file, and allocates its disk space.
    package func allocate(_ size: Int) throws(FileError) {
        #if canImport(Darwin)
            var store = fstore_t(
                fst_flags: UInt32(F_ALLOCATEALL), fst_posmode: F_PEOFPOSMODE, fst_offset: 0, fst_length: off_t(size),
                fst_bytesalloc: 0)
            try checked(.allocate, self.path) { fcntl(self.descriptor, F_PREALLOCATE, &store) }
            try self.resize(to: size)
        #else
            var code = EINTR
            while code == EINTR { code = posix_fallocate(self.descriptor, 0, off_t(size)) }
            if code == 0 { return }
            guard code == EOPNOTSUPP else { throw FileError(.allocate, file: self.path, code: code) }
            // If the file system does not support allocation, glibc writes to the file instead, but musl does not.
            for offset in stride(from: 0, to: size, by: 1 << 16) {
                try self.write([UInt8](repeating: 0, count: min(1 << 16, size - offset)), at: offset)
            }
        #endif
    }

    package func setPermissions(_ permissions: Int) throws(FileError) {
        try checked(.write, self.path) { fchmod(self.descriptor, mode_t(permissions)) }
    }

    /// Makes the content of a file, or the names in a directory, durable.
    ///
    /// After an error, the system may have dropped the changes, so a second call proves nothing.
    ///
    /// - Parameter onlyContent: Whether to skip the metadata that is not needed to read the file.
    package func sync(onlyContent: Bool = false) throws(FileError) {
        #if canImport(Darwin)
            // `fsync` leaves the bytes in the disk's cache, but it is all that some file systems have, such as SMB.
            var result = fcntl(self.descriptor, F_FULLFSYNC)
            if result != 0, [ENOTSUP, ENOTTY, EINVAL].contains(errno) { result = fsync(self.descriptor) }
        #else
            let result = onlyContent ? fdatasync(self.descriptor) : fsync(self.descriptor)
        #endif
        guard result == 0 else { throw FileError(.sync, self.path) }
    }

    // MARK: Locking

    /// Locks the file without waiting. The lock belongs to this object, so it also excludes other objects in this
    /// process. The system releases it when the process ends.
    package func lock(shared: Bool = false) throws(FileError) {
        try checked(.lock, self.path) { flock(self.descriptor, (shared ? LOCK_SH : LOCK_EX) | LOCK_NB) }
    }

    /// Returns `false` if someone else holds the lock. On a file system without locks, nobody does.
    package func lockIfPossible() -> Bool {
        do { try self.lock() } catch { return !error.isLocked }
        return true
    }

    /// Releases the lock. Closing the file is not enough while a child process that is just starting shares it.
    package func unlock() { _ = flock(self.descriptor, LOCK_UN) }
}

/// Makes a system call until no signal interrupts it, and returns its result.
@discardableResult
func checked<Value: SignedInteger>(
    _ operation: FileError.Operation, _ path: @autoclosure () -> String, _ call: () -> Value
) throws(FileError) -> Value {
    while true {
        let result = call()
        if result >= 0 { return result }
        if errno != EINTR { throw FileError(operation, path()) }
    }
}

/// Inside of ``OpenFile``, the names `read` and `write` refer to its methods.
private func systemRead(_ descriptor: CInt, _ memory: UnsafeMutableRawPointer, _ count: Int) -> Int {
    read(descriptor, memory, count)
}

private func systemWrite(_ descriptor: CInt, _ bytes: UnsafeRawBufferPointer) -> Int {
    write(descriptor, bytes.baseAddress, bytes.count)
}

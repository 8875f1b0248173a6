// The differences between the operating systems that the log supports.

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

/// Makes the content of a file durable, together with the metadata that is needed to read it.
func platformSync(_ descriptor: CInt) -> CInt {
    #if canImport(Darwin)
        // On Darwin, fsync leaves the bytes in the disk's cache.
        return fcntl(descriptor, F_FULLFSYNC)
    #else
        return fdatasync(descriptor)
    #endif
}

/// Sets the size of an empty file, and allocates its disk space.
///
/// - Returns: Zero, or an error number.
func platformAllocate(_ descriptor: CInt, size: Int) -> CInt {
    #if canImport(Darwin)
        var store = fstore_t(
            fst_flags: UInt32(F_ALLOCATEALL), fst_posmode: F_PEOFPOSMODE, fst_offset: 0, fst_length: off_t(size),
            fst_bytesalloc: 0)
        guard fcntl(descriptor, F_PREALLOCATE, &store) != -1, ftruncate(descriptor, off_t(size)) == 0 else {
            return errno
        }
        return 0
    #else
        var code = EINTR
        while code == EINTR { code = posix_fallocate(descriptor, 0, off_t(size)) }
        guard code == EOPNOTSUPP else { return code }
        // If the file system does not support allocation, glibc writes to the file instead, but musl does not.
        let zeros = [UInt8](repeating: 0, count: 1 << 16)
        var offset = 0
        while offset < size {
            let count = pwrite(descriptor, zeros, min(zeros.count, size - offset), off_t(offset))
            guard count >= 0 || errno == EINTR else { return errno }
            offset += max(0, count)
        }
        return 0
    #endif
}

/// Calls the system's `open`. Inside ``LogDirectory``, that name refers to a method.
func platformOpen(_ path: String, _ flags: CInt) -> CInt { open(path, flags) }

extension LogFileError {
    /// Creates an error from the error number of a system call.
    init(_ operation: Operation, file: String, code: CInt) {
        let isFull = code == ENOSPC || code == EDQUOT
        self.init(operation, file: file, code: code, reason: String(cString: strerror(code)), isDiskFull: isFull)
    }

    /// Whether the file itself is at fault, rather than a lack of space, memory, or file descriptors.
    var isDamage: Bool {
        switch self.operation {
        case .create, .allocate, .write, .sync: false
        case .open, .lock, .list, .read, .rename, .remove: Self.damageCodes.contains(self.code)
        }
    }

    private static var damageCodes: [CInt] {
        let codes = [EACCES, EBADMSG, EIO, EISDIR, ELOOP, ENODATA, ENOENT, ENOTDIR, ESPIPE]
        #if canImport(Darwin)
            return codes
        #else
            return codes + [EUCLEAN]
        #endif
    }

    /// A file is not the one that the log has created.
    static func changed(_ file: String, _ reason: String) -> Self {
        Self(.read, file: file, code: ENODATA, reason: reason)
    }

    /// The disk has no space for another segment, apart from what the database files need.
    static var reserved: Self { Self(.allocate, file: "a segment", code: ENOSPC) }

    /// The system could not create a thread.
    static var noThread: Self { Self(.create, file: "a thread", code: EAGAIN) }
}

extension UnsafeRawBufferPointer {
    /// The number of bytes up to the last one that is not zero.
    ///
    /// A new segment consists mostly of zeros, so this skips large parts of them with `memcmp`.
    var sizeWithoutTrailingZeros: Int {
        var end = self.count
        while end > 0 {
            let part = UnsafeRawBufferPointer(rebasing: self[(end <= 65536 ? 0 : end - 65536)..<end])
            // All bytes are zero if the first one is, and each one equals the next.
            guard part[0] == 0, memcmp(part.baseAddress!, part.baseAddress! + 1, part.count - 1) == 0 else {
                return end - part.count + (part.lastIndex { $0 != 0 } ?? 0) + 1
            }
            end -= part.count
        }
        return 0
    }
}

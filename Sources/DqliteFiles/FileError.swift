#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// A failed file operation.
package struct FileError: Error, Hashable, Sendable, CustomStringConvertible {
    package enum Operation: String, Hashable, Sendable {
        case create, open, lock, list, allocate, read, write, sync, rename, remove
    }

    package var operation: Operation
    /// The path of the file or directory.
    package var file: String
    /// The error number, as in `errno`.
    package var code: CInt
    package var reason: String

    /// - Parameter reason: The description of the error, or `nil` for that of the system.
    package init(_ operation: Operation, file: String, code: CInt, reason: String? = nil) {
        self.operation = operation
        self.file = file
        self.code = code
        self.reason = reason ?? String(cString: strerror(code))
    }

    /// Creates the error of the system call that has just failed.
    init(_ operation: Operation, _ file: @autoclosure () -> String) {
        let code = errno
        self.init(operation, file: file(), code: code)
    }

    /// The file is not the one that the program has written.
    package static func changed(_ file: String, _ reason: String) -> Self {
        Self(.read, file: file, code: ENODATA, reason: reason)
    }

    package var description: String { "cannot \(self.operation.rawValue) \(self.file): \(self.reason)" }

    package var isMissing: Bool { self.code == ENOENT }
    package var isDenied: Bool { self.code == EACCES }
    /// Whether another file already has the name.
    package var isTaken: Bool { self.code == EEXIST }
    /// Whether someone else holds the lock.
    package var isLocked: Bool { self.code == EWOULDBLOCK }
    package var isTooLarge: Bool { self.code == EFBIG }
    /// Whether the disk is full or the user's quota is exhausted.
    package var isDiskFull: Bool { self.code == ENOSPC || self.code == EDQUOT }

    /// Whether the file exists, but has no content that this process can read.
    package var isUnreadable: Bool { [EACCES, EIO, EISDIR, ESPIPE].contains(self.code) }

    /// Whether the file itself is at fault, rather than a lack of space, memory, or file descriptors.
    package var isDamage: Bool {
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
}

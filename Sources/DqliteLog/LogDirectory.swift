#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

/// The directory of a log in the real file system. It is locked while this object exists, because only one log may
/// write to it.
public final class LogDirectory: LogFileSystem {
    public let path: String
    /// The path from the root, which remains valid if the process changes its working directory.
    private let absolutePath: String
    private let archive: LogArchive?
    private let directory: CInt
    private let lock: CInt
    private let isReadOnly: Bool

    /// Creates the directory if it is missing, and locks it.
    ///
    /// - Parameters:
    ///   - path: The directory. Its parent directory must exist.
    ///   - archive: A directory on the same file system, to which removed segments are moved. It is created if it is
    ///     missing. If `nil`, removed segments are deleted.
    public init(_ path: String, archive: String? = nil) throws(LogFileError) {
        self.path = path
        self.isReadOnly = false
        let directory = try Self.openDirectory(path)
        do throws(LogFileError) {
            self.archive = try archive.map { (path) throws(LogFileError) in try LogArchive(path) }
        } catch {
            close(directory)
            throw error
        }
        self.directory = directory
        self.absolutePath = Self.absolute(path)
        self.lock = openat(self.directory, "lock", O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        // A lock from `flock` belongs to the open file. It therefore also excludes a second log in this process, and
        // the system releases it when the process ends.
        guard self.lock >= 0, flock(self.lock, LOCK_EX | LOCK_NB) == 0 else {
            throw LogFileError(.lock, file: path + "/lock", code: errno)
        }
    }

    /// Opens an existing directory only for reading, and changes nothing in it. No log may write to the directory while
    /// this object exists.
    init(reading path: String) throws(LogFileError) {
        self.path = path
        self.archive = nil
        self.absolutePath = Self.absolute(path)
        self.isReadOnly = true
        self.directory = platformOpen(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard self.directory >= 0 else { throw LogFileError(.open, file: path, code: errno) }
        // A copy of the directory may lack this file.
        self.lock = openat(self.directory, "lock", O_RDONLY | O_CLOEXEC)
        guard self.lock >= 0 ? flock(self.lock, LOCK_SH | LOCK_NB) == 0 : errno == ENOENT else {
            throw LogFileError(.lock, file: path + "/lock", code: errno)
        }
    }

    deinit {
        if self.lock >= 0 {
            // A child process that is just starting shares the descriptor, so closing it would not release the lock.
            _ = flock(self.lock, LOCK_UN)
            close(self.lock)
        }
        if self.directory >= 0 { close(self.directory) }
    }

    private static func absolute(_ path: String) -> String {
        guard let resolved = realpath(path, nil) else { return path }
        defer { free(resolved) }
        return String(cString: resolved)
    }

    /// Opens a directory, and creates it if it is missing.
    static func openDirectory(_ path: String) throws(LogFileError) -> CInt {
        if mkdir(path, 0o700) == 0 {
            // Sync the parent directory, so that the new directory still exists after a power failure.
            let parent = platformOpen(path + "/..", O_RDONLY | O_DIRECTORY | O_CLOEXEC)
            defer { if parent >= 0 { close(parent) } }
            guard parent >= 0, fsync(parent) == 0 else { throw LogFileError(.sync, file: path + "/..", code: errno) }
        } else if errno != EEXIST {
            throw LogFileError(.create, file: path, code: errno)
        }
        let directory = platformOpen(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard directory >= 0 else { throw LogFileError(.open, file: path, code: errno) }
        return directory
    }

    private func filePath(_ name: String) -> String { self.path + "/" + name }

    private func file(_ name: String, descriptor: CInt, size: Int) -> RealLogFile {
        RealLogFile(
            descriptor: descriptor, path: self.filePath(name), absolutePath: self.absolutePath + "/" + name, size: size)
    }

    public func names() throws(LogFileError) -> [String] { try Self.names(in: self.path) }

    static func names(in path: String) throws(LogFileError) -> [String] {
        guard let stream = opendir(path) else { throw LogFileError(.list, file: path, code: errno) }
        defer { closedir(stream) }
        var names: [String] = []
        while true {
            errno = 0
            guard let entry = readdir(stream) else { break }
            // Do not copy the field, because an entry can end before the field does.
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                String(cString: UnsafeRawPointer($0).assumingMemoryBound(to: CChar.self))
            }
            if name != ".", name != ".." { names.append(name) }
        }
        guard errno == 0 else { throw LogFileError(.list, file: path, code: errno) }
        return names
    }

    public func create(_ name: String, size: Int) throws(LogFileError) -> any LogFile {
        let descriptor = openat(self.directory, name, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw LogFileError(.create, file: self.filePath(name), code: errno) }
        let file = self.file(name, descriptor: descriptor, size: size)
        let code = platformAllocate(descriptor, size: size)
        guard code == 0 else { throw LogFileError(.allocate, file: file.path, code: code) }
        return file
    }

    public func open(_ name: String) throws(LogFileError) -> any LogFile {
        // Do not wait if a named pipe has taken the place of the file.
        let descriptor = openat(self.directory, name, (self.isReadOnly ? O_RDONLY : O_RDWR) | O_NONBLOCK | O_CLOEXEC)
        var status = stat()
        guard descriptor >= 0, fstat(descriptor, &status) == 0 else {
            let code = errno
            if descriptor >= 0 { close(descriptor) }
            throw LogFileError(.open, file: self.filePath(name), code: code)
        }
        return self.file(name, descriptor: descriptor, size: Int(status.st_size))
    }

    public func rename(_ name: String, to newName: String) throws(LogFileError) {
        guard renameat(self.directory, name, self.directory, newName) == 0 else {
            throw LogFileError(.rename, file: self.filePath(name), code: errno)
        }
    }

    public func remove(_ name: String) throws(LogFileError) {
        guard unlinkat(self.directory, name, 0) == 0 else {
            throw LogFileError(.remove, file: self.filePath(name), code: errno)
        }
    }

    public func retire(_ name: String) throws(LogFileError) {
        // The log no longer needs the file, so it does not matter if it is already missing.
        if faccessat(self.directory, name, F_OK, 0) != 0, errno == ENOENT { return }
        guard let archive = self.archive else { return try self.remove(name) }
        try archive.add(name, from: self.directory, path: self.filePath(name))
    }

    public func sync() throws(LogFileError) {
        #if PlantedDefects
            if LogDefect.current == .syncsNoDirectory { return }
        #endif
        guard fsync(self.directory) == 0 else { throw LogFileError(.sync, file: self.path, code: errno) }
    }
}

/// A file in a ``LogDirectory``.
final class RealLogFile: LogFile {
    let descriptor: CInt
    let path: String
    private let absolutePath: String
    let size: Int

    init(descriptor: CInt, path: String, absolutePath: String, size: Int) {
        self.descriptor = descriptor
        self.path = path
        self.absolutePath = absolutePath
        self.size = size
    }

    deinit { close(self.descriptor) }

    func read(into memory: UnsafeMutableRawBufferPointer, at offset: Int) throws(LogFileError) {
        var done = 0
        while done < memory.count {
            let count = pread(self.descriptor, memory.baseAddress! + done, memory.count - done, off_t(offset + done))
            if count < 0, errno == EINTR { continue }
            guard count > 0 else {
                throw LogFileError(.read, file: self.path, code: count < 0 ? errno : ENODATA)
            }
            done += count
        }
    }

    func write(_ buffers: [UnsafeRawBufferPointer], at offset: Int) throws(LogFileError) {
        var vectors = buffers.filter { $0.count > 0 }.map {
            iovec(iov_base: UnsafeMutableRawPointer(mutating: $0.baseAddress!), iov_len: $0.count)
        }
        var first = 0
        var offset = offset
        while first < vectors.count {
            // `pwritev` accepts at most IOV_MAX buffers, which is 1024 on all supported systems.
            let part = vectors[first..<min(vectors.count, first + 1024)]
            let written = part.withUnsafeBufferPointer {
                pwritev(self.descriptor, $0.baseAddress!, CInt($0.count), off_t(offset))
            }
            if written < 0, errno == EINTR { continue }
            #if PlantedDefects
                if written < 0, errno == EIO, LogDefect.current == .ignoresFailedWrite { return }
            #endif
            guard written > 0 else {
                throw LogFileError(.write, file: self.path, code: written < 0 ? errno : ENOSPC)
            }
            offset += written
            var rest = written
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

    func sync() throws(LogFileError) {
        #if PlantedDefects
            if LogDefect.current == .repeatsFailedSync, platformSync(self.descriptor) == 0 { return }
        #endif
        guard platformSync(self.descriptor) == 0 else { throw LogFileError(.sync, file: self.path, code: errno) }
    }

    func checkPlace() throws(LogFileError) {
        var (opened, named) = (stat(), stat())
        guard fstat(self.descriptor, &opened) == 0, stat(self.absolutePath, &named) == 0 else {
            throw LogFileError(.open, file: self.path, code: errno)
        }
        guard opened.st_dev == named.st_dev, opened.st_ino == named.st_ino else {
            throw .changed(self.path, "another file has taken its place")
        }
        guard Int(opened.st_size) == self.size else {
            throw .changed(self.path, "it has \(opened.st_size) bytes instead of \(self.size)")
        }
    }
}

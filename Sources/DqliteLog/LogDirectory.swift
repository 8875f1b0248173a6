package import DqliteFiles

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

/// The directory of a log in the real file system. It is locked while this object exists, because only one log may
/// write to it.
package final class LogDirectory: LogFileSystem {
    package var path: String { self.directory.path }
    /// The path from the root, which remains valid if the process changes its working directory.
    private let absolutePath: String
    private let directory: OpenFile
    /// A copy of the directory may lack this file.
    private let lock: OpenFile?
    private let mode: OpenFile.Mode

    /// Creates the directory if it is missing, and locks it.
    ///
    /// - Parameter path: The directory. Its parent directory must exist.
    package init(_ path: String) throws(FileError) {
        if try Files.ensureDirectory(path) { try Files.syncDirectory(path + "/..") }
        self.directory = try OpenFile(path, .directory)
        self.absolutePath = (try? Files.resolved(path)) ?? path
        self.mode = .write
        let lock = try OpenFile.existing("lock", .write, in: self.directory)
        self.lock = if let lock { lock } else { try OpenFile("lock", .create, in: self.directory) }
        try self.lock?.lock()
    }

    /// Opens an existing directory only for reading, and changes nothing in it. No log may write to the directory while
    /// this object exists.
    init(reading path: String) throws(FileError) {
        self.directory = try OpenFile(path, .directory)
        self.absolutePath = (try? Files.resolved(path)) ?? path
        self.mode = []
        self.lock = try OpenFile.existing("lock", in: self.directory)
        try self.lock?.lock(shared: true)
    }

    deinit { self.lock?.unlock() }

    package func names() throws(FileError) -> [String] { try Files.names(in: self.path) }

    package func create(_ name: String, size: Int) throws(FileError) -> any LogFile {
        let file = try OpenFile(name, [.create, .truncate], in: self.directory)
        try file.allocate(size)
        return RealLogFile(file: file, absolutePath: self.absolutePath + "/" + name, size: size)
    }

    package func open(_ name: String) throws(FileError) -> any LogFile {
        let file = try OpenFile(name, [self.mode, .noWait], in: self.directory)
        return RealLogFile(
            file: file, absolutePath: self.absolutePath + "/" + name, size: try FileStatus(of: file).size)
    }

    package func rename(_ name: String, to newName: String) throws(FileError) {
        try Files.rename(name, in: self.directory, to: newName, in: self.directory)
    }

    package func remove(_ name: String) throws(FileError) { try Files.remove(name, in: self.directory) }

    package func sync() throws(FileError) {
        #if PlantedDefects
            if LogDefect.current == .syncsNoDirectory { return }
        #endif
        try self.directory.sync()
    }
}

/// A file in a ``LogDirectory``.
struct RealLogFile: LogFile {
    let file: OpenFile
    let absolutePath: String
    let size: Int

    func read(into memory: UnsafeMutableRawBufferPointer, at offset: Int) throws(FileError) {
        guard try self.file.read(into: memory, at: offset) == memory.count else {
            throw FileError(.read, file: self.file.path, code: ENODATA)
        }
    }

    func write(_ buffers: [UnsafeRawBufferPointer], at offset: Int) throws(FileError) {
        #if PlantedDefects
            if LogDefect.current == .ignoresFailedWrite {
                do { return try self.file.write(buffers: buffers, at: offset) } catch {
                    if error.code == EIO { return }
                }
            }
        #endif
        try self.file.write(buffers: buffers, at: offset)
    }

    func sync() throws(FileError) {
        #if PlantedDefects
            if LogDefect.current == .repeatsFailedSync, (try? self.file.sync(onlyContent: true)) != nil { return }
        #endif
        try self.file.sync(onlyContent: true)
    }

    func checkPlace() throws(FileError) {
        let opened = try FileStatus(of: self.file)
        guard try FileStatus(of: self.absolutePath).isSameFile(as: opened) else {
            throw .changed(self.file.path, "another file has taken its place")
        }
        guard opened.size == self.size else {
            throw .changed(self.file.path, "it has \(opened.size) bytes instead of \(self.size)")
        }
    }
}

extension FileError {
    /// The disk has no space for another segment, apart from what the database files need.
    static var reserved: Self { Self(.allocate, file: "a segment", code: ENOSPC) }

    /// The system could not create a thread.
    static var noThread: Self { Self(.create, file: "a thread", code: EAGAIN) }
}

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Operations on the names of files, and on whole files. They block on disk I/O.
///
/// A created, renamed, or removed name is durable only after its directory is synced. A name is relative to the
/// parameter `directory` if that is set.
package enum Files {
    /// Returns whether anything has this path, even a symbolic link without a target.
    package static func exists(_ path: String) throws(FileError) -> Bool {
        do { _ = try FileStatus(of: path, followsLink: false) } catch {
            if error.isMissing { return false }
            throw error
        }
        return true
    }

    /// Returns the size of a file, or `nil` if it cannot be examined.
    package static func size(of path: String) -> Int? { try? FileStatus(of: path).size }

    package struct Access: OptionSet, Sendable {
        package let rawValue: CInt

        package init(rawValue: CInt) { self.rawValue = rawValue }

        package static let read = Access(rawValue: R_OK)
        package static let write = Access(rawValue: W_OK)
        /// All that a directory allows.
        package static let all = Access(rawValue: R_OK | W_OK | X_OK)
    }

    /// Returns why this process cannot reach a file, or cannot use it in these ways. Returns `nil` if it can.
    package static func obstacle(to access: Access = [], _ name: String, in directory: OpenFile? = nil) -> FileError? {
        faccessat(directory.start, name, access.rawValue, 0) == 0 ? nil : FileError(.open, directory.path(of: name))
    }

    package static func allows(_ access: Access, _ path: String) -> Bool { self.obstacle(to: access, path) == nil }

    /// Returns whether a file, or the target of a symbolic link, is known to exist.
    package static func isReachable(_ path: String) -> Bool { self.obstacle(path) == nil }

    package static func setPermissions(_ permissions: Int, of path: String) throws(FileError) {
        try checked(.write, path) { chmod(path, mode_t(permissions)) }
    }

    /// Returns the absolute path of an existing file, without symbolic links.
    package static func resolved(_ path: String) throws(FileError) -> String {
        guard let real = realpath(path, nil) else { throw FileError(.open, path) }
        defer { free(real) }
        return String(cString: real)
    }

    /// Returns the path of the directory that contains a name. The name need not exist.
    package static func parent(of path: String) -> String {
        let slash = UInt8(ascii: "/")
        let name = path.utf8.dropLast(path.utf8.dropFirst().reversed().prefix { $0 == slash }.count)
        return name.lastIndex(of: slash).map { String(decoding: name[...$0], as: UTF8.self) } ?? "."
    }

    // MARK: Directories

    /// Creates a directory that only its owner can use. It must not exist, and its parent must.
    package static func makeDirectory(_ path: String) throws(FileError) {
        try checked(.create, path) { mkdir(path, 0o700) }
    }

    /// Creates a directory unless its name exists. Returns `true` if it is new.
    @discardableResult
    package static func ensureDirectory(_ path: String) throws(FileError) -> Bool {
        do { try self.makeDirectory(path) } catch {
            if error.isTaken { return false }
            throw error
        }
        return true
    }

    /// Makes the names in a directory durable.
    package static func syncDirectory(_ path: String) throws(FileError) { try OpenFile(path, .directory).sync() }

    /// Returns the names in a directory, in any order.
    package static func names(in path: String) throws(FileError) -> [String] {
        try self.rawNames(in: Array(path.utf8CString)).map(self.text)
    }

    /// A name can be invalid UTF-8. The path and the names end with a zero.
    private static func rawNames(in path: [CChar]) throws(FileError) -> [[CChar]] {
        guard let entries = opendir(path) else { throw FileError(.list, self.text(path)) }
        defer { closedir(entries) }
        let special = [".", ".."].map { Array($0.utf8CString) }
        var names: [[CChar]] = []
        while true {
            errno = 0
            guard let entry = readdir(entries) else { break }
            // Do not copy the field, because an entry can end before the field does.
            let name = withUnsafePointer(to: &entry.pointee.d_name) { field in
                let start = UnsafeRawPointer(field).assumingMemoryBound(to: CChar.self)
                return Array(UnsafeBufferPointer(start: start, count: strlen(start) + 1))
            }
            if !special.contains(name) { names.append(name) }
        }
        guard errno == 0 else { throw FileError(.list, self.text(path)) }
        return names
    }

    private static func text(_ path: [CChar]) -> String {
        path.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
    }

    // MARK: Renaming and removing

    /// Renames a file or a directory. It replaces a file with the new name in one step.
    package static func rename(
        _ name: String, in directory: OpenFile? = nil, to newName: String, in newDirectory: OpenFile? = nil
    ) throws(FileError) {
        try checked(.rename, directory.path(of: name)) { renameat(directory.start, name, newDirectory.start, newName) }
    }

    /// Removes a file if it exists.
    package static func remove(_ name: String, in directory: OpenFile? = nil) throws(FileError) {
        guard unlinkat(directory.start, name, 0) != 0, errno != ENOENT else { return }
        throw FileError(.remove, directory.path(of: name))
    }

    /// Removes a directory if it is empty.
    package static func removeIfEmpty(_ path: String) { rmdir(path) }

    /// Removes a file, or a directory with everything in it, if it exists. Does not follow symbolic links.
    package static func removeTree(_ path: String) throws(FileError) { try self.removeTree(Array(path.utf8CString)) }

    private static func removeTree(_ path: [CChar]) throws(FileError) {
        var status = stat()
        guard lstat(path, &status) == 0 else {
            if errno == ENOENT { return }
            throw FileError(.read, self.text(path))
        }
        let isDirectory = status.st_mode & S_IFMT == S_IFDIR
        for name in isDirectory ? try self.rawNames(in: path) : [] {
            try self.removeTree(path.dropLast() + [CChar(UInt8(ascii: "/"))] + name)
        }
        guard (isDirectory ? rmdir(path) : unlink(path)) == 0 || errno == ENOENT else {
            throw FileError(.remove, self.text(path))
        }
    }

    // MARK: Whole files

    /// Returns the content of a file that is no symbolic link, or `nil` if the file does not exist.
    ///
    /// - Throws: An error with ``FileError/isTooLarge`` if the file has more than `maximumSize` bytes.
    package static func read(_ path: String, range: Range<Int> = 0..<Int.max, maximumSize: Int) throws(FileError)
        -> [UInt8]?
    {
        guard let file = try OpenFile.existing(path, .noLink) else { return nil }
        let size = try FileStatus(of: file).size
        guard size <= maximumSize else {
            throw FileError(.read, file: path, code: EFBIG, reason: "its size is \(size) bytes")
        }
        return try file.bytes(range.clamped(to: 0..<size))
    }

    /// Creates a file that must not exist, and syncs its content.
    ///
    /// - Parameter model: A file whose owner the new one gets, if this process may give files away.
    package static func create(
        _ path: String, with bytes: [UInt8], permissions: Int = 0o600, ownedLike model: OpenFile? = nil
    ) throws(FileError) {
        let file = try OpenFile(path, .new, permissions: permissions)
        if let status = try? model.map(FileStatus.init(of:)), !status.isOwn {
            _ = fchown(file.descriptor, status.owner, status.group)
        }
        try file.write(bytes, at: 0)
        try file.sync()
    }

    /// Durably replaces or creates a file, so that a crash leaves either the old content or the new one.
    ///
    /// - Parameters:
    ///   - temporary: The path of the new file until it is complete. Nothing else may use that path.
    ///   - model: As in ``create(_:with:permissions:ownedLike:)``.
    ///   - syncsName: Whether to sync the directory, which some cannot be. Otherwise, the old file can come back.
    package static func replace(
        _ path: String, with bytes: [UInt8], through temporary: String? = nil, permissions: Int = 0o600,
        ownedLike model: OpenFile? = nil, syncsName: Bool = true
    ) throws(FileError) {
        let temporary = temporary ?? path + ".new"
        // Without a free descriptor, fail before the file is replaced.
        let directory = syncsName ? try OpenFile(self.parent(of: path), .directory) : nil
        try self.remove(temporary)
        do {
            try self.create(temporary, with: bytes, permissions: permissions, ownedLike: model)
            try self.rename(temporary, to: path)
        } catch {
            try? self.remove(temporary)
            throw error
        }
        try directory?.sync()
    }
}

extension OpenFile? {
    /// The descriptor at which relative paths start.
    fileprivate var start: CInt { self?.descriptor ?? AT_FDCWD }

    func path(of name: String) -> String { self.map { $0.path + "/" + name } ?? name }
}

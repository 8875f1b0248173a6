internal import DqliteProtocol
internal import DqliteRaft

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

/// The directory with the database files.
extension Engine {
    /// Creates the directory if it is missing, and checks that it is writable.
    ///
    /// - Returns: The absolute path of the directory, without symbolic links.
    static func openDirectory(_ path: String) throws(EngineError) -> String {
        func failure(_ what: String) -> EngineError {
            EngineError(
                code: FailureCode.cannotOpen,
                message: "cannot \(what) the directory \(path): \(String(cString: strerror(errno)))")
        }
        if mkdir(path, 0o700) != 0, errno != EEXIST { throw failure("create") }
        guard let real = realpath(path, nil) else { throw failure("open") }
        defer { free(real) }
        var status = stat()
        guard stat(real, &status) == 0 else { throw failure("open") }
        guard status.st_mode & S_IFMT == S_IFDIR else {
            errno = ENOTDIR
            throw failure("open")
        }
        guard access(real, R_OK | W_OK | X_OK) == 0 else { throw failure("write to") }
        // A new name is durable only after its directory is synced. An earlier process may have ended before that.
        let parent = open(String(cString: real) + "/..", O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard parent >= 0 else { throw failure("sync") }
        defer { closeDescriptor(parent) }
        guard fsync(parent) == 0 else { throw failure("sync") }
        return String(cString: real)
    }

    /// Returns `true` if the file system treats names as the same file that differ only in case or in Unicode form, as
    /// that of macOS does, or if this cannot be determined.
    static func foldsNames(in directory: String) -> Bool {
        let probe = directory + "/probe-\u{e9}-journal"
        guard mkdir(probe, 0o700) == 0 || errno == EEXIST else { return true }
        defer { rmdir(probe) }
        return ["/PROBE-\u{e9}-journal", "/probe-e\u{301}-journal"].contains { access(directory + $0, F_OK) == 0 }
    }

    /// Throws if a file system that folds names would store a new database in the file of another one.
    static func checkSpelling(
        of key: DatabaseKey, in directory: String, open: some Sequence<DatabaseKey>
    ) throws(EngineError) {
        let files = try Self.files(in: directory)
        // Strings are equal if they differ only in Unicode form. The detour makes "ß" and "ss" equal, too.
        func folded(_ key: DatabaseKey) -> String { key.name.uppercased().lowercased() }
        guard !files.contains(key), let other = (files + open).first(where: { folded($0) == folded(key) }) else {
            return
        }
        throw EngineError(
            code: FailureCode.cannotOpen,
            message: "the file system of this node cannot tell the database \"\(key)\" from \"\(other)\"; use a name "
                + "that differs in more than case or Unicode form")
    }

    /// Returns the names of all database files.
    static func files(in directory: String) throws(EngineError) -> [DatabaseKey] {
        func failure() -> EngineError {
            EngineError(
                code: FailureCode.cannotOpen,
                message: "cannot read the directory \(directory): \(String(cString: strerror(errno)))")
        }
        guard let entries = opendir(directory) else { throw failure() }
        defer { closedir(entries) }
        var names: [DatabaseKey] = []
        while true {
            errno = 0
            guard let entry = readdir(entries) else {
                if errno != 0 { throw failure() }
                return names
            }
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if name != ".", name != "..", !DatabaseName.reservedSuffixes.contains(where: { name.hasSuffix($0) }) {
                names.append(DatabaseKey(name))
            }
        }
    }

    /// Returns the number of free bytes on the disk of a directory, or `nil` if it is not known.
    package static func freeSpace(in directory: String) -> Int? { DiskSpace(at: directory)?.free }
}

/// Inside of ``Engine``, the name `close` refers to its method.
private func closeDescriptor(_ descriptor: CInt) { close(descriptor) }

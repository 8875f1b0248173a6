internal import DqliteFiles
internal import DqliteProtocol
internal import DqliteRaft

/// The directory with the database files.
extension Engine {
    /// Creates the directory if it is missing, and checks that it is writable.
    ///
    /// - Returns: The absolute path of the directory, without symbolic links.
    static func openDirectory(_ path: String) throws(EngineError) -> String {
        try EngineError.onDisk {
            try Files.ensureDirectory(path)
            _ = try OpenFile(path, .directory)
            if let obstacle = Files.obstacle(to: .all, path) {
                let message = "cannot write to the directory \(path): \(obstacle.reason)"
                throw EngineError(code: FailureCode.cannotOpen, message: message)
            }
            // An earlier process may have ended before it made the name durable.
            try Files.syncDirectory(path + "/..")
            return try Files.resolved(path)
        }
    }

    /// Returns `true` if the file system treats names as the same file that differ only in case or in Unicode form, as
    /// that of macOS does, or if this cannot be determined.
    static func foldsNames(in directory: String) -> Bool {
        let probe = directory + "/probe-\u{e9}-journal"
        guard (try? Files.ensureDirectory(probe)) != nil else { return true }
        defer { Files.removeIfEmpty(probe) }
        return ["/PROBE-\u{e9}-journal", "/probe-e\u{301}-journal"].contains { Files.isReachable(directory + $0) }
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
        try EngineError.onDisk { try Files.names(in: directory) }
            .filter { name in !DatabaseName.reservedSuffixes.contains(where: name.hasSuffix) }.map { DatabaseKey($0) }
    }
}

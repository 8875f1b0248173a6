internal import CDqliteSQLite
internal import DqliteFiles
internal import DqliteProtocol

extension PlainDatabase {
    /// Checks a database, and writes a durable copy in the format of a node. Creates no file next to the database.
    ///
    /// - Parameters:
    ///   - reindexes: Whether to rebuild indexes that do not match their tables, even if the file may be damaged.
    ///   - found: Receives the definitions on which the schema depends, and the indexes that are rebuilt.
    /// - Returns: The digest of the copy.
    package static func convert(
        _ file: String, to path: String, interruption: Interruption, definitions: Definitions = .none,
        reindexes: Bool = false, found: (DefinitionRecord, _ rebuilt: [String]) -> Void = { _, _ in }
    ) throws(EngineError) -> UInt64 {
        try Self.read(file, interruption, definitions) { source throws(EngineError) in
            let (canEvaluateSchema, hasFormat) = try source.examine(reindexes: reindexes)
            found(try source.definitionRecord(), source.staleIndexes.sorted())
            try source.copy(to: path, canEvaluateSchema: canEvaluateSchema, hasFormat: hasFormat)
            try source.rebuildStaleIndexes(in: path)
        }
        try Self.enableWAL(in: path, interruption)
        let copy = try EngineError.onDisk { try OpenFile(path) }
        try EngineError.onDisk { try copy.sync() }
        var checksums = PageChecksums(values: [])
        while true {
            let offset = checksums.values.count * 4096
            let page = try EngineError.onDisk { try copy.bytes(offset..<offset + 4096) }
            if page.isEmpty { return checksums.digest }
            guard page.count == 4096, !interruption.isRequested else {
                throw Self.failure("cannot read the copy \(path)")
            }
            let number = UInt32(checksums.values.count + 1)
            checksums.values.append(page.withUnsafeBytes { PageChecksums.checksum(of: $0, number: number) })
        }
    }

    private static func enableWAL(in path: String, _ interruption: Interruption) throws(EngineError) {
        let database = try PlainDatabase(path, options: "mode=rw", interruption: interruption)
        // SQLite then skips the calls in the schema that do not fit its own functions with the same names.
        _ = dqlite_sqlite3_set(database.handle, SQLITE_DBCONFIG_WRITABLE_SCHEMA, 1)
        try database.run("PRAGMA journal_mode = WAL")
    }

    /// Checks a database that nothing changes, and converts it if its pages do not have the format of a node.
    ///
    /// - Parameters:
    ///   - reindexes: Whether to rebuild indexes that do not match their tables, even if the file may be damaged.
    ///   - found: Receives the definitions on which the schema depends, and the indexes that are rebuilt.
    /// - Returns: `file` or `path`.
    package static func prepare(
        _ file: String, orCopyTo path: String, interruption: Interruption, definitions: Definitions = .none,
        reindexes: Bool = false, found: (DefinitionRecord, _ rebuilt: [String]) -> Void = { _, _ in }
    ) throws(EngineError) -> String {
        let source = try PlainDatabase(
            file, options: "mode=ro&immutable=1", interruption: interruption, definitions: definitions)
        let (canEvaluateSchema, hasFormat) = try source.examine(reindexes: reindexes)
        found(try source.definitionRecord(), source.staleIndexes.sorted())
        if hasFormat, source.staleIndexes.isEmpty { return file }
        try source.copy(to: path, canEvaluateSchema: canEvaluateSchema, hasFormat: hasFormat)
        try source.rebuildStaleIndexes(in: path)
        return path
    }

    /// Calls `body` with a connection that only reads. An ordinary one would create the two files of WAL mode.
    private static func read(
        _ file: String, _ interruption: Interruption, _ definitions: Definitions,
        _ body: (PlainDatabase) throws(EngineError) -> Void
    ) throws(EngineError) {
        func connect(_ path: String, _ options: String) throws(EngineError) -> PlainDatabase {
            try PlainDatabase(path, options: options, interruption: interruption, definitions: definitions)
        }
        let status: FileStatus
        do { status = try FileStatus(of: file) } catch { throw Self.failure(error.reason) }
        guard status.kind == .regular else { throw Self.failure("it is not a regular file") }
        guard status.size > 0 else { throw Self.failure("the file is empty") }
        let locked = try connect(file, "mode=ro&immutable=1")
        defer { withExtendedLifetime(locked) {} }
        let isInWALMode = try locked.lockAndReadMode()
        // The files of a symbolic link are next to its target.
        let path = String(cString: sqlite3_db_filename(locked.handle, "main"))
        func exists(_ suffix: String) -> Bool { Files.size(of: path + suffix) != nil }
        let (hasWAL, hasIndex) = (exists("-wal"), exists("-shm"))
        if hasWAL ? hasIndex : !isInWALMode {
            // Another program may be using the database, so follow SQLite's locks.
            return try body(try connect(path, "mode=ro"))
        }
        if hasWAL {
            // With these options, SQLite keeps the index of the WAL in memory.
            let source = try connect(path, "mode=ro&vfs=unix-none")
            _ = dqlite_sqlite3_set(source.handle, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1)
            try source.run("PRAGMA locking_mode = EXCLUSIVE")
            try body(source)
        } else {
            try body(locked)
        }
        // The lock has prevented other programs from deleting these files again.
        guard exists("-wal") == hasWAL, exists("-shm") == hasIndex else {
            throw Self.failure("another program has opened it in the meantime; try again")
        }
    }

    /// Acquires the shared lock, which an immutable connection omits. Returns `true` if the file is in WAL mode.
    private func lockAndReadMode() throws(EngineError) -> Bool {
        var file: UnsafeMutablePointer<sqlite3_file>?
        sqlite3_file_control(self.handle, "main", SQLITE_FCNTL_FILE_POINTER, &file)
        guard let methods = file?.pointee.pMethods?.pointee else { throw self.error }
        // Some read-only volumes have no locks, which is harmless.
        guard methods.xLock(file, SQLITE_LOCK_SHARED) != SQLITE_BUSY else {
            throw Self.failure("the database is locked; stop the program that uses it")
        }
        var version: UInt8 = 0
        return methods.xRead(file, &version, 1, 19) == SQLITE_OK && version == 2
    }

    /// Throws an error if the database is damaged, or if no conversion gives it the format of a node.
    private func examine(reindexes: Bool) throws(EngineError) -> (canEvaluateSchema: Bool, hasFormat: Bool) {
        self.reindexes = reindexes
        let canEvaluateSchema: Bool
        do throws(EngineError) { canEvaluateSchema = try self.check() } catch {
            throw self.newerSchema(causing: error).map { EngineError(code: FailureCode.cannotOpen, quoting: $0) }
                ?? error
        }
        try self.checkRowsOfIndexes()
        try self.checkStoredColumns()
        guard try self.run("PRAGMA encoding") == ["UTF-8"] else {
            throw Self.failure("it contains UTF-16; send it as SQL with \"dqlite sql\"")
        }
        let hasFormat = try [self.number("PRAGMA page_size"), self.number("PRAGMA auto_vacuum")] == [4096, 0]
        return (canEvaluateSchema, hasFormat)
    }

    private func copy(to path: String, canEvaluateSchema: Bool, hasFormat: Bool) throws(EngineError) {
        if canEvaluateSchema {
            do throws(EngineError) {
                try self.run("PRAGMA page_size = 4096")
                try self.run("PRAGMA auto_vacuum = NONE")
                try self.run("VACUUM INTO '\(Self.uri(path))'")
                return try self.correctPageSize(of: path)
            } catch {
                // Unlike the check, VACUUM also needs the collations and functions that no index uses.
                guard error.code == UInt64(SQLITE_ERROR) else { throw error }
                try? Files.remove(path)
            }
        }
        guard hasFormat else {
            throw Self.failure(
                "its schema needs collations or functions of its application; in that application, run \"PRAGMA "
                    + "page_size = 4096; PRAGMA auto_vacuum = NONE; VACUUM INTO 'copy.db'\", and import the copy")
        }
        try self.copyPages(to: path)
    }

    /// VACUUM keeps the page size of an immutable database, so its copy needs another one.
    private func correctPageSize(of path: String) throws(EngineError) {
        let copy = try PlainDatabase(
            path, options: "mode=ro", interruption: self.interruption, definitions: self.definitions)
        guard try copy.number("PRAGMA page_size") != 4096 else { return }
        defer { try? Files.remove(path + ".new") }
        try copy.run("PRAGMA page_size = 4096")
        try copy.run("VACUUM INTO '\(Self.uri(path + ".new"))'")
        try EngineError.onDisk { try Files.rename(path + ".new", to: path) }
    }

    private func copyPages(to path: String) throws(EngineError) {
        let target = try PlainDatabase(path, options: "mode=rwc", interruption: self.interruption)
        // Without a transaction, the copy would restart whenever another program writes.
        try self.run("BEGIN")
        try self.run("PRAGMA schema_version")
        guard let backup = sqlite3_backup_init(target.handle, "main", self.handle, "main") else { throw target.error }
        var result = SQLITE_OK
        while result == SQLITE_OK {
            result = self.interruption.isRequested ? SQLITE_INTERRUPT : sqlite3_backup_step(backup, 4096)
        }
        sqlite3_backup_finish(backup)
        withExtendedLifetime(target) {}
        guard result == SQLITE_DONE else { throw Self.failure(String(cString: sqlite3_errstr(result))) }
    }

    private static func failure(_ message: String) -> EngineError {
        EngineError(code: FailureCode.cannotOpen, message: message)
    }
}

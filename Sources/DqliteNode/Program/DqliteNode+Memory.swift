internal import DqliteEngine
import Logging
import Synchronization

extension DqliteNode {
    /// Limits the memory that SQLite uses in this process. Without this call, a single statement of a client can use
    /// all memory of the machine, because SQLite itself has no such limit.
    ///
    /// Above `size` bytes, statements that need much memory fail with SQLITE_NOMEM (7). The call also enables
    /// ``DqliteNodeConfiguration/Storage/maximumStatementMemory`` and
    /// ``DqliteNodeConfiguration/Storage/maximumConnectionMemory``. It replaces SQLite's allocator, which is a global
    /// setting, so a node does not do this itself. Call it at the start of the program, before anything uses SQLite.
    /// `DqliteDatabase.prepareProcess` and the `dqlite` program do so.
    /// ``DqliteNodeConfiguration/Storage/maximumSQLMemory`` is a suitable size.
    ///
    /// - Returns: `false` if SQLite is already in use. In that case, its memory is not limited.
    @discardableResult
    public static func limitSQLiteMemory(to size: Int) -> Bool {
        guard Engine.limitMemory(to: size) else { return false }
        self.sqliteLimit.withLock { $0 = size }
        return true
    }

    private static let sqliteLimit = Mutex<Int?>(nil)

    /// Logs the limits that follow from the cgroup, and warns about limits that have no effect.
    func logMemoryLimits() {
        let storage = self.configuration.storage
        if let available = storage.memory.bytes {
            self.logger.info(
                "The default memory limits follow the limit of the cgroup",
                metadata: [
                    "dqlite.memory.available": "\(Quantity.description(bytes: available))",
                    "dqlite.memory.database": "\(Quantity.description(bytes: storage.hardMemoryLimit))",
                    "dqlite.memory.transaction": "\(Quantity.description(bytes: storage.maximumEntrySize))",
                ])
        }
        let processLimit = Self.sqliteLimit.withLock { $0 }
        if let warning = Self.memoryWarning(for: storage, processLimit: processLimit) { self.logger.warning(warning) }
    }

    /// Returns a warning if the program has set a limit that the process does not apply.
    static func memoryWarning(for storage: DqliteNodeConfiguration.Storage, processLimit: Int?) -> Logger.Message? {
        let chosen = storage.chosen
        guard let processLimit else {
            let wantsLimit =
                (chosen.maximumSQLMemory ?? chosen.maximumConnectionMemory ?? chosen.maximumStatementMemory) != nil
            guard wantsLimit else { return nil }
            return "The limits for SQL memory have no effect; call prepareProcess at the program's start"
        }
        guard let wanted = chosen.maximumSQLMemory, wanted != processLimit else { return nil }
        return "The process has another limit than maximumSQLMemory; pass the configuration to prepareProcess(for:)"
    }
}

internal import CDqliteSQLite

/// The PRAGMAs that clients may use. All others are rejected.
enum PragmaPolicy {
    enum Decision: Equatable {
        /// The PRAGMA changes the database if `writes` is `true`, and only reads otherwise. `sqlite3_stmt_readonly`
        /// does not always agree.
        case allowed(writes: Bool)
        /// The PRAGMA changes a setting of the connection.
        case setting
        /// The PRAGMA succeeds but changes nothing, because the node controls this setting. SQLite does the same if a
        /// setting cannot change. `result` is the SQL that returns the PRAGMA's rows, or `nil` if it has none.
        case fixed(result: String?)
        /// The PRAGMA begins or ends the restoration of a dump that has virtual tables.
        case restoresDump(Bool)
        /// The PRAGMA reads how long the session waits for the write lock, or changes it to this number of
        /// milliseconds.
        case busyTimeout(Int?)
        /// The PRAGMA lets the transaction change the rows that keep a REINDEX from using new definitions.
        case defersReindex
        /// The PRAGMA lists the ``ChangedTables``.
        case changedTables
        case rejected(String)
    }

    /// Whether an ANALYZE that stops at a limit would record its tables as empty. From 3.46 on, SQLite does that if a
    /// connection has turned STAT4 off, as ours have.
    private static let miscountsWithLimit: Bool =
        sqlite3_libversion_number() >= 3_046_000 && sqlite3_compileoption_used("ENABLE_STAT4") != 0

    /// Returns the SQL that has to run instead of an allowed PRAGMA, or `nil`.
    static func replacement(of name: String, argument: String?) -> String? {
        guard self.miscountsWithLimit, name.lowercased() == "optimize" else { return nil }
        let text: String = argument?.lowercased() ?? "0xfffe"
        let mask: Int32 = (text.hasPrefix("0x") ? Int32(text.dropFirst(2), radix: 16) : Int32(text)) ?? 0
        let limitsAnalysis: Int32 = 0x10
        return mask & limitsAnalysis == 0 ? nil : "PRAGMA optimize = \(mask & ~limitsAnalysis)"
    }

    /// Decides whether to allow `PRAGMA name`, `PRAGMA name = argument`, or `PRAGMA name(argument)`.
    static func decide(_ name: String, argument: String?, maximumCacheSize: Int) -> Decision {
        let name = name.lowercased()
        switch name {
        // These only read, even if they have an argument.
        case _ where self.schemaPragmas.contains(name), "data_version":
            return .allowed(writes: false)
        // These values are stored in the database.
        case "user_version", "application_id":
            return .allowed(writes: argument != nil)
        case "analysis_limit" where argument != nil && self.miscountsWithLimit:
            return .fixed(result: "SELECT 0 AS analysis_limit")
        case "optimize", "incremental_vacuum":
            return .allowed(writes: true)
        case "shrink_memory":
            return .allowed(writes: false)
        case _ where self.settings.contains(name):
            return argument == nil ? .allowed(writes: false) : .setting
        // Many programs set these when they open a database, so accept them without an effect.
        case "journal_mode", "journal_size_limit", "wal_autocheckpoint", "mmap_size", "threads":
            return argument == nil ? .allowed(writes: false) : .fixed(result: "PRAGMA \(name)")
        case "synchronous", "fullfsync", "checkpoint_fullfsync", "temp_store", "cache_spill", "read_uncommitted",
            "page_size", "auto_vacuum":
            return argument == nil ? .allowed(writes: false) : .fixed(result: nil)
        case "locking_mode" where argument?.lowercased() == "normal":
            return .fixed(result: "PRAGMA locking_mode")
        case "encoding" where argument?.lowercased() == "utf-8" || argument?.lowercased() == "utf8":
            return .fixed(result: nil)
        case "wal_checkpoint":
            return .fixed(result: "SELECT 0 AS busy, 0 AS log, 0 AS checkpointed")
        case "writable_schema":
            guard let argument else { return .allowed(writes: false) }
            return .restoresDump(self.isOn(argument))
        case "defer_reindex" where argument == nil || self.isOn(argument):
            return .defersReindex
        case "changed_tables":
            return .changedTables
        case "busy_timeout":
            return .busyTimeout(argument.map { max(0, Int(Int32($0) ?? 0)) })
        case "cache_size":
            guard let argument else { return .allowed(writes: false) }
            return self.cacheSize(argument, maximum: maximumCacheSize)
        // These are deprecated and change the columns of results, so accept only the default values.
        case "count_changes", "empty_result_callbacks", "full_column_names", "short_column_names":
            let isDefault = argument == nil || self.isOn(argument) == (name == "short_column_names")
            return isDefault
                ? .fixed(result: nil) : .rejected("PRAGMA \(name) cannot be set because SQLite has deprecated it")
        default:
            // SQLite ignores PRAGMAs that it does not know.
            guard let reason = self.reason(name) else { return .fixed(result: nil) }
            if argument == nil, reason.mayBeRead { return .allowed(writes: false) }
            return .rejected(
                "PRAGMA \(name) \(reason.mayBeRead ? "cannot be set" : "is not allowed") because \(reason.text)")
        }
    }

    /// The PRAGMAs that change only their own connection, and that may have any value.
    static let settings: Set<String> = [
        "foreign_keys", "defer_foreign_keys", "recursive_triggers", "case_sensitive_like", "ignore_check_constraints",
        "query_only", "reverse_unordered_selects", "automatic_index", "analysis_limit", "legacy_alter_table",
        "cell_size_check", "secure_delete", "trusted_schema",
    ]

    /// The ``settings`` that can change the rows of a query, or their order.
    static let querySettings: Set<String> = [
        "automatic_index", "case_sensitive_like", "ignore_check_constraints", "reverse_unordered_selects",
    ]

    private static let schemaPragmas: Set<String> = [
        "table_info", "table_xinfo", "table_list", "index_list", "index_info", "index_xinfo", "foreign_key_list",
        "foreign_key_check", "database_list", "collation_list", "function_list", "module_list", "pragma_list",
        "compile_options", "integrity_check", "quick_check", "freelist_count", "page_count",
    ]

    /// Returns `true` if a read-only PRAGMA returns the same result on every connection. A session's settings exist
    /// only on its own connection.
    static func isOfDatabase(_ name: String) -> Bool {
        let name = name.lowercased()
        return self.schemaPragmas.contains(name) || name == "user_version" || name == "application_id"
    }

    /// Returns `true` if reading a PRAGMA is allowed, but only the session's own connection has the right result.
    static func readsConnection(_ name: String) -> Bool {
        self.decide(name, argument: nil, maximumCacheSize: 0) == .allowed(writes: false) && !self.isOfDatabase(name)
    }

    /// Returns `true` if the argument is the value that every new connection has.
    static func isDefault(_ name: String, argument: String?) -> Bool {
        name.lowercased() == "foreign_keys" && self.isOn(argument)
    }

    private static func isOn(_ argument: String?) -> Bool {
        ["on", "yes", "true", "1"].contains(argument?.lowercased())
    }

    private static func cacheSize(_ argument: String, maximum: Int) -> Decision {
        // A positive number is in pages of 4096 bytes, and a negative number is in KiB.
        let bytes: Int? = Int32(argument).map { $0 < 0 ? -Int($0) * 1024 : Int($0) * 4096 }
        // The size is only a hint, so a program need not fail if the node cannot follow it.
        return (bytes ?? .max) <= maximum ? .setting : .fixed(result: nil)
    }

    private static func reason(_ name: String) -> (text: String, mayBeRead: Bool)? {
        switch name {
        case "locking_mode":
            ("the node controls how sessions lock the database", true)
        case "encoding", "max_page_count":
            ("it is the same for all databases of a node", true)
        case "schema_version":
            ("direct changes to the schema can destroy the database", true)
        case "temp_store_directory", "data_store_directory", "soft_heap_limit", "hard_heap_limit":
            ("it would change the whole process", false)
        case "delete_database":
            ("only C dqlite has it; use DqliteConnection.deleteDatabase, or send a DeleteDatabaseRequest", false)
        default: nil
        }
    }
}

internal import CDqliteSQLite

/// Allows or rejects the actions of a statement while SQLite compiles it, and records what the statement does.
///
/// SQLite reports every rejection as "not authorized", so the reason is kept here for the response.
///
/// An authorizer belongs to a connection, and only the thread that uses the connection may use it.
final class Authorizer {
    /// The properties of a statement that the authorizer observed while SQLite compiled it.
    struct Findings {
        /// The name of the PRAGMA, if the statement is one.
        var pragma: String?
        /// Whether the PRAGMA changes the database, not only a setting of the connection.
        var pragmaWrites = false
        /// Whether the PRAGMA changes a setting of the connection.
        var pragmaIsSetting = false
        /// Whether the PRAGMA, or the SQL that replaces it, only reads and returns the same result on every connection.
        var pragmaIsOfDatabase = false
        /// The SQL that runs instead of the PRAGMA, or `nil` if there is none.
        var replacement: String?
        /// `true` if the PRAGMA `writable_schema` begins the restoration of a dump, `false` if it ends the restoration,
        /// or `nil` for other statements.
        var restoresDump: Bool?
        /// Whether the statement is `PRAGMA defer_reindex`.
        var defersReindex = false
        /// The value of a `PRAGMA foreign_keys` in a transaction.
        var keysOfTransaction: Bool?
        /// The tables of a DROP TABLE, unless it drops a virtual table.
        var drop: RowsAtRisk.Drop?
        /// The name of the table or virtual table that the statement creates.
        var createdTable: String?
        /// The table on which the statement creates an index, also one for a constraint.
        var indexedTable: String?
        /// The table of an ALTER TABLE.
        var alteredTable: String?
        /// The number of milliseconds to which the PRAGMA `busy_timeout` changes the session's timeout.
        var busyTimeout: Int?
        /// Whether the statement reads the result of a PRAGMA from a virtual table.
        var readsPragma = false
        /// Whether that table is `pragma_data_version`.
        var readsDataVersion = false
        /// Whether the statement reads TEMP objects or other state of the session's own connection.
        var needsConnection = false
        /// Whether the statement itself calls `changes()` or `total_changes()`.
        var readsChanges = false
        /// Whether one of its CTEs, views, or triggers does. SQLite does not say which kind it is.
        var readsChangesInside = false
        /// Whether a trigger changes rows, and so may count its own.
        var hasWritingTrigger = false
        /// Whether the statement is BEGIN, COMMIT, ROLLBACK, SAVEPOINT, or RELEASE.
        var isTransactionControl = false
        /// Whether the statement is SAVEPOINT.
        var isSavepoint = false
        /// Whether the statement may commit a transaction, because it is COMMIT, END, or RELEASE.
        var mayCommit = false
        /// Whether the statement changes TEMP objects.
        var changesTemporary = false
        /// The number of calls of LIKE and GLOB.
        var patternCount = 0
        /// Whether the statement changes the database.
        var changesDatabase = false
        /// Whether the statement changes the statistics of the query planner. `PRAGMA optimize` decides that when it
        /// runs.
        var changesStatistics = false
    }

    /// Whether requests on the connection run in autocommit mode and must leave no state behind.
    var isStateless: Bool
    /// Whether the statement that is compiled belongs to an atomic batch.
    var isInBatch = false
    /// Whether the session that uses the connection has opened the database with `mode=ro`.
    var isReadOnly: Bool
    /// Whether a connection on the committed view stands for that of a new session, whose state statements may read.
    var isOfNewSession = false
    /// Whether the session has changed a setting of the connection, or has TEMP objects.
    var hasOwnState = false
    /// How long the session waits for the write lock, in milliseconds.
    var busyTimeout = 0
    private let maximumCacheSize: Int
    private let view: Connection.View
    /// The reason for the last rejection.
    var rejection: String?
    var findings = Findings()
    var changedTables = ChangedTables()
    var usedNames = UsedNames()
    /// Whether a statement has ever been allowed to use TEMP objects, or to change a setting other than `query_only`. A
    /// PRAGMA can take effect even if its compilation fails afterwards. Reading `data_version` counts too.
    var hasAllowedState = false
    var hasAllowedQueryOnly = false
    /// How often a statement may have changed a setting that outlasts its transaction. Changes of TEMP objects count if
    /// they appear while a statement runs, because its traits do not show them.
    var stateChanges: UInt64 = 0
    /// Whether TEMP objects have changed in that way, and whether the session has got something that is neither such an
    /// object nor a ``ConnectionSetting``. ``TemporaryState`` resets both.
    var hasChangedTemporary = false
    var hasLeftUnlistedState = false
    /// How many of the ``stateChanges`` were of `foreign_keys`.
    var foreignKeyChanges: UInt64 = 0
    /// A migration usually turns foreign keys off and on again, so ask SQLite for that setting.
    var hasChangedMoreThanKeys: Bool { self.stateChanges > self.foreignKeyChanges }
    /// Whether VACUUM is running. It runs its own statements, including BEGIN and ATTACH of a database without a name,
    /// which the authorizer would otherwise reject.
    var isVacuuming = false
    /// Whether the engine is running its own statements, which are always allowed.
    var isOff = false
    /// How often SQLite has asked about a part of a view, a CTE, or a trigger.
    private(set) var innerActions: UInt64 = 0
    /// Whether a statement is running without the write lock and therefore must not change the database. A statement
    /// that only read when it was compiled may still try to change the database, because SQLite recompiles a running
    /// statement if the schema has changed, and functions may run their own statements.
    var deniesChanges = false
    /// Whether a change was rejected because of ``deniesChanges``.
    var hasDeniedChange = false
    /// Whether SQLite must not recompile a running statement, because that can take a long time.
    var deniesCompiling = false
    /// Whether a statement is being compiled for the first time. SQLite recompiles a running statement if the schema
    /// has changed.
    var isCompiling = false
    /// The number of SELECTs that SQLite may still compile for the statement that it is compiling. It is negative after
    /// a statement was rejected because it has too many.
    var remainingSelects = NestingLimit.maximumSelects
    /// Whether an action was rejected on the committed view because it needs the session's own connection.
    var needsOverlay = false
    /// The functions of SQLite whose names mean something else in this database, which the connection lacks.
    var missingFunctions: [String] = []
    /// Whether a statement that creates or drops an object was compiled, possibly by an extension.
    var hasSeenDefinition = false
    /// Whether the SQL that an extension runs must leave the transaction alone, because it adopts new definitions.
    var keepsTransaction = false
    /// How often a statement has set one of the ``PragmaPolicy/querySettings``.
    private(set) var querySettingChanges: UInt64 = 0
    /// Collects the functions of all statements that SQLite compiles, unless it is `nil`.
    var calledFunctions: Set<DefinitionKey>?
    /// Whether SQLite has to skip the last action instead of rejecting the statement.
    private var skipsAction = false
    private var connection: OpaquePointer?

    init(isStateless: Bool, isReadOnly: Bool, maximumCacheSize: Int, view: Connection.View) {
        self.view = view
        self.isStateless = isStateless
        self.isReadOnly = isReadOnly
        self.maximumCacheSize = maximumCacheSize
    }

    /// Installs this authorizer on a connection. The connection must not outlive the authorizer.
    func install(on connection: OpaquePointer) {
        self.connection = connection
        sqlite3_set_authorizer(
            connection,
            { context, action, first, second, database, trigger in
                guard let context else { return SQLITE_DENY }
                let authorizer = Unmanaged<Authorizer>.fromOpaque(context).takeUnretainedValue()
                authorizer.noteCounts(action, second, isInside: trigger != nil)
                if authorizer.isCompiling { authorizer.usedNames.note(action, first, second) }
                if authorizer.allows(action, first, second, database) { return SQLITE_OK }
                defer { authorizer.skipsAction = false }
                return authorizer.skipsAction ? SQLITE_IGNORE : SQLITE_DENY
            }, Unmanaged.passUnretained(self).toOpaque())
    }

    private func noteCounts(_ action: Int32, _ function: UnsafePointer<CChar>?, isInside: Bool) {
        if isInside { self.innerActions += 1 }
        switch action {
        case SQLITE_INSERT, SQLITE_UPDATE, SQLITE_DELETE: if isInside { self.findings.hasWritingTrigger = true }
        case SQLITE_FUNCTION
        where sqlite3_stricmp(function, "changes") == 0 || sqlite3_stricmp(function, "total_changes") == 0:
            if isInside { self.findings.readsChangesInside = true } else { self.findings.readsChanges = true }
        default: break
        }
    }

    /// Restores ``remainingSelects`` when the statement that SQLite is compiling begins to run. A virtual table can
    /// compile one for each row of the client's statement.
    private func installTrace() {
        sqlite3_trace_v2(
            self.connection, UInt32(SQLITE_TRACE_STMT),
            { _, context, _, _ in
                Unmanaged<Authorizer>.fromOpaque(context!).takeUnretainedValue().statementBegins()
                return 0
            }, Unmanaged.passUnretained(self).toOpaque())
    }

    private func statementBegins() {
        guard !self.isCompiling else { return }
        // A virtual table also runs statements in the middle of a compilation that connects it. The unfinished
        // statement has no SQL yet. Neither has that of an open BLOB, but it is running.
        var next = sqlite3_next_stmt(self.connection, nil)
        while let statement = next {
            if sqlite3_sql(statement) == nil, sqlite3_stmt_busy(statement) == 0 { return }
            next = sqlite3_next_stmt(self.connection, statement)
        }
        self.remainingSelects = NestingLimit.maximumSelects
        sqlite3_trace_v2(self.connection, 0, nil, nil)
    }

    private func reject(_ reason: String) -> Bool {
        self.rejection = reason
        return false
    }

    private func allows(
        _ action: Int32, _ first: UnsafePointer<CChar>?, _ second: UnsafePointer<CChar>?,
        _ database: UnsafePointer<CChar>?
    ) -> Bool {
        if dqlite_stack_depth() > NestingLimit.maximumStackDepth {
            return self.reject(
                "the statement is too complex: its triggers, foreign keys, or views are nested too deeply")
        }
        switch action {
        case SQLITE_INSERT, SQLITE_UPDATE, SQLITE_DELETE, SQLITE_DROP_TABLE: self.changedTables.insert(first)
        case SQLITE_ALTER_TABLE where self.isCompiling: self.findings.alteredTable = second.map { String(cString: $0) }
        case SQLITE_ALTER_TABLE: self.changedTables.insert(second)
        default: break
        }
        if self.isOff { return true }
        if self.isVacuuming, action != SQLITE_ATTACH { return true }
        // Reject a recompilation here, before SQLite reads the new schema, which can take a long time.
        if self.deniesCompiling { return self.reject("the statement has to be compiled again") }
        if self.isCompiling { self.noteDrop(action, first, database) }
        if Self.changesStatistics(action, first) { self.findings.changesStatistics = true }
        if action == SQLITE_ALTER_TABLE
            || (action == SQLITE_INSERT || action == SQLITE_DELETE) && Self.isSchemaTable(first)
        {
            self.hasSeenDefinition = true
        }
        switch action {
        // This is by far the most frequent action, so compare the first letter before the whole name.
        case SQLITE_READ:
            if let database, database[0] == 0x74, sqlite3_stricmp(database, "temp") == 0 {
                self.findings.needsConnection = true
            }
            if let first, first[0] | 0x20 == 0x70, sqlite3_strnicmp(first, "pragma_", 7) == 0 {
                self.findings.readsPragma = true
                if sqlite3_stricmp(first + 7, "data_version") == 0 { self.findings.readsDataVersion = true }
                if PragmaPolicy.readsConnection(String(cString: first + 7)), !self.allowsUseOfConnection() {
                    return false
                }
            }
            // Check only names with this prefix, which is reserved for SQLite. A client's table may have the same name
            // as any other module.
            guard let first, sqlite3_strnicmp(first, "sqlite_", 7) == 0 else { return true }
            return self.allowsModule(first)
        case SQLITE_SELECT:
            if !self.isCompiling { self.installTrace() }
            self.remainingSelects -= 1
            if self.remainingSelects >= 0 { return true }
            return self.reject(
                "the statement is too complex: with its views and triggers, it may have at most "
                    + "\(NestingLimit.maximumSelects) SELECTs")
        case SQLITE_RECURSIVE:
            return true
        // SQLite reports this when it connects a virtual table, even if the statement only reads. A statement that
        // changes the schema also causes another action.
        case SQLITE_UPDATE where Self.isSchemaTable(first):
            return true
        case SQLITE_UPDATE, SQLITE_DELETE, SQLITE_DROP_INDEX, SQLITE_DROP_TABLE, SQLITE_DROP_TRIGGER,
            SQLITE_DROP_VIEW, SQLITE_DROP_VTABLE, SQLITE_REINDEX, SQLITE_ANALYZE:
            return self.allowsChange(of: database)
        case SQLITE_INSERT, SQLITE_CREATE_INDEX, SQLITE_CREATE_TABLE, SQLITE_CREATE_TRIGGER, SQLITE_CREATE_VIEW:
            if action == SQLITE_INSERT, sqlite3_stricmp(first, EmptyTable.name) == 0 { return self.allowsModule(first) }
            if action == SQLITE_CREATE_TABLE { self.findings.createdTable = first.map { String(cString: $0) } }
            if action == SQLITE_CREATE_INDEX { self.findings.indexedTable = second.map { String(cString: $0) } }
            return self.allowsCreation(in: database)
        case SQLITE_ALTER_TABLE:
            return self.allowsChange(of: first)
        case SQLITE_CREATE_VTABLE:
            self.findings.createdTable = first.map { String(cString: $0) }
            return self.allowsCreation(in: database) && self.allowsModule(second)
        case SQLITE_FUNCTION:
            return self.allowsFunction(second)
        case SQLITE_TRANSACTION, SQLITE_SAVEPOINT:
            return self.allowsTransactionControl(action, first)
        case SQLITE_CREATE_TEMP_INDEX, SQLITE_CREATE_TEMP_TABLE, SQLITE_CREATE_TEMP_TRIGGER, SQLITE_CREATE_TEMP_VIEW,
            SQLITE_DROP_TEMP_INDEX, SQLITE_DROP_TEMP_TABLE, SQLITE_DROP_TEMP_TRIGGER, SQLITE_DROP_TEMP_VIEW:
            if self.isStateless { return self.reject(Self.noTemporaryObjects) }
            return self.allowsTemporaryChange()
        case SQLITE_PRAGMA:
            // Full-text tables use this PRAGMA when they are read, so allow it on every connection. If a client uses
            // it, the statement still runs on the session's own connection, because `pragmaIsOfDatabase` is `false`.
            if database != nil, sqlite3_stricmp(first, "data_version") == 0 {
                self.findings.pragma = "data_version"
                return true
            }
            return self.allowsPragma(
                first.map { String(cString: $0) } ?? "", second.map { String(cString: $0) }, of: database)
        case SQLITE_ATTACH:
            if self.isVacuuming {
                if let first, first[0] == 0 { return true }
                return self.reject(
                    "VACUUM INTO is not allowed because it would write a file on the node; request a dump instead")
            }
            return self.reject(
                "ATTACH is not allowed because transactions across databases are not atomic; "
                    + "open a session for each database"
            )
        case SQLITE_DETACH:
            return self.reject("DETACH is not allowed because a session has only one database")
        default:
            return self.reject("the statement needs an action that this node does not support (action \(action))")
        }
    }

    /// SQLite reports a DROP TABLE before it compiles the actions of foreign keys, and their triggers.
    private func noteDrop(_ action: Int32, _ name: UnsafePointer<CChar>?, _ database: UnsafePointer<CChar>?) {
        let isDrop: Bool = action == SQLITE_DROP_TABLE || action == SQLITE_DROP_TEMP_TABLE
        guard isDrop || (action == SQLITE_DELETE || action == SQLITE_UPDATE) && self.findings.drop != nil,
            let name, sqlite3_strnicmp(name, "sqlite_", 7) != 0
        else { return }
        let table = RowsAtRisk.Drop.Table(
            schema: Self.isTemporary(database) ? "temp" : "main", name: Array(String(cString: name).utf8))
        if isDrop {
            self.findings.drop = RowsAtRisk.Drop(table: table)
        } else if table != self.findings.drop?.table, self.findings.drop?.changes[table] != true {
            self.findings.drop?.changes[table] = action == SQLITE_DELETE
        }
    }

    private static let noTemporaryObjects =
        "TEMP objects need a session, because requests without one leave no state behind" + Authorizer.sessionAdvice

    private static let sessionAdvice: String =
        "; use withConnection in Swift"

    private static func isSchemaTable(_ name: UnsafePointer<CChar>?) -> Bool {
        sqlite3_stricmp(name, "sqlite_master") == 0 || sqlite3_stricmp(name, "sqlite_temp_master") == 0
    }

    private static func changesStatistics(_ action: Int32, _ table: UnsafePointer<CChar>?) -> Bool {
        switch action {
        case SQLITE_ANALYZE: true
        case SQLITE_INSERT, SQLITE_UPDATE, SQLITE_DELETE: sqlite3_stricmp(table, "sqlite_stat1") == 0
        default: false
        }
    }

    private static func isTemporary(_ database: UnsafePointer<CChar>?) -> Bool {
        sqlite3_stricmp(database, "temp") == 0
    }

    /// SQLite reports `CREATE TABLE temp.t` like the creation of an ordinary table. For `CREATE TRIGGER temp.r`, only
    /// the INSERT into the schema names the right database.
    private func allowsCreation(in database: UnsafePointer<CChar>?) -> Bool {
        if self.isStateless, Self.isTemporary(database) { return self.reject(Self.noTemporaryObjects) }
        return self.allowsChange(of: database)
    }

    private func allowsChange(of database: UnsafePointer<CChar>?) -> Bool {
        if Self.isTemporary(database) { return self.allowsTemporaryChange() }
        self.findings.changesDatabase = true
        return self.allowsChange()
    }

    private func allowsTemporaryChange() -> Bool {
        self.findings.changesTemporary = true
        self.hasAllowedState = true
        guard !self.isCompiling else { return true }
        self.stateChanges += 1
        self.hasChangedTemporary = true
        return true
    }

    private func allowsChange() -> Bool {
        guard self.deniesChanges else { return true }
        self.hasDeniedChange = true
        return self.reject("the statement was rejected because it unexpectedly changes the database")
    }

    private func allowsFunction(_ name: UnsafePointer<CChar>?) -> Bool {
        guard let name else { return true }
        self.calledFunctions?.insert(DefinitionKey(.function, String(cString: name)))
        // Without a reason, the response has SQLite's message, which ``ConnectionDefinitions`` explains.
        if self.missingFunctions.contains(where: { sqlite3_stricmp(name, $0) == 0 }) { return false }
        if sqlite3_stricmp(name, "like") == 0 || sqlite3_stricmp(name, "glob") == 0 { self.findings.patternCount += 1 }
        if Self.ownFunctions.contains(where: { sqlite3_stricmp(name, $0) == 0 }) { return self.allowsUseOfConnection() }
        guard let (function, reason) = Self.functions.first(where: { sqlite3_stricmp(name, $0.name) == 0 })
        else { return true }
        return self.reject("\(function) is not allowed because \(reason)")
    }

    /// Handles a statement that reads state of the session's own connection.
    private func allowsUseOfConnection() -> Bool {
        self.findings.needsConnection = true
        // A view may have been changed since the statement was compiled, and may read that state now.
        return self.view == .overlay || self.isCompiling || self.isOfNewSession || self.isForOverlay()
    }

    private func allowsModule(_ name: UnsafePointer<CChar>?) -> Bool {
        guard let name, let (module, reason) = Self.modules.first(where: { sqlite3_stricmp(name, $0.name) == 0 })
        else { return true }
        return self.reject("\(module) is not allowed because \(reason)")
    }

    /// Functions that return state of the session's own connection.
    static let ownFunctions = ["last_insert_rowid", "changes", "total_changes"]

    /// Functions that clients may not call. Some exist only in SQLite's shell or in some builds.
    private static let functions: [(name: String, reason: String)] = [
        ("load_extension", "a node does not run code from clients"),
        // It returns addresses, and calls any address that it receives. An address that is bound as a parameter works
        // even if the function is disabled.
        ("fts3_tokenizer", "it exposes addresses of code in the node"),
        ("optimize", "it changes the table inside a SELECT; use INSERT INTO t (t) VALUES ('optimize')"),
        ("edit", "a node does not start programs for clients"),
        ("readfile", "clients cannot access the node's files"),
        ("writefile", "clients cannot access the node's files"),
        // In some builds, this function changes the connection, which other sessions also use for reads.
        ("icu_load_collation", "it changes the connection; only the node itself registers collations"),
        ("lsmode", "clients cannot access the node's files"),
        // These of SpatiaLite open a path or a URL.
        ("PROJ_SetDatabasePath", "clients cannot access the node's files"),
        ("XB_Create", "clients cannot access the node's files"),
        ("XB_SchemaValidate", "clients cannot access the node's files"),
        ("Zipfile_DbfN", "clients cannot access the node's files"),
        ("Zipfile_NumDBF", "clients cannot access the node's files"),
        ("Zipfile_NumSHP", "clients cannot access the node's files"),
        ("Zipfile_ShpN", "clients cannot access the node's files"),
        ("sqlite_log", "clients cannot write to the node's log"),
    ]

    /// Virtual table modules that clients may not use.
    private static let modules: [(name: String, reason: String)] = [
        ("sqlite_dbpage", "clients cannot access the pages of a database"),
        // Sessions share connections, whose statements show what other clients have requested.
        ("sqlite_stmt", "it shows the statements of other clients"),
        (EmptyTable.name, "it belongs to the engine"),
        ("fsdir", "clients cannot access the node's files"),
        ("zipfile", "clients cannot access the node's files"),
        ("csv", "clients cannot access the node's files"),
        // SpatiaLite does not mark these as direct-only.
        ("VirtualDbf", "clients cannot access the node's files"),
        ("VirtualGeoJSON", "clients cannot access the node's files"),
        ("VirtualShape", "clients cannot access the node's files"),
        ("VirtualText", "clients cannot access the node's files"),
        ("VirtualXL", "clients cannot access the node's files"),
        ("completion", "it belongs to SQLite's shell"),
    ]

    /// The same names, which count as marked if an extension defines them. The authorizer does not see all their uses,
    /// such as a table that was imported.
    static let forbidden = Set(
        Authorizer.functions.map { DefinitionKey(.function, $0.name) }
            + Authorizer.modules.map { DefinitionKey(.module, $0.name) })

    private func allowsTransactionControl(_ action: Int32, _ operation: UnsafePointer<CChar>?) -> Bool {
        let operation = operation.map { String(cString: $0) } ?? ""
        if self.isStateless {
            let name = action == SQLITE_SAVEPOINT && operation == "BEGIN" ? "SAVEPOINT" : operation
            return self.reject(
                "\(name) needs a session, because requests without one run in autocommit mode" + Self.sessionAdvice)
        }
        if self.keepsTransaction, !self.isCompiling {
            return self.reject("after a REINDEX, a function cannot end the transaction or use its savepoints")
        }
        self.findings.isTransactionControl = true
        if action == SQLITE_SAVEPOINT, operation == "BEGIN" { self.findings.isSavepoint = true }
        if operation == "COMMIT" || operation == "RELEASE" { self.findings.mayCommit = true }
        return true
    }

    private func allowsPragma(_ name: String, _ argument: String?, of database: UnsafePointer<CChar>?) -> Bool {
        self.findings.pragma = name
        switch PragmaPolicy.decide(name, argument: argument, maximumCacheSize: self.maximumCacheSize) {
        case .allowed(let writes):
            self.findings.pragmaIsOfDatabase = !writes && PragmaPolicy.isOfDatabase(name)
            if self.view == .committed, !self.findings.pragmaIsOfDatabase, writes || !self.isOfNewSession {
                return self.isForOverlay()
            }
            self.findings.pragmaWrites = writes
            if writes { self.findings.replacement = PragmaPolicy.replacement(of: name, argument: argument) }
            if writes, Self.isTemporary(database) {
                if self.isStateless { return self.rejectSetting("temp.\(name)") }
                self.findings.pragmaIsSetting = true
                self.hasLeftUnlistedState = true
                self.hasAllowedState = true
                self.stateChanges += 1
            }
            return writes ? self.allowsChange() : true
        case .fixed(let result):
            return self.replacePragma(with: result)
        case .busyTimeout(let timeout):
            if timeout != nil, self.isStateless { return self.rejectSetting(name) }
            self.findings.busyTimeout = timeout
            return self.replacePragma(with: "SELECT \(timeout ?? self.busyTimeout) AS timeout")
        case .restoresDump(let isBeginning):
            if self.isStateless { return self.rejectSetting(name) }
            if self.view == .committed { return self.isForOverlay() }
            self.findings.restoresDump = isBeginning
            self.findings.pragmaIsSetting = true
            self.hasAllowedState = true
            self.stateChanges += 1
            return self.replacePragma(with: nil)
        case .defersReindex:
            self.findings.defersReindex = true
            return self.replacePragma(with: nil)
        case .changedTables:
            return self.replacePragma(with: self.changedTables.query)
        case .setting where name.lowercased() == "foreign_keys" && self.isInTransaction:
            let value: Int32 = dqlite_sqlite3_boolean(argument)
            if value < 0 { return self.reject("out of memory") }
            if value == 0, self.view == .committed { return self.isForOverlay() }
            self.findings.keysOfTransaction = value != 0
            return self.replacePragma(with: nil)
        case .setting:
            // A session with its own settings cannot use the shared read connections, so skip a PRAGMA that only sets
            // the default value.
            if !self.hasOwnState, PragmaPolicy.isDefault(name, argument: argument) {
                return self.replacePragma(with: nil)
            }
            // SQLite resets this one at the end of the batch's transaction.
            if self.isInBatch, name.lowercased() == "defer_foreign_keys" { return true }
            if self.isStateless { return self.rejectSetting(name) }
            if self.isReadOnly, name.lowercased() == "query_only" {
                return self.reject("PRAGMA query_only cannot be set because the database was opened with mode=ro")
            }
            // Do not compile this on a shared connection, because some PRAGMAs take effect while they are compiled.
            if self.view == .committed { return self.isForOverlay() }
            self.findings.pragmaIsSetting = true
            self.countSetting(name.lowercased(), argument)
            // SQLite keeps these two for each database, and ignores the name of a database for all others.
            if Self.isTemporary(database), ["cache_size", "secure_delete"].contains(name.lowercased()) {
                self.hasLeftUnlistedState = true
            }
            if name.lowercased() == "foreign_keys" { self.changedTables.begin() }
            if PragmaPolicy.querySettings.contains(name.lowercased()) { self.querySettingChanges += 1 }
            if name.lowercased() == "query_only" {
                self.hasAllowedQueryOnly = true
            } else {
                self.hasAllowedState = true
            }
            return true
        case .rejected(let reason):
            return self.reject(reason)
        }
    }

    /// Whether the statement runs in a transaction. That of a batch begins only after its first statement is compiled.
    private var isInTransaction: Bool { self.isInBatch || sqlite3_get_autocommit(self.connection) == 0 }

    private func countSetting(_ name: String, _ argument: String?) {
        // SQLite resets this one at the end of the transaction.
        if name == "defer_foreign_keys", sqlite3_get_autocommit(self.connection) == 0 { return }
        if name == "foreign_keys" {
            if PragmaPolicy.isDefault(name, argument: argument), self.foreignKeyChanges == 0 { return }
            self.foreignKeyChanges += 1
        }
        self.stateChanges += 1
    }

    /// Call this when the engine gives the connection a setting of a lost session.
    func noteRestoredSetting(_ name: String) {
        self.hasAllowedState = true
        if name == "foreign_keys" { self.foreignKeyChanges += 1 }
    }

    private func rejectSetting(_ name: String) -> Bool {
        self.reject(
            "PRAGMA \(name) cannot be set without a session, because requests without one leave no state behind"
                + Self.sessionAdvice)
    }

    private func replacePragma(with sql: String?) -> Bool {
        self.findings.pragmaIsOfDatabase = true
        self.findings.replacement = sql
        self.skipsAction = true
        return false
    }

    private func isForOverlay() -> Bool {
        self.needsOverlay = true
        return self.reject("only the session's own connection can answer this")
    }
}

internal import CDqliteSQLite
internal import DqliteProtocol

/// The follower's side of a turn: a session whose one transaction never commits (rule 86).
///
/// Its connection takes the place of one on the overlay. Each transaction of the client is a savepoint there. Whatever
/// the copy cannot do exactly like the leader is an error, after which the client continues on the leader.
extension StatementRunner {
    /// The memory for the pages of a private copy, in bytes.
    static let maximumCopySize = 4 << 20

    private static let transactionOfClient: String = "\"dqlite turn\""
    /// These statements depend on more than the rows of the database, or change more.
    private static let needsLeader: Statement.Traits = [
        .isPragma, .readsPragma, .isExplain, .isDefinition, .changesTemporary, .isVacuum, .isReindex,
        .changesStatistics,
    ]

    static var notOnCopy: EngineError {
        EngineError(code: FailureCode.notAuthorized, message: "only the leader can run this statement")
    }

    /// Opens a connection to a private copy. It has none of the application's functions, collations, and modules.
    func connectCopy() throws(EngineError) -> Writer {
        // The application may have replaced a function or collation of SQLite that the schema uses. This connection
        // lacks the replacement, so SQLite's own would run, and give other results than on the leader.
        if ConnectionDefinitions(of: self.database, .committed).mayMisreadSchema { throw Self.notOnCopy }
        var limits: EngineConfiguration = self.configuration
        limits.maximumValueSize = min(limits.maximumValueSize, Self.maximumCopySize / 4)
        let authorizer = Authorizer(
            isStateless: false, isReadOnly: false, maximumCacheSize: limits.maximumCacheSize, view: .overlay)
        let connection = try Connection(
            .overlay, of: self.database.pager, authorizer: authorizer, stopFlag: self.stopFlag, limits: limits,
            isPrivate: true)
        connection.progress.maximumCacheSize = Self.maximumCopySize
        // SQLite does not fail if an index lacks its collation. It plans without that index, and remembers this. So
        // mark the connection when SQLite asks for a collation, which makes its statements go to the leader.
        sqlite3_collation_needed(connection.handle, Unmanaged.passUnretained(authorizer).toOpaque()) {
            context, _, _, _ in
            Unmanaged<Authorizer>.fromOpaque(context!).takeUnretainedValue().hasAllowedState = true
        }
        // Random values would differ from the leader's. The authorizer does not report the functions in the default of
        // a column, so replace them with functions that fail. The same goes for `printf`, which can return NULL instead
        // of an error if its result exceeds the copy's lower limit.
        let functions: [(String, Int32, Int32)] = [
            ("random", 0, 0), ("randomblob", 1, 0), ("printf", -1, SQLITE_DETERMINISTIC),
            ("format", -1, SQLITE_DETERMINISTIC),
        ]
        for (name, arguments, flags) in functions {
            let result: Int32 = sqlite3_create_function_v2(
                connection.handle, name, arguments, SQLITE_UTF8 | SQLITE_INNOCUOUS | flags, nil,
                { call, _, _ in sqlite3_result_error(call, "only the leader can run this function", -1) }, nil, nil,
                nil)
            guard result == SQLITE_OK else { throw connection.error(ResultCode(result)) }
        }
        connection.watchRowIDs()
        return Writer(
            connection: connection, generation: self.database.generation,
            statementCapacity: limits.statementCacheCapacity)
    }

    /// Returns `true` if a statement that has run on a copy can have another result on the leader.
    func mayDifferFromLeader() -> Bool {
        guard self.isOnCopy, let connection = self.overlay?.connection else { return false }
        // It may have run without an index, because SQLite can compile it again while it runs.
        return connection.takeRandomRowID() || connection.authorizer.hasAllowedState
    }

    /// Call this just before a statement runs. It does nothing for a session on the leader.
    func prepareCopy(for statement: Statement, on connection: Connection) throws(EngineError) {
        let execution: Execution = self.running
        guard case .onCopy(let boundary, _) = execution.context.turn else { return }
        guard statement.traits.isDisjoint(with: Self.needsLeader), !connection.authorizer.hasAllowedState,
            !connection.progress.exceedsCacheSize
        else {
            throw Self.notOnCopy
        }
        guard boundary != .none, execution.isAtFirstStatement, !execution.run.wasCompiledAgain else { return }
        let name: String = Self.transactionOfClient
        try self.perform(on: connection) { () throws(EngineError) in
            if case .next(let keepsChanges) = boundary {
                // The client's previous transaction ends here, and the next one must see what the leader will have. The
                // leader refuses the COMMIT of a transaction that violates a deferred foreign key, but RELEASE does not
                // check that. So undo such a transaction here too.
                if !keepsChanges || connection.hasDeferredViolation { try connection.execute("ROLLBACK TO \(name)") }
                try connection.execute("RELEASE \(name)")
            }
            try connection.execute("SAVEPOINT \(name)")
        }
        // On the leader, each transaction has a new session.
        connection.counts = Connection.ChangeCounts()
        sqlite3_set_last_insert_rowid(connection.handle, 0)
    }
}

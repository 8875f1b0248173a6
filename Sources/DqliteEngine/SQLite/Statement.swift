internal import CDqliteSQLite
internal import DqliteProtocol
internal import DqliteSQL
internal import DqliteWire

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

/// A compiled statement. Use it only while its connection exists.
final class Statement {
    /// Properties that the engine must know before the first step.
    struct Traits: OptionSet {
        let rawValue: UInt32
        /// The statement changes or locks the database, so it needs the write lock unless it changes only TEMP objects.
        static let writes = Traits(rawValue: 1)
        /// The statement is a PRAGMA. Some take effect while they are compiled, so PRAGMAs must be compiled each time.
        static let isPragma = Traits(rawValue: 2)
        /// The statement is EXPLAIN. SQLite never compiles it again, so it describes the schema of its compilation.
        static let isExplain = Traits(rawValue: 4)
        /// The statement begins or ends a transaction or savepoint.
        static let isTransactionControl = Traits(rawValue: 8)
        /// The statement may commit a transaction.
        static let mayCommit = Traits(rawValue: 16)
        static let isVacuum = Traits(rawValue: 32)
        /// The statement changes only TEMP objects, so it does not need the write lock.
        static let isTemporary = Traits(rawValue: 64)
        /// The statement inserts, updates, or deletes rows, so it changes the result of `changes()`.
        static let changesRows = Traits(rawValue: 128)
        /// The statement cannot run on the committed view, because it changes something or depends on the session's own
        /// connection. (`sqlite3_stmt_readonly` is not sufficient, because it also returns 1 for BEGIN and for PRAGMAs
        /// that change settings.)
        static let needsOverlay = Traits(rawValue: 256)
        /// The statement changes TEMP objects, and possibly the database too.
        static let changesTemporary = Traits(rawValue: 512)
        /// The statement creates, changes, or drops an object of the schema. The schema determines whether it locks the
        /// database, so it must be compiled each time.
        static let isDefinition = Traits(rawValue: 1024)
        /// The statement reads the result of a PRAGMA, which may describe the schema.
        static let readsPragma = Traits(rawValue: 2048)
        /// The statement reads the number of rows that earlier statements have changed.
        static let readsChanges = Traits(rawValue: 4096)
        /// The statement stands for a REINDEX of everything, where definitions can change their versions.
        static let rebuildsIndexes = Traits(rawValue: 8192)
        /// The statement changes the statistics of the query planner.
        static let changesStatistics = Traits(rawValue: 16384)
        /// The statement stands for `PRAGMA defer_reindex`.
        static let defersReindex = Traits(rawValue: 32768)
        /// A REINDEX, which SQLite does not compile again if it has found no index.
        static let isReindex = Traits(rawValue: 65536)
        /// The statement reads `PRAGMA data_version`, whose values are comparable only within one connection.
        static let readsDataVersion = Traits(rawValue: 131_072)
        /// The statement is DROP TABLE.
        static let dropsTable = Traits(rawValue: 1 << 18)
        /// The statement is SAVEPOINT.
        static let isSavepoint = Traits(rawValue: 1 << 19)
        /// The statement stands for `PRAGMA foreign_keys = ON` in a transaction.
        static let turnsKeysOn = Traits(rawValue: 1 << 20)
        /// The same for OFF.
        static let turnsKeysOff = Traits(rawValue: 1 << 21)
        /// The statement has ``needsOverlay`` only because it reads a setting or a counter of its connection.
        static let readsSession = Traits(rawValue: 1 << 22)

        /// A statement with one of these is never cached.
        static let isCompiledForEachRun: Traits = [.isPragma, .isExplain, .rebuildsIndexes, .isReindex]
    }

    let handle: OpaquePointer
    let traits: Traits
    let parameterCount: Int
    /// The number of columns of the result. ``refreshColumns(withTypes:)`` updates it.
    private(set) var columnCount: Int
    /// The virtual table from a dump for which this statement stands, if tables with its data exist already.
    private(set) var dumpedTable: (definition: String, existing: [String])?
    private var columnTypes: [ColumnType] = []
    /// Whether the encoding of the current run distinguishes declared types.
    private var hasColumnTypes = false
    /// The number of times that the SQL of the statement, with its views and triggers, contains LIKE or GLOB.
    private(set) var patternCount = 0
    /// The table on which the statement creates an index, if it does.
    private(set) var indexedTable: String?
    /// The statement without its values.
    var label = AccountLabel.none
    var immediateAccounts: ImmediateAccounts?
    /// Whether the last run was too much work for the caller's thread.
    var isLong = false
    /// Whether each instruction of the program is brief; see ``Bytecode``.
    private var hasBriefInstructions = false
    /// How a statement on the overlay uses its row, if its instructions are brief.
    private var access: Bytecode.Access?
    /// The ``trial`` of a brief INSERT or UPDATE.
    private var trialOfWrite: Trial?
    /// The number of times that SQLite had recompiled the statement when its program was examined.
    private var examined: Int32 = -1
    private var examinations = 0
    private var hasRun = false
    /// Whether the program opens a virtual table, and the number of recompilations when this was determined.
    private var virtualTables: (areOpened: Bool, compilations: Int32)?
    /// The number of times that SQLite had recompiled the statement when the column types were last read.
    private var compilations: Int32 = -1
    /// The result of ``columns(_:)``, and the number of recompilations when it was created.
    private var columns: (object: AnyObject, compilations: Int32)?
    /// The number of runs for which ``hasSmallResult()`` will return `false`.
    private var largeRuns = 0
    /// The positions of the bound parameters that the request marks as dates, counted from 1.
    private(set) var boundDates: [Int] = []
    /// The values of the row that was measured last, so that encoding it need not ask SQLite for them again.
    private(set) var measuredValues = UnsafeMutableBufferPointer<OpaquePointer?>(start: nil, count: 0)
    private var fixedRecompilations: Int32?
    private var ignoredRecompilations: Int32 = 0
    /// The schema after the last run on the pool, and the one for which the instructions were examined, if the
    /// statement has a pattern.
    private(set) var schemaMark: Int32?
    private var examinedMark: Int32?
    /// This is `nil` until the statement gets a date.
    var dateVerdict: DateVerdict?

    private init(handle: OpaquePointer, traits: Traits) {
        self.handle = handle
        self.traits = traits
        self.parameterCount = Int(sqlite3_bind_parameter_count(handle))
        self.columnCount = Int(sqlite3_column_count(handle))
    }

    deinit {
        sqlite3_finalize(self.handle)
        self.measuredValues.deallocate()
    }

    /// How often SQLite has compiled the statement again, except in ``ignoringRecompilation(_:)``.
    var recompilations: Int32 { self.fixedRecompilations ?? self.allRecompilations &- self.ignoredRecompilations }

    private var allRecompilations: Int32 { sqlite3_stmt_status(self.handle, SQLITE_STMTSTATUS_REPREPARE, 0) }

    /// Runs the statement while its schema cannot change, so that all facts about it stay valid.
    func ignoringRecompilation<Result>(_ run: () -> Result) -> Result {
        let before: Int32 = self.recompilations
        self.fixedRecompilations = before
        defer {
            self.fixedRecompilations = nil
            self.ignoredRecompilations = self.allRecompilations &- before
        }
        return run()
    }

    /// Whether a statement that writes must be compiled again before its next run.
    ///
    /// After a change of the schema, SQLite recompiles a statement itself, and a table with the same name can then be
    /// another one. ``traits`` may therefore no longer say correctly whether the statement needs the write lock.
    var isOutdated: Bool { self.traits.contains(.writes) && self.recompilations > 0 }

    /// Whether the next run may begin on the caller's thread.
    var isBrief: Bool { !self.isLong && self.hasBriefInstructions && self.examined == self.recompilations }

    /// Examines the program at the statement's second run, and again if SQLite has recompiled it. SQLite recompiles
    /// some statements for each run, so they are examined only a few times.
    func examine(on connection: Connection) {
        guard self.hasRun else {
            self.hasRun = true
            return
        }
        guard self.examined != self.recompilations, self.examinations < 8 else { return }
        self.examinations += 1
        self.examined = self.recompilations
        let isUpdate = sqlite3_sql(self.handle).map {
            SQLText.begins(UnsafeRawBufferPointer(start: $0, count: strlen($0)), with: "UPDATE")
        }
        if connection.view == .overlay {
            self.access = isUpdate == true ? .update : self.traits.contains(.changesRows) ? .insert : .select
        }
        self.trialOfWrite = nil
        // Explaining a write resets the result of `changes()` that it may be about to read.
        let counts = connection.counts
        self.hasBriefInstructions = Bytecode.isBrief(self.sql, as: self.access, on: connection) ?? false
        connection.counts = counts
        guard self.hasBriefInstructions, self.access == .update || self.access == .insert else { return }
        self.trialOfWrite =
            self.access == .update ? Trial(ofUpdate: self, on: connection) : Trial(ofInsertOn: connection)
        self.hasBriefInstructions = self.trialOfWrite != nil
    }

    /// Does the same for a read with a pattern, which SQLite can compile again for each run.
    ///
    /// - Parameter mark: Identifies the current schema, or is `nil` if that is not known.
    func examine(on connection: Connection, schemaMark mark: Int32?) {
        // Only a run between two equal marks is certain to have had that schema.
        guard exchange(&self.schemaMark, with: mark) == mark, mark != nil else {
            self.examined = -1
            return
        }
        self.examined = self.recompilations
        guard exchange(&self.examinedMark, with: mark) != mark else { return }
        self.hasBriefInstructions = Reader.isBrief(withPatterns: self.sql, on: connection)
    }

    /// The trial of a brief statement on the overlay.
    var trial: Trial? { self.access == .select ? Trial(ofSelect: self) : self.trialOfWrite }

    /// Compiles a query of the engine without the authorizer, or returns `nil` if SQLite rejects it.
    static func ofEngine(_ sql: String, on connection: Connection) -> Statement? {
        (try? Self.compile(sql, on: connection)).map { Statement(handle: $0, traits: []) }
    }

    /// Returns `true` if the result can change although the pages that the last run has read do not. PRAGMAs read the
    /// header of the database, and virtual tables have their own caches.
    func readsMoreThanPages(on connection: Connection) -> Bool {
        guard self.traits.isDisjoint(with: [.isPragma, .isExplain, .readsPragma]) else { return true }
        if let known = self.virtualTables, known.compilations == self.recompilations { return known.areOpened }
        guard let areOpened = Bytecode.opensVirtualTable(self, on: connection) else { return true }
        self.virtualTables = (areOpened, self.recompilations)
        return areOpened
    }

    /// The result of compiling SQL.
    struct Compiled {
        /// The statement, or `nil` if the text contains none.
        var statement: Statement?
        /// The offset of the text after the statement.
        var tail: Int
    }

    /// Compiles the first statement of `sql` after the offset `start`.
    ///
    /// - Throws: SQLite's result code.
    static func compile(
        _ sql: UnsafeRawBufferPointer, from start: Int, on connection: Connection, keep: Bool
    ) throws(ResultCode) -> Compiled {
        // SQLite copies the whole text, so a long script would take time with the square of its size.
        var statements = SQLStatements(sql, from: start)
        let limit = sql.count - start > 32 << 10 ? statements.next()?.end : nil
        let text = UnsafeRawBufferPointer(rebasing: sql[start..<(limit ?? sql.count)])
        guard let address = text.baseAddress?.assumingMemoryBound(to: CChar.self), !text.isEmpty else {
            return Compiled(statement: nil, tail: sql.count)
        }
        guard text.count < Int(Int32.max) else { throw ResultCode(SQLITE_TOOBIG) }
        let authorizer = connection.authorizer
        var handle: OpaquePointer?
        var end: UnsafePointer<CChar>?
        var result = SQLITE_OK
        authorizer.isCompiling = true
        defer { authorizer.isCompiling = false }
        if connection.restoresDump, let table = DumpedVirtualTable(in: sql, from: start) {
            let compiled = try table.definition.withUnsafeBytes { bytes in
                Result { () throws(ResultCode) in try self.compile(bytes, from: 0, on: connection, keep: false) }
            }.get()
            if let statement = compiled.statement, let name = authorizer.findings.createdTable {
                connection.restoredTables.append(name)
                let others = connection.definitions?.own.tables(ofVirtualTable: statement.sql) ?? []
                let existing = try self.texts(DumpedVirtualTable.listing(name, others), on: connection)
                if !existing.isEmpty {
                    let standIn = try self.standIn(statement.traits, on: connection)
                    standIn.dumpedTable = (statement.sql, existing)
                    return Compiled(statement: standIn, tail: table.tail)
                }
            }
            return Compiled(statement: compiled.statement, tail: table.tail)
        }
        connection.beginMemory()
        // A REINDEX cannot be compiled without the definitions that it is about to put into use.
        if connection.definitions?.isActive == true, let tail = SQLText.end(ofOnly: "REINDEX", in: sql, from: start) {
            authorizer.findings = Authorizer.Findings()
            let statement = try self.standIn([.writes, .needsOverlay, .rebuildsIndexes], on: connection)
            return Compiled(statement: statement, tail: tail)
        }
        for limit in NestingLimit.limits(for: text) {
            authorizer.findings = Authorizer.Findings()
            authorizer.rejection = nil
            authorizer.needsOverlay = false
            authorizer.remainingSelects = limit.selects
            connection.maximumExpressionDepth = limit.expressionDepth
            result = connection.compiling {
                sqlite3_prepare_v3(
                    connection.handle, address, Int32(text.count), keep ? UInt32(SQLITE_PREPARE_PERSISTENT) : 0,
                    &handle, &end)
            }
            if authorizer.remainingSelects >= 0 { break }
        }
        connection.maximumExpressionDepth = NestingLimit.maximumExpressionDepth
        guard result == SQLITE_OK else {
            // If the authorizer rejects a function, SQLite returns only SQLITE_ERROR.
            throw ResultCode(authorizer.rejection == nil ? result : SQLITE_AUTH)
        }
        let tail = start + (end.map { $0 - address } ?? text.count)
        guard var handle else { return Compiled(statement: nil, tail: tail) }
        if let table = authorizer.findings.alteredTable { authorizer.changedTables.insert(table, alteredBy: text) }
        if authorizer.findings.defersReindex, sqlite3_stmt_isexplain(handle) == 0 {
            sqlite3_finalize(handle)
            let statement = try self.standIn([.writes, .needsOverlay, .defersReindex], on: connection)
            return Compiled(statement: statement, tail: tail)
        }
        // This setting has now taken effect, and no program depends on it. To run it would only make SQLite compile all
        // statements of the connection again, for each read-only transaction. SQLite ignores an unknown PRAGMA.
        if authorizer.findings.pragmaIsSetting, authorizer.findings.pragma?.lowercased() == "query_only",
            SQLText.begins(text, with: "PRAGMA")
        {
            authorizer.findings.replacement = "PRAGMA dqlite_nothing"
        }
        if let replacement = authorizer.findings.replacement, sqlite3_stmt_isexplain(handle) == 0 {
            sqlite3_finalize(handle)
            handle = try self.compile(replacement, on: connection)
        }
        if let table = authorizer.findings.createdTable,
            connection.restoredTables.contains(where: { table.hasPrefix($0 + "_") }),
            let emptying = try? self.compile(DumpedVirtualTable.emptying(table), on: connection)
        {
            sqlite3_finalize(handle)
            let statement = Statement(handle: emptying, traits: [.writes, .needsOverlay, .changesRows])
            return Compiled(statement: statement, tail: tail)
        }
        var traits = self.traits(of: handle, text: text, findings: authorizer.findings)
        // CREATE … IF NOT EXISTS and DROP … IF EXISTS often change nothing. In that case, they must not wait for other
        // writers.
        if traits.isSuperset(of: [.writes, .isDefinition]),
            case let text = String(decoding: sql[SQLText.firstToken(in: sql, from: start)..<tail], as: UTF8.self),
            Bytecode.locksDatabase(text, on: connection) == false
        {
            if traits.contains(.changesTemporary) { traits.insert(.isTemporary) } else { traits.remove(.writes) }
        }
        #if PlantedDefects
            if connection.defects.contains(.keepsProofAfterRestart),
                traits == [.readsPragma, .needsOverlay, .readsSession]
            {
                traits = .readsPragma
            }
            if connection.defects.contains(.trustsReadOnly), sqlite3_stmt_readonly(handle) != 0 {
                let statement = Statement(handle: handle, traits: traits.subtracting(.needsOverlay))
                return Compiled(statement: statement, tail: tail)
            }
        #endif
        let statement = Statement(handle: handle, traits: traits)
        statement.patternCount = authorizer.findings.patternCount
        statement.indexedTable = authorizer.findings.indexedTable
        return Compiled(statement: statement, tail: tail)
    }

    /// Returns a statement that does nothing, because the engine does its work before the first step.
    private static func standIn(_ traits: Traits, on connection: Connection) throws(ResultCode) -> Statement {
        Statement(handle: try self.compile("REINDEX main.sqlite_master", on: connection), traits: traits)
    }

    /// Compiles SQL of the engine that runs instead of a client's statement.
    private static func compile(_ sql: String, on connection: Connection) throws(ResultCode) -> OpaquePointer {
        connection.authorizer.isOff = true
        defer { connection.authorizer.isOff = false }
        var handle: OpaquePointer?
        let result = connection.charged { sqlite3_prepare_v2(connection.handle, sql, -1, &handle, nil) }
        guard let handle else { throw ResultCode(result) }
        return handle
    }

    /// Runs a query of the engine, and returns the values of its first column.
    private static func texts(_ sql: String, on connection: Connection) throws(ResultCode) -> [String] {
        do { return try connection.texts(of: sql).map { $0[0] } } catch {
            throw ResultCode(Int32(clamping: error.code))
        }
    }

    private static func traits(
        of handle: OpaquePointer, text: UnsafeRawBufferPointer, findings: Authorizer.Findings
    ) -> Traits {
        // EXPLAIN only describes a statement, but `sqlite3_stmt_readonly` returns the value for that statement.
        let readsSession: Traits = [.needsOverlay, .readsSession]
        if sqlite3_stmt_isexplain(handle) != 0 { return [.isExplain, findings.needsConnection ? readsSession : []] }
        // Virtual tables use PRAGMAs while other statements are compiled, so check the text too.
        if findings.pragma != nil, SQLText.begins(text, with: "PRAGMA") {
            if findings.pragma?.lowercased() == "data_version", !findings.pragmaIsOfDatabase, !findings.pragmaWrites {
                return [.isPragma, readsSession, .readsDataVersion]
            }
            if let isOn = findings.keysOfTransaction { return [.isPragma, isOn ? .turnsKeysOn : .turnsKeysOff] }
            // SQLite reports some PRAGMAs as writing although they only read (journal_mode), and others as reading
            // although they write (optimize).
            let place: Traits = findings.pragmaWrites || findings.pragmaIsSetting ? .needsOverlay : readsSession
            return [.isPragma, findings.pragmaWrites ? .writes : [], findings.pragmaIsOfDatabase ? [] : place]
        }
        var traits: Traits = sqlite3_stmt_readonly(handle) == 0 ? .writes : []
        // SQLite reports REINDEX as read-only if there are no indexes, but may recompile it after an index was created.
        if SQLText.begins(text, with: "REINDEX") { traits.formUnion([.writes, .isReindex]) }
        if SQLText.begins(text, with: "VACUUM") { traits.insert(.isVacuum) }
        if Self.definitionKeywords.contains(where: { SQLText.begins(text, with: $0) }) { traits.insert(.isDefinition) }
        // The authorizer sees nothing of a DROP TABLE IF EXISTS whose table is newer than the connection's schema.
        if traits.contains(.isDefinition), SQLText.begins(text, with: "DROP") {
            let kind: SQLToken? = SQLTokens(text, from: SQLText.firstToken(in: text)).dropFirst().first { _ in true }
            if kind?.isWord("TABLE", in: text) == true { traits.insert(.dropsTable) }
        }
        if findings.changesTemporary, !findings.changesDatabase { traits.insert(.isTemporary) }
        if traits.contains(.writes), Self.rowKeywords.contains(where: { SQLText.begins(text, with: $0) }) {
            traits.insert(.changesRows)
        }
        let readsChanges = findings.readsChanges || findings.readsChangesInside && !findings.hasWritingTrigger
        if readsChanges, !traits.contains(.isDefinition) { traits.insert(.readsChanges) }
        if findings.readsPragma { traits.insert(.readsPragma) }
        if findings.readsDataVersion { traits.insert(.readsDataVersion) }
        // A definition raises the version of the schema itself.
        if findings.changesStatistics, !traits.contains(.isDefinition) { traits.insert(.changesStatistics) }
        if findings.isTransactionControl { traits.insert(.isTransactionControl) }
        if findings.isSavepoint { traits.insert(.isSavepoint) }
        if findings.mayCommit { traits.insert(.mayCommit) }
        if findings.changesTemporary { traits.insert(.changesTemporary) }
        if !traits.isDisjoint(with: [.writes, .isTransactionControl, .isVacuum, .changesTemporary])
            || !Self.readKeywords.contains(where: { SQLText.begins(text, with: $0) })
        {
            traits.insert(.needsOverlay)
        } else if findings.needsConnection {
            traits.formUnion(readsSession)
        }
        return traits
    }

    /// The keywords with which read-only statements begin. Other statements may change nothing now, but change the
    /// database in a later run (DROP … IF EXISTS).
    private static let readKeywords: [StaticString] = ["SELECT", "VALUES", "WITH"]
    private static let definitionKeywords: [StaticString] = ["CREATE", "DROP", "ALTER"]
    private static let rowKeywords: [StaticString] = ["INSERT", "UPDATE", "DELETE", "REPLACE", "WITH"]

    /// The SQL of the statement.
    var sql: String { sqlite3_sql(self.handle).map { String(cString: $0) } ?? "" }

    /// The size of the compiled statement in bytes, including its SQL.
    private(set) lazy var memory = Int(sqlite3_stmt_status(self.handle, SQLITE_STMTSTATUS_MEMUSED, 0))

    /// An estimate of the number of instructions in the program. Literals do not count, although the SQL, the program,
    /// and the name of a column can each contain a copy.
    private(set) lazy var size: Int = {
        let text = sqlite3_sql(self.handle).map { strlen($0) } ?? 0
        return max(1, (self.memory - 3 * text) / 64)
    }()

    /// Runs one step, and returns SQLITE_ROW, SQLITE_DONE, or an error code.
    func step() -> Int32 { sqlite3_step(self.handle) }

    /// Resets the statement for the next run, and clears its parameters, because their memory may be freed.
    ///
    /// - Returns: The extended code with which the last step has failed, or SQLITE_OK.
    @discardableResult
    func reset() -> Int32 {
        let hasFailed = sqlite3_reset(self.handle) != SQLITE_OK
        let code = hasFailed ? sqlite3_extended_errcode(sqlite3_db_handle(self.handle)) : SQLITE_OK
        if self.parameterCount > 0 { sqlite3_clear_bindings(self.handle) }
        self.forgetDates()
        return code
    }

    private func forgetDates() { if !self.boundDates.isEmpty { self.boundDates.removeAll(keepingCapacity: true) } }

    /// Binds parameters from the cursor, without copying text and BLOBs. Parameters without a value stay NULL.
    ///
    /// - Returns: The number of parameters that were bound.
    func bind(_ parameters: inout ParameterCursor, available: Int) throws(BindError) -> Int {
        let count = min(self.parameterCount, available)
        self.forgetDates()
        for index in 0..<count {
            let value: ValueView?
            do { value = try parameters.next() } catch { throw .wire(error) }
            if case .unixTime? = value { throw .unixTime(index + 1) }
            let result = self.bind(value ?? .null, at: index + 1, destructor: nil)
            guard result == SQLITE_OK else { throw .result(ResultCode(result)) }
        }
        return count
    }

    /// Binds a copy of a value to the parameter at a position, counted from 1. Returns `false` if this fails.
    func bind(copyOf value: ValueView, at position: Int) -> Bool {
        // SQLite defines SQLITE_TRANSIENT, which makes it copy the value, as a cast of this number.
        let copies = unsafeBitCast(-1, to: sqlite3_destructor_type.self)
        return self.bind(value, at: position, destructor: copies) == SQLITE_OK
    }

    /// Binds a value to the parameter at a position, counted from 1, and returns SQLite's result code.
    ///
    /// - Parameter destructor: What SQLite does with the memory of text and BLOBs. If it is `nil`, the memory must stay
    ///   valid until the next ``reset()``.
    private func bind(_ value: ValueView, at position: Int, destructor: sqlite3_destructor_type?) -> Int32 {
        if case .iso8601 = value { self.boundDates.append(position) }
        let position = Int32(truncatingIfNeeded: position)
        return switch value {
        case .null: sqlite3_bind_null(self.handle, position)
        case .integer(let value): sqlite3_bind_int64(self.handle, position, value)
        case .real(let value): sqlite3_bind_double(self.handle, position, value)
        case .boolean(let value): sqlite3_bind_int64(self.handle, position, value ? 1 : 0)
        case .text(let bytes), .iso8601(let bytes):
            sqlite3_bind_text64(
                self.handle, position, Self.address(bytes).assumingMemoryBound(to: CChar.self), UInt64(bytes.count),
                destructor, UInt8(SQLITE_UTF8))
        case .blob(let bytes):
            sqlite3_bind_blob64(self.handle, position, Self.address(bytes), UInt64(bytes.count), destructor)
        case .unixTime: SQLITE_MISUSE
        }
    }

    /// Returns an address even for an empty string or BLOB, because SQLite would bind NULL if the address were missing.
    static func address(_ bytes: UnsafeRawBufferPointer) -> UnsafeRawPointer {
        bytes.baseAddress ?? UnsafeRawPointer(bitPattern: 8)!
    }

    /// Why parameters could not be bound.
    enum BindError: Error {
        case wire(WireError)
        case result(ResultCode)
        /// The parameter at this position, counted from 1, has a type that is valid only in results.
        case unixTime(Int)
    }

    /// Reads the columns of the result again. Call this after the first step, because another connection may have
    /// changed the table since the statement was compiled.
    ///
    /// - Returns: `true` if the number of columns is the same as in the last run.
    func refreshColumns(withTypes: Bool) -> Bool {
        let count = Int(sqlite3_column_count(self.handle))
        let isSame = count == self.columnCount
        self.columnCount = count
        self.hasColumnTypes = withTypes
        guard withTypes else { return isSame }
        let compilations = self.recompilations
        if compilations != self.compilations {
            self.compilations = compilations
            self.columnTypes.removeAll(keepingCapacity: true)
            for column in 0..<count {
                self.columnTypes.append(ColumnType(declaration: sqlite3_column_decltype(self.handle, Int32(column))))
            }
        }
        return isSame
    }

    /// Returns the object that `make` creates from the names of the columns. Calls `make` again only after SQLite has
    /// recompiled the statement.
    func columns(_ make: ([String]) -> AnyObject) -> AnyObject {
        let compilations = self.recompilations
        if let columns, columns.compilations == compilations { return columns.object }
        let object = make((0..<self.columnCount).map { String(decoding: self.columnName($0), as: UTF8.self) })
        self.columns = (object, compilations)
        return object
    }

    /// Returns `false` for some runs after one whose result was too large for ``ImmediateRead``.
    func hasSmallResult() -> Bool {
        if self.largeRuns == 0 { return true }
        self.largeRuns -= 1
        return false
    }

    /// Records that the result was too large for ``ImmediateRead``.
    func hadLargeResult() { self.largeRuns = 16 }

    func columnType(_ column: Int) -> ColumnType { self.hasColumnTypes ? self.columnTypes[column] : .plain }

    /// Returns the name of a column. The bytes belong to SQLite and are valid until the statement is recompiled or
    /// finalized.
    func columnName(_ column: Int) -> UnsafeRawBufferPointer {
        // SQLite returns no name if it runs out of memory.
        guard let name = sqlite3_column_name(self.handle, Int32(column)) else {
            return UnsafeRawBufferPointer(start: nil, count: 0)
        }
        return UnsafeRawBufferPointer(start: name, count: strlen(name))
    }

    /// The value of a column in the current row.
    ///
    /// Functions like `sqlite3_value_text` read it faster than functions like `sqlite3_column_text`, which find the
    /// column in each call. They need no lock, because only one thread uses the connection.
    func value(_ column: Int) -> OpaquePointer? {
        sqlite3_column_value(self.handle, Int32(truncatingIfNeeded: column))
    }

    /// Returns ``measuredValues``, with room for each column.
    func roomForValues() -> UnsafeMutableBufferPointer<OpaquePointer?> {
        if self.measuredValues.count < self.columnCount {
            self.measuredValues.deallocate()
            self.measuredValues = .allocate(capacity: self.columnCount)
        }
        return self.measuredValues
    }

    /// Returns the bytes of a TEXT value, or `nil` if SQLite runs out of memory while it converts the value to UTF-8.
    static func text(_ value: OpaquePointer?) -> UnsafeRawBufferPointer? {
        guard let text = sqlite3_value_text(value) else { return nil }
        return UnsafeRawBufferPointer(start: text, count: Int(sqlite3_value_bytes(value)))
    }

    /// Returns the bytes of a BLOB, or `nil` if SQLite runs out of memory while it expands the result of `zeroblob()`.
    static func blob(_ value: OpaquePointer?) -> UnsafeRawBufferPointer? {
        let blob = sqlite3_value_blob(value)
        let count = Int(sqlite3_value_bytes(value))
        // SQLite returns no address for an empty BLOB.
        guard count == 0 || blob != nil else { return nil }
        return UnsafeRawBufferPointer(start: blob, count: count)
    }
}

internal import CDqliteSQLite
internal import DqliteProtocol
internal import DqliteRaft

/// Keeps the functions, collations, and modules of a connection in line with its database (rule 67).
///
/// The database's *record* lists the version of each such definition that its schema uses. If this node has another
/// version, the connection lacks that name, so statements fail instead of damaging an index. When a transaction changes
/// the schema, this object updates the record.
///
/// Only the thread that uses the connection may use this object.
final class ConnectionDefinitions {
    /// The definitions that the schema names.
    private struct Uses {
        var all: Set<DefinitionKey> = []
        /// Those of tables and indexes, whose content can depend on them.
        var stored: Set<DefinitionKey> = []
        var virtualTables: [SchemaText] = []
    }

    /// The versions of this node's definitions that a REINDEX in the open transaction has put into use.
    private struct Adoption {
        var keys: Set<DefinitionKey>
        /// The work that `PRAGMA defer_reindex` has left for a later REINDEX, or `nil` if there is none. Until that
        /// REINDEX has checked the data, the collations compare bytes.
        var deferral: Reindex.Deferral?
        /// The version that the schema got. With a lower one, SQLite has rolled back the adoption.
        var schemaVersion: Int32

        var isDeferred: Bool { self.deferral != nil }
    }

    /// The definitions of the node.
    let own: Definitions
    private let ledger: DefinitionLedger
    /// The generation of the connection's overlay, or `nil` for the committed view.
    private let overlay: UInt64?
    let nodeName: String
    /// The names that the connection lacks, or `nil` if it has not received any definitions yet.
    private(set) var removed: Set<DefinitionKey>?
    /// The names for which the connection has lost SQLite's own definitions.
    private(set) var hidden: Set<DefinitionKey> = []
    /// The names whose REINDEX is deferred, or `nil` if the connection is not set up for that.
    private var deferred: Set<DefinitionKey>?
    /// One adoption for each REINDEX or `PRAGMA defer_reindex` of the open transaction. The last one is in effect, and
    /// a rollback to a savepoint returns to an earlier one.
    private var adoptions: [Adoption] = []
    /// The ledger's ``DefinitionLedger/changeCount`` before the last update.
    private var changeCount: UInt64?
    /// Whether the next commit may change the schema.
    private var changesSchema = false
    /// Whether the schema used none of the node's definitions at the last update.
    private var isUnused = false
    #if PlantedDefects
        private let defects: EngineDefects
    #endif

    init(of database: Database, _ view: Connection.View) {
        let configuration = database.parts.configuration
        self.own = configuration.definitions
        self.ledger = database.definitions
        self.overlay = view == .overlay ? database.generation : nil
        self.nodeName = configuration.nodeName
        #if PlantedDefects
            self.defects = configuration.defects
        #endif
    }

    var records: [DefinitionRecord] {
        self.overlay.map { [self.ledger.record(ofOverlay: $0)] } ?? self.ledger.committed
    }

    private var record: DefinitionRecord {
        self.overlay.map { self.ledger.record(ofOverlay: $0) } ?? self.ledger.applied
    }

    private func conflicts(with records: [DefinitionRecord]) -> Set<DefinitionKey> {
        #if PlantedDefects
            if self.defects.contains(.usesAnyVersion) { return [] }
        #endif
        return records.reduce([]) { $0.union(self.own.conflicts(with: $1)) }
    }

    // MARK: Updates

    /// Whether any name can mean something else than SQLite's own definition.
    var isActive: Bool { !self.own.isEmpty || self.ledger.hasHadRecord }

    /// Whether the connection needs ``update(_:beforeReindex:)``.
    var isOutdated: Bool { self.isActive && self.changeCount != self.ledger.changeCount }

    /// Whether the connection should be replaced, because it has hidden a built-in definition of SQLite that the
    /// database now uses again.
    var isSpent: Bool { !self.hidden.isEmpty && !self.hidden.isSubset(of: self.conflicts(with: self.records)) }

    /// Whether a write cannot run the application's code, even if SQLite compiles it again for a new index.
    var allowsBriefWrites: Bool { !self.isActive || (self.isUnused && !self.changesSchema && !self.isOutdated) }

    /// Whether SQLite may take the schema for malformed, until the connection has the right definitions.
    var mayMisreadSchema: Bool {
        !self.own.replacements.isEmpty
            || self.records.contains { $0.versions.keys.contains { Definitions.ofSQLite[$0] != nil } }
    }

    /// Adds and removes definitions. If a snapshot is open, it only removes some, because the snapshot could be older
    /// than the record, and the changes of its transaction could be rolled back.
    ///
    /// - Parameter beforeReindex: Whether to keep SQLite's own definitions that a REINDEX is about to need. The
    ///   connection then stays outdated.
    func update(_ connection: Connection, beforeReindex: Bool = false) throws(EngineError) {
        let adopted = self.adoptions.last?.keys ?? []
        let kept = connection.hasSnapshot ? (self.removed ?? []).subtracting(adopted) : []
        let changeCount = self.ledger.changeCount
        let records = self.records
        var conflicts = self.conflicts(with: records).subtracting(adopted)
        let hiding = conflicts.filter { Definitions.ofSQLite[$0] != nil && !(beforeReindex && self.canAdopt($0)) }
        // SQLite cannot read a schema that calls a function with another number of arguments.
        if let removed = self.removed { try self.setRemoved(removed.union(conflicts), hiding: hiding, on: connection) }
        let uses = try connection.readingSchema(leniently: self.mayMisreadSchema) { () throws(EngineError) in
            try self.uses(on: connection)
        }
        // The schema may be newer than the records that were read before it.
        var known = adopted.union(self.overlay.map { self.ledger.introduced(onOverlay: $0) } ?? [])
        for record in records + self.records { known.formUnion(record.versions.keys) }
        // The record does not list the other names of the schema. They mean SQLite's own definitions, or came with a
        // file from before the cluster kept records. Either way, this node's own versions must not be used for them.
        let others = uses.stored.union(uses.all.intersection(self.own.replacements)).subtracting(known)
        conflicts.formUnion(others.intersection(self.own.record.versions.keys))
        for table in uses.virtualTables {
            if let module = try self.own.marks.markedModule(of: table, in: self.own) { conflicts.insert(module) }
        }
        try self.setRemoved(conflicts.union(kept), hiding: hiding, on: connection)
        self.isUnused = !uses.all.contains { self.own.record.versions[$0] != nil }
        self.changeCount = kept.isSubset(of: conflicts) && !beforeReindex ? changeCount : nil
    }

    private func setRemoved(
        _ keys: Set<DefinitionKey>, hiding: Set<DefinitionKey>, on connection: Connection
    ) throws(EngineError) {
        let deferred = self.adoptions.last.flatMap { $0.isDeferred ? $0.keys : nil }
        guard keys != self.removed || deferred != self.deferred || !hiding.isSubset(of: self.hidden) else { return }
        // If this fails, the next update begins again.
        let earlier = self.removed.take()
        self.changeCount = nil
        self.hidden.formUnion(hiding)
        defer { connection.installHandlers() }
        try connection.charged { () throws(EngineError) in
            if earlier?.isSubset(of: keys) != true || deferred != self.deferred {
                try self.own.register(on: connection.handle, progress: connection.progress)
            }
            if deferred != nil || self.deferred != nil {
                self.deferred = deferred ?? []
                try BorrowedCollation.offer(deferred != nil, from: self.own, on: connection.handle)
                self.deferred = deferred
            }
            for key in deferred ?? [] where key.kind == .collation {
                try Definitions.check(Definition.bytewise(key.name).register(on: connection.handle), "register", key)
            }
            try self.own.remove(keys, from: connection.handle)
            try Definitions.hide(hiding, on: connection.handle)
        }
        let missing = keys.union(self.hidden.filter { self.own.record.versions[$0] == nil })
        connection.authorizer.missingFunctions = missing.filter {
            $0.kind == .function && Definitions.ofSQLite[$0] != nil
        }.map(\.name)
        // SQLite keeps virtual tables connected, and remembers the indexes that it could not use.
        if earlier != nil || self.own.hasModules { try connection.execute("PRAGMA writable_schema = RESET") }
        self.removed = keys
    }

    private func uses(on connection: Connection) throws(EngineError) -> Uses {
        var uses = Uses()
        let objects = "SELECT sql, type IN ('table', 'index') FROM main.sqlite_schema WHERE sql NOT NULL"
        for row in try connection.texts(of: objects) {
            let text = SchemaText(row[0])
            let keys = text.definitions
            uses.all.formUnion(keys)
            if row[1] == "1" { uses.stored.formUnion(keys) }
            if text.virtualTable != nil { uses.virtualTables.append(text) }
        }
        return uses
    }

    /// Throws an error if an entry with other versions was applied between the last update and a read.
    func checkNewSnapshot() throws(EngineError) {
        guard self.isOutdated, let key = self.conflicts(with: self.records).subtracting(self.removed ?? []).min() else {
            return
        }
        throw EngineError(
            code: FailureCode.busy,
            message: "the database has just begun to use another version of \(key) than \(self.nodeName); try again")
    }

    // MARK: Changes of the schema

    /// Call this before a statement that changes the schema of the database.
    func willChangeSchema(with sql: String) {
        self.changesSchema = true
        guard !self.own.isEmpty, let overlay = self.overlay else { return }
        let keys = SchemaText(sql).definitions.intersection(self.own.record.versions.keys)
        self.ledger.introduce(keys.subtracting(self.removed ?? keys), onOverlay: overlay)
    }

    /// Throws an error if a statement creates a virtual table that clients may not use.
    func checkModule(in sql: String) throws(EngineError) {
        guard self.own.hasModules, let module = try self.own.marks.markedModule(of: SchemaText(sql), in: self.own)
        else { return }
        throw EngineError(code: FailureCode.error, message: "cannot use \(module); \(ModuleMarks.reason)")
    }

    /// Updates the record if the transaction that was just committed has changed the schema.
    func committed(on connection: Connection) {
        let hasRebuiltAll = self.hasRebuiltIndexes
        let adoption = exchange(&self.adoptions, with: []).last
        // The SQL that the functions of an extension run is seen only by the authorizer.
        let hasChanged = exchange(&connection.authorizer.hasSeenDefinition, with: false) && !self.own.isEmpty
        if hasChanged { connection.indexes?.mayAddIndex = true }
        let changesSchema = exchange(&self.changesSchema, with: false) || hasChanged
        let hasIndexes = connection.indexes?.committed(
            on: connection, changesSchema: changesSchema, hasRebuiltAll: hasRebuiltAll)
        guard changesSchema, let overlay = self.overlay else { return }
        let (earlier, own) = (self.record, self.own.record.versions)
        guard !self.own.isEmpty || !earlier.versions.isEmpty else {
            if hasIndexes == true { self.ledger.commit(earlier, onOverlay: overlay) }
            return
        }
        // If the schema cannot be read because the request was interrupted, record every name that it may use. The next
        // change of the schema corrects that.
        let keys =
            (try? self.uses(on: connection).all)
            ?? Set(own.keys).subtracting(self.own.replacements).union(earlier.versions.keys)
            .union(self.ledger.introduced(onOverlay: overlay)).union(adoption?.keys ?? [])
        var record = DefinitionRecord()
        for key in keys {
            if adoption?.keys.contains(key) == true {
                record.versions[key] = own[key]
            } else {
                record.versions[key] = earlier.versions[key] ?? (self.removed?.contains(key) == false ? own[key] : nil)
            }
        }
        self.ledger.commit(record, onOverlay: overlay)
    }

    /// Sets the record for the import that was just committed.
    func replaceRecord(with record: DefinitionRecord) {
        self.changesSchema = false
        guard let overlay = self.overlay else { return }
        self.ledger.indexes.commitImport(record.indexes, onOverlay: overlay)
        self.ledger.commit(record, onOverlay: overlay)
    }

    // MARK: Other versions

    /// Returns `true` if a REINDEX can give a name the meaning that it has on this node.
    func canAdopt(_ key: DefinitionKey) -> Bool {
        let recorded = self.record.versions[key]
        guard self.own.record.versions[key] != nil else {
            return recorded == DefinitionRecord.unknown && Definitions.ofSQLite[key] != nil
                && !self.hidden.contains(key) && !self.own.withheld.contains(key)
        }
        // REINDEX does not rebuild virtual tables.
        let isStored = key.kind == .module && recorded ?? DefinitionRecord.unknown != DefinitionRecord.unknown
        return !isStored && self.own.marks[key] != true
    }

    /// Runs REINDEX, or `PRAGMA defer_reindex`. Both put the versions of this node into use.
    func reindex(on connection: Connection, isDeferred: Bool) throws(EngineError) {
        let (wasInAutocommit, earlier) = (connection.isInAutocommit, self.adoptions.last)
        guard !isDeferred || !wasInAutocommit else {
            throw EngineError(code: FailureCode.error, message: "PRAGMA defer_reindex needs a transaction")
        }
        let new = (self.removed ?? []).filter(self.canAdopt)
        // A migration with the PRAGMA also runs in new databases, whose versions do not change.
        guard !new.isEmpty || earlier?.isDeferred == true || isDeferred && self.isActive else {
            return isDeferred ? () : try connection.execute("REINDEX")
        }
        let savepoint = "\"dqlite reindex\""
        try connection.execute("SAVEPOINT \(savepoint)")
        do throws(EngineError) {
            let keys = new.union(earlier?.keys ?? [])
            // This changes a page even if there is no index, so that a commit group exists to carry the new record.
            try connection.raiseSchemaVersion()
            let deferral = isDeferred ? Reindex.Deferral() : nil
            self.adoptions.append(
                Adoption(keys: keys, deferral: deferral, schemaVersion: try connection.schemaVersion()))
            self.changesSchema = true
            try self.update(connection)
            let reindex = try Reindex(on: connection, for: keys, of: self.own.record)
            if isDeferred {
                self.adoptions[self.adoptions.count - 1].deferral = try reindex.rebuildLoosely(after: earlier?.deferral)
            } else {
                try reindex.rebuildAndProve(after: earlier?.deferral)
            }
            try connection.execute("RELEASE \(savepoint)")
        } catch {
            let undo = "ROLLBACK TO \(savepoint); RELEASE \(savepoint)"
            if wasInAutocommit || connection.isInAutocommit || (try? connection.execute(undo)) == nil {
                connection.rollBack()
            }
            throw error
        }
        if wasInAutocommit { self.committed(on: connection) }
    }

    var isAdopting: Bool { !self.adoptions.isEmpty }

    /// Whether the open transaction has built all indexes again for other versions.
    var hasRebuiltIndexes: Bool { self.adoptions.last?.keys.isEmpty == false }

    /// Gives up the versions whose indexes SQLite has rolled back. Call this before each statement.
    func followRollback(on connection: Connection) throws(EngineError) {
        let version = connection.isInAutocommit ? nil : try connection.schemaVersion()
        let remaining = self.adoptions.filter { adoption in version.map { $0 &- adoption.schemaVersion >= 0 } ?? false }
        guard remaining.count < self.adoptions.count else { return }
        self.adoptions = remaining
        self.changeCount = nil
        try self.update(connection)
    }

    /// Throws an error if the transaction uses new versions, and no REINDEX has checked the data against them yet.
    func checkCommit() throws(EngineError) {
        guard self.adoptions.last?.isDeferred == true else { return }
        throw EngineError(code: FailureCode.error, message: "after PRAGMA defer_reindex, run REINDEX before you commit")
    }
}

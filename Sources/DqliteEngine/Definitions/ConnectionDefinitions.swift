internal import CSQLite
internal import DqliteProtocol

/// Gives a connection only those definitions of its node with which the indexes of the database were built, and keeps
/// the record of the database up to date (rule 67).
///
/// Only the thread that uses the connection may use this object.
final class ConnectionDefinitions {
    /// The definitions that the schema names.
    private struct Uses {
        var all: Set<DefinitionKey> = []
        /// Those of tables and indexes, whose content can depend on them.
        var stored: Set<DefinitionKey> = []
    }

    /// The definitions of the node.
    let own: Definitions
    private let ledger: DefinitionLedger
    /// The generation of the connection's overlay, or `nil` for the committed view.
    private let overlay: UInt64?
    private let nodeName: String
    private let recordsDefinitions: @Sendable () -> Bool
    /// The definitions of the node that the connection lacks, or `nil` if it has not received any yet.
    private var removed: Set<DefinitionKey>?
    /// The ledger's ``DefinitionLedger/changeCount`` before the last update.
    private var changeCount: UInt64?
    /// Whether the next commit may change the schema.
    private var changesSchema = false
    /// Whether the schema used none of the node's definitions at the last update.
    private var isUnused = false

    init(of database: Database, _ view: Connection.View) {
        let configuration = database.parts.configuration
        (self.own, self.ledger) = (configuration.definitions, database.definitions)
        self.overlay = view == .overlay ? database.generation : nil
        (self.nodeName, self.recordsDefinitions) = (configuration.nodeName, configuration.recordsDefinitions)
    }

    private var records: [DefinitionRecord] {
        self.overlay.map { [self.ledger.record(ofOverlay: $0)] } ?? self.ledger.committed
    }

    private var record: DefinitionRecord {
        self.overlay.map { self.ledger.record(ofOverlay: $0) } ?? self.ledger.applied
    }

    private func conflicts(with records: [DefinitionRecord]) -> Set<DefinitionKey> {
        records.reduce([]) { $0.union($1.conflicts(with: self.own.record)) }
    }

    // MARK: Updates

    /// Whether the connection needs ``update(_:)``.
    var isOutdated: Bool { !self.own.isEmpty && self.changeCount != self.ledger.changeCount }

    /// Whether a write cannot run the application's code, even if SQLite compiles it again for a new index.
    var allowsBriefWrites: Bool { self.own.isEmpty || (self.isUnused && !self.changesSchema && !self.isOutdated) }

    /// Adds and removes definitions. If a snapshot is open, it only removes some, because the snapshot could be older
    /// than the record, and the changes of its transaction could be rolled back.
    func update(_ connection: Connection) throws(EngineError) {
        let kept = connection.hasSnapshot ? self.removed ?? [] : []
        let changeCount = self.ledger.changeCount
        let records = self.records
        var conflicts = self.conflicts(with: records)
        // SQLite cannot read a schema that calls a function with another number of arguments.
        if let removed = self.removed { try self.setRemoved(removed.union(conflicts), on: connection) }
        let uses = try self.uses(on: connection)
        // The schema may be newer than the records that were read before it.
        var known = self.overlay.map { self.ledger.introduced(onOverlay: $0) } ?? []
        for record in records + self.records { known.formUnion(record.versions.keys) }
        // The others came with a file from before the cluster kept records, so nothing is known about their indexes.
        conflicts.formUnion(uses.stored.subtracting(known).intersection(self.own.record.versions.keys))
        try self.setRemoved(conflicts.union(kept), on: connection)
        self.isUnused = !uses.all.contains { self.own.record.versions[$0] != nil }
        if kept.isSubset(of: conflicts) { self.changeCount = changeCount }
    }

    private func setRemoved(_ keys: Set<DefinitionKey>, on connection: Connection) throws(EngineError) {
        guard keys != self.removed else { return }
        // If this fails, the next update begins again.
        let earlier = self.removed.take()
        self.changeCount = nil
        connection.authorizer.isOff = true
        defer { connection.authorizer.isOff = false }
        try connection.charged { () throws(EngineError) in
            if earlier?.isSubset(of: keys) != true {
                try self.own.register(on: connection.handle, progress: connection.progress)
            }
            try self.own.remove(keys, from: connection.handle)
        }
        // SQLite keeps virtual tables connected, and remembers the indexes that it could not use.
        if earlier != nil || self.own.hasModules { try connection.execute("PRAGMA writable_schema = RESET") }
        self.removed = keys
    }

    private func uses(on connection: Connection) throws(EngineError) -> Uses {
        var uses = Uses()
        do throws(ResultCode) {
            try connection.forEachRow(of: "SELECT sql, type IN ('table', 'index') FROM main.sqlite_schema") { row in
                guard let sql = sqlite3_column_text(row, 0) else { return }
                let keys = SchemaText(String(cString: sql)).definitions
                uses.all.formUnion(keys)
                if sqlite3_column_int(row, 1) != 0 { uses.stored.formUnion(keys) }
            }
        } catch {
            throw EngineError(code: UInt64(error.value), quoting: "cannot read the schema: \(connection.message)")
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

    /// Call this before a statement that changes the schema.
    func willChangeSchema(with sql: String) throws(EngineError) {
        self.changesSchema = true
        guard !self.own.isEmpty, let overlay = self.overlay else { return }
        let keys = SchemaText(sql).definitions.intersection(self.own.record.versions.keys)
        guard let key = keys.min(), !self.recordsDefinitions() else {
            return self.ledger.introduce(keys.subtracting(self.removed ?? keys), onOverlay: overlay)
        }
        throw EngineError(
            code: FailureCode.error,
            message: "the schema cannot use \(key) yet; raise the version of the cluster first (docs/upgrading.md)")
    }

    /// Updates the record if the transaction that was just committed has changed the schema.
    func committed(on connection: Connection) {
        guard exchange(&self.changesSchema, with: false) else { return }
        let earlier = self.record
        guard !self.own.isEmpty || !earlier.versions.isEmpty else { return }
        var record = DefinitionRecord()
        // If the request was interrupted, record too much. The next change of the schema corrects that.
        let keys =
            (try? self.uses(on: connection).all) ?? Set(earlier.versions.keys).union(self.own.record.versions.keys)
        for key in keys {
            let isInUse = self.removed?.contains(key) == false
            record.versions[key] = earlier.versions[key] ?? (isInUse ? self.own.record.versions[key] : nil)
        }
        self.replaceRecord(with: record)
    }

    /// Sets the record for the transaction that was just committed.
    func replaceRecord(with record: DefinitionRecord) {
        self.changesSchema = false
        guard let overlay = self.overlay else { return }
        self.ledger.commit(self.recordsDefinitions() ? record : self.record, onOverlay: overlay)
    }

    /// Runs REINDEX. Outside of a transaction, it uses the versions of this node, and records them.
    func rebuildIndexes(on connection: Connection) throws(EngineError) {
        var record = self.record
        let removed = self.removed ?? []
        // REINDEX does not rebuild virtual tables.
        let adopted = removed.filter {
            $0.kind != .module || record.versions[$0] ?? DefinitionRecord.unknown == DefinitionRecord.unknown
        }
        guard !adopted.isEmpty, connection.isInAutocommit, self.recordsDefinitions() else {
            return try connection.execute("REINDEX")
        }
        var userVersion: Int32 = 0
        do throws(ResultCode) {
            try connection.forEachRow(of: "PRAGMA main.user_version") { userVersion = sqlite3_column_int($0, 0) }
        } catch {
            throw EngineError(code: UInt64(error.value), quoting: connection.message)
        }
        // The connection is outdated from here on, so the next statement removes the definitions again after a failure.
        try self.setRemoved(removed.subtracting(adopted), on: connection)
        try self.checkStoredColumns(using: adopted, on: connection)
        try connection.execute("REINDEX")
        for key in adopted { record.versions[key] = self.own.record.versions[key] }
        self.replaceRecord(with: record)
        // The record needs a batch, even if there is no index.
        try connection.execute("PRAGMA main.user_version = \(userVersion)")
    }

    private func checkStoredColumns(using keys: Set<DefinitionKey>, on connection: Connection) throws(EngineError) {
        var checks: [StoredColumnCheck] = []
        var problem: String?
        do throws(ResultCode) {
            try connection.forEachRow(of: StoredColumnCheck.tables) { row in
                guard let name = sqlite3_column_text(row, 0), let sql = sqlite3_column_text(row, 1) else { return }
                checks += StoredColumnCheck.all(ofTable: String(cString: name), sql: String(cString: sql), using: keys)
            }
            for check in checks where problem == nil {
                try connection.forEachRow(of: check.query) { _ in problem = check.problem }
            }
        } catch {
            throw EngineError(code: UInt64(error.value), quoting: connection.message)
        }
        guard let problem else { return }
        throw EngineError(
            code: FailureCode.error,
            message: "\(problem), which REINDEX does not change; drop the column first, or deploy that version")
    }

    // MARK: Messages

    /// Returns why a definition is missing that one of SQLite's messages names, or `nil` if there is nothing to add.
    func explanation(of message: String) -> String? {
        if let key = DefinitionKey(missingIn: message) { return self.explanation(for: key) }
        // SQLite says only this if the primary key of a table without rowids lacks its collation.
        guard message == "no query solution" else { return nil }
        let keys = Set(self.record.keys(missingIn: self.own.record)).union(self.removed ?? [])
        return keys.filter { $0.kind == .collation }.min().flatMap { self.explanation(for: $0) }
    }

    private func explanation(for key: DefinitionKey) -> String? {
        let recorded = self.records.last?.versions[key]
        let needed = recorded.flatMap { $0 == DefinitionRecord.unknown ? nil : $0 }
        if self.own.withheld.contains(key) { return "its extension marks it as unsafe for the SQL of clients" }
        guard let version = self.own.record.versions[key] else {
            guard recorded != nil else { return self.own.isEmpty ? nil : "\(self.nodeName) does not define it" }
            let version = needed.map { "version \($0) of " } ?? ""
            return "the database depends on \(version)\(key), which \(self.nodeName) lacks"
        }
        guard self.removed?.contains(key) == true else { return nil }
        let rebuild = "run REINDEX outside of a transaction"
        guard let needed else {
            let upgrade = self.recordsDefinitions() ? "" : "raise the version of the cluster, and "
            return "the database was not checked with version \(version) of \(key), which \(self.nodeName) has; "
                + "\(upgrade)\(rebuild) to use that version"
        }
        guard needed != version else { return "the database has changed its version of \(key); try again" }
        return "the database depends on version \(needed) of \(key), but \(self.nodeName) has version \(version); "
            + "deploy version \(needed)" + (key.kind == .module ? "" : ", or \(rebuild) to use version \(version)")
    }
}

/// Knows which indexes are unchecked in the snapshot of a connection (rule 67).
///
/// Only the thread that uses the connection may use this object.
final class ConnectionIndexes {
    private let ledger: IndexLedger
    /// The generation of the connection's overlay, or `nil` if it shows committed data.
    private let overlay: UInt64?
    /// It is older than the connection's snapshot.
    private var knowledge = IndexLedger.Knowledge()
    /// The unchecked indexes that the open transaction has not dropped, for each version of the schema that it had. A
    /// new table or index can get the root of a dropped one, and a rollback to a savepoint brings the old one back.
    private var survivors: [(schemaVersion: Int32, roots: IndexLedger.Roots)] = []
    /// Whether the next commit may add a computed index.
    var mayAddIndex = false
    /// The table on which the last change of the schema may have created an index.
    private var indexedTable: String?
    /// Whether the next commit may contain a REINDEX of a client.
    var mayRebuild = false

    init(_ ledger: IndexLedger, overlay: UInt64?) {
        self.ledger = ledger
        self.overlay = overlay
    }

    /// Whether statements can use all indexes.
    var areChecked: Bool { self.knowledge.unchecked?.isEmpty == true && self.isCurrent }

    private var isCurrent: Bool {
        self.knowledge.changeCount == self.ledger.changeCount(ofOverlay: self.overlay != nil)
    }

    /// Call this before anything can open a snapshot for a statement.
    func update(for connection: Connection) {
        guard !self.areChecked, !connection.hasSnapshot else { return }
        self.knowledge = self.ledger.knowledge(of: self.overlay)
        self.survivors = []
    }

    /// Returns the unchecked indexes in the snapshot that the connection has opened since the last update, or opens
    /// next. Call this before each statement, unless all ``areChecked``.
    func unchecked(on connection: Connection) throws(EngineError) -> IndexLedger.Roots {
        if connection.definitions?.hasRebuiltIndexes == true { return [] }
        // The snapshot may be from before or after the change.
        guard self.isCurrent else { return try ComputedIndex.roots(in: connection) }
        let verdicts = self.ledger.verdicts
        // A transaction that writes has the newest snapshot. Others may still see an index from before its rebuild.
        let isNewest = self.overlay != nil && connection.isWriting
        let sound = verdicts.era != self.knowledge.era ? [] : isNewest ? verdicts.sound : verdicts.alwaysSound
        if self.knowledge.unchecked == nil {
            let roots = try ComputedIndex.roots(in: connection)
            self.ledger.learn(roots, of: self.overlay, at: self.knowledge.changeCount)
            self.knowledge.unchecked = roots.subtracting(self.knowledge.sound)
        }
        self.knowledge.unchecked?.subtract(sound)
        let unchecked = self.knowledge.unchecked ?? []
        guard isNewest, !unchecked.isEmpty else { return unchecked }
        // If this fails, the commit must not rely on the list.
        var survivors = exchange(&self.survivors, with: [])
        let version = try connection.schemaVersion()
        survivors.removeAll { version &- $0.schemaVersion < 0 }
        if survivors.last?.schemaVersion != version {
            let earlier = survivors.last?.roots ?? unchecked
            survivors.append((version, earlier.intersection(try ComputedIndex.roots(in: connection))))
        }
        self.survivors = survivors
        return unchecked.intersection(survivors[survivors.count - 1].roots)
    }

    /// Returns `true` if a check can still clear these indexes for the open snapshot.
    func canBeCleared(_ roots: IndexLedger.Roots, on connection: Connection, overlay generation: UInt64) -> Bool {
        let verdicts = self.ledger.verdicts
        let known = self.ledger.knowledge(of: generation)
        return self.isCurrent && verdicts.era == self.knowledge.era && verdicts.differing.isDisjoint(with: roots)
            && (connection.isWriting || !verdicts.hasRebuilt)
            && known.unchecked.map { roots.isSubset(of: $0.union(known.sound)) } != false
    }

    /// Call this before a statement that changes the schema, because that can rename the table of the previous one.
    func willChangeSchema(indexing table: String?, on connection: Connection) {
        guard let earlier = exchange(&self.indexedTable, with: table), !self.mayAddIndex else { return }
        self.mayAddIndex = (try? ComputedIndex.names(on: earlier, in: connection))?.isEmpty != true
    }

    /// Updates the ledger after a commit.
    ///
    /// - Returns: `true` if the transaction has changed the schema of a database that had or has computed indexes.
    func committed(on connection: Connection, changesSchema: Bool, hasRebuiltAll: Bool) -> Bool {
        if exchange(&self.mayRebuild, with: false) {
            self.ledger.changeVerdicts { verdicts in
                verdicts.hasRebuilt = true
                verdicts.differing = []
                verdicts.failures = [:]
            }
        }
        self.willChangeSchema(indexing: nil, on: connection)
        guard changesSchema, let overlay = self.overlay,
            exchange(&self.mayAddIndex, with: false) || self.ledger.record(ofOverlay: overlay) != nil
        else { return false }
        let untouched = exchange(&self.survivors, with: []).last?.roots
        self.ledger.commit(
            try? ComputedIndex.roots(in: connection), untouched: hasRebuiltAll ? [] : untouched, onOverlay: overlay)
        return true
    }
}

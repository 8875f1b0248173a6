internal import DqliteRaft
internal import Synchronization

/// Knows which ``DefinitionRecord`` belongs to each state of an open database (rule 67).
///
/// The record lists the versions of the application's functions, collations, and modules that the schema uses. It is
/// not stored in the database's pages, but travels beside them in log entries and checkpoint records. Several states of
/// the pages are in use at once, so this object follows each change of the record on its way:
///
/// 1. On the leader, a transaction commits to the *overlay*, which has the pages that are not replicated yet. See
///    ``commit(_:onOverlay:)``. Each new overlay has a new *generation*, and starts without the changes of the last.
/// 2. The leader *cuts* a commit group: it takes the overlay's new pages for the next log entry. The change goes into
///    the same entry; see ``takeChange(ofOverlay:)``.
/// 3. Each node applies that entry, between ``willApply(_:at:from:)`` and ``didApply()``.
/// 4. A checkpoint writes the pages to the file, and stores the record; see ``recordForCheckpoint(at:)``.
final class DefinitionLedger: Sendable {
    /// The effect of a commit group on the record and the schema.
    struct Change {
        /// The record for the entry, or `nil` if it needs none.
        var record: DefinitionRecord?
        var changesSchema = true
    }

    /// The leader that has made an entry. Only that one knows whether the entry changes the schema, so other nodes
    /// compare the version in the header of the database.
    enum Author {
        case this(changesSchema: Bool)
        /// The version is `nil` if the entry lacks the header.
        case other(schemaVersion: UInt32?)
    }

    private struct State {
        /// The record of the newest checkpoint, and those of later entries. The last entry may not be applied yet.
        var history: [(index: LogIndex, record: DefinitionRecord)]
        /// The record of the newest entry whose pages are applied.
        var applied: DefinitionRecord
        /// The record after the transactions on an overlay, and their change that no commit group has taken yet.
        var overlay: (generation: UInt64, record: DefinitionRecord, uncut: Change?)?
        /// The definitions that statements on an overlay may have added to the schema, before the record shows them.
        var introduced: (generation: UInt64, keys: Set<DefinitionKey>) = (0, [])
        /// The version of the schema in the newest entry of another leader.
        var schemaVersion: UInt32?
        /// Whether the entry that is being applied changes the schema or the versions.
        var isChanging = false

        var newest: DefinitionRecord { self.history[self.history.count - 1].record }

        /// Returns the position in `history` of the record that holds after an entry.
        func position(at index: LogIndex) -> Int { self.history.lastIndex { $0.index <= index } ?? 0 }
    }

    let indexes: IndexLedger
    private let state: Mutex<State>
    private let changes = Atomic<UInt64>(0)
    private let isInUse: Atomic<Bool>

    /// - Parameter index: The entry after which the database has this record.
    init(_ record: DefinitionRecord, at index: LogIndex) {
        self.state = Mutex(State(history: [(index, record)], applied: record))
        self.isInUse = Atomic(!record.versions.isEmpty)
        self.indexes = IndexLedger(record.indexes)
    }

    /// Whether any record has named a definition since the database was opened.
    var hasHadRecord: Bool { self.isInUse.load(ordering: .acquiring) }

    private func note(_ record: DefinitionRecord) {
        if !record.versions.isEmpty { self.isInUse.store(true, ordering: .releasing) }
    }

    /// A number that increases after each change of the record or the schema. Read it before them.
    var changeCount: UInt64 { self.changes.load(ordering: .acquiring) }

    private func change(_ body: (inout State) -> Void) {
        self.state.withLock { body(&$0) }
        self.changes.add(1, ordering: .releasing)
    }

    // MARK: The committed view

    var applied: DefinitionRecord { self.state.withLock { $0.applied } }

    /// The records that a snapshot can have if it opens now. They differ while an entry is being applied.
    var committed: [DefinitionRecord] { self.state.withLock { [$0.applied, $0.newest] } }

    /// Announces a committed entry with its record, if it has one. Call this before a reader or a checkpoint can see
    /// its pages.
    func willApply(_ listed: DefinitionRecord?, at index: LogIndex, from author: Author) {
        if let listed { self.note(listed) }
        var (isOwn, hasNewVersions) = (false, false)
        let (indexes, changesSchema) = self.state.withLock { state in
            let record = listed ?? state.newest.withoutIndexes
            hasNewVersions = record.versions != state.newest.versions
            if hasNewVersions { state.isChanging = true }
            switch author {
            case .this(let changesSchema):
                isOwn = true
                if changesSchema { state.isChanging = true }
            case .other(let version):
                if let version, exchange(&state.schemaVersion, with: version) != version { state.isChanging = true }
            }
            // After a start, the node applies the entries since its last finished checkpoint again. The first record is
            // that of the last checkpoint that has begun, so it can be newer than such an entry.
            if index > state.history[state.history.count - 1].index, record != state.newest {
                state.history.append((index, record))
            }
            return (state.newest.indexes, state.isChanging)
        }
        if hasNewVersions { self.changes.add(1, ordering: .releasing) }
        self.indexes.willApply(indexes, changesSchema: changesSchema, isOwn: isOwn)
    }

    /// Records that the pages of the announced entry are applied.
    func didApply() {
        let hasChanged = self.state.withLock { state in
            state.applied = state.newest
            return exchange(&state.isChanging, with: false)
        }
        if hasChanged { self.changes.add(1, ordering: .releasing) }
        self.indexes.didApply()
    }

    /// Returns the record of a snapshot's pages. The ledger still has it, because no checkpoint passes a snapshot.
    func record(of snapshot: PageSnapshot) -> DefinitionRecord {
        withExtendedLifetime(snapshot) { self.state.withLock { $0.history[$0.position(at: snapshot.index)].record } }
    }

    /// Returns the record after an applied entry, and forgets the earlier ones.
    func recordForCheckpoint(at index: LogIndex) -> DefinitionRecord {
        self.state.withLock { state in
            state.history.removeFirst(state.position(at: index))
            return state.history[0].record
        }
    }

    // MARK: Overlays

    /// Returns the record after all transactions on the overlay with this generation.
    func record(ofOverlay generation: UInt64) -> DefinitionRecord {
        self.state.withLock { state in
            state.overlay.flatMap { $0.generation == generation ? $0.record : nil } ?? state.newest
        }
    }

    /// Announces definitions that a statement is about to use in the schema, with the versions of this node. Other
    /// connections can see that schema before the new record, and would refuse to use names that no record lists.
    func introduce(_ keys: Set<DefinitionKey>, onOverlay generation: UInt64) {
        self.state.withLock { state in
            if state.introduced.generation != generation { state.introduced = (generation, []) }
            state.introduced.keys.formUnion(keys)
        }
    }

    func introduced(onOverlay generation: UInt64) -> Set<DefinitionKey> {
        self.state.withLock { $0.introduced.generation == generation ? $0.introduced.keys : [] }
    }

    /// Records that a transaction has changed the schema.
    ///
    /// Call this in the same job of the database's ``Lane`` as the commit. That queue also cuts the commit groups, so
    /// no group can take the transaction's pages without this change.
    func commit(_ record: DefinitionRecord, onOverlay generation: UInt64) {
        self.note(record)
        let record = record.withoutIndexes
        self.change { state in
            let earlier = state.overlay?.generation == generation ? state.overlay : nil
            let isNew = record.versions != (earlier?.record ?? state.newest).versions
            state.overlay = (generation, record, Change(record: isNew ? record : earlier?.uncut?.record))
        }
    }

    /// Returns the change for the commit group that has just taken the overlay's new pages, or `nil` if there is none.
    func takeChange(ofOverlay generation: UInt64) -> Change? {
        let change = self.state.withLock { state in
            state.overlay?.generation == generation ? state.overlay?.uncut.take() : nil
        }
        guard let indexes = self.indexes.record(ofOverlay: generation) else { return change }
        var record = self.record(ofOverlay: generation)
        record.indexes = indexes
        return Change(record: record, changesSchema: change != nil)
    }
}

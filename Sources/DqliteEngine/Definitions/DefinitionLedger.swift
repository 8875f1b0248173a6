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
/// 3. Each node applies that entry, between ``willApply(_:at:)`` and ``schemaHasChanged()``.
/// 4. A checkpoint writes the pages to the file, and stores the record; see ``recordForCheckpoint(at:)``.
final class DefinitionLedger: Sendable {
    /// A change of the schema by the transactions of a commit group.
    struct Change {
        /// The new record, or `nil` if it stays the same.
        var record: DefinitionRecord?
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

        var newest: DefinitionRecord { self.history[self.history.count - 1].record }

        /// Returns the position in `history` of the record that holds after an entry.
        func position(at index: LogIndex) -> Int { self.history.lastIndex { $0.index <= index } ?? 0 }
    }

    private let state: Mutex<State>
    private let changes = Atomic<UInt64>(0)
    private let isInUse: Atomic<Bool>

    /// - Parameter index: The entry after which the database has this record.
    init(_ record: DefinitionRecord, at index: LogIndex) {
        self.state = Mutex(State(history: [(index, record)], applied: record))
        self.isInUse = Atomic(!record.versions.isEmpty)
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

    /// Announces the record of a committed entry. Call this before a reader or a checkpoint can see its pages.
    func willApply(_ record: DefinitionRecord, at index: LogIndex) {
        self.note(record)
        self.change { state in
            // After a start, the node applies the entries since its last finished checkpoint again. The first record is
            // that of the last checkpoint that has begun, so it can be newer than such an entry.
            guard index > state.history[state.history.count - 1].index, record != state.newest else { return }
            state.history.append((index, record))
        }
    }

    /// Records that the pages of an entry are applied, which has changed the schema or the record.
    func schemaHasChanged() { self.change { $0.applied = $0.newest } }

    /// Does the same if an applied entry has a new version of the schema. Only the leader that has made an entry knows
    /// whether it changes the schema, so other nodes compare the version in the header of the database.
    func applied(schemaVersion: UInt32) {
        let earlier = self.state.withLock { exchange(&$0.schemaVersion, with: schemaVersion) }
        if earlier != schemaVersion { self.schemaHasChanged() }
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
        self.change { state in
            let earlier = state.overlay?.generation == generation ? state.overlay : nil
            let isNew = record != earlier?.record ?? state.newest
            state.overlay = (generation, record, Change(record: isNew ? record : earlier?.uncut?.record))
        }
    }

    /// Returns the change for the commit group that has just taken the overlay's new pages, or `nil` if there is none.
    func takeChange(ofOverlay generation: UInt64) -> Change? {
        self.state.withLock { state in
            guard state.overlay?.generation == generation else { return nil }
            defer { state.overlay?.uncut = nil }
            return state.overlay?.uncut
        }
    }
}

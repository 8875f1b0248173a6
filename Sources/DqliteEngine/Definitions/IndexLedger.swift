internal import DqliteRaft
internal import Synchronization

/// Knows which computed indexes of an open database may not fit the SQLite that is running (rule 67).
///
/// An index is *unchecked* unless the record vouches for it, or an ``IndexCheck`` of this node has found it sound. No
/// statement reads or changes an unchecked index, so the result of a check holds until another leader writes.
final class IndexLedger: Sendable {
    typealias Roots = Set<ComputedIndex.Root>

    /// The ledger's answer for a snapshot that opens afterward.
    struct Knowledge {
        /// The value of ``changeCount(ofOverlay:)`` for which it holds, or `nil` if that is about to increase.
        var changeCount: UInt64?
        /// The unchecked indexes, or `nil` for all computed ones that are not ``sound``.
        var unchecked: Roots?
        var sound: Roots = []
        var era: UInt64 = 0
    }

    /// The results of this node's checks.
    struct Verdicts {
        /// Increases when they are discarded, because another leader or an import has changed the database.
        var era: UInt64 = 0
        var sound: Roots = []
        /// The sound indexes that were sound in all snapshots of the era.
        var alwaysSound: Roots = []
        /// The indexes that need a rebuild.
        var differing: Roots = []
        /// Whether an index may have been rebuilt or replaced in the era.
        var hasRebuilt = false
        /// Why an index cannot be used, and when to try again, if ever.
        var failures: [ComputedIndex.Root: (error: EngineError, retry: Instant?)] = [:]
    }

    private struct Overlay {
        var generation: UInt64
        /// As in ``Knowledge``.
        var unchecked: Roots?
        var hasIndexes: Bool
    }

    private struct State {
        /// The unchecked indexes in the record of the committed view, or `nil` if it is not for this SQLite.
        var recorded: Roots?
        /// The same for the entry that is being applied.
        var next: Roots?
        /// Whether that entry can make indexes unchecked.
        var isChanging = false
        /// All computed indexes of the committed view, if a connection has listed them for want of a record.
        var listed: Roots?
        var overlay: Overlay?
        var verdicts = Verdicts()

        /// Returns `false` if the overlay is discarded.
        mutating func select(overlay generation: UInt64) -> Bool {
            if self.overlay.map({ $0.generation < generation }) ?? true {
                let hasIndexes = self.recorded != nil || self.listed?.isEmpty == false
                self.overlay = Overlay(
                    generation: generation, unchecked: self.recorded ?? self.listed, hasIndexes: hasIndexes)
            }
            return self.overlay?.generation == generation
        }
    }

    private let state: Mutex<State>
    /// Both change only under the lock.
    private let changes = Atomic<UInt64>(0)
    private let imports = Atomic<UInt64>(0)

    init(_ record: IndexRecord?) { self.state = Mutex(State(recorded: record?.uncheckedForRunningSQLite)) }

    /// A number that increases whenever an index can become unchecked.
    func changeCount(ofOverlay isOverlay: Bool) -> UInt64 {
        isOverlay ? self.imports.load(ordering: .acquiring) : self.changes.load(ordering: .acquiring)
    }

    /// - Parameter overlay: The generation of an overlay, or `nil` for the committed view.
    func knowledge(of overlay: UInt64?) -> Knowledge {
        self.state.withLock { state in
            var knowledge = Knowledge(sound: state.verdicts.sound, era: state.verdicts.era)
            guard overlay.map({ state.select(overlay: $0) }) ?? !state.isChanging else { return knowledge }
            let unchecked = overlay == nil ? state.recorded ?? state.listed : state.overlay?.unchecked
            knowledge.changeCount = self.changeCount(ofOverlay: overlay != nil)
            knowledge.unchecked = unchecked?.subtracting(knowledge.sound)
            return knowledge
        }
    }

    /// Shares the computed indexes that a connection has listed, because its knowledge did not name the unchecked ones.
    func learn(_ roots: Roots, of overlay: UInt64?, at changeCount: UInt64?) {
        self.state.withLock { state in
            guard changeCount == self.changeCount(ofOverlay: overlay != nil) else { return }
            guard let overlay else {
                state.listed = roots
                return
            }
            guard state.select(overlay: overlay), state.overlay?.unchecked == nil else { return }
            state.overlay = Overlay(generation: overlay, unchecked: roots, hasIndexes: !roots.isEmpty)
        }
    }

    var verdicts: Verdicts { self.state.withLock { $0.verdicts } }

    /// Changes the verdicts, unless another era than this one has begun.
    func changeVerdicts(of era: UInt64? = nil, _ body: (inout Verdicts) -> Void) {
        self.state.withLock { if era ?? $0.verdicts.era == $0.verdicts.era { body(&$0.verdicts) } }
    }

    // MARK: The committed view

    /// Announces the record after a committed entry. Call this before a reader can see its pages.
    func willApply(_ record: IndexRecord?, changesSchema: Bool, isOwn: Bool) {
        self.state.withLock { state in
            let losesVerdicts = !isOwn && !state.verdicts.sound.isEmpty
            if !isOwn { state.verdicts = Verdicts(era: state.verdicts.era + 1) }
            state.next = record?.uncheckedForRunningSQLite
            // This node's own records only get shorter, except in an import.
            let isHarmless = state.next.map { $0.isEmpty || isOwn && !changesSchema } ?? false
            guard !isHarmless, state.next != state.recorded || changesSchema || losesVerdicts else { return }
            state.isChanging = true
            self.changes.add(1, ordering: .releasing)
        }
    }

    func didApply() {
        self.state.withLock { state in
            state.recorded = state.next
            guard exchange(&state.isChanging, with: false) else { return }
            state.listed = nil
            self.changes.add(1, ordering: .releasing)
        }
    }

    // MARK: Overlays

    /// Returns the record for the next commit group, or `nil` if the overlay is not known to have computed indexes.
    func record(ofOverlay generation: UInt64) -> IndexRecord? {
        self.state.withLock { state in
            guard state.select(overlay: generation), let overlay = state.overlay, overlay.hasIndexes else { return nil }
            return overlay.unchecked.map { IndexRecord(unchecked: $0.subtracting(state.verdicts.sound)) }
        }
    }

    /// Records that a transaction has changed the schema.
    ///
    /// - Parameters:
    ///   - roots: The computed indexes afterward, or `nil` if they are not known.
    ///   - untouched: A set with all unchecked indexes that the transaction has not dropped or rebuilt, if it is known.
    func commit(_ roots: Roots?, untouched: Roots?, onOverlay generation: UInt64) {
        self.state.withLock { state in
            state.verdicts.hasRebuilt = true
            guard state.select(overlay: generation) else { return }
            state.overlay?.hasIndexes = roots?.isEmpty != true
            for remaining in [roots, untouched].compactMap(\.self) {
                state.overlay?.unchecked?.formIntersection(remaining)
            }
        }
    }

    /// Records that a file with this record has replaced the database.
    func commitImport(_ record: IndexRecord?, onOverlay generation: UInt64) {
        self.state.withLock { state in
            guard state.select(overlay: generation) else { return }
            state.verdicts = Verdicts(era: state.verdicts.era + 1)
            state.overlay = Overlay(
                generation: generation, unchecked: record?.uncheckedForRunningSQLite, hasIndexes: record != nil)
            self.imports.add(1, ordering: .releasing)
        }
    }
}

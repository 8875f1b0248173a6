internal import DqliteRaft
internal import Synchronization

/// Keeps the databases in the order of the oldest entry that each needs, so that a checkpoint visits no others (rule
/// 23).
///
/// The oldest entry that a database needs never decreases. An outdated item is therefore too low, which is safe, and
/// is corrected when it comes first.
final class NeededEntries: Sendable {
    private typealias Item = (index: LogIndex, key: DatabaseKey)

    /// At most one item for each entry in the log. Acquire this lock after that of a database.
    private let items: Mutex<[Item]> = Mutex([])
    private let newestValue: Atomic<UInt64> = Atomic(0)

    /// The newest entry that a database has applied in this run. Read it before ``oldest(among:)``.
    var newest: LogIndex { LogIndex(self.newestValue.load(ordering: .acquiring)) }

    /// Call this when a database has applied an entry or has kept a part, before releasing its lock.
    func note(_ state: inout Database.State, of name: String) {
        if state.listedIndex == nil, let index = state.oldestNeeded {
            state.listedIndex = index
            self.items.withLock { items in
                items.insert((index, DatabaseKey(name)), at: items.lastIndex { $0.index <= index }.map { $0 + 1 } ?? 0)
            }
        }
        self.newestValue.max(state.newestEntry.rawValue, ordering: .releasing)
    }

    /// Returns the oldest entry that an open database needs. Call this with the lock of the engine.
    func oldest(among databases: [DatabaseKey: Engine.OpenDatabase]) -> LogIndex? {
        while let first = self.items.withLock({ $0.first }) {
            let isCurrent = databases[first.key]?.database.state.withLock { state -> Bool in
                guard state.listedIndex == first.index else { return false }
                if state.oldestNeeded == first.index { return true }
                state.listedIndex = nil
                self.note(&state, of: first.key.name)
                return false
            }
            if isCurrent == true { return first.index }
            self.items.withLock { items in _ = items.firstIndex { $0 == first }.map { items.remove(at: $0) } }
        }
        return nil
    }
}

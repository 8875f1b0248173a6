package import DqliteRaft
import Synchronization

/// The index of the newest entry that a client can have seen on a node. It is committed, and never decreases.
///
/// It rises before an entry is applied, and the applied index rises afterwards (rule 52).
package final class NewestIndex: Sendable {
    private let index = Atomic<UInt64>(0)

    package init() {}

    package var value: UInt64 { self.index.load(ordering: .sequentiallyConsistent) }

    package func raise(to index: LogIndex) { _ = self.index.max(index.rawValue, ordering: .sequentiallyConsistent) }
}

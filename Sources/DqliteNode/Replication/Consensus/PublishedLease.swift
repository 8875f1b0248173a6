import DqliteEngine
package import DqliteRaft
import Synchronization

/// The term, the lease, and the commit index of a leader, which any thread can read without a lock.
///
/// Call ``publish(_:)`` before sending any message, because some messages let another node become the leader, or show
/// a commit to its clients.
package final class PublishedLease: Sendable {
    private let leadingTerm = Atomic<UInt64>(0)
    /// The end of the lease, in nanoseconds of the monotonic clock.
    private let end = Atomic<Int64>(.min)
    private let isTooWeak = Atomic<Bool>(true)
    private let commit = Atomic<UInt64>(0)
    private let announced = Atomic<UInt64>(0)

    package init() {}

    /// The newest commit index that this node can have told another one as the leader. It outlasts the leadership.
    var announcedCommit: LogIndex { LogIndex(self.announced.load(ordering: .acquiring)) }

    /// An index up to which a client can know the entries of this leader, even if it has no followers.
    var commitIndex: LogIndex { LogIndex(self.commit.load(ordering: .acquiring)) }

    /// The term in which this node is the leader, or `nil` if it is not.
    package var term: Term? {
        let term = self.leadingTerm.load(ordering: .acquiring)
        return term == 0 ? nil : Term(term)
    }

    /// Returns `true` if the lease is valid, which means that no other node can have become the leader.
    package func isValid(at now: MonotonicInstant) -> Bool {
        self.term != nil && now.nanoseconds < self.end.load(ordering: .acquiring)
    }

    /// Whether a linearizable read needs a round of heartbeats even while the lease is valid.
    package var needsRounds: Bool { self.isTooWeak.load(ordering: .acquiring) }

    package func publish(_ core: borrowing RaftCore) {
        // Check the configuration only if necessary, because this runs for each message.
        let (id, leads): (NodeID, Bool) = (core.raft.id, core.leadingTerm != nil)
        if core.raft.commitIndex > self.announcedCommit, leads || self.term != nil,
            core.raft.configuration.servers.contains(where: { $0.id != id })
        {
            self.announced.store(core.raft.commitIndex.rawValue, ordering: .releasing)
        }
        self.commit.store(core.raft.commitIndex.rawValue, ordering: .releasing)
        self.isTooWeak.store(core.raft.needsRounds, ordering: .releasing)
        self.leadingTerm.store(core.leadingTerm?.rawValue ?? 0, ordering: .releasing)
        self.end.store(core.raft.leaseEnd?.nanoseconds ?? .min, ordering: .releasing)
    }
}

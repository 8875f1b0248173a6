/// The actions that result from messages, ticks, and proposals.
///
/// The caller may perform them immediately, in any order, and concurrently, within these rules:
///
/// 1. Perform writes in the order of their numbers. Within a write, save the term and the vote first, then truncate the
///    log, then append the entries. Call `Raft.persisted(through:)` when all writes up to a number are durable.
///    Messages that depend on a write are part of a later `Ready`.
/// 2. Apply committed entries in order, and call `Raft.applied(through:)`. Entries can be committed before they are
///    durable on this node.
/// 3. Messages may be lost, delayed, duplicated, and reordered. They may be sent while a write is in progress.
/// 4. Install a snapshot after all earlier writes.
package struct Ready: Hashable, Sendable {
    /// The role, the term, and the leader, or `nil` if they have not changed.
    package var softState: SoftState?
    /// The write that storage must make durable.
    package var write: StorageWrite?
    /// The state to save, independently of the writes. Report the outcome with `Raft.savedWitnessState(succeeded:)`.
    package var witnessState: WitnessState?
    /// The messages to send.
    package var messages: [Envelope] = []
    /// The entries to apply.
    package var committedEntries: [Entry] = []
    /// Reads that now have a read index, and reads that have failed.
    package var readStates: [ReadState] = []
    /// Members that need a snapshot. Report the outcome with `Raft.reportSnapshot(to:succeeded:)`.
    package var snapshotsNeeded: [NodeID] = []
    /// A snapshot that the leader offers. Report the outcome with `Raft.snapshotInstalled(_:)` or
    /// `Raft.snapshotFailed()`.
    package var snapshot: SnapshotMetadata?
    /// The reason why a promotion has failed.
    package var failedPromotion: RaftError?
    /// A conflict with the leader about an entry. The node must stop.
    package var conflict: CommitConflict?

    package init() {}

    package var isEmpty: Bool { self == Ready() }
}

/// A committed entry whose term differs in the leader's log, or any entry that has the same term there but other data.
/// This is impossible unless a node has lost data.
package struct CommitConflict: Hashable, Sendable, CustomStringConvertible {
    package var index: LogIndex
    /// The term of the entry in this node's log.
    package var term: Term
    /// The term of the entry in the leader's log.
    package var leaderTerm: Term

    package var description: String {
        let advice = "keep this node's data, and compare it with that of the leader before you remove it"
        if self.term == self.leaderTerm {
            return "entry \(self.index) of term \(self.term) differs from the leader's, so a node has lost data or a "
                + "vote; \(advice)"
        }
        return "entry \(self.index) is committed with term \(self.term) on this node, but in the leader's log, it has "
            + "term \(self.leaderTerm), so the cluster has lost committed entries; \(advice)"
    }
}

/// The role and the term of a node, and the leader that it follows.
package struct SoftState: Hashable, Sendable {
    package var role: RaftRole
    package var term: Term
    package var leader: NodeID?

    package init(role: RaftRole, term: Term, leader: NodeID?) {
        self.role = role
        self.term = term
        self.leader = leader
    }
}

/// The role of a node (paper, figure 4; pre-candidate: thesis 9.6).
package enum RaftRole: Hashable, Sendable {
    case follower
    /// The node asks whether it could win an election.
    case preCandidate
    case candidate
    case leader
}

/// Changes that storage must make durable.
package struct StorageWrite: Hashable, Sendable {
    /// The number of the write. Numbers are consecutive.
    package var number: UInt64
    /// The term and the vote, or `nil` if they have not changed.
    package var hardState: HardState?
    /// The index from which to truncate the log before appending `entries`, or `nil` to keep it.
    package var truncateFrom: LogIndex?
    /// The entries to append.
    package var entries: [Entry]

    package init(number: UInt64, hardState: HardState? = nil, truncateFrom: LogIndex? = nil, entries: [Entry] = []) {
        self.number = number
        self.hardState = hardState
        self.truncateFrom = truncateFrom
        self.entries = entries
    }
}

/// The outcome of a read-index request.
package struct ReadState: Hashable, Sendable {
    /// The value that was passed to `Raft.readIndex(_:)`.
    package var context: UInt64
    /// The index that must be applied before the read is served, or `nil` if this node has lost leadership. In that
    /// case, send the request to the new leader.
    package var index: LogIndex?

    package init(context: UInt64, index: LogIndex?) {
        self.context = context
        self.index = index
    }
}

/// A message between nodes. The fields are those of dqlite's Raft, unless their documentation says otherwise.
package enum Message: Hashable, Sendable {
    case requestVote(RequestVote)
    case requestVoteResult(RequestVoteResult)
    case appendEntries(AppendEntries)
    case appendEntriesResult(AppendEntriesResult)
    case installSnapshot(InstallSnapshot)
    case timeoutNow(TimeoutNow)

    /// The term of the message.
    package var term: Term {
        switch self {
        case .requestVote(let message): message.term
        case .requestVoteResult(let message): message.term
        case .appendEntries(let message): message.term
        case .appendEntriesResult(let message): message.term
        case .installSnapshot(let message): message.term
        case .timeoutNow(let message): message.term
        }
    }
}

/// A message and its recipient.
package struct Envelope: Hashable, Sendable {
    package var to: NodeID
    package var message: Message

    package init(to: NodeID, message: Message) {
        self.to = to
        self.message = message
    }
}

/// A candidate's request for a vote (paper, figure 2; pre-vote: thesis 9.6).
package struct RequestVote: Hashable, Sendable {
    /// The candidate's term. For a pre-vote, the term that the election would have.
    package var term: Term
    package var candidate: NodeID
    package var lastLogIndex: LogIndex
    package var lastLogTerm: Term
    /// Whether the leader has requested this election. If so, nodes vote even though they have a leader (thesis 3.10).
    package var disruptLeader: Bool
    /// Whether this is a pre-vote, in which the candidate only asks whether it could win an election.
    package var preVote: Bool
    /// The data directory of the candidate. The receiver takes it from the connection's greeting.
    package var directory: DirectoryID?
    /// An addition to dqlite's Raft.
    package var report = DataReport()

    package init(
        term: Term, candidate: NodeID, lastLogIndex: LogIndex, lastLogTerm: Term, disruptLeader: Bool = false,
        preVote: Bool = false
    ) {
        self.term = term
        self.candidate = candidate
        self.lastLogIndex = lastLogIndex
        self.lastLogTerm = lastLogTerm
        self.disruptLeader = disruptLeader
        self.preVote = preVote
    }
}

/// The response to `RequestVote`.
package struct RequestVoteResult: Hashable, Sendable {
    /// The voter's term. For a pre-vote, the requested term, unless the voter's term is newer.
    package var term: Term
    package var granted: Bool
    package var preVote: Bool
    /// The data directory of the voter. The receiver takes it from the connection's greeting.
    package var directory: DirectoryID?
    /// An addition to dqlite's Raft.
    package var report = DataReport()

    package init(term: Term, granted: Bool, preVote: Bool = false, directory: DirectoryID? = nil) {
        self.term = term
        self.granted = granted
        self.preVote = preVote
        self.directory = directory
    }
}

/// Entries from the leader, or a heartbeat if there are none (paper, figure 2).
package struct AppendEntries: Hashable, Sendable {
    package var term: Term
    /// The index of the entry before the first of `entries`.
    package var previousIndex: LogIndex
    package var previousTerm: Term
    package var leaderCommit: LogIndex
    package var entries: [Entry]
    /// The heartbeat round of this message. The follower's response repeats it, so that the leader can match the two. C
    /// nodes do not support rounds, so this is zero in messages to and from them.
    package var round: UInt64
    /// The checksum of the entry at `previousIndex`, or zero if the leader has not computed it.
    package var previousChecksum: UInt64
    /// The promise that the leader's lease needs, or zero for the follower's election timeout.
    package var promise = Duration.zero
    /// An addition to dqlite's Raft.
    package var report = DataReport()

    package init(
        term: Term, previousIndex: LogIndex, previousTerm: Term, leaderCommit: LogIndex, entries: [Entry] = [],
        round: UInt64 = 0, previousChecksum: UInt64 = 0
    ) {
        self.term = term
        self.previousIndex = previousIndex
        self.previousTerm = previousTerm
        self.leaderCommit = leaderCommit
        self.entries = entries
        self.round = round
        self.previousChecksum = previousChecksum
    }
}

/// The response to `AppendEntries` and `InstallSnapshot`.
package struct AppendEntriesResult: Hashable, Sendable {
    package var term: Term
    /// Zero on success. On rejection, the previous index that did not match.
    package var rejected: LogIndex
    /// On success, the index of the last durable entry that is known to match the leader's log. On rejection, the last
    /// index that may match.
    package var lastLogIndex: LogIndex
    /// On success, the newest heartbeat round that the follower has received. On rejection, the round of the rejected
    /// message. Zero if there is none.
    package var round: UInt64
    /// How long the follower promises not to vote for another node, starting when it receives `round`.
    package var promise: Duration
    /// The data directory of the follower. The receiver takes it from the connection's greeting.
    package var directory: DirectoryID?
    /// An addition to dqlite's Raft.
    package var report = DataReport()

    package init(
        term: Term, rejected: LogIndex = .zero, lastLogIndex: LogIndex, round: UInt64 = 0, promise: Duration = .zero,
        directory: DirectoryID? = nil
    ) {
        self.term = term
        self.rejected = rejected
        self.lastLogIndex = lastLogIndex
        self.round = round
        self.promise = promise
        self.directory = directory
    }
}

/// A snapshot for a node that needs entries which the leader's log no longer has (paper, figure 13). The databases are
/// sent separately.
package struct InstallSnapshot: Hashable, Sendable {
    package var term: Term
    package var snapshot: SnapshotMetadata
    /// The terms of the leader's committed entries. An addition to dqlite's Raft.
    package var terms: TermTable

    package init(term: Term, snapshot: SnapshotMetadata, terms: TermTable = TermTable()) {
        self.term = term
        self.snapshot = snapshot
        self.terms = terms
    }
}

/// The log position and the configuration of a snapshot.
package struct SnapshotMetadata: Hashable, Sendable {
    /// The index of the last entry that the snapshot includes.
    package var index: LogIndex
    package var term: Term
    /// The configuration in use at that entry, and its index.
    package var configuration: Configuration
    package var configurationIndex: LogIndex

    package init(index: LogIndex, term: Term, configuration: Configuration, configurationIndex: LogIndex) {
        self.index = index
        self.term = term
        self.configuration = configuration
        self.configurationIndex = configurationIndex
    }
}

/// The leader's request to start an election immediately (thesis 3.10).
package struct TimeoutNow: Hashable, Sendable {
    package var term: Term
    /// The index of the last entry in the leader's log.
    package var lastLogIndex: LogIndex
    package var lastLogTerm: Term

    package init(term: Term, lastLogIndex: LogIndex, lastLogTerm: Term) {
        self.term = term
        self.lastLogIndex = lastLogIndex
        self.lastLogTerm = lastLogTerm
    }
}

/// The part of a Raft message that describes stored data: whether that of the sender is damaged or has lost entries,
/// and what the sender knows about that of other members (rules 46 and 47).
package struct DataReport: Hashable, Sendable {
    /// A leader's decision about a follower whose databases are damaged.
    package enum Repair: Hashable, Sendable {
        /// The sender is not a leader.
        case undecided
        /// The follower must keep its data.
        case wait
        /// The cluster no longer needs the follower's log and vote.
        case proceed
    }

    /// Whether the databases of the sender are damaged. Its log is intact.
    package var isDamaged = false
    /// Whether the sender knows that its data directory has lost entries or votes.
    package var isRestored = false
    package var repair = Repair.undecided
    /// The newest term and committed index that the sender has seen in each member's data directory. A receiver that is
    /// behind its own sighting has lost data.
    package var sightings: [Sighting] = []
    /// The sender's free space, and whether it can apply entries. Only a follower's responses to the leader contain
    /// this.
    package var capacity = Capacity()
    /// Whether the leader asks this follower to store entries although it cannot reserve disk space for their pages.
    /// The leader does so if they hold up a deletion that would free space, or the first entry of its term (rule 21).
    package var urges = false

    package init() {}
}

/// A state that was durable in a data directory. Neither number can decrease, unless the directory loses data.
package struct Sighting: Hashable, Sendable {
    package var node: NodeID
    package var directory: DirectoryID?
    package var term: Term
    /// The index of a committed entry. Other entries prove nothing, because a leader may remove them.
    package var index: LogIndex

    package init(node: NodeID, directory: DirectoryID?, term: Term, index: LogIndex) {
        self.node = node
        self.directory = directory
        self.term = term
        self.index = index
    }
}

extension Message {
    /// The report of the message. Snapshots and requests to start an election have an empty one.
    package var report: DataReport {
        get {
            switch self {
            case .requestVote(let message): message.report
            case .requestVoteResult(let message): message.report
            case .appendEntries(let message): message.report
            case .appendEntriesResult(let message): message.report
            case .installSnapshot, .timeoutNow: DataReport()
            }
        }
        set {
            switch self {
            case .requestVote(var message):
                message.report = newValue
                self = .requestVote(message)
            case .requestVoteResult(var message):
                message.report = newValue
                self = .requestVoteResult(message)
            case .appendEntries(var message):
                message.report = newValue
                self = .appendEntries(message)
            case .appendEntriesResult(var message):
                message.report = newValue
                self = .appendEntriesResult(message)
            case .installSnapshot, .timeoutNow: break
            }
        }
    }
}

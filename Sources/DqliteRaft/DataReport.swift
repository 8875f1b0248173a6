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
    /// Whether the log of the sender is damaged. Its pre-vote only says where the readable entries end.
    package var hasLostLog = false
    package var repair = Repair.undecided
    /// The latest state in which the sender has seen each member's data directory. A receiver that is behind its own
    /// sighting has lost data.
    package var sightings: [Sighting] = []
    /// The durable pulse of the sender, or `nil` if its release has none. Its sightings then have none either.
    package var pulse: UInt64?
    /// Whether the sender is a voter in its own configuration, which may be newer than that of the receiver. A
    /// demotion counts once the sender knows that it is committed.
    package var isVoter = false
    /// Whether the sender is about to stop, keeps its pulse, and asks the leader for two more.
    package var isStopping = false
    /// Whether the leader lets this follower stop, because the other voters have stored these pulses, or cannot.
    package var dismisses = false
    /// The sender's free space, and whether it can apply entries. Only a follower's responses to the leader contain
    /// this.
    package var capacity = Capacity()
    /// Whether the leader asks this follower to store entries although it cannot reserve disk space for their pages.
    /// The leader does so if they hold up a deletion that would free space, or the first entry of its term (rule 21).
    package var urges = false
    /// Whether the sender checks the permissions of clients, and could lead. A leader also says so for any such voter
    /// (rule 49). Raft only carries this.
    package var hasPermissions = false

    package init() {}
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

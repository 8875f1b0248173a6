import DqliteEngine
import DqliteProtocol
package import DqliteRaft

/// The state of the cluster, as far as a node knows it.
package struct ClusterView: Hashable, Sendable {
    /// Increases with each change, because several threads publish views.
    var number: UInt64 = 0
    var term = Term.zero
    var role = RaftRole.follower
    package var leader: NodeID?
    var configuration = Configuration()
    var wait: Wait?
    var access = Access()

    /// The leader, if it is known and a member.
    var leaderServer: Configuration.Server? { self.leader.flatMap { self.configuration[$0] } }
}

/// An operation that changes the cluster.
package enum ClusterChange: Hashable, Sendable {
    case member(ConfigurationChange)
    /// Transfers leadership to a voter, or to the one with the most complete log if the ID is `nil`. Open
    /// transactions get the time `grace`, or a short one if it is `nil`; see ``Engine/pause(grace:atMost:)``.
    case transfer(NodeID?, grace: Duration? = Engine.grace)
}

/// The part of the cluster's management that client connections use. Tests replace it.
protocol Cluster: Sendable {
    /// Whether this node is the leader and has applied all entries of earlier terms.
    var isServing: Bool { get }
    var view: ClusterView { get }
    /// The index of the last entry that this node has applied.
    var appliedIndex: LogIndex { get }
    var newestIndex: NewestIndex { get }
    /// Starts a change. `completion` is called on any thread.
    func change(_ change: ClusterChange, completion: @escaping @Sendable (Result<Void, EngineError>) -> Void)
    /// See ``Replicator/unappliedCommit``.
    var unappliedCommit: LogIndex? { get }
    /// Checks that the data of this node meets a demand, and waits for missing entries if necessary. `completion` is
    /// called on any thread.
    func confirm(_ demand: FreshnessDemand, completion: @escaping @Sendable (Result<Void, EngineError>) -> Void)
    /// Returns `true` if that check would succeed without waiting.
    func meets(_ demand: FreshnessDemand) -> Bool
}

extension Configuration.Role {
    /// Converts the role in a client's request.
    init(_ role: ServerRole) {
        switch role {
        case .standby: self = .standBy
        case .spare: self = .spare
        default: self = .voter
        }
    }

    var serverRole: ServerRole {
        switch self {
        case .voter: .voter
        case .standBy: .standby
        case .spare: .spare
        }
    }
}

extension EngineError {
    /// Creates the error for a request that Raft has rejected. If dqlite has the same error, the message is also the
    /// same.
    init(_ error: RaftError) {
        switch error {
        case .notLeader, .staleTerm: self = .notLeader
        case .transferring:
            self.init(code: FailureCode.notLeader, message: "not leader: a leadership transfer is in progress")
        case .queueFull(let limit):
            self.init(code: FailureCode.busy, message: "too many proposals are waiting (limit: \(limit)); try again")
        case .entryTooLarge(let limit):
            self.init(code: FailureCode.tooBig, message: "an entry may have at most \(limit) bytes")
        case .noCommitInTerm:
            self.init(
                code: FailureCode.busy,
                message:
                    "this node has just become the leader and has not committed an entry in its term yet; try again")
        case .changeInProgress:
            self.init(code: FailureCode.busy, message: "a configuration change is already in progress")
        case .alreadyMember:
            self.init(code: FailureCode.error, message: "server ID already in use")
        case .unknownServer: self.init(code: FailureCode.error, message: "server ID is not valid")
        case .sameRole: self.init(code: FailureCode.error, message: "server role is not valid")
        case .noVoterLeft: self.init(code: FailureCode.error, message: "the cluster would be left without a voter")
        case .invalidTransferTarget: self.init(code: FailureCode.error, message: "server ID is not valid")
        case .catchUpFailed:
            self.init(code: FailureCode.error, message: "no connection to remote server available")
        case .storageFailed:
            self.init(code: FailureCode.inputOutput, message: "the log of this node has failed")
        }
    }
}

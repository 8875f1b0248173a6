/// The reason why Raft rejected a request of its own node. Invalid messages from other nodes are ignored instead.
package enum RaftError: Error, Hashable, Sendable {
    /// This node is not the leader.
    case notLeader(leader: NodeID?)
    /// The request is for a term that is not the current one.
    case staleTerm(current: Term)
    /// A leadership transfer is in progress.
    case transferring(to: NodeID)
    /// The uncommitted proposals would exceed `limit` bytes, or `limit` reads are already waiting.
    case queueFull(limit: Int)
    /// The entry is larger than `limit` bytes.
    case entryTooLarge(limit: Int)
    /// No entry of the leader's term is committed, so it can neither change the configuration, nor raise the version
    /// for a command.
    case noCommitInTerm
    /// An earlier configuration change is not committed yet, or a promotion is in progress.
    case changeInProgress
    /// A member already has this ID or address.
    case alreadyMember(NodeID)
    /// No member has this ID, or the ID of a new member is zero.
    case unknownServer(NodeID)
    /// The member already has this role.
    case sameRole(NodeID)
    /// The change would leave the cluster without a voter.
    case noVoterLeft
    /// The target of a leadership transfer is not another voter, or there is no other voter.
    case invalidTransferTarget(NodeID?)
    /// The member did not catch up with the log in time.
    case catchUpFailed(NodeID)
    /// Storage has failed. The node rejects all requests until it restarts.
    case storageFailed
}

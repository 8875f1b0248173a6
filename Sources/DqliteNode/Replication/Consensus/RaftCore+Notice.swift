package import DqliteLog
package import DqliteRaft

extension RaftCore {
    /// An event for the node's operator.
    package enum Notice: Sendable {
        /// The cluster has had no leader for some time, because these voters are missing.
        case noMajority(MissingVoters)
        /// The leader steps down, because an entry was not committed in time.
        case commitTimedOut(LogIndex)
        /// This leader cannot commit the first entry of its term, because these voters have not stored it.
        case cannotCommit(MissingVoters)
        /// The log cannot grow, usually because the disk is full. The text says why.
        case logCannotGrow(String)
        case logCanGrow
        /// The node does not apply its committed entries. The text says why.
        case cannotApply(String)
        case appliesAgain
        /// The leader transfers its leadership, because its log makes no progress.
        case logStalled
        /// Writers slow down, because a member that is catching up needs more than the log's maximum size.
        case writesSlowed
        /// The log no longer keeps entries for these members and snapshot transfers, because it has reached its size
        /// limit.
        case logLimitReached(dropped: [LogRetention.Holder], size: Int)
        /// The data directory of a member, which may be this node, has been seen in a later state.
        case restored(NodeID, address: String?)
        /// This node does not vote.
        case waiting(Wait)
        /// An operator has ended the wait for these voters.
        case resumed([AwaitedVoter])
        /// The node cannot save its pulse and its sightings. The text says why.
        case cannotSaveWitnessState(String)
        /// This node has no permissions, but a healthy voter has.
        case lacksPermissions
    }
}

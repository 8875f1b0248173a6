/// Defects that tests plant to check that other tests detect them.
///
/// They take effect only in builds with the package trait `PlantedDefects`.
package struct RaftDefects: OptionSet, Sendable {
    package let rawValue: Int

    package init(rawValue: Int) { self.rawValue = rawValue }

    /// Sends messages that depend on the term and the vote before these are durable.
    package static let votesBeforeDurable = RaftDefects(rawValue: 1)
    /// Acknowledges entries before they are durable.
    package static let acknowledgesBeforeDurable = RaftDefects(rawValue: 2)
    /// Commits entries of earlier terms by counting replicas.
    package static let countsEarlierTerms = RaftDefects(rawValue: 4)
    /// Changes the configuration before an entry of the leader's term is committed.
    package static let changesBeforeOwnCommit = RaftDefects(rawValue: 8)
    /// Uses the latest committed configuration instead of the latest one in the log.
    package static let usesCommittedConfiguration = RaftDefects(rawValue: 16)
    /// Starts a lease when a heartbeat is acknowledged instead of when it is sent.
    package static let leaseFromResponse = RaftDefects(rawValue: 32)
    /// Keeps the lease after sending TimeoutNow.
    package static let leaseAfterTimeoutNow = RaftDefects(rawValue: 64)
    /// Sends only heartbeats to a member that needs a snapshot, until the member acknowledges the snapshot.
    package static let trustsSnapshots = RaftDefects(rawValue: 128)
    /// Removes the vote of a damaged member, however few voters remain.
    package static let removesAnyVote = RaftDefects(rawValue: 256)
    /// Takes and keeps the leadership although the node cannot apply entries.
    package static let leadsWithoutApplying = RaftDefects(rawValue: 512)
    /// Takes a refused connection for proof that the leader is gone.
    package static let suspicionEndsPromise = RaftDefects(rawValue: 1024)
    /// Votes and campaigns after a start without having heard a witness.
    package static let needsNoWitness = RaftDefects(rawValue: 1 << 16)
    /// Votes for any log once it has heard a witness or all voters, although they have named a newer log.
    package static let supportsAnyLog = RaftDefects(rawValue: 1 << 17)
    /// Stops cleanly without waiting for two pulses.
    package static let stopsWithoutPulses = RaftDefects(rawValue: 1 << 18)
    /// Takes the next pulse because of old responses, without a new heartbeat round.
    package static let pulsesWithoutRound = RaftDefects(rawValue: 1 << 19)
    /// Compares a witness with its last pulse, also after all voters have stopped cleanly.
    package static let ignoresShutdown = RaftDefects(rawValue: 1 << 20)
    /// Keeps the pulse of such a shutdown after it has caught up.
    package static let keepsShutdownPulse = RaftDefects(rawValue: 1 << 21)
    /// Counts a request for a read index whatever its term is.
    package static let ignoresTermOfRequest = RaftDefects(rawValue: 1 << 22)
    /// Puts the previous term into such a request, as a thread would that has not heard of the last vote.
    package static let requestsInOldTerm = RaftDefects(rawValue: 1 << 23)
    /// Counts the request of a member without a vote.
    package static let countsStandby = RaftDefects(rawValue: 1 << 24)
    /// Takes the leader and one voter for a majority of any cluster.
    package static let countsTwoOfFive = RaftDefects(rawValue: 1 << 25)
    /// Counts the leader although its newest configuration gives it no vote.
    package static let countsRemovedLeader = RaftDefects(rawValue: 1 << 26)
    /// Counts the request of a voter that is known to have lost data.
    package static let countsExposedVoter = RaftDefects(rawValue: 1 << 27)
    /// Answers a request before an entry of the leader's term is committed.
    package static let answersBeforeOwnCommit = RaftDefects(rawValue: 1 << 28)
    /// Lets a request confirm the reads that wait for a round, although it may be older than they are.
    package static let requestConfirmsOthers = RaftDefects(rawValue: 1 << 29)
}

extension Raft {
    @inline(__always)
    func has(_ defect: RaftDefects) -> Bool {
        #if PlantedDefects
            self.defects.contains(defect)
        #else
            false
        #endif
    }
}

/// The conditions that always hold. No message from another node and no failure of storage can break one, so a
/// violation is a bug in this module.
extension Raft {
    /// Checks the invariants in debug builds. Methods that change the state call this when they start and when they
    /// return, so that the backtrace shows the cause.
    func checkInvariants() {
        assert(self.brokenInvariant == nil, "broken invariant: \(self.brokenInvariant ?? "")")
    }

    /// Checks the invariants in all builds, before a write or a message leaves Raft. The cluster tolerates a node that
    /// crashes, but not one that acts on a wrong state. The function has its own frame, so that profiles show its cost.
    @inline(never)
    func requireInvariants() {
        if let broken = self.brokenInvariant { fatalError("broken invariant: \(broken)") }
    }

    /// The first invariant that does not hold, or `nil` if all invariants hold.
    package var brokenInvariant: String? {
        #if PlantedDefects
            // If a test has planted a defect, the test's own checks must detect it.
            if !self.defects.isEmpty { return nil }
        #endif
        let lastIndex = self.log.lastIndex
        if self.commitIndex > lastIndex { return "the log has all committed entries" }
        if self.log.durableIndex > lastIndex { return "the log has all durable entries" }
        if self.applying.delivered > self.commitIndex { return "only committed entries are applied" }
        if self.applying.applied > self.applying.delivered { return "entries are delivered before they are applied" }
        if self.acknowledgment.verified > lastIndex { return "a follower acknowledges only entries in its log" }
        if self.membership.latestIndex > lastIndex { return "the configuration in use is in the log (rule 27)" }
        if self.hardStateIsDurable, !self.held.isEmpty {
            return "messages wait only for the term and the vote (rule 26)"
        }
        return self.brokenInvariantOfRole ?? self.leadership.flatMap { self.brokenInvariant(of: $0) }
    }

    private var brokenInvariantOfRole: String? {
        let isLeader = self.role == .leader
        if isLeader != (self.leadership != nil) || isLeader != (self.leader == self.id) {
            return "only a leader has the state of a leader"
        }
        if self.role == .follower { return nil }
        if !isLeader, self.leader != nil { return "a candidate has no leader" }
        if self.role != .preCandidate, self.hardState.vote != self.id { return "a candidate votes for itself" }
        if self.storageHasFailed { return "a node with failed storage is a follower (rule 32)" }
        if self.isRestored { return "a node that has lost data is a follower (rule 47)" }
        if self.installing != nil { return "a node that installs a snapshot is a follower" }
        return nil
    }

    private func brokenInvariant(of leadership: Leadership) -> String? {
        if self.log.lastTerm != self.term || self.log.lastIndex < leadership.firstOwnIndex {
            return "a leader's log ends with an entry of its term"
        }
        let uncommitted = self.membership.elements.count { $0.index > self.commitIndex }
        if self.hasCommittedInTerm {
            if uncommitted > 1 { return "one configuration change is in progress at a time (rule 27)" }
        } else if self.membership.latestIndex >= leadership.firstOwnIndex {
            return "a leader commits an entry of its term before it changes the configuration (rule 27)"
        }
        if leadership.promotion != nil, uncommitted > 0 {
            return "a promotion and another configuration change exclude each other (rule 27)"
        }
        if leadership.transfer?.timeoutNowSent == true, !leadership.leaseForfeited {
            return "a leader has no lease after it has sent TimeoutNow (rule 28)"
        }
        for peer in leadership.peers {
            if peer.match >= peer.next || peer.next > self.log.lastIndex.next {
                return "the next entry for a peer follows the matching ones"
            }
            if peer.roundAcknowledged > leadership.round { return "peers acknowledge only rounds that have started" }
            if let start = leadership.start(of: peer.roundAcknowledged), peer.acknowledgedRoundStart != start {
                return "a lease starts when the leader sends the heartbeat (rule 28)"
            }
        }
        return nil
    }
}

/// Members that lack disk space, or cannot apply entries (rules 21 and 51).
///
/// An entry that no majority can store blocks all later ones, including the first entry of every new leader. The leader
/// therefore proposes only what fits into the space that the logs of a majority have already allocated, and only if
/// these nodes can reserve its growth. A report covers the entries that it acknowledges, so the leader adds the
/// uncommitted ones.
extension Raft {
    /// Whether a majority has space for a command.
    package enum Admission: Equatable, Sendable {
        case now
        /// A majority may have space once it has stored the earlier entries.
        case later(full: [NodeID])
        case never(full: [NodeID])
    }

    /// The space that an entry may need in the log besides its data, in bytes.
    private static let entryOverhead = 128

    /// Returns whether this leader may propose a command that needs `size` bytes in the log.
    package func admission(of size: Int, demand: SpaceDemand = SpaceDemand()) -> Admission {
        guard let leadership = self.leadership else { return .now }
        let size = size + Self.entryOverhead
        let needed = size + leadership.uncommittedSize + leadership.uncommittedCount * Self.entryOverhead
        // A log that allocates a file for these entries takes it from the same disk.
        let total = demand.total + leadership.uncommittedDemand + needed
        guard
            leadership.peers.contains(where: {
                $0.capacity.log ?? .max < needed || !$0.capacity.hasSpace(total, for: demand)
            })
        else { return .now }
        // Some member is short of space, so sort the responding voters into three kinds. A voter is *ready* if it has
        // space for this command on top of all uncommitted entries. It is *full* if it lacks space even for this
        // command alone. Otherwise, it is *hopeful*: it may have space once it has stored the earlier entries and
        // reported again. The leader counts as ready, because it checks its own space separately.
        let voters = self.configuration.voters
        var (ready, hopeful, full) = (voters.contains(self.id) ? 1 : 0, 0, [NodeID]())
        for peer in self.respondingVoters {
            let (room, isFull) = (peer.capacity.log ?? .max, peer.capacity.logIsFull)
            // A log allocates the space for an unusually large entry only when that arrives.
            let fits = room >= needed || (!isFull && leadership.uncommittedSize == 0)
            if (isFull && room < size) || !peer.capacity.hasSpace(demand.total + size, for: demand) {
                full.append(peer.id)
            } else if fits, peer.capacity.hasSpace(total, for: demand), peer.match >= self.commitIndex {
                ready += 1
            } else {
                hopeful += 1
            }
        }
        if Quorum.isMajority(ready, of: voters.count) { return .now }
        if Quorum.isMajority(ready + hopeful, of: voters.count) { return .later(full: full) }
        // If no voter is full, a majority is missing only because voters do not respond. That is no lack of space.
        return full.isEmpty ? .now : .never(full: full)
    }

    /// The newest report of each other voter that responds.
    package var capacities: [(id: NodeID, capacity: Capacity)] { self.respondingVoters.map { ($0.id, $0.capacity) } }

    /// Whether this node leads, but serves no clients until it has applied the entries of earlier terms.
    package var appliesEarlierTerms: Bool { self.leadership.map { self.appliedIndex < $0.firstOwnIndex } ?? false }

    /// Returns a voter that could take over from this leader now, or `nil` if there is none.
    ///
    /// - Parameter space: If set, its log must be able to grow, and its files must be able to grow by this many bytes.
    package func successor(withSpace space: Int? = nil) -> NodeID? {
        self.respondingVoters.filter { peer in
            peer.mayLead && peer.state == .replicate && !self.needsDisk(peer)
                && (space.map { !peer.capacity.logIsFull && peer.capacity.files ?? .max >= $0 } ?? true)
        }.max { $0.match < $1.match }?.id
    }

    /// The other voters that respond. Each check of the quorum resets `recentlyActive`, so that alone is not enough.
    private var respondingVoters: [Progress] {
        self.leadership?.peers.filter { peer in
            let silence = peer.acknowledgedRoundStart.map { self.now - $0 }
            return self.configuration.isVoter(peer.id)
                && (peer.recentlyActive || silence.map { $0 < self.settings.electionTimeout } == true)
        } ?? []
    }

    /// Returns `true` if a full peer should store entries without their space: either a deletion behind them will make
    /// room, or this leader cannot commit its first entry, and so serves neither reads nor deletions.
    func urges(_ id: NodeID) -> Bool {
        guard let peer = self.leadership?.peers.first(where: { $0.id == id && $0.capacity.isFull }) else {
            return false
        }
        return peer.match < self.lastDeletion || (self.uncommittedFirstIndex != nil && self.configuration.isVoter(id))
    }

    /// Adds this node's capacity to its responses to the leader.
    mutating func addCapacity() {
        for position in self.outbox.indices {
            guard case .appendEntriesResult(var result) = self.outbox[position].message else { continue }
            result.report.capacity = self.capacity
            if self.isBehind { result.report.capacity.cannotApply = true }
            self.outbox[position].message = .appendEntriesResult(result)
        }
    }

    /// Delivers the committed entries after `index` again, because the state machine could not apply all of them when
    /// the node started. Call this before the first ``ready()``.
    package mutating func redeliver(after index: LogIndex) { self.applying.reset(to: min(index, self.commitIndex)) }
}

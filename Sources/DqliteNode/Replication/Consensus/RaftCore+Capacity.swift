package import DqliteEngine
package import DqliteLog
package import DqliteRaft

/// Full disks, and entries that cannot be applied (rules 21 and 51).
extension RaftCore {
    /// The state of a node's shortages, and of what it does about them.
    struct Shortages {
        var log = SpaceShortage()
        var apply = ApplyWatch()
        /// The number of bytes by which the database files can grow now, or `nil` if it is not known.
        var files: Int?
        /// How long the next entry has waited for the space that it needs besides the log, or `nil` if it does not.
        var entryWait: Duration?
        /// The last entry of the log at the time when a waiting entry became *overdue*, or zero if none is. The node
        /// stores the entries up to this one even without disk space for their pages (rule 21).
        var overdueIndex = LogIndex.zero
        /// How long the cluster has needed this node to store that entry.
        var urgentWait = Duration.zero
        /// Whether the last truncation of the log was for a full disk.
        var freesLog = false
        /// The time since which the database files have had little space.
        var lowSince: MonotonicInstant?
        /// The time since which a command has waited for the logs of other voters, although all entries are committed.
        var waitingSince: MonotonicInstant?
        /// The earliest time for the next attempt to transfer leadership.
        var nextTransfer: MonotonicInstant?
    }

    /// How long a command waits for voters that have space, but lag.
    private static let admissionLimit = Duration.seconds(2)
    /// How long a leader tries to free space by removing old entries before it transfers its leadership.
    private static let reclaimingTime = Duration.milliseconds(500)

    /// How long an entry waits for the removal of old log segments to free space. After `spare`, the log deletes the
    /// file that it has prepared as its next segment. After `full`, the node reports that its disk is full.
    private static let entryWaits = (spare: Duration.milliseconds(500), full: Duration.seconds(1))
    /// How long the cluster needs a waiting entry before that is overdue.
    private static let urgencyLimit = Duration.seconds(1)

    /// Whether the database files cannot grow.
    var filesAreFull: Bool { self.shortages.files.map { $0 < self.settings.fullSpace } ?? false }

    /// Records the space that the node has. Call this before ``nextWork(now:)``, so that no acknowledgment promises
    /// space that its entries occupy.
    ///
    /// - Parameters:
    ///   - files: See `SpaceLedger.available`.
    ///   - offered: See `SpaceLedger.offered`.
    package mutating func note(_ log: LogSpace, forFiles files: Int?, offered: Int? = nil) {
        let isBlocked = self.shortages.log.exists && self.storage.isStalled
        self.raft.capacity.log = isBlocked ? 0 : log.room
        self.raft.capacity.logIsFull = isBlocked || log.failure != nil
        self.raft.capacity.files = offered
        self.shortages.files = files
        if let failure = log.failure {
            // A follower rejects nothing, because the leader sends only entries that fit.
            guard log.room < self.settings.fullSpace, !self.shortages.log.exists else { return }
            self.cannotGrow(by: self.settings.fullSpace, because: failure)
        } else if !self.storage.isStalled, self.shortages.log.end() {
            self.actions.notices.append(.logCanGrow)
        }
    }

    /// Returns what happens to an entry of the next step if the disk has no space for its pages.
    package func urgency(of entry: Entry) -> SpaceLedger.Urgency {
        // The engine has reserved the space for the entries of this leader.
        if entry.term == self.leadingTerm { return .certain }
        return entry.index <= self.shortages.overdueIndex ? .overdue : .ordinary
    }

    /// Records for how many entries of the next step the node has reserved space. The others wait, so the node does not
    /// acknowledge them, and frees its log meanwhile.
    ///
    /// - Returns: `true` if the log may perform the step. Otherwise, ask for the next step again.
    package mutating func reserved(_ count: Int, of total: Int) -> Bool {
        guard count == 0 else {
            self.shortages.entryWait = nil
            if count < total { self.storage.shortenNextStep(to: count) }
            return count == total
        }
        let waited = self.shortages.entryWait ?? .zero
        self.shortages.entryWait = waited
        self.truncateBecauseFull()
        if waited >= Self.entryWaits.spare { self.actions.releasesSpare = true }
        if waited >= Self.entryWaits.full, self.shortages.log.rejected(1) {
            self.actions.notices.append(.logCannotGrow("the disk has no space for the pages of the next entry"))
        }
        self.storage.rejected()
        return false
    }

    /// Delivers the committed entries after `index` again; see ``Applier/continueRedo(after:)``.
    package mutating func continueRedo(after index: LogIndex) { self.raft.redeliver(after: index) }

    /// Returns the space that the logs must have for a command, in bytes.
    func space(for command: [UInt8]) -> Int {
        command.count + 16 + (Entry.freesSpace(command) ? 0 : self.settings.deletionReserve)
    }

    /// Throws an error unless a majority has space for a command.
    mutating func admit(_ command: [UInt8], demand: SpaceDemand, now: MonotonicInstant) throws(ProposalRejection) {
        switch self.raft.admission(of: self.space(for: command), demand: demand) {
        case .now: self.shortages.waitingSince = nil
        case .later(let full):
            // The commit timeout limits the wait for earlier entries.
            guard self.raft.commitIndex == self.raft.lastIndex else { throw .queueFull }
            let since = self.shortages.waitingSince ?? now
            self.shortages.waitingSince = since
            guard now - since >= Self.admissionLimit else { throw .queueFull }
            if !full.isEmpty { throw self.noSpace(on: full, for: demand) }
        case .never(let full): throw self.noSpace(on: full, for: demand)
        }
    }

    private func noSpace(on nodes: [NodeID], for demand: SpaceDemand) -> ProposalRejection {
        let addresses = nodes.map { self.raft.configuration[$0]?.address ?? "node \($0)" }
        let purpose = demand.total > 0 ? "the log or the databases" : "the log"
        return .noSpace("no space left for \(purpose) on " + addresses.joined(separator: " and "))
    }

    /// Frees space, reports an engine that waits, and lets a voter without such problems take over.
    mutating func tickCapacity(now: MonotonicInstant) {
        self.watchWaitingEntry()
        let isLow = self.shortages.files.map { $0 < self.settings.lowSpace } ?? false
        self.shortages.lowSince = isLow ? self.shortages.lowSince ?? now : nil
        if isLow || self.raft.capacity.logIsFull { self.truncateBecauseFull() }
        #if PlantedDefects
            if self.raft.defects.contains(.leadsWithoutApplying) { return }
        #endif
        self.watchEngine()

        guard self.raft.role == .leader, self.transfer == nil, now >= self.shortages.nextTransfer ?? now else { return }
        // A new leader that is still applying old entries serves no clients. Wait a little before handing over, because
        // the other voters may be just as far behind, and need a few heartbeats to report that.
        let startsLate: Bool =
            self.raft.appliesEarlierTerms && self.shortages.apply.timeBehind >= self.settings.electionTimeout / 2
        if self.shortages.apply.problem != nil || startsLate, let successor = self.raft.successor() {
            // Transfer at once. The usual transfer first waits for open transactions, which this engine cannot finish.
            try? self.raft.transferLeadership(to: successor)
        } else if let since = self.shortages.lowSince, now - since >= Self.reclaimingTime,
            let successor = self.raft.successor(withSpace: 2 * self.settings.lowSpace)
        {
            self.beginTransfer(to: successor) { _ in }
        } else {
            return
        }
        self.shortages.nextTransfer = now + self.settings.electionTimeout * 4
    }

    private mutating func watchWaitingEntry() {
        if !self.storage.isStalled {
            self.shortages.entryWait = nil
            self.shortages.overdueIndex = .zero
        }
        let interval = self.settings.raft.tickInterval
        self.shortages.entryWait = self.shortages.entryWait.map { $0 + interval }
        // An entry that waits for space blocks all later ones, including a deletion that would free space. If the
        // cluster needs this node to store it, it becomes overdue after a while, and is stored without its space. That
        // is so if the leader asks for it, or if the entry stays uncommitted, which happens if the leader has relied on
        // space that another program has taken since.
        let isNeeded = self.raft.isUrged || self.storage.nextIndex ?? .zero > self.raft.commitIndex
        let hasLeader =
            self.raft.role == .leader
            || (self.raft.leader != nil && self.raft.leaderSilence < self.settings.electionTimeout)
        let isUrgent = self.shortages.entryWait != nil && isNeeded && hasLeader
        self.shortages.urgentWait = isUrgent ? self.shortages.urgentWait + interval : .zero
        if self.shortages.urgentWait >= Self.urgencyLimit { self.shortages.overdueIndex = self.raft.lastIndex }
    }

    private mutating func watchEngine() {
        let hadProblem = self.shortages.apply.problem != nil
        // The engine is closed while a snapshot is being installed.
        let due: LogIndex = self.storage.isSuspended ? .zero : self.raft.commitIndex
        self.shortages.apply.tick(
            self.settings.raft.tickInterval, applied: self.raft.appliedIndex, due: due, obstacle: self.obstacle)
        self.raft.capacity.cannotApply = self.shortages.apply.yields
        self.raft.isBehind = self.shortages.apply.timeBehind > .zero
        if let problem = self.shortages.apply.problem {
            if !hadProblem { self.actions.notices.append(.cannotApply(problem)) }
        } else if hadProblem {
            self.actions.notices.append(.appliesAgain)
        }
    }
}

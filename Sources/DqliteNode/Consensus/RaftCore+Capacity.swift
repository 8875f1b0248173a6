import DqliteEngine
package import DqliteLog
package import DqliteRaft

/// Full disks, and entries that cannot be applied (rules 21 and 51).
extension RaftCore {
    /// The state of a node's shortages, and of what it does about them.
    struct Shortages {
        var log = SpaceShortage()
        var apply = ApplyWatch()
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

    /// Whether the database files cannot grow.
    var filesAreFull: Bool { self.raft.capacity.files.map { $0 < self.settings.fullSpace } ?? false }

    /// Records the space that the node has. Call this before ``nextWork(now:)``, so that no acknowledgment promises
    /// space that its entries occupy.
    ///
    /// - Parameter files: The number of bytes by which the database files can grow, or `nil` if it is not known.
    package mutating func note(_ log: LogSpace, forFiles files: Int?) {
        let isBlocked = self.shortages.log.exists && self.storage.isStalled
        self.raft.capacity.log = isBlocked ? 0 : log.room
        self.raft.capacity.logIsFull = isBlocked || log.failure != nil
        self.raft.capacity.files = files
        if let failure = log.failure {
            // A follower rejects nothing, because the leader sends only entries that fit.
            guard log.room < self.settings.fullSpace, !self.shortages.log.exists else { return }
            self.cannotGrow(by: self.settings.fullSpace, because: failure)
        } else if !self.storage.isStalled, self.shortages.log.end() {
            self.actions.notices.append(.logCanGrow)
        }
    }

    /// Delivers the committed entries after `index` again; see ``Applier/continueRedo(after:)``.
    package mutating func continueRedo(after index: LogIndex) { self.raft.redeliver(after: index) }

    /// Returns the space that the logs must have for a command, in bytes.
    func space(for command: [UInt8]) -> Int {
        command.count + 16 + (Entry.freesSpace(command) ? 0 : self.settings.deletionReserve)
    }

    /// Throws an error unless the logs of a majority have allocated space for a command.
    mutating func admit(_ command: [UInt8], now: MonotonicInstant) throws(ProposalRejection) {
        switch self.raft.admission(of: self.space(for: command)) {
        case .now: self.shortages.waitingSince = nil
        case .later(let full):
            // The commit timeout limits the wait for earlier entries.
            guard self.raft.commitIndex == self.raft.lastIndex else { throw .queueFull }
            let since = self.shortages.waitingSince ?? now
            self.shortages.waitingSince = since
            guard now - since >= Self.admissionLimit else { throw .queueFull }
            if !full.isEmpty { throw self.noSpace(on: full) }
        case .never(let full): throw self.noSpace(on: full)
        }
    }

    private func noSpace(on nodes: [NodeID]) -> ProposalRejection {
        let addresses = nodes.map { self.raft.configuration[$0]?.address ?? "node \($0)" }
        return .noSpace("no space left for the log on " + addresses.joined(separator: " and "))
    }

    /// Frees space, reports an engine that waits, and lets a voter without such problems take over.
    mutating func tickCapacity(now: MonotonicInstant) {
        self.actions.spaceOnOthers = self.raft.spaceOnOthers
        let isLow = self.raft.capacity.files.map { $0 < self.settings.lowSpace } ?? false
        self.shortages.lowSince = isLow ? self.shortages.lowSince ?? now : nil
        if isLow || self.raft.capacity.logIsFull { self.truncateBecauseFull() }
        #if PlantedDefects
            if self.raft.defects.contains(.leadsWithoutApplying) { return }
        #endif
        self.watchEngine()

        guard self.raft.role == .leader, self.transfer == nil, now >= self.shortages.nextTransfer ?? now else { return }
        if self.shortages.apply.problem != nil, let successor = self.raft.successor() {
            // Such an engine cannot finish its transactions first.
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

    private mutating func watchEngine() {
        let hadProblem = self.shortages.apply.problem != nil
        // The engine is closed while a snapshot is being installed.
        let isDue = self.raft.appliedIndex < self.raft.commitIndex && !self.storage.isSuspended
        self.shortages.apply.tick(
            self.settings.raft.tickInterval, applied: self.raft.appliedIndex, isDue: isDue, obstacle: self.obstacle)
        self.raft.capacity.cannotApply = self.shortages.apply.yields
        if let problem = self.shortages.apply.problem {
            if !hadProblem { self.actions.notices.append(.cannotApply(problem)) }
        } else if hadProblem {
            self.actions.notices.append(.appliesAgain)
        }
    }
}

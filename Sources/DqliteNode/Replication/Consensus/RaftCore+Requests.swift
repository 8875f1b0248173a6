package import DqliteEngine
package import DqliteLog
import DqliteProtocol
package import DqliteRaft

/// Configuration changes, leadership transfers, and the reasons for rejecting proposals.
extension RaftCore {
    /// Returns the reason for rejecting a proposal after the log could not preallocate `size` bytes. If the disk is
    /// full, also removes old entries and transfers leadership.
    package mutating func rejection(
        because error: LogError, size: Int, now: MonotonicInstant
    ) -> ProposalRejection {
        let rejection = ProposalRejection(error)
        if case .noSpace = rejection {
            self.cannotGrow(by: size, because: error)
            self.transferBecauseFull(now: now)
        }
        return rejection
    }

    /// Transfers leadership to a member that may have disk space, at most once every 5 seconds.
    private mutating func transferBecauseFull(now: MonotonicInstant) {
        if let last = self.lastTransferBecauseFull, now - last < .seconds(5) { return }
        self.lastTransferBecauseFull = now
        guard let successor = self.raft.successor(withSpace: self.settings.fullSpace) else { return }
        try? self.raft.transferLeadership(to: successor)
    }

    mutating func begin(_ change: ConfigurationChange, _ done: @escaping Done) {
        guard self.change == nil || self.raft.role != .leader else {
            return self.actions.done.append { done(.failure(EngineError(RaftError.changeInProgress))) }
        }
        do throws(RaftError) {
            let index = try self.raft.proposeConfiguration(change, term: self.raft.term)
            self.change = (index, self.raft.term, done)
        } catch {
            self.actions.done.append { done(.failure(EngineError(error))) }
        }
    }

    // MARK: Leadership transfer

    /// Starts a leadership transfer by letting the engine finish its transactions.
    ///
    /// - Parameter grace: The time for these, or `nil` for a short one, if this node cannot serve its clients well.
    mutating func beginTransfer(to target: NodeID?, grace: Duration? = nil, _ done: @escaping Done) {
        guard self.raft.role == .leader else {
            return self.actions.done.append { done(.failure(.notLeader)) }
        }
        guard self.transfer == nil else {
            return self.actions.done.append {
                done(.failure(.rejected(FailureCode.notLeader, "not leader: a leadership transfer is in progress")))
            }
        }
        let voters = self.raft.configuration.voters.filter { $0 != self.raft.id }
        guard !voters.isEmpty, target.map(voters.contains) ?? true else {
            return self.actions.done.append { done(.failure(EngineError(RaftError.invalidTransferTarget(target)))) }
        }
        self.transfer = Transfer(target: target, done: done)
        self.actions.pausesWrites = grace ?? self.settings.electionTimeout / 4
    }

    /// Ends a term in which this node is the leader. If no other voter takes over, the next call causes an election.
    mutating func end(_ term: Term) {
        guard self.raft.role == .leader, self.raft.term == term, self.transfer == nil else { return }
        if self.endingTerm != term { self.beginTransfer(to: nil) { _ in } }
        self.endingTerm = term
        if self.transfer == nil { self.raft.resign() }
    }

    /// Continues a leadership transfer after the engine has finished its transactions, or has failed to do so in time.
    mutating func quiesced(_ isQuiet: Bool, now: MonotonicInstant) {
        guard let transfer = self.transfer, !transfer.hasStarted else { return }
        do throws(RaftError) {
            // A damaged engine may never finish its transactions.
            guard isQuiet || self.raft.isDamaged else { throw .queueFull(limit: 0) }
            try self.raft.transferLeadership(to: transfer.target, preferring: self.permissions.members)
            let deadline = now + self.settings.transferTimeout
            self.transfer?.deadline = deadline
        } catch {
            self.failTransfer()
        }
    }

    /// Ends a leadership transfer that has failed, and lets the engine continue.
    mutating func failTransfer() {
        guard let transfer = self.transfer.take() else { return }
        self.actions.resumesWrites = true
        // A voter that cannot take over is not healthy, so remote clients must not wait for it.
        if self.raft.role == .leader, transfer.hasStarted,
            transfer.target.map(self.permissions.members.contains) == true
        {
            self.set(defers: false)
        }
        self.actions.done.append { transfer.done(.failure(.rejected(FailureCode.error, "leadership transfer failed"))) }
    }
}

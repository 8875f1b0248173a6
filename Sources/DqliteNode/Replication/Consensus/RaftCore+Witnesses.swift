import DqliteEngine
import DqliteLog
import DqliteProtocol
import DqliteRaft

/// The search for witnesses, the wait for absent voters, and the clean stop (rule 47).
extension RaftCore {
    struct Witnesses {
        /// The number of ticks since the node started.
        var ticks = 0
        /// The wait that the last notice has named, and its time. It is `nil` while the node does not wait.
        var reported: (wait: Wait, time: MonotonicInstant)?
        var hasFailedToSave = false
        /// Called when the node may stop.
        var leaving: (@Sendable () -> Void)?
    }

    private static let reminderInterval = Duration.seconds(600)

    /// The reason why this node helps to elect no leader until an operator acts, or `nil` if there is none.
    var wait: Wait? {
        if self.raft.isStranded { return .forVote }
        let voters = self.raft.awaitedVoters.map(self.voter)
        return voters.isEmpty ? nil : .forVoters(voters, isExposed: self.raft.isRestored)
    }

    private func voter(_ id: NodeID) -> AwaitedVoter {
        AwaitedVoter(id: id, address: self.raft.configuration[id]?.address)
    }

    /// During its first election timeout, a node without a leader asks the others whether they have seen its directory
    /// in a later state. A voter that starts no elections keeps asking, so that it learns which voters are missing, and
    /// they get its pre-vote.
    mutating func tickWitnesses(now: MonotonicInstant) {
        self.witnesses.ticks += 1
        self.reportWait(now: now)
        // A follower keeps naming its last leader until an election begins, so check that leader's silence too.
        guard self.raft.leader == nil || self.raft.leaderSilence > self.settings.electionTimeout else { return }
        let timeout: Int = max(1, self.settings.raft.electionTicks)
        if self.witnesses.ticks < timeout || (self.witnesses.ticks.isMultiple(of: timeout) && self.raft.owesPreVote) {
            self.raft.askWitnesses()
        }
    }

    private mutating func reportWait(now: MonotonicInstant) {
        guard let wait = self.wait else {
            self.witnesses.reported = nil
            return
        }
        if let last = self.witnesses.reported, last.wait == wait, now - last.time < Self.reminderInterval { return }
        self.witnesses.reported = (wait, now)
        self.actions.notices.append(.waiting(wait))
    }

    mutating func savedWitnessState(_ error: LogError?) {
        self.raft.savedWitnessState(succeeded: error == nil)
        if let error, !self.witnesses.hasFailedToSave {
            self.actions.notices.append(.cannotSaveWitnessState(error.description))
        }
        self.witnesses.hasFailedToSave = error != nil
    }

    mutating func finishLeaving() {
        guard let done = self.witnesses.leaving, self.raft.mayStop || self.hasFailed else { return }
        self.witnesses.leaving = nil
        self.actions.done.append(done)
    }

    mutating func resume(_ done: @escaping Done) {
        do throws(ResumeRefusal) {
            let absent = try self.raft.resume().map(self.voter)
            if !absent.isEmpty { self.actions.notices.append(.resumed(absent)) }
            self.actions.done.append { done(.success(())) }
        } catch {
            let reason: String =
                switch error {
                case .noMajority: #"no majority of the voters responds; see "A majority is lost" in docs/recovery.md"#
                case .undecided(let id):
                    "node \(id) responds, but has not asked for an election, so it may have a leader; try again"
                }
            self.actions.done.append { done(.failure(.rejected(FailureCode.error, reason))) }
        }
    }
}

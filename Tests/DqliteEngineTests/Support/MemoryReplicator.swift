import DqliteEngine
import DqliteRaft
import Foundation
import Synchronization
import Testing

/// An in-memory log. The test decides which entries are committed and which are lost.
final class MemoryReplicator: Replicator {
    typealias Completion = @Sendable (Result<LogIndex, ReplicationFailure>) -> Void

    struct State {
        var entries: [[UInt8]] = []
        var committed = 0
        var pending: [Completion] = []
        var term: Term?
        var lastTerm: UInt64 = 0
        var commitsImmediately = true
        var refusal: ProposalRejection?
        var checkpoints: [DatabaseKey: CheckpointProgress] = [:]
        var released = LogIndex.zero
        /// The index of the last entry that is durable on this node, or `nil` if all entries are durable.
        var durableLimit: Int?
        var markFailure: ReplicationFailure?
        /// Whether to accept commands of an earlier term. This is a planted defect.
        var ignoresTerm = false
        var holdsLease = true
        var needsRounds = false
        /// Whether another node has become the leader without this node's knowledge.
        var isReplaced = false
        /// The demand of each proposal.
        var demands: [SpaceDemand] = []
        var footprint = LogFootprint()
        var hasOtherCopies = false
        var reclaimSpace: @Sendable () -> Void = {}
        /// The requests for proof of leadership, which the test answers itself unless this is `nil`.
        var confirmations: [@Sendable (Bool) -> Void]?
        var unappliedCommit: LogIndex?
        /// The reads that wait for that entry, which the test continues itself.
        var entryWaits: [@Sendable (Bool) -> Void] = []
    }

    private let state = Mutex(State())
    private let queue = DispatchQueue(label: "commits")
    private let proposed = DispatchSemaphore(value: 0)

    var now: State { self.state.withLock { $0 } }
    func change<Result: Sendable>(_ body: (inout sending State) -> sending Result) -> Result {
        self.state.withLock { body(&$0) }
    }

    /// Discards uncommitted entries, and applies the others to a new engine. Makes the engine the leader unless `leads`
    /// is `false`.
    func start(_ engine: Engine, leads: Bool = true) throws {
        let entries = self.state.withLock { state in
            state.pending = []
            state.entries.removeLast(state.entries.count - state.committed)
            return state.entries
        }
        for (position, entry) in entries.enumerated() { try self.apply(entry, position, to: engine) }
        try engine.finishRecovery()
        if leads { self.lead(engine) }
    }

    func apply(_ entry: [UInt8], _ position: Int, to engine: Engine) throws {
        let index = LogIndex(UInt64(position + 1))
        if entry.isEmpty { engine.skip(index) } else { try engine.apply(entry, at: index) }
    }

    /// Makes the engine the leader of a new term, which begins with an empty entry.
    func lead(_ engine: Engine) {
        let (term, index) = self.state.withLock { state in
            state.lastTerm += 1
            let term = Term(state.lastTerm)
            state.term = term
            state.entries.append([])
            state.committed = state.entries.count
            return (term, LogIndex(UInt64(state.committed)))
        }
        engine.skip(index)
        engine.lead(in: term)
    }

    var hasOtherCopies: Bool { self.state.withLock { $0.hasOtherCopies } }

    func removed(_ database: String) {}
    func endTerm(_ term: Term) {}

    func reclaimSpace() { self.now.reclaimSpace() }

    func footprint(needing needed: LogIndex?) -> LogFootprint { self.state.withLock { $0.footprint } }

    func propose(_ command: [UInt8], demand: SpaceDemand, term: Term, completion: @escaping Completion)
        throws(ProposalRejection)
    {
        self.state.withLock { $0.demands.append(demand) }
        let refusal = self.state.withLock { state -> ProposalRejection? in
            if let refusal = state.refusal { return refusal }
            guard state.term == term || (state.ignoresTerm && state.term != nil) else { return .notLeader }
            state.entries.append(command)
            state.pending.append(completion)
            return nil
        }
        // Signal before committing the entry, so that `forgetProposals()` also forgets the proposals of finished
        // writes.
        self.proposed.signal()
        if let refusal { throw refusal }
        guard self.now.commitsImmediately else { return }
        self.queue.async { if self.now.commitsImmediately { self.deliver(.max) } }
    }

    /// Commits up to `count` entries in order, and returns after the engine has applied them.
    func commit(_ count: Int = .max) { self.queue.sync { self.deliver(count) } }

    private func deliver(_ count: Int) {
        for _ in 0..<count {
            let next = self.state.withLock { state -> (Completion, LogIndex)? in
                guard !state.pending.isEmpty else { return nil }
                state.committed += 1
                return (state.pending.removeFirst(), LogIndex(UInt64(state.committed)))
            }
            guard let (completion, index) = next else { return }
            completion(.success(index))
        }
    }

    /// Makes another node the leader. The new leader commits the first `keeping` entries in flight and discards the
    /// others.
    func loseLeadership(_ engine: Engine, keeping: Int = 0) throws {
        try self.queue.sync {
            let (pending, first, kept) = self.state.withLock { state in
                let pending = state.pending
                state.pending = []
                state.term = nil
                let kept = min(keeping, pending.count)
                state.entries.removeLast(pending.count - kept)
                let first = state.committed
                state.committed = state.entries.count
                return (pending, first, Array(state.entries[first...]))
            }
            engine.stepDown()
            for completion in pending { completion(.failure(.leadershipLost)) }
            for (offset, entry) in kept.enumerated() { try self.apply(entry, first + offset, to: engine) }
        }
    }

    /// Loses and regains leadership before the engine notices. All entries in flight are discarded.
    ///
    /// - Returns: The completions of the discarded entries, for ``reportLoss(of:to:)``.
    func loseAndRegainLeadership() -> [Completion] {
        self.forgetProposals()
        return self.queue.sync {
            self.state.withLock { state in
                let lost = state.pending
                state.entries.removeLast(state.pending.count)
                state.pending = []
                state.lastTerm += 2
                state.term = Term(state.lastTerm)
                state.entries.append([])
                state.committed = state.entries.count
                return lost
            }
        }
    }

    /// Makes ``awaitProposal()`` ignore all earlier proposals.
    func forgetProposals() { while self.proposed.wait(timeout: .now()) == .success {} }

    /// Waits for a proposal that no earlier call has waited for.
    func awaitProposal() { if !self.isProposed(within: .seconds(60)) { Issue.record("no proposal within 60 seconds") } }

    /// Returns `true` if a new proposal arrives within `time`.
    func isProposed(within time: DispatchTimeInterval) -> Bool {
        self.proposed.wait(timeout: .now() + time) == .success
    }

    /// Notifies the engine that it lost leadership, and makes it the leader again.
    func reportLoss(of lost: [Completion], to engine: Engine) {
        self.queue.sync {
            for completion in lost { completion(.failure(.leadershipLost)) }
            engine.stepDown()
            let (term, index) = self.state.withLock { (Term($0.lastTerm), LogIndex(UInt64($0.committed))) }
            engine.skip(index)
            engine.lead(in: term)
        }
    }

    var durableIndex: LogIndex {
        self.state.withLock { LogIndex(UInt64(min($0.entries.count, $0.durableLimit ?? .max))) }
    }

    var holdsLease: Bool { self.state.withLock { $0.holdsLease } }
    var needsRounds: Bool { self.state.withLock { $0.needsRounds } }

    var unappliedCommit: LogIndex? { self.state.withLock { $0.unappliedCommit } }

    func awaitEntry(_ index: LogIndex, completion: @escaping @Sendable (Bool) -> Void) {
        self.state.withLock { $0.entryWaits.append(completion) }
    }

    func confirmLeadership(_ completion: @escaping @Sendable (Bool) -> Void) {
        let answer = self.state.withLock { $0.confirmations?.append(completion) == nil ? !$0.isReplaced : nil }
        if let answer { completion(answer) }
    }

    func beginCheckpoint(
        of database: String, through index: LogIndex, digest: UInt64, definitions: [UInt8]
    ) throws(ReplicationFailure) {
        try self.mark(database) { $0.begin(through: index, digest: digest, definitions: definitions) }
    }

    func endCheckpoint(
        of database: String, at index: LogIndex, needsFile: Bool, digest: UInt64
    ) throws(ReplicationFailure) {
        try self.mark(database) { $0.end(at: index, needsFile: needsFile, digest: digest) }
    }

    private func mark(_ database: String, _ change: (inout CheckpointProgress) -> Void) throws(ReplicationFailure) {
        let failure = self.state.withLock { state -> ReplicationFailure? in
            if let failure = state.markFailure { return failure }
            change(&state.checkpoints[DatabaseKey(database), default: CheckpointProgress()])
            return nil
        }
        if let failure { throw failure }
    }

    func release(through index: LogIndex) { self.state.withLock { $0.released = max($0.released, index) } }
}

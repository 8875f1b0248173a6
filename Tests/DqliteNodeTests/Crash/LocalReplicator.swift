import DqliteEngine
import DqliteLog
import DqliteRaft
import Synchronization

@testable import DqliteNode

/// A replicator for a single node. An entry is committed once it is durable in the node's own log.
final class LocalReplicator: LoneReplicator {
    private struct State {
        /// The term in which the node is the leader, or `nil` if it is not the leader.
        var term: Term?
        /// The first entry of the term, if the disk had no space for it. It is appended together with the first
        /// command.
        var barrier: Entry?
    }

    let log: Log
    private let files: SimulatedDatabaseFiles?
    private let state = Mutex(State())
    /// Called when the log fails, with a reason that names the file.
    private let failed: @Sendable (String) -> Void

    init(log: Log, files: SimulatedDatabaseFiles? = nil, failed: @escaping @Sendable (String) -> Void) {
        self.log = log
        self.files = files
        self.failed = failed
    }

    /// Applies the entries that the engine's files may lack, and makes this node the leader of a new term.
    ///
    /// The node is the leader even if its log is full. In a cluster, the first entry of a term shows which earlier
    /// entries are committed. A single node needs no such proof, because everything in its log is committed. The log
    /// rejects each write until it has space for that first entry and for the write.
    ///
    /// - Returns: The error that prevents writes, or `nil` if the node can write.
    func start(_ engine: Engine, nodeID: NodeID) throws -> LogError? {
        let status = self.log.status
        try engine.redo(self.log, through: status.lastIndex)
        try engine.finishRecovery()
        let term = Term(self.log.hardState.term.rawValue + 1)
        try self.log.save(HardState(term: term, vote: nodeID))
        let barrier = Entry(index: status.lastIndex.next, term: term, kind: .barrier, data: [])
        let obstacle = try self.append(barrier)
        self.state.withLock { state in
            state.term = term
            state.barrier = obstacle == nil ? nil : barrier
        }
        if obstacle == nil { engine.skip(barrier.index) }
        engine.lead(in: term)
        return obstacle
    }

    /// Appends the entry and waits until it is durable.
    ///
    /// - Returns: The error if the disk has no space for the entry, or `nil` if the entry is durable.
    private func append(_ barrier: Entry) throws(LogError) -> LogError? {
        do throws(LogError) {
            try self.log.appendAndWait([barrier])
            return nil
        } catch .noSpace(let error) {
            return .noSpace(error)
        }
    }

    // MARK: Replicator

    func propose(
        _ command: [UInt8], demand: SpaceDemand, term: Term,
        completion: @escaping @Sendable (Result<LogIndex, ReplicationFailure>) -> Void
    ) throws(ProposalRejection) {
        // The lock keeps concurrent proposals from getting the same index.
        try self.state.withLock { state throws(ProposalRejection) in
            guard state.term == term else { throw .notLeader }
            let index = state.barrier?.index.next ?? self.log.status.lastIndex.next
            let entry = Entry(index: index, term: term, kind: .command, data: command)
            do throws(LogError) {
                try self.log.append((state.barrier.map { [$0] } ?? []) + [entry]) { result in
                    switch result {
                    case .success(let index): completion(.success(index))
                    case .failure(let error):
                        completion(.failure(.failed(error.description)))
                        self.fail(error)
                    }
                }
                state.barrier = nil
            } catch {
                let refusal = ProposalRejection(error)
                if case .failed(let reason) = refusal { self.failed(reason) }
                throw refusal
            }
        }
    }

    private func fail(_ error: LogError) {
        self.state.withLock { $0.term = nil }
        self.failed(error.description)
    }

    var durableIndex: LogIndex { self.log.status.durableIndex }

    var holdsLease: Bool { true }

    func confirmLeadership(_ completion: @escaping @Sendable (Bool) -> Void) { completion(true) }

    func beginCheckpoint(
        of database: String, through index: LogIndex, digest: UInt64, definitions: [UInt8]
    ) throws(ReplicationFailure) {
        try self.mark { () throws(LogError) in
            try self.log.beginCheckpoint(of: database, through: index, digest: digest, definitions: definitions)
        }
    }

    func endCheckpoint(
        of database: String, at index: LogIndex, needsFile: Bool, digest: UInt64
    ) throws(ReplicationFailure) {
        try self.mark { () throws(LogError) in
            try self.log.endCheckpoint(of: database, at: index, needsFile: needsFile, digest: digest)
        }
        self.files?.checkpointEnded(of: database, at: index)
    }

    private func mark(_ body: () throws(LogError) -> Void) throws(ReplicationFailure) {
        do throws(LogError) {
            try body()
        } catch {
            let failure = ReplicationFailure(error)
            if case .failed = failure { self.fail(error) }
            throw failure
        }
    }

    func release(through index: LogIndex) { _ = self.log.truncateHead(LogRetention(checkpoints: index)) }
}

import DqliteEngine
import DqliteLog
import DqliteNode
import DqliteRaft
import LogSimulation

/// The engine's interface to Raft and the log.
extension EngineDatabase: Replicator {
    func propose(_ command: [UInt8], term: Term, completion: @escaping RaftCore.Committed) throws(ProposalRejection) {
        guard !self.isClosed, !self.node.isEnding else { throw .failed("the process is exiting") }
        let term = self.cluster.defect == .overlayOutlivesTerm ? self.node.core.raft.term : term
        try self.node.propose(command, term: term, completion: completion)
    }

    var durableIndex: LogIndex {
        if self.cluster.defect == .checkpointBeyondDurable { return self.applied }
        // While the engine recovers, there is no node yet.
        return self.node?.durableIndex ?? self.storage.log.durableIndex
    }

    var holdsLease: Bool { !self.isClosed && self.node.holdsLease }

    func confirmLeadership(_ completion: @escaping @Sendable (Bool) -> Void) {
        guard !self.isClosed else { return completion(false) }
        self.node.confirmLeadership(completion)
    }

    func beginCheckpoint(of database: String, through index: LogIndex, digest: UInt64) throws(ReplicationFailure) {
        let waits = self.cluster.defect != .pagesBeforeIntent
        try self.saveCheckpoint(of: database, waits: waits) { $0.begin(through: index, digest: digest) }
    }

    func endCheckpoint(
        of database: String, at index: LogIndex, needsFile: Bool, digest: UInt64
    ) throws(ReplicationFailure) {
        self.checkFile(database, afterCheckpointAt: index)
        try self.saveCheckpoint(of: database) { $0.end(at: index, needsFile: needsFile, digest: digest) }
    }

    private func saveCheckpoint(
        of database: String, waits: Bool = true, _ change: @escaping (inout CheckpointProgress) -> Void
    ) throws(ReplicationFailure) {
        guard !self.isClosed, let fiber = self.fiber, fiber.isRunning else { throw .failed("the process is exiting") }
        let result: Result<Void, ReplicationFailure>? = fiber.wait { done in
            self.node.offers.append(
                LogOffer { log, ticket throws(LogError) in
                    var checkpoint = log.checkpoint(of: database)
                    change(&checkpoint)
                    return try log.saveCheckpoint(of: database, checkpoint, ticket: ticket)
                } then: {
                    guard self.fiber === fiber else { return }
                    if waits { done(.success(())) }
                } rejected: {
                    if waits { done(.failure(.noSpace("the log"))) }
                })
            if !waits { done(.success(())) }
        }
        guard let result else { throw .failed("the process is exiting") }
        try result.get()
    }

    func removed(_ database: String) {
        guard !self.isClosed else { return }
        self.cluster.checks.count("files removed")
        try? self.host.files.disk.remove(database)
        self.storage.log.deletedDatabase(database)
    }

    func release(through index: LogIndex) {
        self.released = self.cluster.defect == .releasesTooMuch ? self.applied : index
    }
}

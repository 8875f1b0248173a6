import Dispatch
import DqliteEngine
import DqliteLog
import DqliteRaft
import LogSimulation
import Synchronization
import TestSupport

@testable import DqliteNode

/// A planted defect that the trials must detect.
enum CrashDefect {
    /// Recovery skips entries that an interrupted checkpoint may have written only partially.
    case skipsRedo
    /// Checkpoints write committed entries that the node's own log does not have yet.
    case ignoresDurability
    /// Checkpoints write pages without an intent record.
    case skipsIntent
    /// The log removes all applied entries, even if files lack some of them.
    case releasesEarly
}

/// A replicator for a single node that records the committed commands for a replay.
///
/// If `peersCommit` is `true`, it acts like a cluster in which faster peers commit entries before the node's own log
/// has them.
final class TrialReplicator: LoneReplicator {
    private struct State {
        var committed: [LogIndex: [UInt8]] = [:]
        /// Entries that peers committed but the log does not have yet.
        var held: [Entry] = []
        var lastIndex = LogIndex.zero
        var term: Term?
        var random: SeededRandom
    }

    private let local: LocalReplicator
    private let files: SimulatedDatabaseFiles
    private let peersCommit: Bool
    private let defect: CrashDefect?
    private let state: Mutex<State>
    private let peers = DispatchQueue(label: "peers")

    init(
        _ local: LocalReplicator, files: SimulatedDatabaseFiles, peersCommit: Bool, defect: CrashDefect?, seed: UInt64
    ) {
        self.local = local
        self.files = files
        self.peersCommit = peersCommit
        self.defect = defect
        self.state = Mutex(State(random: SeededRandom(seed: seed)))
    }

    /// Applies the entries that the database files lack, and makes the node the leader.
    ///
    /// - Returns: The error that prevents writes, or `nil` if the node can write.
    func start(_ engine: Engine) throws -> LogError? {
        let obstacle = try self.local.start(engine, nodeID: NodeID(1))
        self.state.withLock { state in
            state.lastIndex = self.local.log.status.lastIndex
            state.term = self.local.log.status.lastTerm
        }
        return obstacle
    }

    /// Commands that were committed since the start.
    var committed: [LogIndex: [UInt8]] { self.state.withLock { $0.committed } }

    func propose(
        _ command: [UInt8], demand: SpaceDemand, term: Term,
        completion: @escaping @Sendable (Result<LogIndex, ReplicationFailure>) -> Void
    ) throws(ProposalRejection) {
        guard self.peersCommit else {
            return try self.local.propose(command, demand: demand, term: term) { result in
                if case .success(let index) = result { self.state.withLock { $0.committed[index] = command } }
                completion(result)
                // By now, the engine has applied the command.
                if self.defect == .releasesEarly, case .success(let index) = result { self.release(through: index) }
            }
        }
        if self.local.log.failure != nil { throw .failed("the power failed") }
        self.state.withLock { state in
            state.lastIndex = state.lastIndex.next
            let index = state.lastIndex
            state.held.append(Entry(index: index, term: term, data: command))
            state.committed[index] = command
            self.append(Int.random(in: 0...state.held.count, using: &state.random), &state)
            self.peers.async { completion(.success(index)) }
        }
    }

    /// Appends the first `count` held entries to the log. A failed log accepts none.
    private func append(_ count: Int, _ state: inout State) {
        for _ in 0..<count {
            guard (try? self.local.log.append([state.held[0]], completion: { _ in })) != nil else { return }
            state.held.removeFirst()
        }
    }

    /// Appends the held entries to the log, and waits until they are durable.
    func flush() {
        self.state.withLock { state in self.append(state.held.count, &state) }
        self.peers.sync {}
        // This call writes a record and waits until it is durable. All earlier entries are durable by then.
        try? self.local.log.saveCheckpoint(of: "none", CheckpointProgress())
    }

    var durableIndex: LogIndex {
        if self.defect == .ignoresDurability { return self.state.withLock { $0.lastIndex } }
        return self.local.durableIndex
    }

    var holdsLease: Bool { true }

    func confirmLeadership(_ completion: @escaping @Sendable (Bool) -> Void) { completion(true) }

    func beginCheckpoint(
        of database: String, through index: LogIndex, digest: UInt64, definitions: [UInt8]
    ) throws(ReplicationFailure) {
        if self.defect == .skipsIntent { return }
        try self.local.beginCheckpoint(of: database, through: index, digest: digest, definitions: definitions)
    }

    func endCheckpoint(
        of database: String, at index: LogIndex, needsFile: Bool, digest: UInt64
    ) throws(ReplicationFailure) {
        try self.local.endCheckpoint(of: database, at: index, needsFile: needsFile, digest: digest)
        self.files.checkpointEnded(of: database, at: index)
    }

    func release(through index: LogIndex) { self.local.release(through: index) }
}

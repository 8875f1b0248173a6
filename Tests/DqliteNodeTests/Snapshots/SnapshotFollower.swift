import Dispatch
import DqliteLog
import DqliteProtocol
import DqliteRaft
import Foundation
import LogSimulation
import Synchronization
import Testing

@testable import DqliteEngine
@testable import DqliteNode

/// A follower without connections, which has a data directory, a log, and an engine. Tests copy the leader's entries to
/// its log.
final class SnapshotFollower {
    let disk: SimulatedDisk
    private let root: String
    private var path: String
    private var crashes = 0
    private(set) var directory: DataDirectory?
    private(set) var log: Log?
    private(set) var engine: Engine?
    private var applied = LogIndex.zero

    init(seed: UInt64 = 1) throws {
        self.disk = SimulatedDisk(seed: seed)
        self.root =
            FileManager.default.temporaryDirectory.appendingPathComponent("dqlite-snap-\(UUID().uuidString)").path
        self.path = self.root + "/0"
        try FileManager.default.createDirectory(atPath: self.path, withIntermediateDirectories: true)
    }

    /// Creates a copy of a stopped follower.
    init(as other: SnapshotFollower, seed: UInt64) throws {
        self.disk = SimulatedDisk(seed: seed)
        self.disk.files = other.disk.files
        self.root = other.root + "-\(UUID().uuidString)"
        self.path = self.root + "/0"
        try FileManager.default.createDirectory(atPath: self.root, withIntermediateDirectories: true)
        try FileManager.default.copyItem(atPath: other.path, toPath: self.path)
    }

    deinit {
        self.stop()
        try? FileManager.default.removeItem(atPath: self.root)
    }

    /// Opens the directory and the log, and completes an interrupted installation. Returns its outcome, or `nil` if
    /// there was none.
    func open(step: @escaping InstallationStepHook = { _ in }) throws -> SnapshotInstallation.Outcome? {
        let directory = try DataDirectory(path: self.path)
        self.directory = directory
        var configuration = LogConfiguration()
        configuration.segmentSize = 256 << 10
        self.log = try Log(fileSystem: self.disk, configuration: configuration)
        guard let installation = try SnapshotInstallation.find(in: directory, step: step) else { return nil }
        return try self.install(installation)
    }

    func install(_ installation: SnapshotInstallation) throws -> SnapshotInstallation.Outcome {
        self.engine?.close(because: "the databases are replaced by those of the leader")
        self.engine = nil
        return try installation.install(into: self.log!)
    }

    /// Opens the engine with the checkpoint records of the log.
    ///
    /// - Parameter ignoresIntents: Whether to plant a defect: the engine ignores checkpoint intents, so it accepts
    ///   sessions although files may contain some entries only partially.
    func openEngine(ignoresIntents: Bool = false) throws {
        let log = self.log!
        let checkpoints = log.status.checkpoints.mapValues {
            CheckpointProgress(intent: ignoresIntents ? $0.done : $0.intent, done: $0.done)
        }
        self.engine = try Engine(
            configuration: EngineConfiguration(directory: self.directory!.databases),
            replicator: FollowingReplicator(log), checkpoints: checkpoints)
        self.applied = log.status.firstIndex.previous
        self.engine!.skip(self.applied)
    }

    /// Returns `true` if the newest configuration in the log is that of the snapshot.
    func hasConfiguration(of metadata: SnapshotMetadata) -> Bool {
        self.log?.status.configurations.last
            == StoredConfiguration(index: metadata.configurationIndex, data: metadata.configuration.encoded())
    }

    /// Appends the leader's entries up to `index` that this log lacks.
    func append(from leader: Log, through index: LogIndex? = nil) throws {
        let (log, last) = (self.log!, index ?? leader.status.lastIndex)
        let term = max(leader.hardState.term, log.hardState.term)
        try log.save(HardState(term: term, vote: log.hardState.vote))
        while log.status.lastIndex < last {
            let done = DispatchSemaphore(value: 0)
            try log.append(try leader.entries(in: log.status.lastIndex.next...last)) { _ in done.signal() }
            done.wait()
        }
    }

    /// Applies the entries of the log up to `index`.
    func apply(through index: LogIndex? = nil) throws {
        let (log, engine) = (self.log!, self.engine!)
        let last = index ?? log.status.lastIndex
        while self.applied < last {
            for entry in try log.entries(in: self.applied.next...last) {
                if entry.kind == .command {
                    try engine.apply(entry.data, at: entry.index)
                } else {
                    engine.skip(entry.index)
                }
                self.applied = entry.index
            }
        }
    }

    func session(_ database: String) throws -> SimulatedClient {
        SimulatedClient(
            try self.engine!.openSession(database: database, encoding: .dqlite, isStateless: false), database: database)
    }

    func dump(_ database: String) throws -> [UInt8] { try self.engine!.dumped(database) }

    func stop() {
        self.engine?.close()
        self.log?.close()
        (self.engine, self.log, self.directory) = (nil, nil, nil)
    }

    // MARK: Crashes

    /// Simulates a power failure. The next ``open(step:)`` uses the files as they are now.
    func failPower() {
        self.crashes += 1
        let next = "\(self.root)/\(self.crashes)"
        do {
            try FileManager.default.copyItem(atPath: self.path, toPath: next)
        } catch {
            preconditionFailure("the data directory cannot be copied: \(error)")
        }
        self.path = next
        self.disk.failPower()
    }

    func restart() {
        self.stop()
        self.disk.restart()
    }
}

/// A replicator that rejects proposals, because the node is a follower.
private final class FollowingReplicator: LoneReplicator {
    private let log: Log

    init(_ log: Log) { self.log = log }

    func propose(
        _ command: [UInt8], demand: SpaceDemand, term: Term,
        completion: @escaping @Sendable (Result<LogIndex, ReplicationFailure>) -> Void
    ) throws(ProposalRejection) { throw .notLeader }

    var durableIndex: LogIndex { self.log.status.durableIndex }

    var holdsLease: Bool { true }

    func confirmLeadership(_ completion: @escaping @Sendable (Bool) -> Void) { completion(true) }

    func beginCheckpoint(
        of database: String, through index: LogIndex, digest: UInt64, definitions: [UInt8]
    ) throws(ReplicationFailure) {
        try Self.mark { () throws(LogError) in
            try self.log.beginCheckpoint(of: database, through: index, digest: digest, definitions: definitions)
        }
    }

    func endCheckpoint(
        of database: String, at index: LogIndex, needsFile: Bool, digest: UInt64
    ) throws(ReplicationFailure) {
        try Self.mark { () throws(LogError) in
            try self.log.endCheckpoint(of: database, at: index, needsFile: needsFile, digest: digest)
        }
    }

    private static func mark(_ body: () throws(LogError) -> Void) throws(ReplicationFailure) {
        do throws(LogError) { try body() } catch { throw .failed(error.description) }
    }

    func release(through index: LogIndex) {}
}

extension Engine {
    /// Returns the database file that a dump request produces.
    func dumped(_ database: String) throws -> [UInt8] {
        let done = DispatchSemaphore(value: 0)
        let result = Mutex<Result<[UInt8], EngineError>?>(nil)
        @Sendable func finish(_ content: Result<[UInt8], EngineError>) {
            result.withLock { $0 = content }
            done.signal()
        }
        self.copy(database: database) { copied in
            switch copied {
            case .success(let copy): copy.read(at: 0, count: copy.size, completion: finish)
            case .failure(let error): finish(.failure(error))
            }
        }
        done.wait()
        return try result.withLock { try $0!.get() }
    }
}

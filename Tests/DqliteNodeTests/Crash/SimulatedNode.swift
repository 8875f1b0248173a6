import DqliteLog
import DqliteProtocol
import DqliteRaft
import Foundation
import LogSimulation
import Synchronization

@testable import DqliteEngine
@testable import DqliteNode

/// Reports from the threads of a node's engine and log.
final class NodeReports: Sendable {
    struct State: Sendable {
        /// The reasons why the log failed.
        var logFailures: [String] = []
        var events: [EngineEvent] = []

        /// The errors with which the engine failed.
        var engineFailures: [EngineError] {
            self.events.compactMap { if case .failed(let error) = $0 { error } else { nil } }
        }
        var checkpointFailures: [String] {
            self.events.compactMap { if case .checkpointFailed(_, let reason) = $0 { reason } else { nil } }
        }
    }

    private let state = Mutex(State())
    private let reported = DispatchSemaphore(value: 0)

    var now: State { self.state.withLock { $0 } }

    func add(_ change: @Sendable (inout State) -> Void) {
        self.state.withLock { change(&$0) }
        self.reported.signal()
    }

    /// Waits until the reports meet a condition.
    ///
    /// - Returns: `false` if no report arrived for 30 seconds.
    func wait(until isReached: (State) -> Bool) -> Bool {
        while !isReached(self.now) {
            guard self.reported.wait(timeout: .now() + 30) == .success else { return false }
        }
        return true
    }
}

/// A node without connections, whose log and engine use a simulated disk.
final class SimulatedNode {
    let disk: SimulatedDisk
    let files: SimulatedDatabaseFiles
    private let directory: String
    private let configureLog: (inout LogConfiguration) -> Void
    private let configureEngine: (inout EngineConfiguration) -> Void
    private var starts = 0
    let reports = NodeReports()

    private(set) var log: Log?
    private(set) var engine: Engine?
    /// The error that prevented writes when the node started, or `nil` if the node could write.
    private(set) var obstacle: LogError?

    init(
        seed: UInt64, log: @escaping (inout LogConfiguration) -> Void = { _ in },
        engine: @escaping (inout EngineConfiguration) -> Void = { _ in }
    ) {
        self.disk = SimulatedDisk(seed: seed &* 3)
        self.directory =
            FileManager.default.temporaryDirectory.appendingPathComponent("dqlite-crash-\(UUID().uuidString)").path
        self.files = SimulatedDatabaseFiles(on: self.disk, seed: seed &* 5, directory: self.directory + "/0")
        self.configureLog = log
        self.configureEngine = engine
    }

    deinit {
        self.discard()
        try? FileManager.default.removeItem(atPath: self.directory)
    }

    // MARK: Starting and stopping

    /// Starts the log and the engine in the same order as `DqliteNode`.
    func start() throws {
        self.starts += 1
        try FileManager.default.createDirectory(atPath: self.directory, withIntermediateDirectories: true)
        var logConfiguration = LogConfiguration()
        self.configureLog(&logConfiguration)
        let log = try Log(fileSystem: self.disk, configuration: logConfiguration)
        self.log = log
        do {
            let replicator = LocalReplicator(log: log, files: self.files) { [reports] reason in
                reports.add { $0.logFailures.append(reason) }
            }
            let checkpoints = log.status.checkpoints.mapValues { CheckpointProgress(intent: $0.intent, done: $0.done) }
            var configuration = EngineConfiguration(directory: self.files.directory)
            configuration.fileCalls = self.files.calls
            configuration.writeTimeout = .seconds(60)
            self.configureEngine(&configuration)
            let engine = try Engine(configuration: configuration, replicator: replicator, checkpoints: checkpoints) {
                [reports] event in reports.add { $0.events.append(event) }
            }
            self.engine = engine
            self.obstacle = try replicator.start(engine, nodeID: NodeID(1))
        } catch {
            self.discard()
            throw error
        }
    }

    /// Stops the node cleanly, so that the files have all committed pages.
    func stop() {
        // This call waits until its record is durable. All earlier entries are durable by then.
        try? self.log?.saveCheckpoint(of: "none", CheckpointProgress())
        self.discard()
    }

    private func discard() {
        self.engine?.close()
        self.log?.close()
        (self.engine, self.log) = (nil, nil)
    }

    /// Simulates a power failure or, if `killed` is `true`, a killed process. Then prepares the disk for the next
    /// start.
    func crash(killed: Bool) throws {
        self.disk.failPower()
        self.discard()
        self.disk.restart(killed: killed)
        let old = self.files.directory
        guard !killed, FileManager.default.fileExists(atPath: old) else { return }
        try self.files.restart(in: "\(self.directory)/\(self.starts)")
        try FileManager.default.removeItem(atPath: old)
    }

    func session(_ database: String) throws -> SimulatedClient {
        guard let engine = self.engine else { preconditionFailure("the node is not running") }
        return SimulatedClient(
            try engine.openSession(database: database, encoding: .dqlite, isStateless: false), database: database)
    }
}

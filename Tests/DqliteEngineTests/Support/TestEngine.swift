import Dispatch
import DqliteEngine
import DqliteProtocol
import DqliteRaft
import Foundation
import Synchronization
import Testing

/// An engine with a temporary directory and an in-memory log. It is the leader unless `leads` is `false`.
final class TestEngine: Sendable {
    let engine: Engine
    let directory: String
    let log: MemoryReplicator
    private let ownsDirectory: Bool

    /// - Parameter earlier: A closed or abandoned engine, whose files and log this one takes over.
    init(
        after earlier: TestEngine? = nil, log: MemoryReplicator? = nil, leads: Bool = true,
        hasOtherCopies: Bool = false,
        _ change: (inout EngineConfiguration) -> Void = { _ in }
    ) throws {
        self.directory =
            earlier?.directory
            ?? FileManager.default.temporaryDirectory.appendingPathComponent("dqlite-engine-\(UUID().uuidString)").path
        self.ownsDirectory = earlier == nil
        self.log = earlier?.log ?? log ?? MemoryReplicator()
        self.log.change { $0.hasOtherCopies = hasOtherCopies }
        var configuration = EngineConfiguration(directory: self.directory)
        change(&configuration)
        self.engine = try Engine(
            configuration: configuration, replicator: self.log, checkpoints: self.log.now.checkpoints)
        try self.log.start(self.engine, leads: leads)
    }

    /// Returns an engine that has run `sql`. Later writes are committed only when the test calls `log.commit()`.
    static func holdingCommits(
        after sql: String, _ change: (inout EngineConfiguration) -> Void
    ) throws -> TestEngine {
        let engine = try TestEngine(change)
        try engine.session().exec(sql)
        engine.log.change { $0.commitsImmediately = false }
        // The thread that has committed the SQL would also commit new entries, until it finds none.
        engine.log.commit(0)
        engine.log.forgetProposals()
        return engine
    }

    deinit {
        self.engine.close()
        if self.ownsDirectory { try? FileManager.default.removeItem(atPath: self.directory) }
    }

    func session(
        _ database: String = "test", _ encoding: WireEncoding = .dqlite, isStateless: Bool = false,
        connection: ObjectIdentifier? = nil
    ) throws -> TestSession {
        TestSession(
            try self.engine.openSession(
                database: database, encoding: encoding, isStateless: isStateless, connection: connection), encoding)
    }

    /// Returns a session of an engine without threads. Each of its requests runs the engine's jobs.
    func steppedSession() throws -> TestSession {
        TestSession(try self.session().session, .dqlite, steppedEngine: self)
    }

    /// Runs the waiting jobs of an engine without threads.
    func runJobs() {
        while let job = self.engine.takeJob(.readers) ?? self.engine.takeJob(.lanes) { job() }
    }

    func hasFile(_ name: String) -> Bool { FileManager.default.fileExists(atPath: "\(self.directory)/\(name)") }

    func delete(_ name: String) -> Result<Void, EngineError> {
        let result = Promise<Result<Void, EngineError>>()
        self.engine.deleteDatabase(name) { result.fulfil($0) }
        return result.wait()
    }

    /// Returns the content of a copy of a database.
    func dump(_ name: String) -> Result<[UInt8], EngineError> {
        let sink = Promise<Result<[UInt8], EngineError>>()
        self.engine.copy(database: name) { result in
            switch result {
            case .success(let copy): copy.read(at: 0, count: copy.size) { sink.fulfil($0) }
            case .failure(let error): sink.fulfil(.failure(error))
            }
        }
        return sink.wait()
    }
}

/// A value that another thread provides.
final class Promise<Value: Sendable>: Sendable {
    private let semaphore = DispatchSemaphore(value: 0)
    private let value = Mutex<Value?>(nil)

    var isFulfilled: Bool { self.value.withLock { $0 != nil } }

    func fulfil(_ value: Value) {
        self.value.withLock { $0 = value }
        self.semaphore.signal()
    }

    func wait() -> Value {
        guard self.semaphore.wait(timeout: .now() + 30) == .success else {
            preconditionFailure("no value within 30 seconds")
        }
        return self.value.withLock { $0! }
    }
}

/// Returns the error that `body` throws. If it throws none, records an issue and returns `nil`.
func failure(_ body: () throws -> some Any) -> EngineError? {
    do {
        let result = try body()
        Issue.record("expected an error, got \(result)")
        return nil
    } catch {
        return error as? EngineError
    }
}

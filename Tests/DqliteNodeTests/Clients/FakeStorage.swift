import DqliteEngine
import DqliteProtocol
import DqliteRaft
import Logging
import Synchronization

@testable import DqliteNode

/// A storage that opens and records instances of `FakeSession`.
final class FakeStorage: Storage {
    private let state = Mutex<[FakeSession]>([])
    let dump = Mutex<Result<any DumpSource, EngineError>>(.success(FakeDump()))
    let deleted = Mutex<[String]>([])
    private let areSessionsOver: Bool

    init(areSessionsOver: Bool = false) { self.areSessionsOver = areSessionsOver }

    var sessions: [FakeSession] { self.state.withLock { $0 } }

    func openSession(
        database: String, encoding: WireEncoding, isStateless: Bool, connection: ObjectIdentifier?
    ) throws(EngineError) -> any StorageSession {
        guard database != "refused" else { throw EngineError(code: FailureCode.cannotOpen, message: "no such name") }
        let session = FakeSession(database: database, encoding: encoding, isStateless: isStateless)
        session.state.withLock { $0.isOver = self.areSessionsOver }
        self.state.withLock { $0.append(session) }
        return session
    }

    func copy(database: String, completion: @escaping @Sendable (Result<any DumpSource, EngineError>) -> Void) {
        completion(self.dump.withLock { $0 })
    }

    func sessionReports(withStatements _: Bool) -> [SessionReport] { [] }
    func costs(_: ListCostsRequest) -> ListCostsResponse { ListCostsResponse() }
    func endSession(_: UInt64, completion _: @escaping @Sendable () -> Void) -> SessionReport? { nil }

    var limitsBatchesSooner: Bool { false }

    func beginWriteSession() -> UInt64? { nil }

    func hasDatabase(_ name: String) -> Bool { self.databaseNames().contains(name) }
    func databaseNames() -> [String] { [] }

    func delete(database: String, completion: @escaping @Sendable (Result<Void, EngineError>) -> Void) {
        self.deleted.withLock { $0.append(database) }
        completion(.success(()))
    }
}

/// A copy of a database that consists of bytes in memory.
struct FakeDump: DumpSource {
    var name = "test"
    var content: [UInt8] = []
    let definitions = Definitions.none

    var size: Int { self.content.count }

    func read(at offset: Int, count: Int, completion: @escaping @Sendable (Result<[UInt8], EngineError>) -> Void) {
        completion(.success(Array(self.content[offset...].prefix(count))))
    }

    var files: [File] { [File(name: self.name, content: self.content), File(name: self.name + "-wal")] }
}

/// A session that records its requests. The test sends the responses.
final class FakeSession: StorageSession {
    struct Run: Sendable {
        var kind: RequestKind
        var revision: UInt8
        var body: [UInt8]
        var timeout: Duration?
        var requiresTransaction: Bool
        var isCurrent: Bool
        var sink: any ResponseSink
    }

    struct State: Sendable {
        var runs: [Run] = []
        var resumes = 0
        var interrupts = 0
        var isClosed = false
        /// Sizes of the remaining parts of the result.
        var parts: [Int] = []
        var isPaused = false
        /// Whether the engine has closed the session.
        var isOver = false
        /// Whether it has done so only to make room for another database.
        var isRetired = false
        var wantsWriteLock = false
    }

    let database: String
    let encoding: WireEncoding
    let isStateless: Bool
    let state = Mutex(State())

    init(database: String, encoding: WireEncoding, isStateless: Bool) {
        self.database = database
        self.encoding = encoding
        self.isStateless = isStateless
    }

    var runs: [Run] { self.state.withLock { $0.runs } }
    var resumes: Int { self.state.withLock { $0.resumes } }
    var interrupts: Int { self.state.withLock { $0.interrupts } }
    var isClosed: Bool { self.state.withLock { $0.isClosed } }
    var sink: any ResponseSink { self.runs.last!.sink }
    var wantsWriteLock: Bool { self.state.withLock { $0.wantsWriteLock } }

    func run(
        _ kind: RequestKind, revision: UInt8, request: any RequestBytes, context: RequestContext, sink: any ResponseSink
    ) {
        let body = request.withUnsafeBytes { [UInt8]($0) }
        self.state.withLock {
            $0.runs.append(
                Run(
                    kind: kind, revision: revision, body: body, timeout: context.timeout,
                    requiresTransaction: context.requiresTransaction, isCurrent: context.isCurrent, sink: sink))
        }
    }

    func read<Read: ImmediateRead>(_: Read, isCurrent _: Bool) -> AnyObject? where Read.Rows == AnyObject { nil }
    func run(
        _: RequestKind, revision _: UInt8, request _: UnsafeRawBufferPointer, sizeLimit _: Int, isCurrent _: Bool,
        onSnapshot _: Bool, write _: (Int, (UnsafeMutableRawBufferPointer) -> Int) -> Void
    ) -> Bool { false }

    func resume() {
        let isPaused = self.state.withLock { state in
            state.resumes += 1
            defer { state.isPaused = false }
            return state.isPaused
        }
        if isPaused { self.produce() }
    }

    var isOver: Bool { self.state.withLock { $0.isOver } }

    func claim() -> Bool { self.state.withLock { !$0.isRetired } }

    func interrupt() { self.state.withLock { $0.interrupts += 1 } }

    func close(completion: @escaping @Sendable () -> Void) {
        self.state.withLock { $0.isClosed = true }
        completion()
    }

    /// Sends a result with parts of these sizes. Pauses if the sink requests it or has too little space.
    func produce(parts: [Int]) {
        self.state.withLock { $0.parts = parts }
        self.produce()
    }

    private func produce() {
        while let size = self.state.withLock({ $0.parts.first }) {
            guard self.sink.partLimit >= size else {
                self.state.withLock { $0.isPaused = true }
                return self.sink.blocked(bytesNeeded: size)
            }
            let more = self.state.withLock { state in
                state.parts.removeFirst()
                state.isPaused = !state.parts.isEmpty
                return state.isPaused
            }
            self.sink.write(atLeast: size) { memory in
                for index in 0..<size { memory[index] = 0 }
                return size
            }
            guard self.sink.endPart(more: more) else { return }
            self.state.withLock { $0.isPaused = false }
        }
    }

    /// Fails the running request, as an interrupted engine does.
    func endInterrupted() {
        self.state.withLock { state in
            state.parts = []
            state.isPaused = false
        }
        self.sink.failure(EngineError(code: FailureCode.interrupted, message: "interrupted", outcome: .notCommitted))
    }
}

extension NodeState {
    /// Returns the state of a node with the address 127.0.0.1:9001.
    static func forTests(
        id: UInt64 = 1, storage: any Storage, serves: Bool = true, peers: (any PeerReceiver)? = nil,
        change: (inout DqliteNodeConfiguration.Limits) -> Void = { _ in }
    ) -> NodeState {
        var limits = DqliteNodeConfiguration.Limits()
        change(&limits)
        return NodeState(
            id: id, address: "127.0.0.1:9001", failureDomain: 3, limits: limits, timeouts: .init(), storage: storage,
            cluster: FakeCluster(id: id, serves: serves), peers: peers, metrics: NodeMetrics(),
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
    }
}

/// A cluster whose leader and only member is this node. If the node's ID is neither 1 nor the bootstrap ID, the node
/// belongs to no cluster.
final class FakeCluster: Cluster {
    private let id: UInt64
    private let serves: Bool

    /// - Parameter serves: `false` for a new leader that does not serve clients yet.
    init(id: UInt64, serves: Bool = true) {
        self.id = id
        self.serves = serves
    }

    private var isMember: Bool { self.id == 1 || self.id == DqliteNodeConfiguration.bootstrapID }

    let newestIndex = NewestIndex()
    var appliedIndex: LogIndex { .zero }
    var isServing: Bool { self.serves && self.isMember }

    var view: ClusterView {
        guard self.isMember else { return ClusterView() }
        let server = Configuration.Server(id: NodeID(self.id), address: "127.0.0.1:9001", role: .voter)
        return ClusterView(
            term: Term(1), role: .leader, leader: NodeID(self.id), configuration: Configuration(servers: [server]))
    }

    func change(_ change: ClusterChange, completion: @escaping @Sendable (Result<Void, EngineError>) -> Void) {
        guard self.isServing else { return completion(.failure(.notLeader)) }
        switch change {
        case .member(.add(let id, _)) where id == NodeID(self.id):
            completion(.failure(EngineError(RaftError.alreadyMember(id))))
        case .member(.add), .member(.raise): completion(.success(()))
        case .member(.assign(let id, _)), .member(.move(let id, _, _, _)), .member(.remove(let id)),
            .member(.place(let id, _, _)), .member(.replace(let id, _)):
            completion(.failure(EngineError(RaftError.unknownServer(id))))
        case .transfer(let target, _): completion(.failure(EngineError(RaftError.invalidTransferTarget(target))))
        }
    }

    var unappliedCommit: LogIndex? { nil }

    func confirm(_ demand: FreshnessDemand, completion: @escaping @Sendable (Result<Void, EngineError>) -> Void) {
        completion(self.isServing ? .success(()) : .failure(.noFreshness))
    }

    func meets(_ demand: FreshnessDemand) -> Bool { self.isServing }
}

import DqliteFraming
import DqliteProtocol
import DqliteTransport
import Logging
import NIOCore
import Synchronization

/// A thread-safe reference to a connection.
final class ConnectionLink: Sendable {
    let encoding: WireEncoding
    private let transport: any LinkTransport
    let heartbeats: Heartbeats
    let telemetry: Telemetry?
    /// The floor that the responses on this connection raise, or `nil` if there is none.
    let floor: ReadFloor?
    /// The number of calls to a node in the same process.
    private let localCalls = Atomic<UInt64>(0)
    private let lastRequestID = Atomic<UInt64>(0)
    private let lastSessionID = Atomic<UInt64>(0)
    private let openSessions = Atomic<Int>(0)
    /// The newest revision that the node may know, by kind of request. A kind is missing if the node has not rejected
    /// any of its revisions.
    private let newestRevisions = Mutex<[RequestKind: UInt8]>([:])
    /// Whether the node reads the revision of requests, or `nil` if this is not known yet. See
    /// ``Requester/nodeReadsRevisions()``.
    let readsRevisions = Mutex<Bool?>(nil)
    /// The leader that the node has last named, and how long that response took.
    let lastAnswer: Mutex<(leader: DqliteAddress?, time: TimeAmount, waitReason: String)> = Mutex((nil, .zero, ""))

    init(transport: any LinkTransport, encoding: WireEncoding, telemetry: Telemetry? = nil, floor: ReadFloor? = nil) {
        self.telemetry = telemetry
        self.floor = floor
        self.transport = transport
        self.heartbeats = Heartbeats(transport: transport)
        self.encoding = encoding
    }

    /// Whether the node is in the same process.
    var isLocal: Bool { self.transport.isLocal }

    /// Whether the connection is open.
    var isActive: Bool { self.transport.isActive }

    /// A future that completes when the connection closes.
    var closeFuture: EventLoopFuture<Void> { self.transport.closeFuture }

    /// The index of a recent entry that the node has applied, or zero if none is known.
    var appliedIndex: UInt64 { self.transport.appliedIndex }

    var eventLoop: any EventLoop { self.transport.eventLoop }

    /// The event loop's time.
    var now: NIODeadline { self.transport.eventLoop.now }

    /// Returns how much longer the node has to send nothing until it has been silent for `limit`, or `nil` if it has
    /// been. The dqlite encoding reads only on demand, so its bytes may be old, and do not count.
    func timeUntilSilent(for limit: Duration) -> Duration? {
        guard self.encoding == .protobuf, let arrival = self.transport.lastArrival else { return nil }
        let silence: Duration = .nanoseconds((self.now - arrival).nanoseconds)
        return silence < limit ? limit - silence : nil
    }

    /// Returns a new request ID. It is even, because the state machine uses the odd ones.
    func makeRequestID() -> UInt64 { self.lastRequestID.wrappingAdd(2, ordering: .relaxed).newValue }

    /// Returns the ID of a new session. End the session with ``endSession()``.
    func makeSession() -> UInt64 {
        self.openSessions.wrappingAdd(1, ordering: .relaxed)
        return self.lastSessionID.wrappingAdd(1, ordering: .relaxed).newValue
    }

    var sessionCount: Int { self.openSessions.load(ordering: .relaxed) }

    /// Ends a session. Returns `true` if no other session is open.
    func endSession() -> Bool { self.openSessions.wrappingSubtract(1, ordering: .acquiringAndReleasing).newValue == 0 }

    /// Returns the newest revision that the node may know for a kind of request.
    func newestRevision(of kind: RequestKind) -> UInt8 { self.newestRevisions.withLock { $0[kind] ?? .max } }

    /// Records that the node knows no revision after `revision` for a kind of request.
    func limitRevision(of kind: RequestKind, to revision: UInt8) {
        self.newestRevisions.withLock { $0[kind] = min($0[kind] ?? .max, revision) }
    }

    func read(_ query: DqliteQuery, in database: String, freshness: ReadFreshness?) -> RowMemory? {
        self.transport.read(query, in: database, freshness: freshness)
    }

    /// Waits until the node in this process has confirmed its data, without a request and without a permit.
    func confirm(
        _ freshness: ReadFreshness, in database: String, until deadline: NIODeadline
    ) async throws(DqliteError) {
        if Task.isCancelled { throw DqliteError(.cancelled) }
        if self.transport.meets(freshness, in: database) { return }
        let completion = Completion<Void>()
        self.transport.confirm(freshness, in: database, until: deadline) { error in
            completion.complete(error.map { .failure($0) } ?? .success(()))
        }
        try await completion.wait(onCancel: {}).get()
    }

    func openSession(_ id: UInt64, in database: String) -> (any DirectSession)? {
        self.transport.openSession(id, in: database)
    }

    func closeUnusedSession(_ id: UInt64) -> Bool { self.transport.closeUnusedSession(id) }
    func reserve(for request: OutgoingRequest) -> Bool { self.transport.reserve(for: request) }
    func runDirectly(_ request: OutgoingRequest) -> DirectResponse? { self.transport.runDirectly(request) }
    func submit(_ request: OutgoingRequest, reply: Reply) { self.transport.submit(request, reply: reply) }
    func cancel(_ id: UInt64) { self.transport.cancel(id) }
    func consumed(_ id: UInt64, bytes: Int) { self.transport.consumed(id, bytes: bytes) }
    func close(_ error: DqliteError) { self.transport.close(error) }

    /// Lets other tasks run from time to time. A task that only reads from a node in the same process may never wait,
    /// so it could otherwise keep a thread forever.
    func yieldIfNeeded() async { if self.transport.isLocal, self.isTimeToYield(after: 4) { await Task.yield() } }

    /// Counts a call to the node in this process. A request is about four times the work of a direct read.
    func isTimeToYield(after work: UInt64) -> Bool {
        self.localCalls.wrappingAdd(work, ordering: .relaxed).newValue % 64 < work
    }
}

extension ConnectionHandler {
    /// Creates the handler for the configured encoding.
    convenience init(configuration: DqliteConnectionConfiguration, logger: Logger) throws {
        let limits = ConnectionLimits(configuration)
        switch configuration.encoding {
        case .dqlite:
            var interrupt = ByteBuffer()
            // The database ID is always zero, because a connection has only one database.
            try interrupt.writeDqliteRequest(InterruptRequest(databaseID: 0))
            self.init(machine: DqliteEncodingStateMachine(limits: limits, interrupt: interrupt), logger: logger)
        case .protobuf:
            self.init(machine: ProtobufEncodingStateMachine(limits: limits), logger: logger)
        }
    }
}

extension ConnectionLink {
    /// Creates a link to a channel that has a ``ConnectionHandler``. Call this on the channel's event loop.
    convenience init(channel: any Channel, encoding: WireEncoding, telemetry: Telemetry? = nil) throws {
        let handler = try channel.pipeline.syncOperations.handler(type: ConnectionHandler.self)
        self.init(
            transport: ChannelTransport(channel: channel, handler: handler), encoding: encoding, telemetry: telemetry,
            floor: handler.floor)
    }

    /// Connects to a node. If the task is canceled, closes the connection as soon as it is established.
    static func connect(
        to address: DqliteAddress, configuration: DqliteConnectionConfiguration,
        eventLoopGroup: any EventLoopGroup, logger: Logger, telemetry: Telemetry? = Telemetry(), floor: ReadFloor? = nil
    ) async throws(DqliteError) -> ConnectionLink {
        if let problem = configuration.problem { throw DqliteError(.invalidConfiguration, reason: problem) }
        let timeout = TimeAmount(clamping: configuration.connectTimeout)
        let context: TLSContext?
        do { context = try configuration.tls.map(TLSCredentials.context) } catch {
            throw DqliteError(.invalidConfiguration, reason: "\(error)", underlyingError: error)
        }
        let connected = Connector(timeout: timeout, dial: configuration.dial).connect(
            to: address, on: eventLoopGroup.next())
        var secured = connected
        if let context, let tls = configuration.tls {
            secured = connected.flatMap { context.connect($0, host: address.host, tls, timeout: timeout) }
        }
        let future = secured.flatMap { channel in
            let attach: @Sendable () throws -> ConnectionLink = {
                guard channel.isActive else { throw ChannelError.ioOnClosedChannel }
                try channel.syncOptions?.setOption(.autoRead, value: false)
                let handler = try ConnectionHandler(configuration: configuration, logger: logger)
                handler.floor = floor
                try channel.pipeline.syncOperations.addHandler(handler)
                return try ConnectionLink(channel: channel, encoding: configuration.encoding.wire, telemetry: telemetry)
            }
            let loop = channel.eventLoop
            return loop.inEventLoop ? loop.makeCompletedFuture(withResultOf: attach) : loop.submit(attach)
        }
        let completion = Completion<ConnectionLink>()
        future.whenComplete { result in
            completion.complete(
                result.mapError { error in
                    DqliteError(.connectFailed, reason: "cannot connect to \(address)", underlyingError: error)
                })
        }
        return try await completion.wait(onCancel: { connected.whenSuccess { $0.close(promise: nil) } }).get()
    }
}

extension DqliteConnectionConfiguration.Encoding {
    var wire: WireEncoding {
        switch self {
        case .protobuf: .protobuf
        case .dqlite: .dqlite
        }
    }
}

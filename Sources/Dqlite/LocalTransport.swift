import DqliteClient
import DqliteEngine
import DqliteNode
import DqliteProtocol
import NIOCore
import Synchronization

/// Passes the requests of a client to the node in its own process, without a socket and without another thread.
///
/// A request can complete before ``submit(_:reply:)`` returns.
final class LocalTransport: LinkTransport {
    typealias Job = RequestScheduler.Job
    typealias Slot = RequestScheduler.Slot

    /// A request that has no last response yet.
    struct Call {
        var request: OutgoingRequest
        /// This is `nil` while the call is a direct statement.
        var reply: Reply?
        /// The progress of a direct statement, and the error with which its session or connection has closed.
        var event: DirectEvent?
        var failure: DqliteError?
        /// The session, once it has the request.
        var session: ClientSession?
        /// The number of bytes of the result that the program has not read.
        var unread = 0
        var hasPart = false
        /// Whether the result waits until the program has read more.
        var isPaused = false
        var isStopped = false
    }

    /// Sessions are interrupted under the lock of this state. Otherwise, the interrupt could hit their next request.
    struct State {
        var scheduler: RequestScheduler
        var calls: [UInt64: Call] = [:]
        /// The reads that wait for the node to confirm its data, by number.
        var waits: [UInt64: (deadline: NIODeadline, completion: @Sendable (DqliteError?) -> Void)] = [:]
        var lastWait: UInt64 = 0
        /// When the timer that all requests share fires, or `nil` if it is not running.
        var timer: NIODeadline?
        var closeReason: DqliteError?
    }

    /// Opening a session can wait for the disk, so sessions have a lock of their own, which responses do not need.
    struct Sessions {
        var slots: SlotSessions<LocalSink>
        /// The session that has last run a request of session 0, by the database that the request named.
        var readers: [String: ClientSession] = [:]
    }

    let caller: Caller
    private let limits: ConnectionLimits
    private let closePromise: EventLoopPromise<Void>
    let state: Mutex<State>
    let sessions: Mutex<Sessions>

    init(caller: Caller, limits: ConnectionLimits) {
        // The client has its own limits.
        var unlimited = DqliteNodeConfiguration.Limits()
        unlimited.requestsPerConnection = .max
        unlimited.requestBytesPerConnection = .max
        unlimited.sessionsPerConnection = .max
        unlimited.statelessRequestsPerConnection = .max
        self.caller = caller
        self.limits = limits
        self.closePromise = caller.eventLoop.makePromise()
        self.state = Mutex(State(scheduler: RequestScheduler(limits: unlimited)))
        self.sessions = Mutex(Sessions(slots: SlotSessions(caller: caller)))
        caller.localLinks.add(ObjectIdentifier(self)) { [weak self] in
            self?.close(DqliteError(.connectionClosed, reason: "the node has stopped"))
        }
    }

    deinit {
        self.caller.localLinks.remove(ObjectIdentifier(self))
        self.closePromise.succeed()
    }

    var eventLoop: any EventLoop { self.caller.eventLoop }
    var isLocal: Bool { true }
    var isActive: Bool { self.state.withLock { $0.closeReason == nil } }
    var closeFuture: EventLoopFuture<Void> { self.closePromise.futureResult }
    var appliedIndex: UInt64 { self.caller.appliedIndex }

    /// The node freezes together with this client, so it needs no heartbeats.
    func sendHeartbeat() {}

    // MARK: From the client

    func read(_ query: DqliteQuery, in database: String, freshness: ReadFreshness?) -> RowMemory? {
        guard let session = self.sessions.withLock({ $0.readers[database] }),
            database.isEmpty || session.database.hasSameBytes(as: database)
        else { return nil }
        return session.read(
            LocalRead(query: query, sizeLimit: self.limits.maximumRowSize), demand: freshness?.demand
        ).map { RowMemory(object: $0) }
    }

    func meets(_ freshness: ReadFreshness, in database: String) -> Bool {
        self.caller.meets(freshness.demand, in: database)
    }

    func confirm(
        _ freshness: ReadFreshness, in database: String, until deadline: NIODeadline,
        completion: @escaping @Sendable (DqliteError?) -> Void
    ) {
        let (number, reason) = self.state.withLock { state -> (UInt64, DqliteError?) in
            if let reason = state.closeReason { return (0, reason) }
            state.lastWait += 1
            state.waits[state.lastWait] = (deadline, completion)
            self.setTimer(at: deadline, &state)
            return (state.lastWait, nil)
        }
        if let reason { return completion(reason) }
        self.caller.confirm(freshness.demand, in: database) { result in
            guard let wait = self.state.withLock({ $0.waits.removeValue(forKey: number) }) else { return }
            guard case .failure(let error) = result else { return wait.completion(nil) }
            wait.completion(DqliteError(.notLeader, reason: error.message))
        }
    }

    func openSession(_ id: UInt64, in database: String) -> (any DirectSession)? {
        self.sessions.withLock { try? $0.slots.open(id, in: database, make: self.makeSink) }
    }

    func closeUnusedSession(_ id: UInt64) -> Bool {
        guard !self.state.withLock({ $0.scheduler.knows(session: id) }) else { return false }
        self.sessions.withLock { $0.slots.remove(.session(id)) }?.closeUnused()
        return true
    }

    func submit(_ request: OutgoingRequest, reply: Reply) {
        guard !reply.isOver, let header = request.header else { return }
        if request.hasBegun { return self.adopt(request, header, reply: reply) }
        if request.closedSession != 0 { self.fail(with: .sessionIsClosed) { $0.sessionID == request.closedSession } }
        let admission = self.state.withLock { state -> Result<RequestScheduler.Admission, DqliteError> in
            if let reason = state.closeReason { return .failure(reason) }
            let limit = self.limits.maximumQueuedRequests
            guard state.calls.count < limit + state.scheduler.sessionCount || request.isCleanup else {
                return .failure(.tooManyRequests(limit))
            }
            state.calls[request.id] = Call(request: request, reply: reply)
            if header.kind?.message.needsDatabase == true { self.setTimer(at: request.deadline, &state) }
            let envelope = RequestEnvelope(header: header, body: request.bytes)
            return .success(state.scheduler.received(envelope, now: self.eventLoop.now))
        }
        switch admission {
        case .failure(let error): reply.fail(error)
        case .success(.run(let job, let slot)): self.run(job, in: slot)
        case .success(.detach(let job)):
            if let response = self.start(job, in: nil) { _ = self.end(job, in: nil) { self.deliver(response, to: $0) } }
        case .success(.wait): self.failDeadlocks()
        case .success(.reject(let error)): self.reject(request.id, error)
        case .success(.violation(let reason)): self.close(DqliteError(.protocolViolation, reason: reason))
        }
    }

    func cancel(_ id: UInt64) {
        let waiting = self.state.withLock { state -> Job? in
            if case .fail(let job) = state.scheduler.withdraw(id) { return job }
            guard var call = state.calls[id] else { return nil }
            call.isStopped = true
            call.isPaused = false
            state.calls[id] = call
            call.session?.interrupt()
            // The engine may not have a direct statement yet, and its thread cannot repeat the interrupt.
            if call.reply == nil { self.setTimer(at: self.eventLoop.now + Self.shortestTimer, &state) }
            return nil
        }
        if let waiting { self.reject(id, waiting.withdrawn(.interrupted("canceled"))) }
    }

    func consumed(_ id: UInt64, bytes: Int) {
        let resumed = self.state.withLock { state -> ClientSession? in
            guard var call = state.calls[id] else { return nil }
            defer { state.calls[id] = call }
            call.unread -= bytes
            guard call.isPaused, call.unread < self.limits.resultWindow / 2 else { return nil }
            call.isPaused = false
            return call.session
        }
        resumed?.resume()
    }

    func close(_ error: DqliteError) {
        self.state.withLock { $0.closeReason = $0.closeReason ?? error.with(outcome: .notCommitted) }
        self.fail(with: error) { _ in true }
        self.failWaits(until: .distantFuture, with: error.with(outcome: .notCommitted))
        self.sessions.withLock { sessions in
            sessions.slots.close()
            sessions.readers = [:]
        }
        self.closePromise.succeed()
    }

    /// Fails some requests without waiting for the node, and stops them.
    private func fail(with error: DqliteError, where isAffected: (OutgoingRequest) -> Bool) {
        let calls = self.state.withLock { state in
            // Remove the waiting requests first, so that none of them starts when a running one ends.
            state.calls.values.filter { isAffected($0.request) }.map { call in
                if call.reply == nil {
                    state.calls[call.request.id]?.failure = error.with(outcome: .unknown)
                }
                guard case .fail = state.scheduler.withdraw(call.request.id) else { return (call, isSent: true) }
                state.calls[call.request.id] = nil
                return (call, isSent: false)
            }
        }
        for (call, isSent) in calls {
            call.reply?.fail(error.with(outcome: isSent && call.request.mayWrite ? .unknown : .notCommitted))
            if isSent { self.cancel(call.request.id) }
        }
    }

    /// Fails the reads that wait for a confirmation, and whose deadline is not after `time`.
    private func failWaits(until time: NIODeadline, with error: DqliteError) {
        let late = self.state.withLock { state in
            state.waits.filter { $0.value.deadline <= time }.keys.sorted().compactMap {
                state.waits.removeValue(forKey: $0)?.completion
            }
        }
        for completion in late { completion(error) }
    }

    /// Fails the requests that wait for a paused result that only their own task can read.
    private func failDeadlocks() {
        let paused = self.state.withLock { $0.calls.values.filter(\.isPaused).map(\.request) }
        for result in paused where result.sessionID != 0 {
            self.fail(with: .resultNotRead) { $0.id != result.id && $0.waitsForItself(behind: result) }
        }
    }

    // MARK: Running

    /// Runs a request, and those behind it that end without the engine.
    func run(_ job: Job?, in slot: Slot) {
        var next = job
        while let job = next, let response = self.start(job, in: slot) {
            next = self.end(job, in: slot) { self.deliver(response, to: $0) }
        }
    }

    /// Starts a request. Returns its response if it has ended without the node's threads.
    private func start(_ job: Job, in slot: Slot?) -> Response.Body? {
        guard self.state.withLock({ $0.calls[job.id]?.reply })?.markSent() == true else {
            return EngineError.interrupted("canceled").response
        }
        @Sendable func respond(_ response: Response.Body) {
            let next = self.end(job, in: slot) { self.deliver(response, to: $0) }
            if let slot { self.run(next, in: slot) }
        }
        do throws(EngineError) {
            if let slot, let statement = job.envelope.statement {
                return try self.startStatement(job, statement, in: slot)
            }
            switch try job.envelope.decodedBody() {
            case .open(let open):
                return .database(
                    try self.sessions.withLock { sessions throws(EngineError) in
                        try sessions.slots.open(open.name, job.envelope, make: self.makeSink)
                    })
            case .closeSession:
                guard let slot, let session = self.sessions.withLock({ $0.slots.remove(slot) }) else {
                    return .empty(EmptyResponse())
                }
                session.close { respond(.empty(EmptyResponse())) }
            case let request: self.caller.respond(to: request, completion: respond)
            }
        } catch {
            guard error.missingDatabase != nil else { return error.response }
            self.caller.respond(with: error, to: job.envelope, completion: respond)
        }
        return nil
    }

    private func startStatement(_ job: Job, _ kind: RequestKind, in slot: Slot) throws(EngineError) -> Response.Body? {
        let sink = try self.sessions.withLock { sessions throws(EngineError) in
            let former = sessions.slots[slot]
            let sink = try sessions.slots.sink(for: job.envelope, in: slot, make: self.makeSink)
            guard case .stateless = slot else { return sink }
            if let former, former !== sink {
                for name in ["", former.session.database] where sessions.readers[name] === former.session {
                    sessions.readers[name] = nil
                }
            }
            sessions.readers[job.envelope.header.database] = sink.session
            return sink
        }
        guard !sink.session.isOver else {
            let error = DqliteError(.connectionClosed, reason: "the node closed the session")
            self.state.withLock { $0.calls[job.id]?.reply }?.fail(error)
            self.close(error)
            return nil
        }
        try sink.session.run(kind, body: job.envelope.body, context: job.context(at: self.eventLoop.now), sink: sink)
        self.state.withLock { state in
            state.calls[job.id]?.session = sink.session
            // The request could not be interrupted before the session had it.
            if state.calls[job.id]?.isStopped == true { sink.session.interrupt() }
        }
        return nil
    }

    private func makeSink(_ session: ClientSession, _ slot: Slot) -> LocalSink {
        LocalSink(session: session, slot: slot, maximumRowSize: self.limits.maximumRowSize, transport: self)
    }

    // MARK: From the node

    /// Ends the request in a slot.
    ///
    /// - Parameter rejectedRow: The size of a row that is too large, if that is why the request has failed.
    func end(in slot: Slot, with response: Response.Body, rejectedRow: Int? = nil) {
        let job: Job? = self.state.withLock { state in
            state.keeps(.end(response, rejectedRow: rejectedRow), in: slot) ? nil : state.scheduler.job(in: slot)
        }
        guard let job else { return }
        var response = response
        if job.envelope.awaitsChange, case .result = response { response = .empty(EmptyResponse()) }
        let next = self.end(job, in: slot) { call in
            guard let size = rejectedRow else { return self.deliver(response, to: call) }
            call.reply?.fail(
                .rowTooLarge(UInt64(size), limit: self.limits.maximumRowSize, mayWrite: call.request.mayWrite))
            return false
        }
        self.run(next, in: slot)
    }

    /// Adds a part to the result in a slot. Returns `false` to pause the result.
    ///
    /// - Parameter id: The request, if it may have ended since the engine reported the part.
    func add(_ body: ByteBuffer, isLast: Bool, from session: ClientSession, in slot: Slot, of id: UInt64? = nil) -> Bool
    {
        let part = ResultPart(body: body, wireSize: body.readableBytes)
        var isDirect = false
        let running = self.state.withLock { state -> (Job, Call)? in
            isDirect = id == nil && state.keeps(.part(body, isLast: isLast), in: slot)
            guard !isDirect, let job = state.scheduler.job(in: slot), id ?? job.id == job.id,
                var call = state.calls[job.id]
            else { return nil }
            call.session = session
            call.hasPart = true
            call.unread = call.unread + body.readableBytes
            call.isPaused = !isLast && !call.isStopped && call.unread >= self.limits.resultWindow
            state.calls[job.id] = call
            return (job, call)
        }
        guard let (job, call) = running else { return !isDirect }
        guard isLast else {
            if call.isPaused, call.request.sessionID != 0 { self.failDeadlocks() }
            call.reply?.append(part, isLast: false)
            return !call.isPaused
        }
        let next = self.end(job, in: slot) { call in
            call.reply?.append(part, isLast: true)
            return true
        }
        self.run(next, in: slot)
        return true
    }

    /// Ends a request that has started, and returns the one that has to run in its slot now.
    ///
    /// - Parameter deliver: Passes the response to the waiting task, and returns whether the request has succeeded.
    private func end(_ job: Job, in slot: Slot?, deliver: (Call) -> Bool) -> Job? {
        let (call, next) = self.state.withLock { state -> (Call?, Job?) in
            let call = state.calls.removeValue(forKey: job.id)
            if slot == nil { state.scheduler.finishedDetached(job.id) }
            let keepsSession = job.envelope.header.kind != .closeSession
            return (call, slot.flatMap { state.scheduler.finished($0, keepsSession: keepsSession) })
        }
        self.caller.finished(job.envelope.header.kind, since: job.start, failed: call.map(deliver) != true)
        return next
    }

    /// Ends a request that has not started.
    private func reject(_ id: UInt64, _ error: EngineError) {
        if let call = self.state.withLock({ $0.calls.removeValue(forKey: id) }) {
            _ = self.deliver(error.response, to: call)
        }
    }

    private func deliver(_ response: Response.Body, to call: Call) -> Bool {
        guard case .failure(let failure) = response else {
            call.reply?.succeed(response)
            return true
        }
        call.reply?.fail(DqliteError(failure, of: call.request, hasPart: call.hasPart, now: self.eventLoop.now))
        return false
    }

    // MARK: Deadlines

    private static let shortestTimer: TimeAmount = .milliseconds(10)

    func setTimer(at deadline: NIODeadline?, _ state: inout State) {
        guard let deadline, state.timer.map({ deadline < $0 }) ?? true else { return }
        let time = min(deadline, self.eventLoop.now + ConnectionLimits.longestTimer)
        state.timer = time
        self.eventLoop.scheduleTask(deadline: time) { [weak self] in self?.timerFired(time) }
    }

    /// Stops the statements without a response at their deadlines, and fails them if the node does not respond then.
    private func timerFired(_ time: NIODeadline) {
        let now = max(time, self.eventLoop.now)
        var (late, abandoned): ([UInt64], Set<UInt64>) = ([], [])
        self.state.withLock { state in
            if state.timer == time { state.timer = nil }
            var next: NIODeadline? = state.waits.values.lazy.map(\.deadline).filter { $0 > now }.min()
            for (id, call) in state.calls
            where !call.hasPart && call.request.header?.kind?.message.needsDatabase == true {
                if call.reply == nil, call.isStopped || call.request.deadline.map({ $0 <= now }) == true {
                    late.append(id)
                    continue
                }
                guard let deadline = call.request.deadline else { continue }
                let end = deadline + ConnectionLimits.outcomeTimeout
                if deadline <= now { late.append(id) }
                if end <= now, call.isStopped {
                    abandoned.insert(id)
                } else {
                    next = min(next ?? .distantFuture, deadline > now ? deadline : max(end, now + Self.shortestTimer))
                }
            }
            self.setTimer(at: next, &state)
        }
        for id in late.sorted(by: >) { self.cancel(id) }
        self.fail(with: .deadlineExceeded(wasSent: true, mayWrite: true)) { abandoned.contains($0.id) }
        self.failWaits(until: now, with: .deadlineExceeded(wasSent: true, mayWrite: false))
    }
}

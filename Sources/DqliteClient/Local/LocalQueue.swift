import DqliteFraming
import DqliteProtocol
import DqliteWire
import NIOCore
import Synchronization

/// Runs the requests of a session of a ``LocalNode`` in order, and passes the responses to the waiting tasks.
final class LocalQueue: LocalReceiver {
    /// A request that waits or runs.
    struct Job {
        var request: OutgoingRequest
        var reply: Reply
        var local: LocalRequest
        private let eventLoop: any EventLoop
        /// The number of bytes of the result that the program has not read.
        var unread = 0
        var hasPart = false
        /// Whether the result waits until the program has read more.
        var isPaused = false
        var isCancelled = false

        init(_ request: OutgoingRequest, _ reply: Reply, maximumRowSize: Int, eventLoop: any EventLoop) throws {
            var bytes = request.bytes
            var decoder = EnvelopeDecoder(maximumSize: bytes.readableBytes)
            guard let envelope = try decoder.decode(buffer: &bytes) else { throw Malformed() }
            let header = try envelope.withReadableMemory { bytes throws(WireError) in
                var reader = ProtobufReader(bytes, message: Request.messageName)
                return try RequestHeader(protobuf: &reader)
            }
            guard let kind = header.kind else { throw Malformed() }
            let body = envelope.getSlice(
                at: envelope.readerIndex + header.body.lowerBound, length: header.body.count)!
            self.request = request
            self.request.bytes = ByteBuffer()
            self.reply = reply
            self.eventLoop = eventLoop
            self.local = LocalRequest(header: header, kind: kind, body: body, maximumRowSize: maximumRowSize)
        }

        private struct Malformed: Error {}

        func decodedBody() throws(WireError) -> Request.Body {
            let message = self.local.kind.message
            return try self.local.body.withReadableMemory { bytes throws(WireError) in
                var reader = ProtobufReader(bytes, message: message.messageName)
                return try message.init(protobuf: &reader).body
            }
        }

        /// Passes the response to the waiting task.
        func end(with response: Response.Body) {
            switch (response, self.reply) {
            case (.failure(let failure), _): self.reply.fail(self.error(failure))
            case (_, .response(let completion)):
                completion.complete(
                    .success(
                        ReceivedResponse(encoding: .protobuf, revision: 0, body: ByteBuffer(), decoded: response)))
            case (_, .rows(let stream)): stream.fail(.protocolViolation("received a response without rows"))
            }
        }

        private func error(_ failure: FailureResponse) -> DqliteError {
            let error = DqliteError(failure, of: self.request)
            // The node counts whole milliseconds, so it can interrupt a request slightly before its deadline.
            guard failure.code == FailureCode.interrupted, let deadline = self.request.deadline,
                deadline <= self.eventLoop.now + .milliseconds(2)
            else { return error }
            return DqliteError(
                .deadlineExceeded, outcome: error.outcome, message: "the node did not finish in time",
                server: error.server)
        }
    }

    private struct State {
        var current: Job?
        var waiting: [Job] = []
        var closeReason: DqliteError?
        /// The number of threads that are starting or interrupting the current request. If the request ends in the
        /// meantime, the last of them starts the next request. Otherwise, they could interrupt the wrong request, and
        /// the stack could grow.
        var callers = 0
        var endedDuringCall = false
        /// When the timer fires, or `nil` if it is not running.
        var timer: NIODeadline?

        /// Ends the current request, and makes the next one the current one.
        mutating func takeNext() -> Job? {
            self.current = self.waiting.isEmpty ? nil : self.waiting.removeFirst()
            return self.current
        }

        /// Ends a thread's call to the session.
        ///
        /// - Returns: Whether this thread must continue with the next request, and that request if there is one.
        mutating func endCall() -> (continues: Bool, next: Job?) {
            self.callers -= 1
            guard self.callers == 0, self.endedDuringCall else { return (false, nil) }
            self.endedDuringCall = false
            return (true, self.takeNext())
        }
    }

    private let session: any LocalSession
    private let limits: ConnectionLimits
    private let eventLoop: any EventLoop
    /// Called when no request is running or waiting.
    private let idle: @Sendable (LocalQueue) -> Void
    private let state = Mutex(State())

    init(
        session: any LocalSession, limits: ConnectionLimits, eventLoop: any EventLoop,
        idle: @escaping @Sendable (LocalQueue) -> Void
    ) {
        self.session = session
        self.limits = limits
        self.eventLoop = eventLoop
        self.idle = idle
    }

    // MARK: From the client

    func opened() -> DatabaseResponse { self.session.opened() }

    func read(_ query: DqliteQuery, sizeLimit: Int) -> RowMemory? {
        self.session.read(query, sizeLimit: sizeLimit)
    }

    func submit(_ job: Job) {
        enum Choice {
            case start, wait
            case fail(DqliteError)
        }
        let choice = self.state.withLock { state -> Choice in
            if let reason = state.closeReason { return .fail(reason) }
            if state.current == nil, state.callers == 0 {
                state.current = job
                return .start
            }
            if let current = state.current, current.isPaused, !current.isCancelled,
                current.request.reader?.isTask(job.request.task) == true
            {
                return .fail(.resultNotRead)
            }
            guard state.waiting.count < self.limits.maximumQueuedRequests else {
                return .fail(.tooManyRequests(self.limits.maximumQueuedRequests))
            }
            state.waiting.append(job)
            return .wait
        }
        switch choice {
        case .start: self.start(job)
        case .wait:
            self.armTimer(at: job.request.deadline)
        case .fail(let error): job.reply.fail(error)
        }
    }

    private func start(_ job: Job) {
        var next: Job? = job
        while let job = next {
            guard job.reply.markSent() else {
                next = self.state.withLock { $0.takeNext() }
                continue
            }
            self.state.withLock { $0.callers += 1 }
            self.session.run(job.local, for: self)
            // If the request was canceled just before it ran, the interrupt had no effect, so repeat it.
            if self.state.withLock({ $0.current?.isCancelled ?? false }) { self.session.interrupt() }
            let continues: Bool
            (continues, next) = self.state.withLock { $0.endCall() }
            guard continues else {
                // The node enforces the deadlines of requests that return no rows.
                if job.request.isResult { self.armTimer(at: job.request.deadline) }
                return
            }
        }
        self.idle(self)
    }

    /// Interrupts the current request. The caller has already increased `callers`.
    private func interrupt() {
        self.session.interrupt()
        let (continues, next) = self.state.withLock { $0.endCall() }
        guard continues else { return }
        if let next { self.start(next) } else { self.idle(self) }
    }

    /// Ensures that the timer fires no later than at the deadline. All requests share the timer.
    private func armTimer(at deadline: NIODeadline?) {
        guard let deadline else { return }
        let isArmed = self.state.withLock { state in
            if let timer = state.timer, timer <= deadline { return true }
            state.timer = deadline
            return false
        }
        if isArmed { return }
        self.eventLoop.scheduleTask(deadline: deadline) { [weak self] in self?.timerFired(deadline) }
    }

    /// Fails the requests that have not started, and the result whose first part has not arrived, at their deadlines.
    private func timerFired(_ now: NIODeadline) {
        func isExpired(_ job: Job) -> Bool { job.request.deadline.map { $0 <= now } ?? false }
        let (current, waiting, next) = self.state.withLock { state -> (Job?, [Job], NIODeadline?) in
            if state.timer == now { state.timer = nil }
            let waiting = state.waiting.filter(isExpired)
            state.waiting.removeAll(where: isExpired)
            var watched = state.waiting
            var expired: Job?
            if let current = state.current, current.request.isResult, !current.hasPart, !current.isCancelled {
                if isExpired(current) {
                    state.current?.isCancelled = true
                    state.callers += 1
                    expired = current
                } else {
                    watched.append(current)
                }
            }
            return (expired, waiting, watched.compactMap(\.request.deadline).min())
        }
        for job in waiting { job.reply.fail(.deadlineExceeded(wasSent: false, mayWrite: job.request.mayWrite)) }
        if let current {
            current.reply.fail(.deadlineExceeded(wasSent: true, mayWrite: current.request.mayWrite))
            self.interrupt()
        }
        self.armTimer(at: next)
    }

    /// Cancels a request. Returns `false` if it is not in this queue.
    func cancel(_ id: UInt64) -> Bool {
        let (isFound, isRunning) = self.state.withLock { state in
            if state.current?.request.id == id {
                state.current?.isCancelled = true
                state.callers += 1
                return (true, true)
            }
            guard let index = state.waiting.firstIndex(where: { $0.request.id == id }) else { return (false, false) }
            state.waiting.remove(at: index)
            return (true, false)
        }
        if isRunning { self.interrupt() }
        return isFound
    }

    /// Records that the program has read some bytes of a result. Returns `false` if the result is not in this queue.
    func consumed(_ id: UInt64, bytes: Int) -> Bool {
        let (isFound, resumes) = self.state.withLock { state in
            guard state.current?.request.id == id else { return (false, false) }
            state.current!.unread -= bytes
            guard state.current!.isPaused, state.current!.unread < self.limits.resultWindow / 2 else {
                return (true, false)
            }
            state.current!.isPaused = false
            return (true, true)
        }
        if resumes { self.session.resume() }
        return isFound
    }

    /// Fails all requests, and closes the session.
    func close(_ error: DqliteError, completion: @escaping @Sendable () -> Void) {
        let (current, waiting) = self.state.withLock { state in
            state.closeReason = state.closeReason ?? error.with(outcome: .notCommitted)
            defer { state.waiting = [] }
            return (state.current, state.waiting)
        }
        if let current {
            current.reply.fail(error.with(outcome: current.request.mayWrite ? .unknown : .notCommitted))
        }
        for job in waiting { job.reply.fail(error.with(outcome: .notCommitted)) }
        self.session.close(completion: completion)
    }

    // MARK: From the node

    func end(with response: Response.Body) { self.finish { $0.end(with: response) } }

    func end(withRowOf size: Int) {
        let limit = self.limits.maximumRowSize
        self.finish { job in
            job.reply.fail(.rowTooLarge(UInt64(size), limit: limit, mayWrite: job.request.mayWrite))
        }
    }

    /// Ends the current request, calls `body` with it, and continues with the next one.
    private func finish(_ body: (Job) -> Void = { _ in }) {
        let (job, next, isInCall) = self.state.withLock { state -> (Job?, Job?, Bool) in
            let job = state.current
            guard state.callers == 0 else {
                state.current = nil
                state.endedDuringCall = true
                return (job, nil, true)
            }
            return (job, state.takeNext(), false)
        }
        if let job { body(job) }
        if isInCall { return }
        if let next { self.start(next) } else { self.idle(self) }
    }

    func add(_ part: ByteBuffer, isLast: Bool) -> Bool {
        let size = part.readableBytes
        let (reply, continues, deadlocked) = self.state.withLock { state -> (Reply?, Bool, [Job]) in
            guard var current = state.current else { return (nil, true, []) }
            current.hasPart = true
            current.unread += size
            current.isPaused = !isLast && !current.isCancelled && current.unread >= self.limits.resultWindow
            state.current = current
            guard current.isPaused else { return (current.reply, true, []) }
            let deadlocked = state.waiting.filter { current.request.reader?.isTask($0.request.task) == true }
            state.waiting.removeAll { job in deadlocked.contains { $0.request.id == job.request.id } }
            return (current.reply, false, deadlocked)
        }
        for job in deadlocked { job.reply.fail(.resultNotRead) }
        if case .rows(let stream)? = reply { stream.append(ResultPart(body: part, wireSize: size), isLast: isLast) }
        guard isLast else { return continues }
        self.finish()
        return true
    }
}

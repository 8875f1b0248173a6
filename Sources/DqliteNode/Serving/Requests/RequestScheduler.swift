package import DqliteEngine
import DqliteProtocol
package import NIOCore

/// Decides which requests of a connection run, and which wait. Sockets with the protobuf encoding use it, and so do
/// clients in the node's own process.
package struct RequestScheduler {
    /// A slot that runs one request at a time.
    package enum Slot: Hashable, Sendable {
        case session(UInt64)
        /// One of the slots of session 0, whose requests run concurrently. The first slot has the number 0.
        case stateless(Int)
    }

    /// The window, in bytes, of a request that does not set one. Clients need to send Grant only for larger results.
    static let defaultWindow: UInt64 = 1 << 20

    /// A request that has not received its last response.
    package struct Job: Sendable {
        package var envelope: RequestEnvelope
        package var arrival: NIODeadline
        /// When the client stops waiting for the response.
        var deadline: NIODeadline?
        /// The number of result bytes that the client granted before the request started.
        var window: UInt64

        fileprivate var state = JobState.waiting

        package var id: UInt64 { self.envelope.requestID }

        /// Returns the settings for the engine, with the time that is left.
        package func context(at now: NIODeadline) -> RequestContext {
            self.envelope.context(timeout: self.deadline.map { max(Duration($0 - now), .zero) })
        }

        /// The time from which the metrics count the request. A wait for a change is no latency.
        package var start: NIODeadline { self.envelope.awaitsChange ? .now() : self.arrival }

        /// Returns the error of a request that is withdrawn while it waits.
        package func withdrawn(_ reason: EngineError) -> EngineError {
            var error = reason
            error.awaitedWriteLock = self.envelope.sessionID == 0 && self.envelope.isWrite
            return error
        }
    }

    fileprivate enum JobState: Sendable {
        case waiting
        case running(Slot)
        /// The request runs without a slot.
        case detached
    }

    /// The action for a request that has arrived.
    package enum Admission {
        case run(Job, Slot)
        /// Run the request now, without a slot.
        case detach(Job)
        case wait
        case reject(EngineError)
        /// The client violates the protocol. Respond with this message and close the connection.
        case violation(String)
    }

    private struct Session {
        var waiting = CircularBuffer<UInt64>()
        var running: UInt64?
    }

    private var jobs: [UInt64: Job] = [:]
    private var sessions: [UInt64: Session] = [:]
    private var stateless: StatelessSlots
    /// The size of the requests that have no response yet, in bytes.
    private(set) var pendingBytes = 0
    private let limits: DqliteNodeConfiguration.Limits
    private var isDraining = false

    package init(limits: DqliteNodeConfiguration.Limits) {
        self.limits = limits
        self.stateless = StatelessSlots(limit: limits.statelessRequestsPerConnection)
    }

    /// Whether the connection can be closed after ``drain()``.
    var isDrained: Bool { self.isDraining && self.jobs.isEmpty }

    /// The number of sessions other than session 0.
    package var sessionCount: Int { self.sessions.count }

    /// Returns `true` if a session has had a request, and is not closed.
    package func knows(session: UInt64) -> Bool { self.sessions[session] != nil }

    // MARK: Requests

    /// Decides what to do with a request that has arrived. Do not call this for Cancel and Grant.
    package mutating func received(_ envelope: RequestEnvelope, now: NIODeadline) -> Admission {
        let id = envelope.requestID
        guard id != 0 else { return .violation("the request ID is zero") }
        guard self.jobs[id] == nil else { return .violation("request ID \(id) is in use") }
        if self.isDraining { return .reject(.isShuttingDown) }
        if let reason = envelope.unsupported { return .reject(.unsupported(reason)) }
        guard envelope.kind != nil else { return .reject(.unknownRequest) }
        guard self.hasRoom(for: envelope) else {
            return .reject(.busy("the connection has \(self.jobs.count) pending requests; wait for responses"))
        }
        let size = envelope.body.readableBytes
        guard self.pendingBytes + size <= self.limits.requestBytesPerConnection else {
            return .reject(
                .busy("the connection has \(self.pendingBytes) bytes of pending requests; wait for responses"))
        }
        let deadline = envelope.timeout.map { now + TimeAmount($0) }
        let window = envelope.header.window == 0 ? Self.defaultWindow : envelope.header.window
        let job = Job(envelope: envelope, arrival: now, deadline: deadline, window: window)
        let admission = envelope.sessionID == 0 ? self.admitStateless(job) : self.admit(job)
        switch admission {
        case .run, .detach, .wait: self.pendingBytes += size
        case .reject, .violation: break
        }
        return admission
    }

    /// Requests that free something have their own room, because their clients do not repeat them.
    private func hasRoom(for envelope: RequestEnvelope) -> Bool {
        if self.jobs.count < self.limits.requestsPerConnection { return true }
        let room =
            switch envelope.kind {
            case .closeSession: self.sessions.count
            case .finalize: self.limits.requestsPerConnection
            default: 0
            }
        return room > 0 && self.jobs.values.count { $0.envelope.kind == envelope.kind } < room
    }

    private mutating func admitStateless(_ job: Job) -> Admission {
        switch job.envelope.kind {
        case .interrupt: return .reject(.unsupported("session 0 does not support Interrupt; use Cancel"))
        case .closeSession: return .reject(.unsupported("session 0 cannot be closed"))
        case .some(let kind) where kind.message.needsDatabase: break
        default: return .detach(self.add(job, .detached))
        }
        guard let number = self.stateless.add(job.id, to: .init(job.envelope)) else {
            _ = self.add(job, .waiting)
            return .wait
        }
        return .run(self.add(job, .running(.stateless(number))), .stateless(number))
    }

    private mutating func admit(_ job: Job) -> Admission {
        let id = job.envelope.sessionID
        guard self.sessions[id] != nil || self.sessions.count < self.limits.sessionsPerConnection else {
            return .reject(.busy("the connection has \(self.sessions.count) sessions; close one"))
        }
        guard self.sessions[id]?.running ?? job.id != job.id else {
            self.sessions[id, default: Session()].running = job.id
            return .run(self.add(job, .running(.session(id))), .session(id))
        }
        self.sessions[id]!.waiting.append(job.id)
        _ = self.add(job, .waiting)
        return .wait
    }

    private mutating func add(_ job: Job, _ state: JobState) -> Job {
        var job = job
        job.state = state
        self.jobs[job.id] = job
        return job
    }

    /// Returns the request that runs in a slot, or `nil` if the slot is free.
    package func job(in slot: Slot) -> Job? {
        switch slot {
        case .session(let id): self.sessions[id]?.running.flatMap { self.jobs[$0] }
        case .stateless(let index): self.stateless[index].flatMap { self.jobs[$0] }
        }
    }

    /// Returns the request with an ID, or `nil` if it has ended.
    package func job(id: UInt64) -> Job? { self.jobs[id] }

    // MARK: Direct statements

    /// Reserves an idle session for a statement that is no request yet. Other requests wait. Either pass the statement
    /// to ``received(_:now:)`` later, or call ``release(_:)``.
    package mutating func reserve(_ session: UInt64, for id: UInt64) -> Bool {
        guard let index = self.sessions.index(forKey: session), self.sessions.values[index].running == nil else {
            return false
        }
        self.sessions.values[index].running = id
        return true
    }

    /// Returns the ID of the request or the direct statement that runs in a session.
    package func running(in session: UInt64) -> UInt64? { self.sessions[session]?.running }

    /// Frees a session whose request or direct statement has ended, and returns the request that runs in it now.
    package mutating func release(_ session: UInt64) -> Job? {
        let index = self.sessions.index(forKey: session)!
        let next: UInt64? = self.sessions.values[index].waiting.popFirst()
        self.sessions.values[index].running = next
        return next.map { self.start($0, in: .session(session)) }
    }

    // MARK: Ending requests

    /// Ends the request that runs in a slot.
    ///
    /// - Parameter keepsSession: Whether the engine has state for the session. Otherwise, the session ends with its
    ///   last request.
    /// - Returns: The next request, which now runs in the slot, or `nil` if none is waiting.
    package mutating func finished(_ slot: Slot, keepsSession: Bool) -> Job? {
        guard let job = self.job(in: slot) else { return nil }
        self.forget(job)
        switch slot {
        case .session(let id):
            let next: Job? = self.release(id)
            if next == nil, !keepsSession { self.sessions[id] = nil }
            return next
        case .stateless(let index): return self.stateless.finish(index).map { self.start($0, in: slot) }
        }
    }

    /// Records that the result in a slot may have to wait for its reader.
    ///
    /// - Returns: A request that no longer waits for that result, and the slot in which it now runs.
    package mutating func streams(in slot: Slot) -> (Job, Slot)? {
        guard case .stateless(let index) = slot, let (id, other) = self.stateless.giveUpPermit(index) else {
            return nil
        }
        return (self.start(id, in: .stateless(other)), .stateless(other))
    }

    private mutating func start(_ id: UInt64, in slot: Slot) -> Job {
        self.jobs[id]!.state = .running(slot)
        return self.jobs[id]!
    }

    /// Ends a request that runs without a slot.
    package mutating func finishedDetached(_ id: UInt64) {
        if let job = self.jobs[id] { self.forget(job) }
    }

    private mutating func forget(_ job: Job) {
        self.jobs[job.id] = nil
        self.pendingBytes -= job.envelope.body.readableBytes
    }

    /// The action for a request that was canceled.
    package enum Withdrawal {
        /// The request has not started. Respond with an error.
        case fail(Job)
        case interrupt(Slot)
        /// The request has ended, or it cannot be interrupted.
        case ignore
    }

    /// Cancels a request. Call this when the client cancels it or its deadline has passed.
    package mutating func withdraw(_ id: UInt64) -> Withdrawal {
        guard let job = self.jobs[id] else { return .ignore }
        switch job.state {
        case .running(let slot): return .interrupt(slot)
        case .detached: return .ignore
        case .waiting:
            self.forget(job)
            if job.envelope.sessionID == 0 {
                self.stateless.removeWaiting(id, from: .init(job.envelope))
            } else {
                self.sessions[job.envelope.sessionID]!.waiting.removeAll { $0 == id }
            }
            return .fail(job)
        }
    }

    /// Enlarges the window of a request that is not running in a slot yet.
    ///
    /// - Returns: The slot in which the request is already running, or `nil` if it is not running in one. If there is a
    ///   slot, pass the grant to the sink of the slot.
    mutating func granted(_ bytes: UInt64, to id: UInt64) -> Slot? {
        guard let job = self.jobs[id] else { return nil }
        if case .running(let slot) = job.state { return slot }
        let (sum, overflow) = job.window.addingReportingOverflow(bytes)
        self.jobs[id]!.window = overflow ? .max : sum
        return nil
    }

    // MARK: Time

    /// Returns the IDs of the requests whose deadline has passed.
    func expired(at now: NIODeadline) -> [UInt64] {
        self.jobs.values.filter { job in job.deadline.map { $0 <= now } ?? false }.map(\.id)
    }

    /// Returns the earliest deadline after `now`, or `nil` if there is none.
    func nextDeadline(after now: NIODeadline) -> NIODeadline? {
        self.jobs.values.lazy.compactMap(\.deadline).filter { $0 > now }.min()
    }

    // MARK: Shutdown

    /// Stops accepting requests.
    ///
    /// - Returns: The requests that were waiting. Respond to them with an error.
    mutating func drain() -> [Job] {
        self.isDraining = true
        let waiting = self.jobs.values.filter { if case .waiting = $0.state { true } else { false } }
        for job in waiting { _ = self.withdraw(job.id) }
        return waiting
    }

    /// The slots that run a request.
    var runningSlots: [Slot] {
        self.jobs.values.compactMap { if case .running(let slot) = $0.state { slot } else { nil } }
    }
}

extension TimeAmount {
    /// Converts a duration. The result is at most 100 years, so that adding it to a deadline cannot overflow.
    init(_ duration: Duration) {
        let (seconds, attoseconds) = duration.components
        let longest: Int64 = 100 * 366 * 86400
        self =
            seconds >= longest
            ? .seconds(longest) : .nanoseconds(seconds * 1_000_000_000 + attoseconds / 1_000_000_000)
    }
}

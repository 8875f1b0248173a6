import DqliteFraming
import DqliteProtocol
import DqliteWire
import NIOCore
import Synchronization

/// Passes the requests of a link to a node in the same process.
///
/// A short read can complete before ``submit(_:reply:)`` returns. The requests of a session run in order. Requests
/// without a session share sessions: each uses an idle one, or opens another.
final class LocalTransport: LinkTransport {
    private struct State {
        var sessions: [UInt64: LocalQueue] = [:]
        /// The database of the requests without a session.
        var database: String?
        /// The sessions for requests without a session.
        var stateless: [LocalQueue] = []
        /// The number of these sessions that are being opened.
        var opening = 0
        var idle: [LocalQueue] = []
        var closeReason: DqliteError?
    }

    let eventLoop: any EventLoop
    private let node: any LocalNode
    private let limits: ConnectionLimits
    private let closePromise: EventLoopPromise<Void>
    private let state = Mutex(State())

    init(node: any LocalNode, limits: ConnectionLimits, eventLoop: any EventLoop) {
        self.node = node
        self.limits = limits
        self.eventLoop = eventLoop
        self.closePromise = eventLoop.makePromise()
    }

    deinit { self.closePromise.succeed() }

    var isLocal: Bool { true }
    var isActive: Bool { self.state.withLock { $0.closeReason == nil } }
    var closeFuture: EventLoopFuture<Void> { self.closePromise.futureResult }

    var appliedIndex: UInt64 { self.node.appliedIndex }

    /// The node freezes together with this client, so it needs no heartbeats.
    func sendHeartbeat() {}

    // MARK: Requests

    func read(_ query: DqliteQuery) -> RowMemory? {
        let queue = self.state.withLock { $0.stateless.first }
        return queue?.read(query, sizeLimit: self.limits.maximumRowSize)
    }

    func submit(_ request: OutgoingRequest, reply: Reply) {
        if reply.isOver { return }
        if let reason = self.state.withLock({ $0.closeReason }) { return reply.fail(reason) }
        let job: LocalQueue.Job
        do {
            job = try LocalQueue.Job(
                request, reply, maximumRowSize: self.limits.maximumRowSize, eventLoop: self.eventLoop)
        } catch {
            return reply.fail(.protocolViolation("\(error)", underlying: error))
        }
        let session = job.local.header.sessionID
        let needsLeader = job.local.header.readConsistency != .stale
        switch job.local.kind {
        case .open: self.open(job, session, needsLeader)
        case .closeSession:
            guard let queue = self.state.withLock({ $0.sessions.removeValue(forKey: session) }) else {
                return job.end(with: .empty(EmptyResponse()))
            }
            queue.close(DqliteError(.connectionClosed, message: "the session is closed")) {
                job.end(with: .empty(EmptyResponse()))
            }
        case let kind where kind.message.needsDatabase: self.run(job, session, needsLeader)
        default:
            guard reply.markSent() else { return }
            do throws(WireError) {
                self.node.respond(to: try job.decodedBody()) { job.end(with: $0) }
            } catch {
                reply.fail(.protocolViolation("\(error)", underlying: error))
            }
        }
    }

    private func open(_ job: LocalQueue.Job, _ session: UInt64, _ needsLeader: Bool) {
        do throws(WireError) {
            let name = try job.local.body.protobufMessage(OpenRequest.self).name
            if session == 0 { self.state.withLock { $0.database = name } }
            switch self.makeQueue(database: name, isStateless: session == 0, needsLeader) {
            case .failure(let failure): job.end(with: .failure(failure.response))
            case .success(let queue):
                let isOpen = self.state.withLock { state in
                    guard state.closeReason == nil else { return false }
                    if session == 0 {
                        state.stateless.append(queue)
                        state.idle.append(queue)
                    } else {
                        state.sessions[session] = queue
                    }
                    return true
                }
                if !isOpen { queue.close(DqliteError(.connectionClosed)) {} }
                job.end(with: .database(queue.opened()))
            }
        } catch {
            job.reply.fail(.protocolViolation("\(error)", underlying: error))
        }
    }

    private func makeQueue(
        database: String, isStateless: Bool, _ needsLeader: Bool
    ) -> Result<LocalQueue, LocalFailure> {
        self.node.openSession(database: database, isStateless: isStateless, needsLeader: needsLeader).map { session in
            LocalQueue(session: session, limits: self.limits, eventLoop: self.eventLoop) { [weak self] queue in
                guard isStateless else { return }
                self?.state.withLock { state in
                    // Another request may have used the queue since it became idle, and may already have added it.
                    if !state.idle.contains(where: { $0 === queue }) { state.idle.append(queue) }
                }
            }
        }
    }

    private func run(_ job: LocalQueue.Job, _ session: UInt64, _ needsLeader: Bool) {
        enum Choice {
            case use(LocalQueue)
            case open(String)
            case fail
        }
        let choice = self.state.withLock { state -> Choice in
            if session != 0 { return state.sessions[session].map { .use($0) } ?? .fail }
            if let idle = state.idle.popLast() { return .use(idle) }
            guard state.stateless.count + state.opening < self.limits.maximumQueuedRequests,
                let database = state.database
            else {
                // All sessions are busy, so wait for one of them.
                return state.stateless.randomElement().map { .use($0) } ?? .fail
            }
            state.opening += 1
            return .open(database)
        }
        switch choice {
        case .use(let queue): queue.submit(job)
        case .fail:
            job.end(
                with: .failure(
                    FailureResponse(code: FailureCode.notFound, message: "no database opened", outcome: .notCommitted)))
        case .open(let database):
            let result = self.makeQueue(database: database, isStateless: true, needsLeader)
            let closeReason = self.state.withLock { state in
                state.opening -= 1
                if state.closeReason == nil, case .success(let queue) = result { state.stateless.append(queue) }
                return state.closeReason
            }
            switch result {
            case .failure(let failure): job.end(with: .failure(failure.response))
            case .success(let queue):
                guard let closeReason else { return queue.submit(job) }
                queue.close(closeReason) {}
                job.reply.fail(closeReason)
            }
        }
    }

    private var queues: [LocalQueue] { self.state.withLock { $0.stateless + $0.sessions.values } }

    func cancel(_ id: UInt64) { for queue in self.queues where queue.cancel(id) { return } }

    func consumed(_ id: UInt64, bytes: Int) {
        for queue in self.queues where queue.consumed(id, bytes: bytes) { return }
    }

    func close(_ error: DqliteError) {
        let queues = self.state.withLock { state -> [LocalQueue] in
            guard state.closeReason == nil else { return [] }
            state.closeReason = error.with(outcome: .notCommitted)
            defer { (state.sessions, state.stateless, state.idle) = ([:], [], []) }
            return state.stateless + state.sessions.values
        }
        for queue in queues { queue.close(error) {} }
        self.closePromise.succeed()
    }
}

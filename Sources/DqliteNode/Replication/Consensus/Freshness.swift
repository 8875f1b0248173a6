package import DqliteEngine
import DqliteProtocol
package import DqliteRaft
import Synchronization

/// Determines how old the data of a follower is.
///
/// A follower requests a read index from the leader. Once it has applied all entries up to that index, its data
/// includes every write that was committed before the request. The time of the last heartbeat proves nothing, because
/// the heartbeat may have been delayed.
///
/// A bound of zero asks for a linearizable read, which must rest on no clock: neither on this node's, nor on the
/// leader's lease (rule 28). Each such read has its own request.
package final class Freshness: Sendable {
    package typealias Done = @Sendable (Result<Void, EngineError>) -> Void

    private struct Request {
        var context: UInt64
        var started: MonotonicInstant
        /// When the request was last sent.
        var sent: MonotonicInstant
        var waiting: [Done]
        /// The read index, or `nil` until the leader has responded.
        var index: LogIndex?

        var isLinearizable: Bool { Freshness.isLinearizable(self.context) }
    }

    /// A read that must see an entry.
    private struct Read {
        var index: LogIndex
        var started: MonotonicInstant
        /// How old the data may be, or `nil` if that was already checked.
        var bound: Duration?
        var done: Done

        func isReady(applied: LogIndex, freshSince: MonotonicInstant?) -> Bool {
            // A read index that was requested after the read began includes every entry that its client can know.
            // Accepting it keeps the read from waiting in vain for an index that is forged, or from another cluster.
            if let freshSince, freshSince > self.started { return true }
            guard applied >= self.index, let bound = self.bound else { return applied >= self.index }
            return freshSince.map { self.started - $0 <= bound } ?? false
        }
    }

    private struct State {
        var freshSince: MonotonicInstant?
        var reads: [Read] = []
        /// The pending requests, oldest first.
        var requests: [Request] = []
        var lastContext: UInt64
    }

    /// The time after which a request without a response is sent again.
    private static let responseTimeout = Duration.milliseconds(300)
    static let maximumRequests = 256
    static let maximumReads = 16_384
    /// How long a read waits for an entry. Its client then asks another node.
    static let readTimeout = Duration.seconds(1)
    /// The longest time between two requests while there are reads. They make the leader announce each commit.
    private static let refreshInterval = Duration.milliseconds(500)

    /// The lowest context of a request for a linearizable read. Other contexts count up from a number below it.
    private static let firstLinearizableContext: UInt64 = 1 << 63

    /// Returns `true` if a request with this context is for a linearizable read.
    static func isLinearizable(_ context: UInt64) -> Bool { context >= Self.firstLinearizableContext }

    private let transport: any RaftTransport
    private let clock: @Sendable () -> MonotonicInstant
    private let state: Mutex<State>
    /// A copy of `freshSince`, and the start of the newest request, in nanoseconds. Reads use them without the lock.
    private let published = Atomic<Int64>(.min)
    private let lastRequest = Atomic<Int64>(.min)

    /// - Parameter firstContext: The first request uses the next higher number as its context. The default is random,
    ///   so that a late response to a request from before a restart is ignored.
    package init(
        transport: any RaftTransport, clock: @escaping @Sendable () -> MonotonicInstant = { .now },
        firstContext: UInt64 = .random(in: 1...UInt64(Int64.max))
    ) {
        self.transport = transport
        self.clock = clock
        self.state = Mutex(State(lastContext: firstContext))
    }

    /// Checks that the data of this node is at most `bound` old, and waits for missing entries if necessary.
    ///
    /// - Parameters:
    ///   - leader: The node to ask, or `nil` if no leader is known.
    ///   - done: Called on any thread, with an error if the check fails.
    package func confirm(within bound: Duration, leader: NodeID?, done: @escaping Done) {
        self.confirm(within: bound, isLinearizable: bound == .zero, leader: leader, done: done)
    }

    private func confirm(within bound: Duration, isLinearizable: Bool, leader: NodeID?, done: @escaping Done) {
        let now = self.clock()
        func isRecent(_ instant: MonotonicInstant) -> Bool { !isLinearizable && now - instant <= bound }
        let step = self.state.withLock { state -> Step in
            if let since = state.freshSince, isRecent(since) { return .finish(.success(())) }
            // Share a pending request if it started recently enough.
            let shared = state.requests.firstIndex { request in
                request.index == nil && now - request.started < Self.responseTimeout && isRecent(request.started)
            }
            if let shared {
                state.requests[shared].waiting.append(done)
                return .wait
            }
            guard let leader else { return .finish(.failure(.noFreshness)) }
            guard state.requests.count < Self.maximumRequests else {
                return .finish(.failure(.tooManyReads(Self.maximumRequests)))
            }
            state.lastContext += 1
            let context: UInt64 = state.lastContext | (isLinearizable ? Self.firstLinearizableContext : 0)
            state.requests.append(Request(context: context, started: now, sent: now, waiting: [done]))
            self.lastRequest.store(now.nanoseconds, ordering: .relaxed)
            return .ask(leader, context: context)
        }
        switch step {
        case .finish(let result): done(result)
        case .wait: break
        case .ask(let leader, let context): self.transport.send(.request(context: context), to: leader)
        }
    }

    /// Returns `true` if the data is known to be at most `bound` old. Asks the leader again before that ends, so that
    /// frequent reads never wait.
    package func isFresh(within bound: Duration, leader: @autoclosure () -> NodeID?) -> Bool {
        let (now, since) = (self.clock().nanoseconds, self.published.load(ordering: .acquiring))
        guard since != .min, bound > .zero else { return false }
        let age = Duration.nanoseconds(now - since)
        guard age <= bound else { return false }
        if age > Self.refreshInterval || age + age > bound {
            self.refresh(after: min(Self.refreshInterval, bound / 4), leader: leader())
        }
        return true
    }

    /// Requests a read index, unless the last request is younger than `interval`.
    private func refresh(after interval: Duration, leader: @autoclosure () -> NodeID?) {
        let (now, last) = (self.clock().nanoseconds, self.lastRequest.load(ordering: .relaxed))
        guard last == .min || .nanoseconds(now - last) >= interval,
            self.lastRequest.compareExchange(expected: last, desired: now, ordering: .relaxed).exchanged
        else { return }
        self.confirm(within: .zero, isLinearizable: false, leader: leader()) { _ in }
    }

    /// Waits until an entry is applied, and the data is at most `bound` old. Call ``applied(through:)`` afterwards.
    ///
    /// - Parameter bound: The maximum age, or `nil` on a leader, which asks no other node.
    package func wait(for index: LogIndex, within bound: Duration?, leader: NodeID?, done: @escaping Done) {
        guard bound == nil || leader != nil else { return done(.failure(.noFreshness)) }
        let read = Read(index: index, started: self.clock(), bound: bound, done: done)
        let isAdded = self.state.withLock { state in
            guard state.reads.count < Self.maximumReads else { return false }
            state.reads.append(read)
            return true
        }
        guard isAdded else { return done(.failure(.tooManyReads(Self.maximumReads))) }
        guard let bound else { return }
        self.confirm(within: bound, leader: leader) { _ in }
        self.refresh(after: .milliseconds(50), leader: leader)
    }

    /// The next step of a check.
    private enum Step {
        case finish(Result<Void, EngineError>)
        /// Wait for the response to a request that another check has sent.
        case wait
        case ask(NodeID, context: UInt64)
    }

    /// Receives a read index, or `nil` if the node that was asked is not the leader.
    package func received(_ index: LogIndex?, for context: UInt64) {
        let failed = self.state.withLock { state -> [Done] in
            guard let position = state.requests.firstIndex(where: { $0.context == context }) else { return [] }
            guard let index else { return state.requests.remove(at: position).waiting }
            state.requests[position].index = index
            return []
        }
        for done in failed { done(.failure(.noFreshness)) }
    }

    /// Completes the requests whose read index is applied, and fails requests that are older than 5 seconds.
    package func applied(through index: LogIndex) {
        let now = self.clock()
        let (ready, lost) = self.state.withLock { state -> ([Done], [Done]) in
            guard !state.requests.isEmpty || !state.reads.isEmpty else { return ([], []) }
            var newestContext: UInt64 = 0
            for request in state.requests {
                guard let needed = request.index, needed <= index else { continue }
                state.freshSince = max(state.freshSince ?? request.started, request.started)
                newestContext = max(newestContext, request.context)
            }
            if let since = state.freshSince { self.published.store(since.nanoseconds, ordering: .releasing) }
            var ready: [Done] = []
            var lost: [Done] = []
            state.reads.removeAll { [since = state.freshSince] read in
                if read.isReady(applied: index, freshSince: since) {
                    ready.append(read.done)
                } else if now - read.started > Self.readTimeout {
                    lost.append(read.done)
                } else {
                    return false
                }
                return true
            }
            state.requests.removeAll { request in
                // The read index of a request also confirms all requests that started earlier. But only a linearizable
                // one confirms another of its kind.
                let hasStartedEarlier: Bool = state.freshSince.map { request.started <= $0 } ?? false
                if request.isLinearizable ? request.context <= newestContext : hasStartedEarlier {
                    ready += request.waiting
                } else if now - request.started > .seconds(5) {
                    lost += request.waiting
                } else {
                    return false
                }
                return true
            }
            return (ready, lost)
        }
        for done in ready { done(.success(())) }
        for done in lost { done(.failure(.noFreshness)) }
    }

    /// Sends requests without a response again, to the current leader, and fails requests that are older than 5
    /// seconds.
    package func tick(applied index: LogIndex, leader: NodeID?) {
        self.applied(through: index)
        guard let leader else { return }
        if self.state.withLock({ !$0.reads.isEmpty }) { self.refresh(after: .milliseconds(20), leader: leader) }
        let now = self.clock()
        let contexts = self.state.withLock { state -> [UInt64] in
            var contexts: [UInt64] = []
            for position in state.requests.indices
            where state.requests[position].index == nil && now - state.requests[position].sent > Self.responseTimeout {
                state.requests[position].sent = now
                contexts.append(state.requests[position].context)
            }
            return contexts
        }
        for context in contexts { self.transport.send(.request(context: context), to: leader) }
    }
}

extension EngineError {
    fileprivate static func tooManyReads(_ limit: Int) -> EngineError {
        .busy("too many reads wait for the leader to confirm the age of this node's data (limit: \(limit)); try again")
    }

    static var noFreshness: EngineError {
        .rejected(
            FailureCode.notLeader,
            "not leader: this node cannot reach the leader to check how old its data is; ask another node")
    }
}

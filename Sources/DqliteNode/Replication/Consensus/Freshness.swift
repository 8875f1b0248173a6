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
/// leader's lease (rule 28). Such a read waits for a request that is sent after it began.
package final class Freshness: Sendable {
    package typealias Done = @Sendable (Result<Void, EngineError>) -> Void

    /// A read that waits for a read index, and then for its entries.
    private struct Waiter {
        /// See ``FreshnessDemand/replacesLeader``.
        var replacesLeader = false
        var done: Done
    }

    private struct Request {
        var context: UInt64
        var started: MonotonicInstant
        /// When the request was last sent.
        var sent: MonotonicInstant
        var waiting: [Waiter]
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
        var expires = true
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
        /// The linearizable reads for the next request, and the node that will get it.
        var next = RoundQueue<Waiter>()
        var leader: NodeID?
        /// The time until the leader responds, or `nil` if it never has. It rises at once, and falls slowly.
        var roundTrip: Duration?
        /// Whether the leader's last result had the same environment as this node.
        var isLikeLeader = true
        var hasTimer = false

        /// The time from which the reads that replace the leader go there instead, or `nil` if no request is pending.
        var endOfPatience: MonotonicInstant? {
            let patience: Duration = self.roundTrip.map { max($0 * 4, Freshness.shortestPatience) } ?? responseTimeout
            return self.requests.first(where: \.isLinearizable).map { $0.started + patience }
        }

        mutating func add(_ waiting: [Waiter], isLinearizable: Bool, now: MonotonicInstant) -> UInt64 {
            self.lastContext += 1
            let context: UInt64 = self.lastContext | (isLinearizable ? Freshness.firstLinearizableContext : 0)
            self.requests.append(Request(context: context, started: now, sent: now, waiting: waiting))
            return context
        }

        mutating func schedules() -> Bool {
            self.next.schedules(inFlight: self.requests.count { $0.isLinearizable && $0.index == nil })
        }

        /// Removes the reads that the leader can run instead.
        mutating func takeReadsForLeader() -> [Done] {
            var taken: [Done] = []
            func take(from waiting: inout [Waiter]) {
                taken += waiting.filter(\.replacesLeader).map(\.done)
                waiting.removeAll(where: \.replacesLeader)
            }
            for position in self.requests.indices { take(from: &self.requests[position].waiting) }
            take(from: &self.next.waiting)
            return taken
        }
    }

    /// The time after which a request without a response is sent again.
    private static let responseTimeout = Duration.milliseconds(300)
    /// On a fast network, a busy processor alone can delay a read by many round trips.
    private static let shortestPatience = Duration.milliseconds(20)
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
    private let ask: @Sendable (_ leader: NodeID, _ context: UInt64) -> Void
    private let environment: UInt64
    private let clock: @Sendable () -> MonotonicInstant
    private let state: Mutex<State>
    /// A copy of `freshSince`, and the start of the newest request, in nanoseconds. Reads use them without the lock.
    private let published = Atomic<Int64>(.min)
    private let lastRequest = Atomic<Int64>(.min)
    #if PlantedDefects
        let joinsSentRequests = Atomic<Bool>(false)
    #endif

    /// - Parameters:
    ///   - environment: See ``Definitions/environment``.
    ///   - firstContext: The first request uses the next higher number as its context. The default is random, so that a
    ///     late response to a request from before a restart is ignored.
    ///   - ask: Sends a request for a read index.
    package init(
        transport: any RaftTransport, environment: UInt64 = 1,
        clock: @escaping @Sendable () -> MonotonicInstant = { .now },
        firstContext: UInt64 = .random(in: 1...UInt64(Int64.max)),
        ask: @escaping @Sendable (_ leader: NodeID, _ context: UInt64) -> Void
    ) {
        self.transport = transport
        self.environment = environment
        self.clock = clock
        self.ask = ask
        self.state = Mutex(State(lastContext: firstContext))
    }

    /// Checks that the data of this node is at most `bound` old, and waits for missing entries if necessary.
    ///
    /// - Parameters:
    ///   - replacesLeader: See ``FreshnessDemand/replacesLeader``. It needs a bound of zero.
    ///   - leader: The node to ask, or `nil` if no leader is known.
    ///   - done: Called on any thread, with an error if the check fails.
    package func confirm(within bound: Duration, replacesLeader: Bool = false, leader: NodeID?, done: @escaping Done) {
        guard bound == .zero else { return self.confirmByClock(within: bound, leader: leader, done: done) }
        guard let leader else { return done(.failure(.noFreshness)) }
        let now: MonotonicInstant = self.clock()
        let schedules = self.state.withLock { state -> Result<Bool, EngineError> in
            if replacesLeader, !state.isLikeLeader { return .failure(.differsFromLeader) }
            if replacesLeader, now > state.endOfPatience ?? now { return .failure(.isBehindLeader) }
            guard state.next.waiting.count < Self.maximumReads else {
                return .failure(.tooManyReads(Self.maximumReads))
            }
            #if PlantedDefects
                if self.joinsSentRequests.load(ordering: .relaxed), state.requests.last?.isLinearizable == true {
                    state.requests[state.requests.count - 1].waiting.append(Waiter(done: done))
                    return .success(false)
                }
            #endif
            state.leader = leader
            state.next.waiting.append(Waiter(replacesLeader: replacesLeader, done: done))
            return .success(state.schedules())
        }
        switch schedules {
        case .success(let schedules): if schedules { self.scheduleRequest() }
        case .failure(let error):
            // Only a result shows that another leader has taken over.
            self.refresh(after: Self.refreshInterval, leader: leader)
            done(.failure(error))
        }
    }

    private func scheduleRequest() {
        self.transport.onSendingThread {
            let now: MonotonicInstant = self.clock()
            var refused: [Waiter] = []
            let request = self.state.withLock { state -> (leader: NodeID, context: UInt64)? in
                let waiting: [Waiter] = state.next.begin()
                guard let leader = state.leader, !waiting.isEmpty, state.requests.count < Self.maximumRequests else {
                    refused = waiting
                    return nil
                }
                return (leader, state.add(waiting, isLinearizable: true, now: now))
            }
            for waiter in refused { waiter.done(.failure(.tooManyReads(Self.maximumRequests))) }
            guard let request else { return }
            self.lastRequest.store(now.nanoseconds, ordering: .relaxed)
            self.ask(request.leader, request.context)
            self.checkPatience(now: now)
        }
    }

    /// Sends the reads that replace the leader there if a request is late. Otherwise, makes sure that a timer runs.
    private func checkPatience(now: MonotonicInstant) {
        var late: [Done] = []
        let delay = self.state.withLock { state -> Duration? in
            guard let end = state.endOfPatience else { return nil }
            if now >= end { late = state.takeReadsForLeader() }
            return now < end && !exchange(&state.hasTimer, with: true) ? end - now : nil
        }
        for done in late { done(.failure(.isBehindLeader)) }
        guard let delay else { return }
        self.transport.onSendingThread(after: delay) {
            self.state.withLock { $0.hasTimer = false }
            self.checkPatience(now: self.clock())
        }
    }

    private func confirmByClock(within bound: Duration, leader: NodeID?, done: @escaping Done) {
        let now = self.clock()
        let step = self.state.withLock { state -> Step in
            if let since = state.freshSince, now - since <= bound { return .finish(.success(())) }
            // Share a pending request if it started recently enough.
            let shared = state.requests.firstIndex { request in
                request.index == nil && now - request.started < Self.responseTimeout && now - request.started <= bound
            }
            if let shared {
                state.requests[shared].waiting.append(Waiter(done: done))
                return .wait
            }
            guard let leader else { return .finish(.failure(.noFreshness)) }
            guard state.requests.count < Self.maximumRequests else {
                return .finish(.failure(.tooManyReads(Self.maximumRequests)))
            }
            self.lastRequest.store(now.nanoseconds, ordering: .relaxed)
            return .ask(leader, context: state.add([Waiter(done: done)], isLinearizable: false, now: now))
        }
        switch step {
        case .finish(let result): done(result)
        case .wait: break
        case .ask(let leader, let context): self.ask(leader, context)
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
        self.confirmByClock(within: .zero, leader: leader()) { _ in }
    }

    /// Waits until an entry is applied, and the data is at most `bound` old. Call ``applied(through:)`` afterwards.
    ///
    /// - Parameters:
    ///   - bound: The maximum age, or `nil` on a leader, which asks no other node.
    ///   - expires: Whether the wait fails after ``readTimeout``.
    package func wait(
        for index: LogIndex, within bound: Duration?, expires: Bool = true, leader: NodeID?, done: @escaping Done
    ) {
        guard bound == nil || leader != nil else { return done(.failure(.noFreshness)) }
        let read = Read(index: index, started: self.clock(), bound: bound, expires: expires, done: done)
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

    /// Receives the result of a request. Call ``applied(through:)`` afterwards.
    package func received(_ result: ReadResult, applied: LogIndex) {
        let now: MonotonicInstant = self.clock()
        var (failed, error): ([Done], EngineError) = ([], .noFreshness)
        let schedules = self.state.withLock { state -> Bool in
            guard let position = state.requests.firstIndex(where: { $0.context == result.context && $0.index == nil })
            else { return false }
            let request: Request = state.requests[position]
            guard let index = result.index else {
                failed = state.requests.remove(at: position).waiting.map(\.done)
                return state.schedules()
            }
            let time: Duration = now - request.sent
            state.roundTrip = max(time, ((state.roundTrip ?? time) * 3 + time) / 4)
            state.requests[position].index = index
            // The reads of earlier requests began before this one was sent too, and their results may be lost.
            for earlier in 0..<position where request.isLinearizable && state.requests[earlier].index == nil {
                state.requests[earlier].index = index
            }
            state.isLikeLeader = result.environment == self.environment
            if !state.isLikeLeader || index.rawValue > applied.rawValue + ApplyWatch.backlog.count {
                failed = state.takeReadsForLeader()
                error = state.isLikeLeader ? .isBehindLeader : .differsFromLeader
            }
            return state.schedules()
        }
        for done in failed { done(.failure(error)) }
        if schedules { self.scheduleRequest() }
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
                } else if read.expires, now - read.started > Self.readTimeout {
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
                    ready += request.waiting.map(\.done)
                } else if now - request.started > .seconds(5) {
                    lost += request.waiting.map(\.done)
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
        self.checkPatience(now: self.clock())
        let schedules: Bool = self.state.withLock { state in
            state.leader = leader ?? state.leader
            return state.schedules()
        }
        if schedules { self.scheduleRequest() }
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
        for context in contexts { self.ask(leader, context) }
    }
}

extension EngineError {
    fileprivate static func tooManyReads(_ limit: Int) -> EngineError {
        .busy("too many reads wait for the leader to confirm the age of this node's data (limit: \(limit)); try again")
    }

    fileprivate static var isBehindLeader: EngineError {
        .rejected(FailureCode.notLeader, "not leader: this node lags behind the leader; ask the leader")
    }

    fileprivate static var differsFromLeader: EngineError {
        .rejected(
            FailureCode.notLeader,
            "not leader: the leader has another release, SQLite, time zone, or set of functions; ask the leader")
    }

    static var noFreshness: EngineError {
        .rejected(
            FailureCode.notLeader,
            "not leader: this node cannot reach the leader to check how old its data is; ask another node")
    }
}

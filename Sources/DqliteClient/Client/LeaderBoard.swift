import NIOCore
import Synchronization

/// The current leader. Calls wait here for a leader, and ``DqliteClient/run()`` waits here until a call needs one.
final class LeaderBoard: Sendable {
    private struct State {
        var leader: MemberConnection?
        var waiters: [UInt64: Completion<MemberConnection>] = [:]
        var lastWaiter: UInt64 = 0
        /// The members of the cluster, according to the last leader.
        var members: [DqliteAddress] = []
        /// The voters among them. Other members do not name the leader.
        var voters: [DqliteAddress] = []
        /// The members that receive entries.
        var replicas: [DqliteAddress] = []
        /// The leader's address, according to a node that is not the leader.
        var hint: DqliteAddress?
        var lastError: DqliteError?
        /// The last node that has said why it helps to elect no leader, and its words.
        var wait: (address: DqliteAddress, reason: String)?
        var isRunning = false
        var isShutDown = false
        /// The completion that resumes the task that runs the client.
        var wake: Completion<Void>?
    }

    let eventLoop: any EventLoop
    private let state = Mutex(State())

    init(eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    // MARK: For calls

    /// The leader, or `nil` if the client has to find one.
    var currentLeader: MemberConnection? { self.state.withLock { $0.leader } }

    /// Returns the leader. If there is none, waits until the client finds one.
    ///
    /// - Throws: ``DqliteError`` with the code ``DqliteError/Code-swift.struct/noLeader`` if no leader is found before
    ///   the deadline.
    func leader(until deadline: NIODeadline) async throws(DqliteError) -> MemberConnection {
        let waiter = Completion<MemberConnection>()
        let (number, wake) = try self.state.withLock {
            state throws(DqliteError) -> (UInt64?, Completion<Void>?) in
            if state.isShutDown { throw Self.shutDown }
            if let leader = state.leader {
                waiter.complete(.success(leader))
                return (nil, nil)
            }
            state.lastWaiter += 1
            state.waiters[state.lastWaiter] = waiter
            return (state.lastWaiter, state.wake)
        }
        guard let number else { return try await waiter.wait(onCancel: {}).get() }
        wake?.complete(.success(()))
        let timer = self.eventLoop.scheduleTask(deadline: deadline) { waiter.complete(.failure(self.noLeader)) }
        defer {
            timer.cancel()
            self.state.withLock { $0.waiters[number] = nil }
        }
        return try await waiter.wait(onCancel: {}).get()
    }

    /// Forgets the leader, because it lost leadership or cannot be reached.
    func forget(_ leader: MemberConnection, hint: DqliteAddress? = nil) {
        let wake = self.state.withLock { state -> Completion<Void>? in
            guard state.leader === leader else { return nil }
            state.leader = nil
            state.hint = hint
            return state.wake
        }
        wake?.complete(.success(()))
        leader.retire()
    }

    static var shutDown: DqliteError { DqliteError(.clientIsShutDown, reason: "the client has stopped") }

    private var noLeader: DqliteError {
        let (isRunning, lastError, wait) = self.state.withLock { ($0.isRunning, $0.lastError, $0.wait) }
        guard isRunning else {
            return DqliteError(.noLeader, reason: "the client is not running; call run()", underlyingError: lastError)
        }
        let cause: String =
            wait.map { "; the node at \($0.address) says that \($0.reason)" }
            ?? ", which needs a majority of the voters" + DqliteError.callLimit
        return DqliteError(.noLeader, reason: "no leader was found in time" + cause, underlyingError: lastError)
    }

    // MARK: For the running client

    /// Returns `false` if the client is already running.
    func begin() -> Bool {
        self.state.withLock { state in
            defer { state.isRunning = true }
            return !state.isRunning || state.isShutDown
        }
    }

    /// Waits until a call needs the leader, but no longer than `duration`.
    func waitForDemand(atMost duration: Duration?) async { await self.pause(atMost: duration) { !$0.waiters.isEmpty } }

    /// Waits until the leader is lost, but no longer than `duration`.
    ///
    /// - Returns: `true` if the leader is lost.
    func waitForLoss(of leader: MemberConnection, atMost duration: Duration) async -> Bool {
        await self.pause(atMost: duration) { $0.leader !== leader }
        return self.state.withLock { $0.leader !== leader }
    }

    /// Returns the addresses at which to look for the leader, the most likely one first.
    func addresses(seeds: [DqliteAddress]) -> [DqliteAddress] {
        let (hint, members) = self.state.withLock { ($0.hint, $0.members) }
        return (hint.map { [$0] } ?? []) + members + seeds
    }

    var members: [DqliteAddress] { self.state.withLock { $0.members } }

    var voters: [DqliteAddress] { self.state.withLock { $0.voters } }

    func set(_ servers: [DqliteServer]) {
        let voters = servers.filter { $0.role == .voter }
        let replicas = servers.filter { $0.role != .spare }.map(\.address)
        self.state.withLock {
            $0.members = servers.map(\.address)
            $0.voters = voters.map(\.address)
            $0.replicas = replicas
        }
    }

    /// The members with a copy of the data, except for the current leader.
    var followers: [DqliteAddress] {
        self.state.withLock { state in state.replicas.filter { $0 != state.leader?.advertisedAddress } }
    }

    func set(members: [DqliteAddress]) { self.state.withLock { $0.members = members } }

    func note(_ error: DqliteError?) {
        if let error { self.state.withLock { $0.lastError = error } }
    }

    /// Records why a node waits. The reason is empty if it does not.
    func note(waitReason reason: String, of address: DqliteAddress) {
        self.state.withLock { state in
            if !reason.isEmpty {
                state.wait = (address, reason)
            } else if state.wait?.address == address {
                state.wait = nil
            }
        }
    }

    /// Passes the new leader to all waiting calls.
    func publish(_ leader: MemberConnection) {
        let waiters = self.state.withLock { state -> [Completion<MemberConnection>] in
            state.leader = leader
            state.hint = nil
            state.lastError = nil
            state.wait = nil
            defer { state.waiters = [:] }
            return Array(state.waiters.values)
        }
        for waiter in waiters { waiter.complete(.success(leader)) }
    }

    /// Fails all waiting calls with the given error.
    func fail(_ error: DqliteError) {
        let waiters = self.state.withLock { state -> [Completion<MemberConnection>] in
            defer { state.waiters = [:] }
            return Array(state.waiters.values)
        }
        for waiter in waiters { waiter.complete(.failure(error)) }
    }

    /// Fails all waiting and future calls.
    func end() {
        let leader = self.state.withLock { state -> MemberConnection? in
            state.isShutDown = true
            defer { state.leader = nil }
            return state.leader
        }
        self.fail(Self.shutDown)
        leader?.retire()
    }

    /// Waits until `isReady` returns `true`, `duration` has passed, or the task is canceled.
    private func pause(atMost duration: Duration? = nil, until isReady: (borrowing State) -> Bool) async {
        while !Task.isCancelled {
            let completion = Completion<Void>()
            let isReady = self.state.withLock { state in
                state.wake = completion
                return isReady(state)
            }
            if isReady { return }
            let timer = duration.map { duration in
                self.eventLoop.scheduleTask(in: TimeAmount(clamping: duration)) { completion.complete(.success(())) }
            }
            _ = await completion.wait(onCancel: {})
            timer?.cancel()
            if duration != nil { return }
        }
    }
}

extension EventLoop {
    /// Waits for `duration`, or until the task is canceled.
    func wait(for duration: Duration) async {
        let completion = Completion<Void>()
        let timer = self.scheduleTask(in: TimeAmount(clamping: duration)) { completion.complete(.success(())) }
        _ = await completion.wait(onCancel: {})
        timer.cancel()
    }
}

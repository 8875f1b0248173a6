import DqliteProtocol
import NIOCore
import Synchronization

/// Chooses the member that runs a client's reads and live queries, and keeps the connections to it.
final class Readers: Sendable {
    struct State {
        /// When a default read may next cause an attempt to connect to the preferred member.
        var nextAttempt: NIODeadline = .distantPast
        /// The member to use whenever it works, or `nil` for any follower.
        var preferred: DqliteAddress?
        /// The follower that the client has picked, and the last one that has failed.
        var picked: DqliteAddress?
        var failed: DqliteAddress?
        /// The last attempt to connect that has failed.
        var lastFailure: (DqliteAddress, DqliteError, NIODeadline)?
        var connection: MemberConnection?
        /// The time until which reads go to the leader, because it has run one that the member could not.
        var pausedUntil = NIODeadline.distantPast
        /// Session 0 of each connection that has the sessions of live queries.
        var observing: [DqliteConnection] = []
    }

    let dialer: Dialer
    let board: LeaderBoard
    /// The database that session 0 opens.
    let database: String
    private let shortestLivenessTimeout: Duration
    var livenessTimeout: Duration { self.dialer.roundTrip.stretching(self.shortestLivenessTimeout) }
    let state: Mutex<State>
    /// Lets one task connect at a time.
    private let connecting: CallSemaphore
    let evaluations: Evaluations
    let writes = WriteCounter()
    /// The work that monitors a connection, and closes it when its task is canceled.
    private let monitors = AsyncStream.makeStream(of: (@Sendable () async -> Void).self)

    init(_ configuration: DqliteClientConfiguration, dialer: Dialer, board: LeaderBoard) {
        self.dialer = dialer.forAnyNode
        self.board = board
        self.database = configuration.database
        self.shortestLivenessTimeout = min(configuration.livenessTimeout, .seconds(86_400))
        self.state = Mutex(State(preferred: configuration.preferredReader))
        self.connecting = CallSemaphore(limit: 1, eventLoop: board.eventLoop)
        self.evaluations = Evaluations(eventLoop: board.eventLoop)
    }

    /// Monitors the connections until the task is canceled, and then closes them.
    func run() async {
        await withDiscardingTaskGroup { group in
            for await monitor in self.monitors.stream { group.addTask { await monitor() } }
            self.connecting.close(LeaderBoard.shutDown)
            self.evaluations.close(LeaderBoard.shutDown)
        }
    }

    // MARK: The member

    func prefer(_ address: DqliteAddress) { self.state.withLock { $0.preferred = address } }

    /// Returns the member to use, or `nil` if the client knows no follower.
    func address() -> DqliteAddress? {
        if let known = self.state.withLock({ $0.preferred ?? $0.picked }) { return known }
        let followers = self.board.followers
        return self.state.withLock { state in
            state.picked = state.picked ?? followers.filter { $0 != state.failed }.randomElement() ?? followers.first
            return state.picked
        }
    }

    /// Records that a member cannot run reads now, so that the client picks another follower.
    func avoid(_ address: DqliteAddress) {
        self.state.withLock {
            if $0.picked == address {
                $0.picked = nil
                $0.failed = address
            }
        }
    }

    /// Sends reads to the leader for a second.
    func pause() { self.state.withLock { $0.pausedUntil = self.board.eventLoop.now + .seconds(1) } }

    // MARK: Connections

    /// The connection for local reads, or `nil` if there is none.
    var current: MemberConnection? { self.state.withLock { $0.connection } }

    /// Returns the connection for local reads, or `nil` if the leader has to run them.
    ///
    /// - Parameter picks: Whether the read is a local one, which uses any follower if the client prefers none.
    func connection(picking picks: Bool, until deadline: NIODeadline) async throws(DqliteError) -> MemberConnection? {
        let (pausedUntil, preferred, current) = self.state.withLock { ($0.pausedUntil, $0.preferred, $0.connection) }
        guard pausedUntil == .distantPast || pausedUntil <= self.board.eventLoop.now,
            let address = preferred ?? (picks ? self.address() : nil)
        else { return nil }
        if let current, current.address == address, current.isOpen { return current }
        guard !picks, !self.dialer.hasLocalNode else { return try await self.member(at: address, until: deadline) }
        // The leader can run a default read just as well, so it does not wait for a member that may be down.
        let now: NIODeadline = self.board.eventLoop.now
        let isDue: Bool = self.state.withLock { state in
            guard state.nextAttempt <= now else { return false }
            state.nextAttempt = now + .seconds(1)
            return true
        }
        guard isDue else { return nil }
        self.monitors.continuation.yield {
            // After a failure, a later read tries again.
            _ = try? await self.member(at: address, until: now + .seconds(1))
        }
        return nil
    }

    private func member(at address: DqliteAddress, until deadline: NIODeadline) async throws(DqliteError)
        -> MemberConnection
    {
        try await self.connect(to: address, until: deadline) {
            self.current.flatMap { $0.address == address && $0.isOpen ? $0 : nil }
        } open: { link throws(DqliteError) in
            let member = try await MemberConnection(
                on: link, address: address, database: self.database, dialer: self.dialer)
            try self.begin(on: link) { await self.monitor(member, isLocal: link.isLocal) }
            self.state.withLock { exchange(&$0.connection, with: member) }?.retire()
            return member
        }
    }

    /// Returns an existing connection, or opens one.
    func connect<Connection>(
        to address: DqliteAddress, until deadline: NIODeadline, existing: () -> Connection?,
        open: (ConnectionLink) async throws(DqliteError) -> Connection
    ) async throws(DqliteError) -> Connection {
        if let connection = existing() { return connection }
        try await self.connecting.take(until: deadline)
        defer { self.connecting.release() }
        if let connection = existing() { return connection }
        // Calls that have waited for the permit must not wait for the same member one after another.
        if let (failed, error, time) = self.state.withLock({ $0.lastFailure }), failed == address,
            self.board.eventLoop.now < time + .milliseconds(20)
        {
            throw error
        }
        do throws(DqliteError) {
            return try await open(try await self.dialer.connect(to: address))
        } catch {
            if error.code == .cancelled || error.code == .clientIsShutDown { throw error }
            let error =
                error.code == .deadlineExceeded
                ? DqliteError(.connectFailed, message: error.message, underlyingError: error) : error
            self.state.withLock { $0.lastFailure = (address, error, self.board.eventLoop.now) }
            self.avoid(address)
            throw error
        }
    }

    /// Starts the monitor of a new connection. Closes the connection and throws if the client has shut down.
    func begin(on link: ConnectionLink, monitor: @escaping @Sendable () async -> Void) throws(DqliteError) {
        if case .enqueued = self.monitors.continuation.yield(monitor) { return }
        link.close(LeaderBoard.shutDown)
        throw LeaderBoard.shutDown
    }

    /// Closes the connection for local reads if the member does not respond while reads wait for it.
    private func monitor(_ member: MemberConnection, isLocal: Bool) async {
        while member.isOpen, !Task.isCancelled {
            await self.board.eventLoop.wait(for: self.livenessTimeout)
            guard member.isBusy, !isLocal, !Task.isCancelled else { continue }
            do throws(DqliteError) {
                _ = try await member.isLeading(timeout: self.livenessTimeout)
            } catch {
                let isSilent: Bool = member.timeUntilSilent(for: self.livenessTimeout) == nil
                guard error.code == .deadlineExceeded, isSilent else { continue }
                member.close(
                    DqliteError(.connectionClosed, reason: "\(member.address) does not respond within livenessTimeout"))
            }
        }
        self.state.withLock { if $0.connection === member { $0.connection = nil } }
        member.retire()
    }
}

import NIOCore

/// Decides whether, and when, a call is retried.
struct Attempts: Sendable {
    let deadline: NIODeadline
    let eventLoop: any EventLoop
    var backoff: Backoff
    /// The background work to which a write belongs. Such a write also waits for space.
    var run: WorkerRun?
    /// The error of the previous attempt if the node was busy.
    var wasBusy: DqliteError?
    /// The last attempt that has asked for a ``LockTurn``.
    var turn: TurnTransaction?

    /// Waits for the next attempt. Returns `false` instead if the call must not be retried, or has no time left.
    ///
    /// - Parameter isIdempotent: Whether it is safe to run the request twice.
    mutating func pause(after error: DqliteError, isIdempotent: Bool) async -> Bool {
        let reaction = error.reaction(of: self.run == nil ? .call : .callOfWork)
        guard reaction != .fail, isIdempotent || error.outcome == .notCommitted else { return false }
        // After an overload, the caller decides whether to try again. Background work has no such caller, so it
        // retries.
        guard !error.isOverload || self.run != nil else { return false }
        self.wasBusy = error.isBusy ? error : nil
        return await self.pause()
    }

    /// Waits for the next attempt. Returns `false` instead if the deadline is too close.
    mutating func pause() async -> Bool {
        var random = SystemRandomNumberGenerator()
        let pause = self.backoff.next(using: &random)
        guard self.eventLoop.now + TimeAmount(clamping: pause) < self.deadline else { return false }
        await self.eventLoop.wait(for: pause)
        return true
    }

    /// Returns the error of a call whose last attempt has failed. If that one had too little time to find out that the
    /// database is still locked, returns the error of the attempt before.
    func lastError(_ error: DqliteError) -> DqliteError {
        error.code == .deadlineExceeded && error.outcome == .notCommitted ? self.wasBusy ?? error : error
    }
}

extension DqliteClient {
    /// Takes a lease on the leader and calls `send`, until `send` or `recover` returns a value instead of `nil`.
    ///
    /// `recover` receives the errors of the lease and of `send`, after the lease has ended. It throws to give up.
    func retry<Value>(
        _ attempts: inout Attempts, for use: CallLimits.Use, in database: String? = nil,
        send: (MemberConnection.Lease, inout Attempts) async throws(DqliteError) -> Value?,
        recover: (DqliteError, MemberConnection, inout Attempts) async throws(DqliteError) -> Value?
    ) async throws(DqliteError) -> Value {
        while true {
            let leader = try await self.board.leader(until: attempts.deadline)
            do throws(DqliteError) {
                try attempts.run?.checkIsOwn(leader)
                let lease = try await leader.lease(
                    for: use, in: database ?? self.openedDatabase, until: attempts.deadline)
                // A session keeps its permits for as long as its lease exists.
                defer {
                    if use == .read || use == .write { lease.releasePermits() } else { withExtendedLifetime(lease) {} }
                }
                if let value = try await send(lease, &attempts) { return value }
            } catch {
                self.note(error, leader)
                if let value = try await recover(error, leader, &attempts) { return value }
            }
        }
    }

    /// Calls `body` with new sessions on the leader until it throws or returns a value. `body` must close each
    /// connection before it releases the lease, because the client monitors a leader only while leases exist.
    func retryInSession<Value, Failure>(
        _ attempts: inout Attempts, for use: CallLimits.Use = .session,
        _ body: (MemberConnection.Lease, inout Attempts) async throws(Failure) -> Value?
    ) async throws(DqliteError) -> Result<Value, Failure> {
        try await self.retry(&attempts, for: use) { (session, attempts) async -> Result<Value, Failure>? in
            do throws(Failure) {
                return try await body(session, &attempts).map { .success($0) }
            } catch { return .failure(error) }
        } recover: { (error, _, attempts) async throws(DqliteError) in
            guard await attempts.pause(after: error, isIdempotent: true) else { throw attempts.lastError(error) }
            return nil
        }
    }
}

extension NIODeadline {
    /// Returns the time limit for a request that must end at this deadline.
    func timeout(from now: NIODeadline) -> Duration { .nanoseconds(max(1_000_000, (self - now).nanoseconds)) }
}

import DqliteProtocol
import NIOCore

extension DqliteError {
    /// Whether the client must search for the leader again, because the node has failed, is shutting down, or is not
    /// the leader.
    var isAboutLeader: Bool {
        switch self.code {
        case .notLeader, .leadershipLost, .connectFailed, .connectionClosed, .protocolViolation: true
        // A node returns this code if it is shutting down, or if it has closed the session.
        case .sqlite: self.server?.extendedResultCode == FailureCode.abort
        default: false
        }
    }

    /// Whether nothing was committed, and the call or the transaction may succeed if it runs again. For example, the
    /// leader has failed, another transaction held the write lock, or the call has timed out before it could run.
    public var canBeRetried: Bool {
        self.outcome == .notCommitted
            && (self.isTemporary || [.deadlineExceeded, .noLeader, .tooManyRequests].contains(self.code))
    }

    /// Whether a transaction that failed with this error may succeed if it runs again immediately.
    package var isTemporary: Bool {
        if self.code == .transactionEnded {
            return (self.underlyingError as? DqliteError)?.isTemporary ?? false
        }
        // A leader rolls back open transactions when it transfers its leadership.
        return self.isAboutLeader || self.isBusy || self.server?.extendedResultCode == FailureCode.abortRollback
    }
}

/// Decides whether, and when, a call is retried.
struct Attempts: Sendable {
    let deadline: NIODeadline
    /// The background work to which a write belongs. Such a write also waits for space.
    var run: WorkerRun?
    private var backoff: Backoff
    /// The error of the previous attempt if the node was busy.
    private var wasBusy: DqliteError?
    private var random = SystemRandomNumberGenerator()

    init(until deadline: NIODeadline, policy: DqliteClientConfiguration.RetryPolicy) {
        self.deadline = deadline
        self.backoff = Backoff(policy)
    }

    /// Returns how long to wait before the next attempt, or `nil` if the call must not be retried or its deadline is
    /// too close.
    ///
    /// - Parameter isIdempotent: Whether it is safe to run the request twice.
    mutating func pause(after error: DqliteError, isIdempotent: Bool, now: NIODeadline) -> Duration? {
        let isPassing =
            error.isAboutLeader || error.isBusy || error.code == .tooManyRequests || self.run != nil && error.isFull
        guard isPassing, isIdempotent || error.outcome == .notCommitted else { return nil }
        self.wasBusy = error.isBusy ? error : nil
        return self.pause(now: now)
    }

    /// Returns the error of a call whose last attempt has failed. If that one had too little time to find out that the
    /// database is still locked, returns the error of the attempt before.
    func lastError(_ error: DqliteError) -> DqliteError {
        error.code == .deadlineExceeded && error.outcome == .notCommitted ? self.wasBusy ?? error : error
    }

    /// Returns how long to wait before running a transaction again, or `nil` if it must not run again or the deadline
    /// is too close.
    ///
    /// - Parameters:
    ///   - error: The error of BEGIN, of COMMIT, or of a statement of the transaction.
    ///   - hasBegun: Whether the transaction's closure has run.
    mutating func pause(
        after error: DqliteError, hasBegun: Bool, retry: DqliteTransactionRetry, now: NIODeadline
    ) -> Duration? {
        guard hasBegun else { return self.pause(after: error, isIdempotent: true, now: now) }
        let mayRepeat = retry == .ifNotCommitted && error.outcome == .notCommitted && error.isTemporary
        self.wasBusy = nil
        return mayRepeat ? self.pause(now: now) : nil
    }

    /// Returns how long to wait before the next attempt, or `nil` if the deadline is too close.
    mutating func pause(now: NIODeadline) -> Duration? {
        let pause = self.backoff.next(using: &self.random)
        return now + TimeAmount(clamping: pause) < self.deadline ? pause : nil
    }
}

extension NIODeadline {
    /// Returns the time limit for a request that must end at this deadline.
    func timeout(from now: NIODeadline) -> Duration { .nanoseconds(max(1_000_000, (self - now).nanoseconds)) }
}

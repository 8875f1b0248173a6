import DqliteProtocol

extension DqliteError {
    /// The kind of work that has failed.
    enum Caller {
        case call, transaction, changeOfMembers, readOnMember, liveQuery, program, exactlyOnceWrite
        /// The closure of a ``WorkerRun``, and a write in it.
        case work, callOfWork
    }

    /// The next step of a caller after an error.
    enum Reaction {
        case fail, retry, waitForSpace
        /// Search for the leader and retry, because the node has failed, is shutting down, or is not the leader.
        case findLeader
        /// Ask the leader, which may know more about the write than the error says.
        case resolve
    }

    /// Returns what a caller does next. Before it repeats a write, it must also check the ``outcome`` (rule 35).
    func reaction(of caller: Caller) -> Reaction {
        let (code, result) = (self.code, self.server?.extendedResultCode)
        let rejection = code == .sqlite ? result : nil
        // A node that stops interrupts its statements, even the rows of a committed write.
        let isInterrupted = result == FailureCode.interrupted
        let isInDoubt = self.outcome == .unknown || self.outcome == .committed && isInterrupted
        switch code {
        case .cancelled, .deadlineExceeded, .rowTooLarge: break
        case _ where caller == .exactlyOnceWrite && isInDoubt: return .resolve
        case .notLeader, .leadershipLost, .connectFailed, .connectionClosed, .protocolViolation: return .findLeader
        // A node returns this code if it is shutting down, or if it has closed the session.
        case _ where rejection == FailureCode.abort: return .findLeader
        case _ where rejection == FailureCode.full && (caller == .work || caller == .callOfWork): return .waitForSpace
        case .sqlite where self.server?.awaitsDefinition == true && (caller == .work || caller == .callOfWork):
            return .retry
        default: break
        }
        // A leader rolls back open transactions when it transfers its leadership, or has no space for another write.
        var isTemporary = self.isBusy || result == FailureCode.abortRollback
        if code == .transactionEnded { isTemporary = (self.underlyingError as? DqliteError)?.isTemporary ?? false }
        let (isLate, isCrowded) = (code == .deadlineExceeded || code == .noLeader, code == .tooManyRequests)
        // A node cannot open a database while it installs a snapshot.
        let isAway = rejection == FailureCode.cannotOpen || rejection == FailureCode.interrupted
        let mayPass =
            switch caller {
            case .call, .exactlyOnceWrite, .callOfWork: self.isBusy || isCrowded || result == FailureCode.abortRollback
            case .transaction: isTemporary
            case .changeOfMembers: result == FailureCode.busy
            case .readOnMember: isTemporary || isCrowded || isAway
            case .liveQuery: isTemporary || isCrowded || isAway || isLate
            case .program: isTemporary || isCrowded || isLate || self.server?.reason == .databasesClosed
            case .work: isTemporary || isCrowded || isLate || isInterrupted || code == .clientIsShutDown
            }
        return mayPass ? .retry : .fail
    }

    /// Whether nothing was committed, and the call or the transaction may succeed if it runs again. For example, the
    /// leader has failed, another transaction held the write lock, or the call has timed out before it could run.
    public var canBeRetried: Bool { self.outcome == .notCommitted && self.mayPass }

    /// Whether an attempt that is safe to repeat may succeed later.
    package var mayPass: Bool { self.reaction(of: .program) != .fail }

    /// Whether the call was refused before its timeout, because more calls arrive than the database can run. Nothing
    /// was committed. For a write, ``isBusy`` is also `true`. Repeating the call at once only adds to the overload.
    ///
    /// Load shedding begins when calls use up nearly their whole timeout in a queue that is not shrinking. With the
    /// default timeout, it ends about two seconds after the load drops. A call with several statements is never refused
    /// after its first statement has run.
    public var isOverload: Bool { self.cause == .overload }

    /// Whether a database is damaged, and no member that responds has a good copy (rule 45).
    package var isDamage: Bool { self.code == .sqlite && self.server?.extendedResultCode == FailureCode.corrupt }

    /// Whether the node runs no further request of the session, because it has ended the session or is shutting down.
    package var endsSession: Bool { self.code == .sqlite && self.server?.extendedResultCode == FailureCode.abort }

    /// Whether a transaction that failed with this error may succeed if it runs again immediately.
    package var isTemporary: Bool { self.reaction(of: .transaction) != .fail }

    /// This error with its remedy, if it has cost a transaction whose closure runs only once.
    var asLossOfTransaction: DqliteError {
        guard self.canBeRetried, self.isTemporary, !self.isBusy, !self.isOverload, !self.isTooLong else { return self }
        return self.with(
            advice: "the transaction has stored nothing, so run it again, or pass repeatable: true if its closure can "
                + "start over")
    }
}

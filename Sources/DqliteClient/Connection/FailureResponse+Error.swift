package import DqliteProtocol
package import NIOCore

extension DqliteError {
    /// Creates the error for a Failure response.
    init(_ failure: FailureResponse, of request: OutgoingRequest) {
        let failure = failure.withMissingFields
        let code: Code
        switch failure.code {
        case FailureCode.notLeader, FailureCode.legacyNotLeader: code = .notLeader
        case FailureCode.leadershipLost, FailureCode.legacyLeadershipLost, FailureCode.writeInDoubt:
            code = .leadershipLost
        case FailureCode.unexpectedChanges where failure.failedStatement > 0: code = .unexpectedChanges
        default: code = .sqlite
        }
        let outcome: Outcome
        switch failure.outcome {
        case .committed: outcome = .committed
        case .notCommitted: outcome = .notCommitted
        case .unknown: outcome = .unknown
        default:
            // Nodes do not report the outcome with the dqlite encoding. After a disk error, the write may still be on
            // the disk. C dqlite also returns the general I/O error for an entry that it could not replicate, which may
            // still be committed.
            let isInputOutput = code == .sqlite && failure.code & 0xff == FailureCode.inputOutput
            let isInDoubt = code == .leadershipLost || isInputOutput || request.mayCommitPartially
            outcome = request.mayWrite && isInDoubt ? .unknown : .notCommitted
        }
        self.init(
            code, outcome: outcome, reason: failure.isSafeToLog ? failure.message : nil, message: failure.message,
            server: ServerInfo(failure), leaderHint: DqliteAddress(failure.leaderAddress))
        if let end = failure.end { self = self.with(end: end) }
        if failure.isOverload, outcome == .notCommitted { self = self.with(cause: .overload) }
        if failure.failedStatement > 0 { self = self.with(failedStatement: Int(clamping: failure.failedStatement - 1)) }
    }

    /// Creates the error for a Failure response in the protobuf encoding, which may be due to the request's deadline.
    ///
    /// - Parameter hasPart: Whether a part of the response has arrived before.
    package init(_ failure: FailureResponse, of request: OutgoingRequest, hasPart: Bool, now: NIODeadline) {
        var failure = failure
        // With this encoding, a node omits the outcome if a statement has run but its result was not delivered.
        if failure.outcome == .unspecified, request.mayWrite { failure.outcome = .unknown }
        self.init(failure, of: request)
        // The node counts whole milliseconds, so it can interrupt a request slightly before its deadline.
        guard failure.code == FailureCode.interrupted, !hasPart || request.limitsAllParts,
            let deadline = request.deadline, deadline <= now + .milliseconds(2)
        else { return }
        self =
            failure.awaitedWriteLock
            ? .writeLockIsHeld.with(outcome: self.outcome)
            : DqliteError(
                .deadlineExceeded, outcome: self.outcome, reason: "the node did not finish in time" + Self.callLimit,
                server: self.server)
    }

    /// The error of a call that is refused now instead of failing with this error at its deadline.
    var asOverload: DqliteError {
        let message = "the database is overloaded: more calls arrive than it can run, so this one was not sent"
        let server = self.server.map { ServerInfo(extendedResultCode: $0.extendedResultCode, message: message) }
        return DqliteError(self.code, reason: message, server: server).with(cause: .overload)
    }

    /// The error of a write that has waited for other writes until its deadline.
    static var writeLockIsHeld: DqliteError {
        let message = "database is locked: other sessions were writing until the call timed out" + Self.callLimit
        return DqliteError(
            .sqlite, reason: message, server: ServerInfo(extendedResultCode: FailureCode.busy, message: message))
    }

    /// The error of a statement that a held snapshot cannot run. A read-only transaction has the same one for a write.
    static var onlyQueries: DqliteError {
        let message = "attempt to write a readonly database"
        return DqliteError(
            .sqlite, reason: message, server: ServerInfo(extendedResultCode: FailureCode.readOnly, message: message))
    }
}

extension DqliteError.ServerInfo {
    init(_ failure: FailureResponse) {
        self.init(extendedResultCode: failure.code, message: failure.message)
        self.awaitsDefinition = failure.awaitsDefinition
        self.reason = failure.reason
    }
}

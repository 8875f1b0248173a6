internal import DqliteProtocol

/// The reason why an overlay was discarded. All changes on it that were not proposed are lost.
enum OverlayLoss: Equatable, Sendable {
    /// This node is no longer the leader.
    case leadershipLost
    /// There was not enough disk space or memory. The text says where.
    case noSpace(String)
    /// The log or the pager has failed. The text says how.
    case failed(String)

    init(_ rejection: ProposalRejection) {
        switch rejection {
        case .notLeader, .queueFull: self = .leadershipLost
        case .noSpace(let text): self = .noSpace(text)
        case .failed(let text): self = .failed(text)
        }
    }

    init(_ failure: ReplicationFailure) {
        switch failure {
        case .leadershipLost: self = .leadershipLost
        case .noSpace(let text): self = .noSpace(text)
        case .failed(let text): self = .failed(text)
        }
    }

    /// The reason as it appears in messages.
    var text: String {
        switch self {
        case .leadershipLost: "leadership lost"
        case .noSpace(let text), .failed(let text): text
        }
    }

    /// Returns the error for a request that used the overlay.
    func error(outcome: WriteOutcome) -> EngineError {
        let ending =
            switch outcome {
            case .unknown: "the write may or may not be committed"
            case .committed: "the first writes of the request are committed, but the last ones are not"
            default: "nothing was committed"
            }
        switch self {
        case .leadershipLost:
            return EngineError(
                code: FailureCode.leadershipLost, message: "leadership lost: \(ending); connect to the new leader",
                outcome: outcome)
        case .noSpace(let text):
            return EngineError(
                code: FailureCode.full,
                message: "\(text): \(ending); reads still work; to write again, free some disk space or memory",
                outcome: outcome)
        case .failed(let text):
            return EngineError(
                code: FailureCode.inputOutput, message: "the node has failed: \(text): \(ending)", outcome: outcome)
        }
    }

    /// The error for a request that has committed nothing to the overlay. It has not asked for any space yet, so it may
    /// well succeed if it runs again.
    var errorOfBystander: EngineError {
        guard case .noSpace(let text) = self else { return self.error(outcome: .notCommitted) }
        return EngineError(
            code: FailureCode.abortRollback,
            message: "the transaction was rolled back because another write has failed (\(text)); run it again",
            outcome: .notCommitted)
    }

    static let lostState = "the session has lost its TEMP objects and settings, so open another one"

    /// Returns the error for all further requests of a session whose TEMP objects and settings were on the overlay. Its
    /// code makes clients give up the session. go-dqlite would keep one that fails with SQLITE_ABORT in its pool.
    func errorOfLaterRequests(in encoding: WireEncoding) -> EngineError {
        let code =
            switch (self, encoding) {
            case (.leadershipLost, _): FailureCode.leadershipLost
            case (_, .dqlite): FailureCode.notLeader
            case (_, .protobuf): FailureCode.abort
            }
        // The advice for the failed write does not apply to this session.
        let cause = if case .noSpace = self { "a write has failed for lack of space" } else { self.text }
        return EngineError(code: code, message: "\(cause): \(Self.lostState)")
    }
}

/// The outcome of the changes that a response shows.
enum CommitOutcome: Equatable, Sendable {
    case committed
    /// The changes were never proposed and never will be.
    case dropped(OverlayLoss)
    /// This node will not learn whether the changes were committed.
    case unknown(OverlayLoss)
}

package import DqliteEngine
package import DqliteProtocol
import DqliteWire

/// Errors that the node itself returns to clients. After any of them except ``leadershipLost``, the request has not
/// changed anything.
extension EngineError {
    static func rejected(_ code: UInt64, _ message: String) -> EngineError {
        EngineError(code: code, message: message, outcome: .notCommitted)
    }

    /// The request is malformed, or the node does not know its type, revision, or format.
    static func malformed(_ message: String) -> EngineError { .rejected(FailureCode.malformedRequest, message) }
    /// A resource is in use, or a limit is reached.
    static func busy(_ message: String) -> EngineError { .rejected(FailureCode.busy, message) }
    package static func interrupted(_ message: String) -> EngineError { .rejected(FailureCode.interrupted, message) }
    static func unsupported(_ message: String) -> EngineError { .rejected(FailureCode.error, message) }

    static var tooManyRequestBytes: EngineError {
        .busy("the requests on this node use too much memory; try again later")
    }
    static var tooManyConnections: EngineError { .busy("the node has reached its limit for connections from clients") }
    static var notLeader: EngineError { .rejected(FailureCode.notLeader, "not leader") }
    static var leadershipLost: EngineError {
        EngineError(
            code: FailureCode.leadershipLost,
            message: "leadership lost: the write may or may not be committed; ask the new leader",
            outcome: .unknown)
    }
    static var isReceiving: EngineError {
        EngineError(
            code: FailureCode.cannotOpen, reason: .databasesClosed,
            message: "the node is receiving a snapshot from the leader; ask another node")
    }
    static var noDatabase: EngineError { .rejected(FailureCode.notFound, "no database opened") }
    static var databaseIsOpen: EngineError { .busy("a database for this connection is already open") }
    static var unknownRequest: EngineError { .malformed("unrecognized request type") }
    /// The code and the message are the same as in dqlite, because clients use them to recognize the error.
    static func unknownRevision(of request: RequestKind) -> EngineError {
        let code = request.message.highestRevision == 0 ? FailureCode.malformedRequest : FailureCode.error
        return .rejected(code, FailureResponse.unknownRevision)
    }
    static var isStopping: EngineError { .busy("the node is stopping") }
    static var isShuttingDown: EngineError { .rejected(FailureCode.abort, "the node is shutting down") }

    /// A client repeats an aborted request on a new connection. After a rollback, it keeps its connection.
    static func sessionIsEnded(inTransaction: Bool) -> EngineError {
        .rejected(
            inTransaction ? FailureCode.abortRollback : FailureCode.abort,
            "an administrator has ended the session, and rolled back its transaction if it had one; open another")
    }

    /// The error as a response to a client.
    package var response: Response.Body {
        var failure = FailureResponse(code: self.code, message: self.message, outcome: self.outcome)
        failure.reason = self.reason
        failure.awaitedWriteLock = self.awaitedWriteLock
        failure.failedStatement = UInt64(self.failedStatement)
        failure.unknownRequest = self == .unknownRequest
        failure.isSafeToLog = !self.mayQuote
        failure.end = self.end
        failure.awaitsDefinition = self.awaitsDefinition
        failure.isOverload = self.isOverload
        if self.mentionsChanges { failure.message = FailureResponse.changesPrefix + self.message }
        return .failure(failure)
    }
}

extension Result where Success == Response.Body, Failure == EngineError {
    /// The response to a client.
    var response: Response.Body {
        switch self {
        case .success(let response): response
        case .failure(let error): error.response
        }
    }
}

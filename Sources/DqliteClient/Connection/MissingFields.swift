import DqliteProtocol

// In the dqlite encoding, a failure is only a code and a message, so the first words of the message are a part of that
// protocol. Nodes of 0.10.0 lack some fields too, and newer instances use them until their cluster is upgraded. No
// other file takes the kind of an error or of a problem from its words.

extension FailureResponse {
    /// The response with the fields that it could not have.
    var withMissingFields: FailureResponse {
        var failure = self
        if self.outcome == .unspecified, self.message.utf8.starts(with: Self.changesPrefix.utf8) {
            failure.message = String(
                decoding: self.message.utf8.dropFirst(Self.changesPrefix.utf8.count), as: UTF8.self)
            failure.outcome = .unknown
        }
        guard self.reason == .unspecified else { return failure }
        let known = Self.beginnings.first { $0.code == self.code && failure.message.hasPrefix($0.words) }
        failure.reason = known?.reason ?? .other
        return failure
    }

    private static let beginnings: [(code: UInt64, words: String, reason: FailureReason)] = [
        (FailureCode.notAuthorized, "not authorized: ", .notPermitted),
        (FailureCode.notAuthorized, "the node requires TLS", .notEncrypted),
        (FailureCode.abortRollback, "the transaction was rolled back because it was open for longer", .tooLong),
        (FailureCode.interrupted, "interrupted: the request ran for longer", .tooLong),
        (FailureCode.interrupted, "interrupted: the node ", .databasesClosed),
        (FailureCode.cannotOpen, "the node is receiving a snapshot", .databasesClosed),
        (FailureCode.error, "foreign key mismatch", .foreignKeyMismatch),
        (FailureCode.error, "no such table: ", .missingTable),
    ]
}

extension DqliteError {
    /// Whether the node does not know the revision of a request. Only the dqlite encoding has revisions.
    var isUnknownRevision: Bool { self.server?.message == FailureResponse.unknownRevision }
}

extension NodeReport {
    /// The kind of the problem, also for a node that cannot report it.
    var kindOfProblem: ProblemKind {
        guard self.programVersion.hasPrefix("0.10.") else { return self.problemKind }
        if self.problem.contains("cannot grow") { return .noSpace }
        return ["cannot apply entries", "cannot write a checkpoint"].contains(where: self.problem.contains)
            ? .stuck : .unspecified
    }
}

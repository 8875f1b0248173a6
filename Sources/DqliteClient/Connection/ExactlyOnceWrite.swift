import DqliteProtocol

/// A write whose outcome any later leader of its cluster can tell (rule 35).
struct ExactlyOnceWrite: Hashable, Sendable {
    let cluster: UInt64
    let session: UInt64
    let sequence: UInt64
    /// The index of an entry that was committed before the write was sent.
    var floor: UInt64
    /// Whether to ask for the response of the write instead of running it.
    var resolves = false

    /// Makes a request this write, or replaces it with the question for the write's response.
    func mark(_ request: inout Request, returnsRows: Bool) {
        if self.resolves {
            let write = ResolveRequest(session: self.session, sequence: self.sequence, after: max(1, self.floor))
            request.body = returnsRows ? .resolveRows(ResolveRowsRequest(write: write)) : .resolve(write)
        } else {
            request.exactlyOnceSession = self.session
            request.exactlyOnceSequence = self.sequence
        }
    }
}

extension DqliteConnection {
    /// Returns the identity of a new write, or `nil` if the node does not support exactly-once writes.
    func makeWrite() -> ExactlyOnceWrite? {
        guard self.opened.exactlyOnceSession != 0 else { return nil }
        return ExactlyOnceWrite(
            cluster: self.opened.clusterNumber, session: self.opened.exactlyOnceSession,
            sequence: self.link.makeRequestID(), floor: self.link.appliedIndex)
    }
}

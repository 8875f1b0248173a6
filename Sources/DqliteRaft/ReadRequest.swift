/// A follower's request for a read index (rule 28).
package struct ReadRequest: Hashable, Sendable {
    /// A number that the result repeats.
    package var context: UInt64
    /// The sender's term at some time after its reads began, or zero if it does not tell.
    package var term: Term
    /// The index of the last entry in the sender's log.
    package var lastIndex: LogIndex
    /// The data directory of the sender. The receiver takes it from the connection's greeting.
    package var directory: DirectoryID?
    package var report = DataReport()

    package init(context: UInt64, term: Term = .zero, lastIndex: LogIndex = .zero) {
        self.context = context
        self.term = term
        self.lastIndex = lastIndex
    }
}

/// The response to a ``ReadRequest``.
package struct ReadResult: Hashable, Sendable {
    package var context: UInt64
    /// The read index, or `nil` if the node is not the leader.
    package var index: LogIndex?
    /// The term of the request if the leader has counted it instead of running a round, or zero.
    package var term: Term
    /// A digest of everything but the data that decides the leader's results, or zero. Raft only carries this.
    package var environment: UInt64
    package var report = DataReport()

    package init(context: UInt64, index: LogIndex?, term: Term = .zero, environment: UInt64 = 0) {
        self.context = context
        self.index = index
        self.term = term
        self.environment = environment
    }
}

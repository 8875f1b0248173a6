package import DqliteProtocol
package import DqliteRaft

/// The settings of a request, which a session needs besides its body.
package struct RequestContext: Hashable, Sendable {
    /// The time after which the request fails with SQLITE_INTERRUPT (9), or `nil` for no limit.
    package var timeout: Duration?
    /// Whether the request may run only in an open transaction.
    package var requiresTransaction = false
    /// Whether this node's data is known to be recent enough for the request.
    package var isCurrent = false
    /// How old the data may be if any node can run the request, or `nil` if only the leader can.
    package var staleness: Duration?
    /// Whether any node can run the request, but must give the result that a new session on the leader would get.
    package var replacesLeader = false
    /// The entry that this node must have applied, or zero.
    package var minimumIndex = LogIndex.zero
    /// Whether the request reads the snapshot that the session keeps.
    package var holdsSnapshot = false
    /// Whether a wait for a change may follow, for which a snapshot that opens has to record the pages that it reads.
    package var mayAwaitChange = true
    /// Whether the request runs nothing, and waits for a change of what the session has read from that snapshot.
    package var awaitsChange = false
    /// Whether only a commit ends that wait, even if a query has read the time.
    package var hasOwnTimer = false
    /// Whether a result contains the declared types of its columns.
    package var wantsDeclaredTypes = false
    /// Whether the last response has a `StatementEnd`.
    package var wantsEnd = false
    /// Whether that `StatementEnd` has the state of the session.
    package var wantsSessionState = false
    /// If set, the request runs nothing, and makes the counts of the session continue from this state.
    package var resumedState: SessionState?
    /// Whether the client has opened its database as go-dqlite does.
    package var isFromGo = false
    /// Whether the result of a query on the session's snapshot has a digest.
    package var wantsDigest = false
    /// Whether the body of a QuerySQL request is that of an AtomicBatchRequest or an OptimisticBatchRequest.
    package var isBatch = false
    /// Whether the body can have checked reads.
    package var checksReads = false
    /// Whether the response need not wait for earlier transactions while the session holds the write lock.
    package var acceptsEarlyResponse = false
    /// Whether the calling thread may wait for the disk, and has the stack of rule 41. It then runs the statements of
    /// an open write transaction itself (rule 96).
    package var lendsThread = false
    /// The ID of an exactly-once write, or `nil` for other requests.
    package var write: WriteID?
    /// If set, the request runs nothing, and returns the response of ``write``, which was sent after this entry was
    /// committed.
    package var resolvesAfter: LogIndex?
    /// The message with which statements that write must fail, or `nil` if the client may write.
    package var writeDenial: String?
    /// The role of the request in a turn (rule 86), or `nil` if it is not part of one.
    package var turn: TurnRole?

    package init() {}

    /// Lets any node run the request that has applied this entry, however old its data is.
    package mutating func require(index: UInt64) {
        self.staleness = .seconds(86_400)
        self.minimumIndex = LogIndex(index)
        self.isCurrent = true
    }

    /// Reads the envelope of a request in the protobuf encoding.
    package init(_ header: RequestHeader, timeout: Duration?) {
        self.timeout = timeout
        self.requiresTransaction = header.inTransaction
        self.replacesLeader = header.readConsistency == .anyNode
        self.isCurrent = header.readConsistency == .stale || self.replacesLeader
        if self.isCurrent {
            let milliseconds: UInt64 = self.replacesLeader ? 0 : header.maximumStalenessMilliseconds
            self.staleness = .milliseconds(Int64(clamping: milliseconds))
        }
        self.minimumIndex = LogIndex(header.minimumCommitIndex)
        self.holdsSnapshot = header.holdsSnapshot
        self.mayAwaitChange = !header.awaitsNoChange
        // Clients of 0.10.0 say this by accepting data that is older than a second.
        self.hasOwnTimer = header.hasOwnTimer || header.maximumStalenessMilliseconds > 1000
        self.wantsDeclaredTypes = header.wantsDeclaredTypes
        self.acceptsEarlyResponse = header.acceptsEarlyResponse
        self.wantsEnd = header.wantsEnd
        self.wantsDigest = header.wantsDigest && header.holdsSnapshot
        self.wantsSessionState = header.wantsEnd && header.wantsSessionState
        guard header.exactlyOnceSession != 0 else { return }
        self.write = WriteID(session: header.exactlyOnceSession, sequence: header.exactlyOnceSequence)
    }
}

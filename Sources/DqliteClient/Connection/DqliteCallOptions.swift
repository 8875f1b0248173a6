import NIOCore

/// Options for a single call, which override the connection's configuration.
public struct DqliteCallOptions: Hashable, Sendable {
    /// How current the data of a read must be. Only the protobuf encoding supports this option.
    public struct ReadConsistency: Hashable, Sendable {
        enum Base: Hashable, Sendable {
            case linearizable
            /// Linearizable, on the leader.
            case onLeader
            /// Linearizable, on the node that gets the request.
            case anyNode
            case stale(maximumLag: Duration)
            case local(maximumLag: Duration, after: UInt64)
        }

        let base: Base

        /// How old the data may be if any node can run the read, or `nil` if only the leader can.
        var maximumLag: Duration? {
            switch self.base {
            case .onLeader: nil
            case .linearizable, .anyNode: .zero
            case .stale(let lag), .local(let lag, _): lag
            }
        }

        /// The entry that the token of a local read names, zero without a token, or `nil` for other reads.
        var tokenIndex: UInt64? { if case .local(_, let index) = self.base { index } else { nil } }

        /// The read sees every write that was acknowledged before the read began, and everything that an earlier
        /// linearizable read has seen. This is the default.
        ///
        /// It runs on the node in the same process, or on ``DqliteClientConfiguration/preferredReader``, after a round
        /// trip to the leader. Without such a node, or if it lags, the leader runs it.
        public static var linearizable: ReadConsistency { ReadConsistency(base: .linearizable) }
        static var onLeader: ReadConsistency { ReadConsistency(base: .onLeader) }
        /// Returns a setting with which a read runs on any node and sees all writes that were acknowledged at least
        /// `maximumLag` before the request arrived.
        ///
        /// If the node last synchronized with the leader more than `maximumLag` ago, it synchronizes again before the
        /// read. The client rounds `maximumLag` down to whole milliseconds.
        ///
        /// Unlike a local read, this read does not wait for the client's own writes to reach its node. Pass it to a
        /// `DqliteDatabase`, in the options of a call or with `reading`. If you set it in the configuration, or use a
        /// remote client, the reads still go to the leader.
        public static func stale(maximumLag: Duration) -> ReadConsistency {
            ReadConsistency(base: .stale(maximumLag: maximumLag))
        }

        /// The read runs on a nearby replica, and lags by at most a second. See ``local(maximumLag:after:)``.
        public static var local: ReadConsistency { .local() }

        /// Returns a setting with which a read runs on the node in the same process, or else on a follower.
        ///
        /// The read sees everything that the same client has written or read before. It also sees all writes of others
        /// that were acknowledged at least `maximumLag` ago. If that node is too far behind, the leader runs it.
        ///
        /// - Parameters:
        ///   - maximumLag: How old the data may be. The client rounds this down to whole milliseconds.
        ///   - token: The ``DqliteClient/readToken`` of another client. The read also sees what that one had seen.
        public static func local(
            maximumLag: Duration = .seconds(1), after token: DqliteReadToken? = nil
        ) -> ReadConsistency {
            ReadConsistency(base: .local(maximumLag: maximumLag, after: token?.index ?? 0))
        }
    }

    /// The time limit for the response, or for the first row of a query. `nil` means the connection's limit.
    ///
    /// With the protobuf encoding, the node also applies this limit to the whole result. If the program has not read
    /// all rows in time, the query fails.
    public var timeout: Duration?
    /// How current the data of a read must be, or `nil` for the connection's setting. The dqlite encoding supports
    /// only `nil`. With other values, the call fails with ``DqliteError/Code-swift.struct/invalidQuery``.
    public var readConsistency: ReadConsistency?
    /// Whether a query also returns ``DqliteColumns/declaredTypes``.
    public var includesDeclaredTypes = false
    /// Whether a transaction shares its commit with others, so that it does not hold the write lock while it waits for
    /// their replication.
    ///
    /// Its closure can then read rows that are never committed, so it must not act on them outside of the transaction.
    /// Its result, or its error, reaches the caller only after everything that it has read is durable. Otherwise, the
    /// transaction fails as not committed.
    public var sharesCommits = false
    /// Whether the SQL reaches the node as it is written, or `nil` for the connection's setting. See
    /// ``DqliteConnectionConfiguration/sendsSQLUnchanged``.
    public var sendsSQLUnchanged: Bool?
    var context = CallContext()

    /// These options for the parts of a call that is measured.
    var measured: DqliteCallOptions {
        var options = self
        options.context.isMeasured = true
        return options
    }

    /// These options for the parts of a call that is logged, and for the client's own probes.
    package var unlogged: DqliteCallOptions {
        var options = self
        options.context.isLogged = true
        return options
    }

    public init(timeout: Duration? = nil, readConsistency: ReadConsistency? = nil) {
        self.timeout = timeout
        self.readConsistency = readConsistency
    }

    /// Options that override nothing.
    public static var defaults: DqliteCallOptions { DqliteCallOptions() }

    /// The default options with ``sharesCommits``.
    public static var sharingCommits: DqliteCallOptions {
        var options = DqliteCallOptions()
        options.sharesCommits = true
        return options
    }

    /// The default options with ``sendsSQLUnchanged``.
    public static var sendingSQLUnchanged: DqliteCallOptions {
        var options = DqliteCallOptions()
        options.sendsSQLUnchanged = true
        return options
    }
}

/// The state of a call that the layers of the client pass to each other.
struct CallContext: Hashable, Sendable {
    /// The end of the call if an earlier attempt has used some of its time.
    var deadline: NIODeadline?
    /// An entry that the statement must see, or zero.
    var minimumIndex: UInt64 = 0
    /// Whether the query reads the snapshot of its session.
    var holdsSnapshot = false
    /// Whether no wait for a change of that snapshot will follow.
    var awaitsNoChange = false
    /// Whether the result of that query has a digest, with which a node can check it later.
    var wantsDigest = false
    /// Whether the request only waits for a change of what the session has read from its snapshot.
    var awaitsChange = false
    /// Whether only a commit ends that wait, even if a query has read the time.
    var hasOwnTimer = false
    /// The identity of the request if it is an exactly-once write.
    var write: ExactlyOnceWrite?
    /// Whether the request begins a transaction for which the client sends heartbeats.
    var beginsTransaction = false
    /// The kind of a transaction. It travels here, because a program's own ``DqliteQueryable`` forwards the options.
    var kind: TransactionKind = .write
    /// Whether the client itself needs the transaction or the savepoint, so that no other task may run within it.
    var excludesOtherTasks = false
    /// Whether the call is a write of a ``WorkerRun``.
    var isWork = false
    /// Whether the call already has a span and counts in the metrics.
    var isMeasured = false
    /// Whether the call needs no line of its own in the log. Unlike a span, a line never covers a whole transaction.
    var isLogged = false
}

/// The rights of a transaction's closure, and where it runs.
enum TransactionKind: Hashable, Sendable {
    case write
    /// It only reads, and runs where a query would.
    case read
}

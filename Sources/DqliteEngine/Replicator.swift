package import DqliteRaft

/// Orders the commands of all databases, makes them durable, and reports when they are committed. The engine asks its
/// node through this protocol, except for ``EngineConfiguration/callerMayRunSQL``.
///
/// All methods may be called from any thread. They do not block or call the engine, unless they say so.
package protocol Replicator: AnyObject, Sendable {
    /// Proposes a command for the log, which keeps commands in the order in which they were accepted. May block.
    ///
    /// - Parameters:
    ///   - command: The contents of the entry.
    ///   - demand: The disk space that a follower needs for it. If no majority has that, the command is rejected.
    ///   - term: The term of the leader that produced the command. In any other term, the command is rejected.
    ///   - completion: Called exactly once, unless this method throws or the process ends. It receives the entry's
    ///     index when the entry is committed and all entries before it are applied, or the reason why this node will
    ///     not learn the outcome. Completions and calls of ``Engine/apply(_:)`` run in log order, one at a time. The
    ///     completion applies the command before it returns. It does not block or propose.
    /// - Throws: An error if the command is rejected. A rejected command is never committed, unless it is proposed
    ///   again.
    func propose(
        _ command: [UInt8], demand: SpaceDemand, term: Term,
        completion: @escaping @Sendable (Result<LogIndex, ReplicationFailure>) -> Void
    ) throws(ProposalRejection)

    /// The index of the newest entry that is durable in this node's log.
    var durableIndex: LogIndex { get }

    /// Whether this node is certainly the leader and has applied every acknowledged write. Open a snapshot first, and
    /// then read this. In the opposite order, the snapshot could be stale if the process was paused between the two
    /// steps.
    var holdsLease: Bool { get }

    /// Whether the lease is too weak for a linearizable result, which then needs ``confirmLeadership(_:)`` (rule 28).
    /// Read this after ``holdsLease``.
    var needsRounds: Bool { get }

    /// Asks the other nodes to confirm that this node was the leader at some time after the call. `completion` is
    /// called exactly once, on any thread. It receives `true` if they confirm this, and if this node has applied every
    /// write that was acknowledged before the call.
    func confirmLeadership(_ completion: @escaping @Sendable (Bool) -> Void)

    /// The newest commit that this node can have announced to another one as the leader, or `nil` if it is applied.
    /// That node may already have shown it to a client.
    var unappliedCommit: LogIndex? { get }

    /// Calls `completion` on any thread once an entry is applied, or with `false` if too many callers wait.
    func awaitEntry(_ index: LogIndex, completion: @escaping @Sendable (Bool) -> Void)

    /// Durably records that the file of a database may contain pages of entries up to `index` from now on. May block.
    ///
    /// - Parameters:
    ///   - digest: The digest of the database at `index`.
    ///   - definitions: The encoded list of the definitions on which its schema depends at `index`.
    func beginCheckpoint(
        of database: String, through index: LogIndex, digest: UInt64, definitions: [UInt8]
    ) throws(ReplicationFailure)

    /// Durably records that the file of a database contains everything up to `index` and was synced. May block.
    ///
    /// - Parameters:
    ///   - needsFile: See ``CheckpointProgress/needsFile``.
    ///   - digest: The digest of the database at `index`.
    func endCheckpoint(
        of database: String, at index: LogIndex, needsFile: Bool, digest: UInt64
    ) throws(ReplicationFailure)

    /// Allows the log to remove entries up to `index`, because no database needs them.
    func release(through index: LogIndex)

    /// Allows the log to remove the checkpoint records of a database, because its file was removed.
    func removed(_ database: String)

    // MARK: The cluster

    /// Whether another node can take over if a file is damaged. The engine also asks this before Raft has started.
    var hasOtherCopies: Bool { get }

    /// Ends a term that has no numbers for sessions left.
    func endTerm(_ term: Term)

    // MARK: Disk space (rule 21)

    /// Describes the disk space of the log, which shares the disk with the databases.
    ///
    /// - Parameter needed: The oldest entry that no checkpoint can release, or `nil` if there is none.
    func footprint(needing needed: LogIndex?) -> LogFootprint

    /// Lets the log remove the entries that it does not need, because the disk is full.
    func reclaimSpace()
}

/// Why a command was rejected.
package enum ProposalRejection: Error, Hashable, Sendable {
    /// Too many commands are in flight. Propose this one again after the next completion.
    case queueFull
    /// The disk is full. The text says where.
    case noSpace(String)
    /// This node is not the leader in the given term.
    case notLeader
    /// The log no longer accepts commands. The text says why.
    case failed(String)
}

/// Why this node will not learn the outcome of a command, or why a checkpoint record could not be made durable.
package enum ReplicationFailure: Error, Hashable, Sendable {
    /// This node is no longer the leader. A later leader may or may not commit the command.
    case leadershipLost
    /// The disk is full. The text says where. Only checkpoint records fail with this error.
    case noSpace(String)
    /// The log has failed. The text says why.
    case failed(String)
}

package import DqliteRaft
package import DqliteThreads
package import NIOCore

/// What ``Snapshots`` needs from its node, which is a `Member` or a node of the simulator.
///
/// A Raft snapshot is a copy of all database files. A leader sends one to a follower that needs entries which the log
/// no longer has. The sender calls ``connect(to:)`` and ``beginSnapshot(keepEntries:)``. The receiver stores the files
/// beside its own, calls ``closeEngine()``, swaps the files, and calls ``openEngine(applied:)``.
package protocol SnapshotMember: AnyObject, Sendable {
    /// Runs Raft, which decides when a follower needs a snapshot.
    var driver: RaftDriver { get }
    var directory: DataDirectory { get }
    /// Proves to the other side of a connection that this node belongs to the cluster.
    var greeter: Greeter { get }
    /// Begins to read the databases, whose files have all entries up to `start`. The receiver gets the later entries
    /// from the log.
    ///
    /// - Parameter keepEntries: Receives `start` before the log can remove a later entry.
    func beginSnapshot(keepEntries: (LogIndex) -> Void) throws -> (start: LogIndex, source: any SnapshotSource)
    /// Throws unless this node can give up its copy of a database. May block on disk I/O.
    ///
    /// If the sender's copy is damaged, the snapshot has no data for that database. Installing it could then destroy
    /// the last good copy, from which the sender would repair its own (rule 45).
    ///
    /// - Parameter oldestUsableCopy: The sender can use a copy only if it has all entries up to this one, because its
    ///   log has only the later ones.
    func checkLoss(of key: DatabaseKey, on sender: NodeID, oldestUsableCopy: LogIndex) throws(SnapshotError)
    /// Opens a connection to a member.
    func connect(to node: NodeID) throws -> EventLoopFuture<any Channel>
    /// Closes the engine before a snapshot replaces its files. Blocks on disk I/O.
    func closeEngine()
    /// Opens the files of a snapshot, which have all entries up to `applied`. Blocks on disk I/O.
    func openEngine(applied: LogIndex) throws -> any ApplierEngine
}

extension SnapshotMember {
    /// A node that repairs no single databases accepts no loss.
    package func checkLoss(of key: DatabaseKey, on sender: NodeID, oldestUsableCopy: LogIndex) throws(SnapshotError) {
        throw SnapshotError(.rejected, "the node cannot do without the database \"\(key)\"")
    }
}

/// The threads on which ``Snapshots`` reads and writes files. The node waits for all of them before it unlocks its
/// directory. Those of the simulator run one after another.
package protocol SnapshotThreads: Sendable {
    /// Whether the node has begun to stop.
    var isClosed: Bool { get }
    /// Runs `body` on a new thread. Returns `false` instead if the node has begun to stop.
    func start(_ body: @escaping @Sendable () -> Void) -> Bool
    /// Refuses further threads, calls `interrupt` to end the running ones, and waits for them.
    func join(interrupt: () -> Void)
}

extension ThreadOwner: SnapshotThreads {}

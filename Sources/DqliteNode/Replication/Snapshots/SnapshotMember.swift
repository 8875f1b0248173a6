package import DqliteRaft
package import DqliteThreads
package import NIOCore

/// The calls of ``Snapshots`` to its node, which is a `Member` or a node of the simulator.
package protocol SnapshotMember: AnyObject, Sendable {
    var driver: RaftDriver { get }
    var directory: DataDirectory { get }
    var greeter: Greeter { get }
    /// Begins to read the databases, whose files have all entries up to `start`.
    ///
    /// - Parameter keepEntries: Receives `start` before the log can remove a later entry.
    func beginSnapshot(keepEntries: (LogIndex) -> Void) throws -> (start: LogIndex, source: any SnapshotSource)
    /// Throws unless this node can give up its copy of a database that the sender of a snapshot has lost (rule 45).
    /// May block on disk I/O.
    ///
    /// - Parameter oldestUsableCopy: The oldest entry at which a copy may end so that the sender's log can complete it.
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

/// The threads of ``Snapshots``; see `ThreadOwner`. Those of the simulator run one after another.
package protocol SnapshotThreads: Sendable {
    var isClosed: Bool { get }
    func start(_ body: @escaping @Sendable () -> Void) -> Bool
    func join(interrupt: () -> Void)
}

extension ThreadOwner: SnapshotThreads {}

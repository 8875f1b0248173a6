import DqliteEngine
package import DqliteRaft
package import DqliteThreads
package import NIOCore
import Synchronization

/// The calls of ``Snapshots`` to its node, which is a ``Member`` or a node of the simulator.
package protocol SnapshotMember: AnyObject, Sendable {
    var driver: RaftDriver { get }
    var directory: DataDirectory { get }
    var greeter: Greeter { get }
    /// Begins to read the databases, whose files have all entries up to `start`.
    ///
    /// - Parameter keepEntries: Receives `start` before the log can remove a later entry.
    func beginSnapshot(
        for node: NodeID, keepEntries: (LogIndex) -> Void
    ) throws -> (start: LogIndex, source: any SnapshotSource)
    /// Opens a connection to a member.
    func connect(to node: NodeID) throws -> EventLoopFuture<any Channel>
    /// Closes the engine before a snapshot replaces its files. Blocks on disk I/O.
    func closeEngine()
    /// Opens the files of a snapshot, which have all entries up to `applied`. Blocks on disk I/O.
    func openEngine(applied: LogIndex) throws -> any ApplierEngine
}

/// The threads of ``Snapshots``; see `ThreadOwner`. Those of the simulator take turns.
package protocol SnapshotThreads: Sendable {
    var isClosed: Bool { get }
    func start(_ body: @escaping @Sendable () -> Void) -> Bool
    func join(interrupt: () -> Void)
}

extension ThreadOwner: SnapshotThreads {}

extension Member: SnapshotMember {
    func snapshotReceiver(from node: NodeID) -> any ChannelHandler { self.snapshots.receiver(from: node, self) }

    func beginSnapshot(
        for node: NodeID, keepEntries: (LogIndex) -> Void
    ) throws -> (start: LogIndex, source: any SnapshotSource) {
        guard let engine = self.engines.engine else { throw SnapshotError(.cancelled, "the engine is closed") }
        // The receiver would agree with this node, and the two could outvote the right copy (rule 45).
        if self.state.current.isDisputed || self.driver.awaitsComparison.load(ordering: .relaxed) {
            throw SnapshotError(.cancelled, "this node's data differs from another copy, or was not compared yet")
        }
        let copy = try engine.beginCopy(
            dispensable: self.repairs.databasesWithoutCopy(on: node), keepEntries: keepEntries)
        return (copy.start, EngineSnapshotSource(copy))
    }

    func connect(to node: NodeID) throws -> EventLoopFuture<any Channel> {
        guard let address = self.transport.address(of: node) else {
            throw SnapshotError(.cancelled, "the node is no longer a member")
        }
        return self.configuration.peerDialing(address, self.configuration.eventLoops.next())
    }

    func closeEngine() {
        let old = self.engines.engine
        self.engines.engine = nil
        old?.close(because: "the node has received a snapshot from the leader; try again")
    }

    func openEngine(applied: LogIndex) throws -> any ApplierEngine { try self.makeEngine(applied: applied) }
}

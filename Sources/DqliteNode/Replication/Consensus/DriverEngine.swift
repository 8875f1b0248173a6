package import DqliteEngine
package import DqliteRaft
package import DqliteThreads
import Synchronization

/// The calls of a ``RaftDriver`` to the current engine of its node. The simulator has an engine without threads.
package protocol DriverEngine: AnyObject, Sendable {
    /// The account of the disk's free space, or `nil` while there is no engine.
    var space: SpaceLedger? { get }
    /// Begins the checkpoints that let the log remove the entries up to `index`. Does not block.
    func hastenCheckpoints(through index: LogIndex)
    /// Lets the engine finish its transactions. Does not block.
    ///
    /// - Parameter completion: Receives `true` if they have ended in time; see ``Engine/pause(grace:atMost:)``.
    func pauseWrites(
        grace: Duration, atMost limit: Duration, on threads: ThreadOwner, completion: @escaping @Sendable (Bool) -> Void
    )
    /// Admits transactions again.
    func resumeWrites()
}

/// Contains the current engine of a node. Installing a snapshot replaces the engine.
final class EngineSlot: Sendable {
    private let slot = Mutex<Engine?>(nil)

    var engine: Engine? {
        get { self.slot.withLock { $0 } }
        set { self.slot.withLock { $0 = newValue } }
    }
}

extension EngineSlot: DriverEngine {
    var space: SpaceLedger? { self.engine?.space }

    func hastenCheckpoints(through index: LogIndex) { self.engine?.hastenCheckpoints(through: index) }

    func pauseWrites(
        grace: Duration, atMost limit: Duration, on threads: ThreadOwner, completion: @escaping @Sendable (Bool) -> Void
    ) {
        if !threads.start({ completion(self.engine?.pause(grace: grace, atMost: limit) ?? false) }) {
            completion(false)
        }
    }

    func resumeWrites() { self.engine?.resumeWrites() }
}

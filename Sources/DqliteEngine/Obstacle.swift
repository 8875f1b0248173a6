internal import DqliteProtocol
internal import DqliteRaft
internal import DqliteThreads
internal import Synchronization

/// The reason why a committed entry cannot be applied now. The entry has had no effect, so try it again later.
package struct Obstacle: Sendable {
    let error: EngineError
    /// The database, if it only lacks disk space or memory.
    var database: Database?
    /// Whether pages arrive faster than checkpoints store them.
    var isBackpressure = false

    package var reason: String { self.error.message }

    /// Blocks until another attempt may succeed, but for at most 100 ms.
    package func wait() {
        let condition = self.database?.settled ?? Condition()
        condition.withLock {
            // The checkpoints of other databases do not signal this one.
            if self.database?.awaitsOtherCheckpoints == true { _ = condition.wait(atMost: .milliseconds(10)) }
            if self.isBackpressure, self.database?.state.withLock({ $0.checkpoint.holdsWriters }) == false { return }
            _ = condition.wait(atMost: Database.retryDelay)
        }
    }
}

extension Database {
    static let retryDelay = Duration.milliseconds(100)

    /// Returns the obstacle for an error of the pager.
    ///
    /// - Throws: The error if it is not a shortage.
    func obstacle(_ code: ResultCode, at index: LogIndex) throws(EngineError) -> Obstacle {
        let error = EngineError(
            code: UInt64(code.value), message: "entry \(index) cannot be applied to \(self.path): \(code.text)")
        guard error.code == FailureCode.full || error.code == FailureCode.outOfMemory else { throw error }
        self.forceCheckpoint()
        return Obstacle(error: error, database: self)
    }

    /// Holds writers back until a checkpoint has run, which begins as soon as possible.
    func forceCheckpoint() {
        self.state.withLock { $0.checkpoint.holdsWriters = !$0.checkpoint.isBroken }
        let now = self.parts.clock.now
        self.checkpointAlarm(now: now)
        self.setAlarm(at: now + Self.retryDelay)
    }
}

/// Whether a database has failed to apply a committed commit group of this node.
final class UnappliedGroup: Sendable {
    let exists = Atomic<Bool>(false)
}

import NIOCore
import NIOPosix

/// Settings for transferring snapshots.
package struct SnapshotSettings: Sendable {
    /// The size of the chunks that are sent, in bytes. The sender and the receiver each hold one chunk in memory.
    package var chunkSize = 1 << 20
    /// The maximum size of a received chunk, in bytes.
    var maximumChunkSize = 1 << 20
    /// How long each side waits for the next message from the other side.
    package var timeout: Duration = .seconds(60)
    /// The maximum number of databases in a snapshot, including those that were deleted after its start. It does not
    /// follow the limit for creating databases, because a node must be able to receive everything that is committed.
    var maximumDatabases = 1 << 17
    /// The closure that returns how long to pause after a chunk, given how long the receiver took to acknowledge it.
    var pause: @Sendable (_ lastChunk: Duration) -> Duration = SnapshotSettings.defaultPause

    package init() {}

    /// Returns a pause that is as long as the last chunk took, so that the transfer uses the disks and the network for
    /// only half of the time. The pause is shorter if the transfer would otherwise be slower than 20 MB per second.
    static func defaultPause(lastChunk: Duration) -> Duration {
        max(.zero, min(lastChunk, .milliseconds(52) - lastChunk))
    }
}

/// Threads for disk I/O.
package struct DiskThreads: Sendable {
    /// Starts work that takes simulated time. When the time has passed, calls the closure that `work` has returned. The
    /// call takes place on the event loop. If the work will never be done, calls `cancel` instead.
    package typealias Simulation =
        @Sendable (
            _ work: @escaping @Sendable () -> (@Sendable () -> Void), _ cancel: @escaping @Sendable () -> Void
        ) -> Void

    private let simulation: Simulation?

    /// - Parameter simulation: The replacement for NIO's thread pool, or `nil` to use that pool.
    package init(simulation: Simulation?) { self.simulation = simulation }

    static var shared: DiskThreads { DiskThreads(simulation: nil) }
    package static var ofEventLoop: DiskThreads { DiskThreads { work, _ in work()() } }

    /// Runs a closure on a thread, and returns its result to the event loop.
    func run<Success: Sendable>(
        on eventLoop: any EventLoop, _ body: @escaping @Sendable () throws -> Success
    ) -> EventLoopFuture<Success> {
        if let simulation = self.simulation {
            let promise = eventLoop.makePromise(of: Success.self)
            simulation(
                {
                    let result = Result { try body() }
                    return { promise.completeWith(result) }
                }, { promise.fail(ChannelError.eof) })
            return promise.futureResult
        }
        return NIOThreadPool.singleton.runIfActive(eventLoop: eventLoop, body)
    }
}

import DqliteFiles
import Logging
import ServiceLifecycle
import Synchronization

/// Lets a node without a member wait for disk space (rule 21).
final class SpaceWait: Sendable {
    /// The space for a new log, in bytes.
    private let needed: Int
    private let backoff: Backoff
    private let logger: Logger
    /// The pause of the last wait, and the time at which that wait has ended.
    private let last = Mutex<(pause: Duration, end: ContinuousClock.Instant)?>(nil)

    init(_ configuration: DqliteNodeConfiguration, backoff: Backoff = Duty.backoff, logger: Logger) {
        self.needed = 2 * configuration.storage.logSegmentSize
        self.backoff = backoff
        self.logger = logger
    }

    /// Waits until the failed work is worth another attempt. Returns `false` if the service has ended first.
    ///
    /// The free space is only a hint. It does not show a quota, so the pauses between attempts grow. The work may also
    /// need less, so no wait is longer than the longest pause.
    func wait(after error: any Error, in directory: DataDirectory) async -> Bool {
        let (start, longest) = (ContinuousClock.now, self.backoff.longest)
        let recent = self.last.withLock { $0 }.flatMap { start - $0.end < longest ? $0.pause : nil }
        let pause = self.backoff.pause(after: recent)
        self.logger.error(
            "This node waits for disk space", metadata: ["error": "\(error)", "bytes": "\(self.needed)"])
        let wait: Void? = try? await cancelWhenGracefulShutdown { [needed = self.needed] in
            try await Backoff().retry(after: pause) {
                if ContinuousClock.now - start >= longest { return true }
                return try await blocking { DiskSpace(at: directory.path)?.free ?? .max >= needed }
            }
        }
        self.last.withLock { $0 = (pause, .now) }
        return wait != nil
    }
}

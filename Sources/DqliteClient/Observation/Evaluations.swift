import NIOCore
import Synchronization

/// Limits the live queries that run their closures at the same time, because each occupies a read connection of the
/// node. A database without such a query can have a permit even if other databases use all that they may.
final class Evaluations: Sendable {
    static let limit = 16

    private let semaphore: CallSemaphore
    /// The databases whose live queries have a permit or wait for one, and the number of these queries.
    private let databases = Mutex<[String: (share: CallSemaphore.Share, users: Int)]>([:])

    init(eventLoop: any EventLoop) {
        self.semaphore = CallSemaphore(
            limit: Self.limit, reserve: 64, isHeldByClosures: true, eventLoop: eventLoop,
            timeout: DqliteError(
                .deadlineExceeded, reason: "the live query waited for its turn behind the closures of others"))
    }

    /// Waits for a permit. Unless this throws, call ``release(in:)`` afterwards.
    func take(in database: String, until deadline: NIODeadline) async throws(DqliteError) {
        do throws(DqliteError) {
            try await self.semaphore.take(for: self.share(of: database, adding: 1), until: deadline)
        } catch {
            _ = self.share(of: database, adding: -1)
            throw error
        }
    }

    func release(in database: String) { self.semaphore.release(self.share(of: database, adding: -1)) }

    /// Fails all waiting and future queries.
    func close(_ error: DqliteError) { self.semaphore.close(error) }

    private func share(of database: String, adding change: Int) -> CallSemaphore.Share {
        self.databases.withLock { databases in
            let (share, users) = databases[database] ?? (CallSemaphore.Share(), 0)
            databases[database] = users + change > 0 ? (share, users + change) : nil
            return share
        }
    }
}

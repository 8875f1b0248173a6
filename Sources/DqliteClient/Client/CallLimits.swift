import DqliteProtocol
import NIOCore
import Synchronization

/// Decides when the calls of all databases may use the connections to a leader.
///
/// Each database has its own permits, and can have one of the shared ones even if other databases use all that they
/// may. The calls that wait for a write lock therefore do not stop other databases.
final class CallLimits: Sendable {
    /// The purpose of a call.
    enum Use {
        case read, write, session
        /// A session whose first statement waits for the write lock.
        case lockingSession
        /// A session for a transaction that begins without the write lock.
        case deferredSession
    }

    /// The permits that a call has.
    struct Ticket {
        /// The permit among the calls of its database.
        fileprivate var own: CallSemaphore?
        /// The permit among the calls of all databases.
        fileprivate var shared: (semaphore: CallSemaphore, share: CallSemaphore.Share)?

        /// Lets the next call of the database run.
        mutating func releaseOwn() { self.own.take()?.release() }

        mutating func release() {
            self.releaseOwn()
            if let (semaphore, share) = self.shared.take() { semaphore.release(share) }
        }
    }

    private final class Database: Sendable {
        let reads: CallSemaphore
        let writes: CallSemaphore
        let requests = CallSemaphore.Share()
        let sessions = CallSemaphore.Share()

        init(limit: Int, eventLoop: any EventLoop) {
            self.reads = CallSemaphore(limit: limit, eventLoop: eventLoop)
            self.writes = CallSemaphore(
                limit: limit, isHeldByClosures: true, eventLoop: eventLoop, timeout: .writeLockIsHeld)
        }

        var isIdle: Bool { self.reads.isIdle && self.writes.isIdle && self.sessions.isIdle }
    }

    private struct State {
        var databases: [String: Database] = [:]
        /// The number of databases at which those without calls are forgotten.
        var cleanupCount = 256
        var closeReason: DqliteError?
    }

    /// The number of reads, and that of writes, of a database that wait for their first response at the same time.
    static let maximumRequests = 64
    /// The number of sessions on a socket. Together with the reserve, this is what a node allows by default.
    static let maximumSessions = 256
    /// The number of further sessions, and that of further requests, that are kept for databases that have none, and
    /// for calls within closures.
    private static let reserve = 64
    /// The number of sessions if each has a socket. With those of other calls, this is what a node allows by default.
    private static let maximumSockets = 768
    /// The number of sessions with a node in the same process.
    private static let maximumLocalSessions = 16_384

    private let eventLoop: any EventLoop
    private let requestsPerDatabase: Int
    private let requests: CallSemaphore
    private let sessions: CallSemaphore
    private let state = Mutex(State())

    init(for link: ConnectionLink, _ configuration: DqliteConnectionConfiguration) {
        let remoteSessions: Int = link.encoding == .protobuf ? Self.maximumSessions : Self.maximumSockets
        self.eventLoop = link.eventLoop
        self.requestsPerDatabase = max(1, min(Self.maximumRequests, configuration.maximumQueuedRequests / 4))
        let requests = max(2, configuration.maximumQueuedRequests / 2)
        self.requests = CallSemaphore(
            limit: requests, reserve: min(Self.reserve, requests / 8), eventLoop: link.eventLoop)
        self.sessions = CallSemaphore(
            limit: link.isLocal ? Self.maximumLocalSessions : remoteSessions,
            reserve: Self.reserve - CallSemaphore.nestedPermits, isHeldByClosures: true, eventLoop: link.eventLoop)
    }

    /// Waits until a call may run. Release the ticket afterwards.
    func admit(_ use: Use, in database: String, until deadline: NIODeadline) async throws(DqliteError) -> Ticket {
        var ticket = Ticket()
        let database = try self.database(named: database)
        if use != .session, use != .deferredSession {
            let own = use == .read ? database.reads : database.writes
            try await own.take(until: deadline)
            ticket.own = own
        }
        let isRequest = use == .read || use == .write
        let (shared, share) = isRequest ? (self.requests, database.requests) : (self.sessions, database.sessions)
        do throws(DqliteError) {
            try await shared.take(for: share, until: deadline)
        } catch {
            ticket.release()
            throw error
        }
        ticket.shared = (shared, share)
        return ticket
    }

    /// The number of databases whose semaphores are kept.
    var databaseCount: Int { self.state.withLock { $0.databases.count } }

    private func database(named name: String) throws(DqliteError) -> Database {
        try self.state.withLock { state throws(DqliteError) in
            if let reason = state.closeReason { throw reason }
            if let known = state.databases[name] { return known }
            if state.databases.count >= state.cleanupCount {
                state.databases = state.databases.filter { !$1.isIdle }
                state.cleanupCount = max(256, 2 * state.databases.count)
            }
            let database = Database(limit: self.requestsPerDatabase, eventLoop: self.eventLoop)
            state.databases[name] = database
            return database
        }
    }

    /// Fails all waiting and future calls.
    func close(_ error: DqliteError) {
        let databases = self.state.withLock { state in
            state.closeReason = error
            return state.databases.values
        }
        for semaphore in databases.flatMap({ [$0.reads, $0.writes] }) + [self.requests, self.sessions] {
            semaphore.close(error)
        }
    }
}

import DqliteProtocol
import NIOCore
import Synchronization

/// Decides when the calls of all databases may use the connections to a leader.
///
/// Each database has its own turns, so that the calls that wait for its write lock hold up no other database.
final class CallLimits: Sendable {
    /// The purpose of a call.
    enum Use {
        case read, write, session
        /// A session whose first statement waits for the write lock.
        case lockingSession
    }

    /// The turns that a call has.
    struct Ticket {
        /// The turn among the calls of its database.
        fileprivate var own: Turns?
        /// The turn among the calls of all databases.
        fileprivate var shared: Turns?

        /// Lets the next call of the database run.
        mutating func releaseOwn() { self.own.take()?.release() }

        mutating func release() {
            self.releaseOwn()
            self.shared.take()?.release()
        }
    }

    private struct State {
        var databases: [String: (reads: Turns, writes: Turns)] = [:]
        /// The number of databases at which those without calls are forgotten.
        var cleanupCount = 256
        var closeReason: DqliteError?
    }

    /// The number of reads, and that of writes, of a database that wait for their first response at the same time.
    private static let maximumRequests = 64
    /// The number of sessions that a node allows on a socket by default.
    private static let maximumSessions = 256
    /// The number of sessions if they do not share a socket.
    private static let maximumSeparateSessions = 16_384

    private let eventLoop: any EventLoop
    private let requestsPerDatabase: Int
    private let requests: Turns
    private let sessions: Turns
    private let state = Mutex(State())

    init(for link: ConnectionLink, _ configuration: DqliteConnectionConfiguration) {
        let sharesSocket = link.encoding == .protobuf && !link.isLocal
        self.eventLoop = link.eventLoop
        self.requestsPerDatabase = max(1, min(Self.maximumRequests, configuration.maximumQueuedRequests / 4))
        self.requests = Turns(limit: max(2, configuration.maximumQueuedRequests / 2), eventLoop: link.eventLoop)
        self.sessions = Turns(
            limit: sharesSocket ? Self.maximumSessions : Self.maximumSeparateSessions, eventLoop: link.eventLoop)
    }

    /// Waits until a call may run. Release the ticket afterwards.
    func admit(_ use: Use, in database: String, until deadline: NIODeadline) async throws(DqliteError) -> Ticket {
        var ticket = Ticket()
        if use != .session {
            let own = try self.turns(of: database, isWrite: use != .read)
            try await own.take(until: deadline)
            ticket.own = own
        }
        let shared = use == .read || use == .write ? self.requests : self.sessions
        do throws(DqliteError) {
            try await shared.take(until: deadline)
        } catch {
            ticket.release()
            throw error
        }
        ticket.shared = shared
        return ticket
    }

    private func turns(of database: String, isWrite: Bool) throws(DqliteError) -> Turns {
        try self.state.withLock { state throws(DqliteError) in
            if let reason = state.closeReason { throw reason }
            if let turns = state.databases[database] { return isWrite ? turns.writes : turns.reads }
            if state.databases.count >= state.cleanupCount {
                state.databases = state.databases.filter { !$1.reads.isIdle || !$1.writes.isIdle }
                state.cleanupCount = max(256, 2 * state.databases.count)
            }
            let reads = Turns(limit: self.requestsPerDatabase, eventLoop: self.eventLoop)
            let writes = Turns(limit: self.requestsPerDatabase, eventLoop: self.eventLoop, timeout: .writeLockIsHeld)
            state.databases[database] = (reads, writes)
            return isWrite ? writes : reads
        }
    }

    /// Fails all waiting and future calls.
    func close(_ error: DqliteError) {
        let databases = self.state.withLock { state in
            state.closeReason = error
            return state.databases.values
        }
        for turns in databases.flatMap({ [$0.reads, $0.writes] }) + [self.requests, self.sessions] {
            turns.close(error)
        }
    }
}

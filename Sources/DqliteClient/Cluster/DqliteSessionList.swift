import DqliteProtocol

/// The sessions on all members of a cluster, as ``DqliteCluster/sessions()`` has found them.
public struct DqliteSessionList: Hashable, Sendable {
    /// The use of one database by one client. See `docs/monitoring.md`.
    public struct Session: Hashable, Sendable, Identifiable {
        /// Names the session in the whole cluster, and in the log of its member. A restart changes all IDs.
        public var id: String
        /// The address of the member that serves the session.
        public var member: String
        /// The name in the client's certificate, or `nil` if it has none.
        public var clientName: String?
        /// The address from which the client has connected, or `nil` if it is in the member's own process.
        public var clientAddress: String?
        public var database: String
        /// The time since the session began.
        public var age: Duration
        /// The first 1,024 bytes of the SQL that runs or ran last, without parameters, or `nil` if there was none.
        public var statement: String?
        /// Whether that SQL still runs, or waits to run.
        public var isRunning: Bool
        /// The time since that SQL began, or, if it no longer runs, since it ended.
        public var stateAge: Duration
        /// Whether a transaction is open, or the snapshot of a live query.
        public var isInTransaction: Bool
        /// The time since that transaction began, or `nil` without one.
        public var transactionAge: Duration?
        /// Whether the session has the write lock of its database.
        public var holdsWriteLock: Bool
        /// Whether the session waits for that lock.
        public var awaitsWriteLock: Bool
        /// How long the session has held the lock or has waited for it, or `nil` if it does neither.
        public var lockAge: Duration?
    }

    /// A member that was asked for its sessions.
    public struct Member: Hashable, Sendable {
        public var address: String
        /// A human-readable reason why the sessions of the member are missing, or `nil` if it has listed them.
        public var problem: String?
        /// The number of its sessions beyond the first 1,000, which it has not listed.
        public var omitted = 0
    }

    /// The holders of write locks come first, then the sessions that wait for them, then those that run a statement,
    /// then open transactions. Among equals, the one that has done so longest comes first.
    public var sessions: [Session] = []
    /// The members, in the order in which they joined.
    public var members: [Member] = []
}

extension DqliteSessionList.Session {
    init(_ report: SessionReport, on member: String) {
        let wantsLock = report.holdsWriteLock || report.awaitsWriteLock
        self.init(
            id: report.id, member: member, clientName: report.clientName.isEmpty ? nil : report.clientName,
            clientAddress: report.clientAddress.isEmpty ? nil : report.clientAddress, database: report.database,
            age: .milliseconds(report.ageMilliseconds), statement: report.statement.isEmpty ? nil : report.statement,
            isRunning: report.running, stateAge: .milliseconds(report.stateAgeMilliseconds),
            isInTransaction: report.inTransaction,
            transactionAge: report.transactionAgeMilliseconds > 0
                ? .milliseconds(report.transactionAgeMilliseconds) : nil,
            holdsWriteLock: report.holdsWriteLock, awaitsWriteLock: report.awaitsWriteLock,
            lockAge: wantsLock ? .milliseconds(report.lockAgeMilliseconds) : nil)
    }
}

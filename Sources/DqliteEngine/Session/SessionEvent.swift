package import DqliteProtocol

/// The client of a session, as operators see it.
package struct SessionClient: Hashable, Sendable {
    /// The name in the client's certificate, or empty.
    package var name: String
    /// The address from which the client has connected, or empty if it is in the node's own process.
    package var address: String

    package init(name: String = "", address: String = "") { (self.name, self.address) = (name, address) }
}

/// An event of a session that an operator may want to know about. Its statements have no values.
package enum SessionEvent: Sendable {
    /// The statement of the session is still running after ``EngineConfiguration/slowStatement``.
    case slow(SessionReport)
    /// The engine ends a statement or a transaction at one of its limits. The reason contains no SQL.
    case limit(SessionReport, reason: String)
    /// A session has given up waiting for the write lock.
    case lockTimeout(holder: SessionReport, waiter: SessionReport)
    /// A session has waited for the write lock, whether or not it has got it.
    case lockWait(nanoseconds: Int64)
    /// A writer was refused, because more arrive than the database can run.
    case overload(database: String)
    /// The engine's own session has rebuilt an index for this version of SQLite (rule 67).
    case indexRebuilt(database: String, index: String)
    /// That session cannot check or rebuild an index. The reason contains no value.
    case indexUnusable(database: String, reason: String)
}

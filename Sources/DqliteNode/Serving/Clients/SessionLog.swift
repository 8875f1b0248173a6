import DqliteEngine
import DqliteLogging
import DqliteProtocol
import Logging
import NIOCore

/// Logs what clients do to each other and to databases, and what the node does to them. See `docs/monitoring.md`.
final class SessionLog: Sendable {
    private enum Kind { case slow, limit, lockTimeout, overload, ended, deleted, mayBeDeleted }

    private let logger: Logger
    private let rate = LogRate<Kind>()
    private let metrics: NodeMetrics?

    init(logger: Logger, metrics: NodeMetrics? = nil) {
        self.logger = logger
        self.metrics = metrics
    }

    func log(_ event: SessionEvent) {
        switch event {
        case .slow(let session):
            self.log(.slow, .notice, "A statement is slow", about: session.database + "/" + session.statement) {
                session.metadata
            }
        case .limit(let session, let reason):
            let subject = "\(session.database)/\(session.number)"
            self.log(.limit, .warning, "Ended a statement or a transaction at a limit", about: subject) {
                session.metadata.merging(["error": "\(reason)"]) { $1 }
            }
        case .lockTimeout(let holder, let waiter):
            let message: Logger.Message = "A writer has timed out, because this session holds the write lock"
            self.log(.lockTimeout, .warning, message, about: "\(holder.number)") {
                holder.metadata.merging(waiter.client.metadata(as: "waiter")) { $1 }
            }
        case .lockWait(let nanoseconds): self.metrics?.lockWaits.record(nanoseconds: nanoseconds)
        case .overload(let database):
            self.metrics?.refusedWrites.increment()
            self.log(.overload, .warning, "Refused a write, because the database is overloaded", about: database) {
                ["dqlite.database": "\(database)"]
            }
        case .indexRebuilt(let database, let index):
            self.logger.warning(
                "Rebuilt an index for this version of SQLite",
                metadata: ["dqlite.database": "\(database)", "index": .stringConvertible(LogText(index))])
        case .indexUnusable(let database, let reason):
            self.logger.error(
                "Statements that need an index fail",
                metadata: ["dqlite.database": "\(database)", "error": "\(reason)"])
        }
    }

    func ended(_ session: SessionReport, by administrator: SessionClient) {
        self.log(.ended, .notice, "An administrator has ended a session", about: "\(session.number)") {
            session.metadata.merging(administrator.metadata(as: "administrator")) { $1 }
        }
    }

    /// Logs the result of a request to delete a database, unless that has certainly changed nothing.
    func deleted(_ database: String, by client: SessionClient, _ result: Result<Void, EngineError>) {
        var metadata = client.metadata(as: "client")
        metadata["dqlite.database"] = "\(database)"
        switch result {
        case .success: self.log(.deleted, .notice, "Deleted a database", about: database) { metadata }
        case .failure(let error) where error.outcome == .unknown:
            metadata["error"] = "\(error.message)"
            self.log(.mayBeDeleted, .notice, "A database may have been deleted", about: database) { metadata }
        case .failure: break
        }
    }

    private func log(
        _ kind: Kind, _ level: Logger.Level, _ message: Logger.Message, about subject: String,
        metadata: () -> Logger.Metadata
    ) {
        guard level >= self.logger.logLevel, let count = self.rate.admit(kind, about: subject, now: .now()) else {
            return
        }
        var metadata = metadata()
        if count > 1 { metadata["dqlite.omitted"] = "\(count - 1)" }
        self.logger.log(level: level, message, metadata: metadata)
    }
}

extension SessionClient {
    /// The client as the metadata of a log line, whose keys begin with `role`.
    func metadata(as role: String) -> Logger.Metadata {
        var metadata: Logger.Metadata = [role + ".address": "\(self.address.isEmpty ? "local" : self.address)"]
        if !self.name.isEmpty { metadata[role + ".name"] = .stringConvertible(LogText(self.name)) }
        return metadata
    }
}

extension SessionReport {
    fileprivate var client: SessionClient { SessionClient(name: self.clientName, address: self.clientAddress) }

    fileprivate var metadata: Logger.Metadata {
        var metadata = self.client.metadata(as: "client")
        metadata["dqlite.session"] = "\(self.id)"
        metadata["dqlite.database"] = "\(self.database)"
        metadata["dqlite.statement"] = .stringConvertible(LogText(self.statement))
        // A session is neither running nor idle while it rolls back.
        if self.running || self.stateAgeMilliseconds > 0 {
            metadata[self.running ? "dqlite.running" : "dqlite.idle"] = Self.time(self.stateAgeMilliseconds)
        }
        if self.holdsWriteLock { metadata["dqlite.lock_held"] = Self.time(self.lockAgeMilliseconds) }
        return metadata
    }

    private static func time(_ milliseconds: UInt64) -> Logger.MetadataValue {
        .string(Duration.milliseconds(milliseconds).text.filter { $0 != " " })
    }
}

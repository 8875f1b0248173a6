import DqliteProtocol
import Testing

@testable import DqliteEngine

/// An engine without threads whose entries are committed only on request. A response that has not arrived when
/// ``send(_:in:as:timeout:)`` returns is therefore certain to wait.
final class HeldEngine {
    enum Kind: CaseIterable { case query, exec, prepare }

    let time = ManualTime()
    let engine: TestEngine
    var log: MemoryReplicator { self.engine.log }

    init(after sql: String, _ change: (inout EngineConfiguration) -> Void = { _ in }) throws {
        self.engine = try TestEngine { [time] in
            $0.time = { time.now }
            change(&$0)
        }
        self.log.change { $0.commitsImmediately = false }
        _ = try self.engine.steppedSession().exec(sql)
    }

    deinit {
        try? self.log.loseLeadership(self.engine.engine)
        self.engine.engine.abandon()
    }

    func session(_ encoding: WireEncoding = .protobuf) throws -> TestSession {
        try self.engine.session("test", encoding)
    }

    /// Sends a request, and runs the engine until it has nothing to do.
    @discardableResult
    func send(
        _ sql: String, in session: TestSession, as kind: Kind = .exec, timeout: Duration? = nil
    ) throws -> CollectingSink {
        defer { self.engine.runJobs() }
        return switch kind {
        case .query: try session.startQuery(sql, timeout: timeout)
        case .exec: try session.startExec(sql, timeout: timeout)
        case .prepare: try session.start(PrepareRequest(sql: sql), timeout: timeout)
        }
    }

    /// Commits all entries, including those that the engine proposes in the meantime.
    func commit() {
        repeat {
            self.log.commit()
            self.engine.runJobs()
        } while !self.log.now.pending.isEmpty
    }

    /// Sends a request, commits all entries, and returns the error of the request, or `nil` if it has succeeded.
    func error(of sql: String, in session: TestSession, as kind: Kind = .exec) throws -> EngineError? {
        let sink = try self.send(sql, in: session, as: kind)
        self.commit()
        try #require(sink.now.end != nil, "\(sql)")
        return sink.error
    }

    func run(_ sql: String, in session: TestSession) throws {
        if let error = try self.error(of: sql, in: session) { throw error }
    }

    func rows(of sql: String, in session: TestSession) throws -> [[Value]] {
        let sink = try self.send(sql, in: session, as: .query)
        self.commit()
        return try session.rows(of: sink).rows
    }

    /// Lets the time pass, and runs the alarms that are due.
    func pass(_ duration: Duration) {
        self.time.pass(duration)
        self.engine.engine.ring()
        self.engine.runJobs()
    }

    /// Lets another node become the leader, and this one again. All entries in flight are lost.
    func changeLeader() throws {
        try self.log.loseLeadership(self.engine.engine)
        self.engine.runJobs()
        self.log.lead(self.engine.engine)
    }
}

extension CollectingSink {
    /// The error with which the request has ended, or `nil` if it has not.
    var error: EngineError? { if case .failure(let error) = self.now.end { error } else { nil } }
}

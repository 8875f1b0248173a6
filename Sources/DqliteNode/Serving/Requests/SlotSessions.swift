package import DqliteEngine
import DqliteMembership
package import DqliteProtocol

/// Receives the responses of one session.
package protocol SessionSink: ResponseSink {
    var session: ClientSession { get }
}

/// The sessions in the slots of a ``RequestScheduler``.
package struct SlotSessions<Sink: SessionSink>: Sendable {
    package typealias Slot = RequestScheduler.Slot

    private let caller: Caller
    /// The database that session 0 has opened. Sessions that have not opened a database use it too.
    private var database: String?
    private var sinks: [Slot: Sink] = [:]
    private var isClosed = false

    package init(caller: Caller) { self.caller = caller }

    /// The sink of a slot, or `nil` if it has no session.
    package subscript(slot: Slot) -> Sink? { self.sinks[slot] }

    /// Returns `true` if a connection is of no use anymore after a request has failed in a slot.
    func isSpent(after slot: Slot) -> Bool {
        // The next request replaces a session that the engine has retired.
        guard let session = self.sinks[slot]?.session, session.claim() else { return false }
        defer { session.endClaim() }
        guard case .session = slot, self.sinks.count == 1 else { return session.isOver }
        return session.isOver || session.isEnded
    }

    /// Returns the sink for a statement, and opens a session if the slot has none for its database. Run the
    /// statement next.
    package mutating func sink(
        for envelope: RequestEnvelope, in slot: Slot, make: (ClientSession, Slot) -> Sink
    ) throws(EngineError) -> Sink {
        let name = envelope.header.database.isEmpty ? self.database : envelope.header.database
        if let sink = self.sinks[slot] {
            let keepsDatabase = envelope.sessionID != 0 && envelope.header.database.isEmpty
            let isSame = keepsDatabase || sink.session.database.hasSameBytes(as: name ?? "")
            if isSame, sink.session.claim() { return sink }
            guard envelope.sessionID == 0 else { throw .databaseIsOpen }
        }
        let sink = make(try self.openSession(name, envelope), slot)
        _ = sink.session.claim()
        self.sinks.updateValue(sink, forKey: slot)?.session.close()
        return sink
    }

    /// Opens a session for reads that any node can run, which has not had a request yet.
    package mutating func open(
        _ id: UInt64, in name: String, make: (ClientSession, Slot) -> Sink
    ) throws(EngineError) -> Sink {
        guard !self.isClosed else { throw .noDatabase }
        let sink: Sink = make(try self.caller.openSession(database: name, isStateless: false), .session(id))
        self.sinks.updateValue(sink, forKey: .session(id))?.session.close()
        return sink
    }

    /// Runs an OpenRequest.
    package mutating func open(
        _ name: String, _ envelope: RequestEnvelope, make: (ClientSession, Slot) -> Sink
    ) throws(EngineError) -> DatabaseResponse {
        let isStateless = envelope.sessionID == 0
        let slot = isStateless ? Slot.stateless(0) : .session(envelope.sessionID)
        guard isStateless ? self.database == nil : self.sinks[slot] == nil else { throw .databaseIsOpen }
        do throws(EngineError) {
            let session = try self.openSession(name, envelope)
            if self.sinks[slot] == nil { self.sinks[slot] = make(session, slot) } else { session.close() }
        } catch {
            // Only its statements fail if a database is lost. The client may use others, or delete this one (rule 45).
            guard isStateless, error.code == FailureCode.corrupt else { throw error }
        }
        if isStateless { self.database = name }
        return self.caller.opened()
    }

    private func openSession(_ name: String?, _ envelope: RequestEnvelope) throws(EngineError) -> ClientSession {
        try self.caller.admit(envelope.context(timeout: nil))
        guard let name, !self.isClosed else { throw .noDatabase }
        return try self.caller.openSession(database: name, isStateless: envelope.sessionID == 0)
    }

    /// Removes the session of a slot. The caller must close it.
    package mutating func remove(_ slot: Slot) -> ClientSession? { self.sinks.removeValue(forKey: slot)?.session }

    /// Closes all sessions, which rolls back their transactions.
    package mutating func close() {
        for sink in self.sinks.values { sink.session.close() }
        self.sinks = [:]
        self.isClosed = true
    }
}

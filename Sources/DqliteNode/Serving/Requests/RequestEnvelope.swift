package import DqliteEngine
import DqliteFraming
package import DqliteProtocol
import DqliteRaft
import DqliteWire
package import NIOCore

/// A request in the protobuf encoding. The body is not decoded, because the engine binds parameters directly from its
/// bytes.
package struct RequestEnvelope: Sendable {
    package var header: RequestHeader
    package var body: ByteBuffer
    /// Whether the request was an AwaitChangeRequest. The engine ends it with a result, but its response is empty.
    package private(set) var awaitsChange = false
    /// For a request that asks for the outcome of a write, an entry that was committed before the write was sent.
    private(set) var resolvesAfter: LogIndex?
    /// Whether the request was an AtomicBatchRequest or an OptimisticBatchRequest, which the engine runs as queries.
    private(set) var isBatch = false
    /// Whether the body can have checked reads.
    private(set) var checksReads = false
    /// The role of a BeginTurnRequest or a ReplayRequest, which the engine runs like an ExecSQLRequest.
    private(set) var turn: TurnRole?
    /// The state in a ResumeSessionRequest, which the engine runs like an ExecSQLRequest without SQL.
    private(set) var resumedState: SessionState?

    private static let begin = ByteBuffer(bytes: ExecSQLRequest(sql: "BEGIN IMMEDIATE").protobufBytes())

    /// The engine runs only statements, so this turns each other request for a session into a statement with the same
    /// meaning. A request that cannot be decoded stays as it is, and fails when it runs.
    package init(header: RequestHeader, body: ByteBuffer) {
        self.header = header
        self.body = body
        switch header.kind {
        case .atomicBatch, .optimisticBatch:
            self.header.kind = .querySQL
            self.isBatch = true
            self.checksReads = header.kind == .optimisticBatch
        case .replay:
            self.header.kind = .execSQL
            self.turn = .replays
        case .beginTurn, .resumeSession, .resolve, .resolveRows, .awaitChange:
            if let request = try? self.decodedBody() { self.becomeStatement(for: request) }
        default: break
        }
    }

    private mutating func becomeStatement(for request: Request.Body) {
        let original: ByteBuffer = self.body
        self.header.kind = .execSQL
        self.body = ByteBuffer()
        switch request {
        case .beginTurn(let begin):
            self.turn = .begins(ticket: begin.ticket)
            self.body = Self.begin
        case .resumeSession(let resume): self.resumedState = resume.state
        case .resolve(let write): self.resolve(write)
        case .resolveRows(let rows):
            self.header.kind = .querySQL
            self.resolve(rows.write)
        case .awaitChange:
            self.awaitsChange = true
            self.checksReads = original.readableBytes > 0
            // A wait can last for days, and must not keep the whole buffer in which it has arrived.
            if self.checksReads { self.body = ByteBuffer(bytes: original.readableBytesView) }
        default: preconditionFailure("the request has no statement with the same meaning")
        }
    }

    private mutating func resolve(_ write: ResolveRequest) {
        self.header.exactlyOnceSession = write.session
        self.header.exactlyOnceSequence = write.sequence
        self.resolvesAfter = LogIndex(max(1, write.after))
    }

    init(_ envelope: ByteBuffer) throws(WireError) {
        let header = try envelope.withReadableMemory { bytes throws(WireError) in
            var reader = ProtobufReader(bytes, message: Request.messageName)
            return try RequestHeader(protobuf: &reader)
        }
        let last = envelope.getSlice(at: envelope.readerIndex + header.body.lowerBound, length: header.body.count)!
        self.init(header: header, body: header.isBodySplit ? try Self.mergedBody(of: envelope) : last)
    }

    /// Concatenates the parts of a body, which merges them. A body of another kind discards the earlier parts.
    private static func mergedBody(of envelope: ByteBuffer) throws(WireError) -> ByteBuffer {
        try envelope.withReadableMemory { bytes throws(WireError) in
            var reader = ProtobufReader(bytes, message: Request.messageName)
            var (body, last) = (ByteBuffer(), UInt32(0))
            while let key = try reader.nextKey() {
                guard RequestKind(protobufKey: key) != nil else {
                    try reader.skip(key)
                    continue
                }
                if key != last { body.clear() }
                body.writeBytes(try reader.bytes())
                last = key
            }
            return body
        }
    }

    var requestID: UInt64 { self.header.requestID }
    var sessionID: UInt64 { self.header.sessionID }
    /// The kind of the body, or `nil` if this node does not know it.
    var kind: RequestKind? { self.header.kind }
    /// The kind if the engine can run the request, which are the statements of the dqlite encoding.
    package var statement: RequestKind? { self.kind.flatMap { $0.message.needsDatabase && $0.code != nil ? $0 : nil } }

    /// Returns the settings for the engine.
    func context(timeout: Duration?) -> RequestContext {
        var context = RequestContext(self.header, timeout: timeout)
        context.awaitsChange = self.awaitsChange
        context.resolvesAfter = self.resolvesAfter
        context.isBatch = self.isBatch
        context.checksReads = self.checksReads
        context.turn = self.turn
        context.resumedState = self.resumedState
        return context
    }

    /// Whether the request is likely to need the write lock. Queries rarely do, unless they are marked as writes.
    var isWrite: Bool {
        self.resolvesAfter == nil
            && (self.kind == .exec || self.kind == .execSQL || self.isBatch || self.header.exactlyOnceSession != 0)
    }

    /// The time limit, or `nil` if there is none.
    var timeout: Duration? { self.header.timeout }

    /// The reason why this node cannot run the request, or `nil` if it can.
    var unsupported: String? {
        if let field = self.header.unknownCriticalField {
            return "field \(field) of Request must not be ignored, but this node does not know it"
        }
        if ![.default, .linearizable, .leader, .stale, .anyNode].contains(self.header.readConsistency) {
            return "unrecognized read consistency \(self.header.readConsistency.rawValue)"
        }
        if self.header.holdsSnapshot || self.awaitsChange,
            self.sessionID == 0 || ![.stale, .anyNode].contains(self.header.readConsistency)
                || self.header.exactlyOnceSession != 0
                || self.header.holdsSnapshot && (self.kind != .querySQL || self.isBatch)
        {
            return "holds_snapshot is for QuerySQL; it and AwaitChange need a session and a stale read"
        }
        let (session, sequence) = (self.header.exactlyOnceSession, self.header.exactlyOnceSequence)
        if session != 0 || sequence != 0 || self.resolvesAfter != nil,
            session == 0 || sequence == 0 || self.kind?.message.canBeInterrupted != true
        {
            return "an exactly-once write must be a statement, with both exactly_once_session and exactly_once_sequence"
        }
        if !self.header.database.isEmpty, self.kind?.message.needsDatabase != true {
            return "only a statement can name its database"
        }
        return nil
    }

    /// Decodes the body.
    package func decodedBody() throws(EngineError) -> Request.Body {
        guard let message = self.kind?.message else { throw .unknownRequest }
        do throws(WireError) {
            return try self.body.withReadableMemory { bytes throws(WireError) in
                var reader = ProtobufReader(bytes, message: message.messageName)
                return try message.init(protobuf: &reader).body
            }
        } catch {
            throw .malformed("\(error)")
        }
    }
}

extension RequestHeader {
    /// The time limit, or `nil` if there is none.
    package var timeout: Duration? {
        self.timeoutMilliseconds == 0 ? nil : .milliseconds(Int64(clamping: self.timeoutMilliseconds))
    }
}

package import DqliteEngine
import DqliteFraming
package import DqliteProtocol
import DqliteWire
package import NIOCore

/// A request in the protobuf encoding. The body is not decoded, because the engine binds parameters directly from its
/// bytes.
package struct RequestEnvelope: Sendable {
    package var header: RequestHeader
    package var body: ByteBuffer
    /// Whether the request was an AwaitChangeRequest. The engine ends it with a result, but its response is empty.
    package private(set) var omitsResult = false
    /// Whether the request was an AtomicBatchRequest or an OptimisticBatchRequest, which the engine runs as queries.
    private(set) var isBatch = false
    /// Whether the body can have checked reads.
    private(set) var checksReads = false
    /// The role of a BeginTurnRequest or a ReplayRequest, which the engine runs like an ExecSQLRequest.
    private(set) var turn: TurnRole?
    /// The state in a ResumeSessionRequest, which the engine runs like an ExecSQLRequest without SQL.
    private(set) var resumedState: SessionState?

    private static let begin = ByteBuffer(bytes: ExecSQLRequest(sql: "BEGIN IMMEDIATE").protobufBytes())

    package init(header: RequestHeader, body: ByteBuffer) {
        self.header = header
        self.body = body
        if header.anyKind == .atomicBatch || header.anyKind == .optimisticBatch {
            self.header.anyKind = .querySQL
            self.isBatch = true
            self.checksReads = header.anyKind != .atomicBatch
        }
        if header.anyKind == .replay {
            self.header.anyKind = .execSQL
            self.turn = .replays
        }
        if header.anyKind == .beginTurn, case .beginTurn(let begin)? = try? self.decodedBody() {
            self.header.anyKind = .execSQL
            self.turn = .begins(ticket: begin.ticket)
            self.body = Self.begin
        }
        if header.anyKind == .resumeSession, case .resumeSession(let resume)? = try? self.decodedBody() {
            self.header.anyKind = .execSQL
            self.resumedState = resume.state
            self.body = ByteBuffer()
        }
        // A request that cannot be decoded stays as it is, and fails when it runs.
        guard self.header.kind == nil, header.anyKind?.message.needsDatabase == true,
            let request = try? self.decodedBody(), self.header.becomeStatement(for: request)
        else { return }
        self.omitsResult = header.anyKind == .awaitChange
        self.checksReads = self.omitsResult && body.readableBytes > 0
        // A wait can last for days, and must not keep the whole buffer in which it has arrived.
        self.body = self.checksReads ? ByteBuffer(bytes: body.readableBytesView) : ByteBuffer()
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
                guard AnyRequestKind(protobufKey: key) != nil else {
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
    var kind: AnyRequestKind? { self.header.anyKind }

    /// Whether the request is likely to need the write lock. Queries rarely do, unless they are marked as writes.
    var isWrite: Bool {
        self.header.resolveAfter == 0
            && (self.kind == .exec || self.kind == .execSQL || self.isBatch || self.header.exactlyOnceSession != 0)
    }

    /// The time limit, or `nil` if there is none.
    var timeout: Duration? {
        let milliseconds = self.header.timeoutMilliseconds
        return milliseconds == 0 ? nil : .milliseconds(Int64(clamping: milliseconds))
    }

    /// The reason why this node cannot run the request, or `nil` if it can.
    var unsupported: String? {
        if let field = self.header.unknownCriticalField {
            return "field \(field) of Request must not be ignored, but this node does not know it"
        }
        if ![.default, .linearizable, .leader, .stale].contains(self.header.readConsistency) {
            return "unrecognized read consistency \(self.header.readConsistency.rawValue)"
        }
        if self.header.holdsSnapshot || self.header.awaitsChange,
            self.sessionID == 0 || self.header.readConsistency != .stale || self.header.exactlyOnceSession != 0
                || self.kind != (self.header.awaitsChange ? .execSQL : .querySQL)
                || self.header.holdsSnapshot == self.header.awaitsChange || self.isBatch
        {
            return
                "holds_snapshot is for QuerySQL, and awaits_change for ExecSQL; they and AwaitChange need a session "
                + "and a stale read"
        }
        let (session, sequence) = (self.header.exactlyOnceSession, self.header.exactlyOnceSequence)
        if session != 0 || sequence != 0 || self.header.resolveAfter != 0,
            session == 0 || sequence == 0 || self.kind?.message.canBeInterrupted != true
        {
            return "an exactly-once write must be a statement, with both exactly_once_session and exactly_once_sequence"
        }
        if !self.header.database.isEmpty, self.kind?.message.needsDatabase != true {
            return "only a statement can name its database"
        }
        if self.kind == .batch { return "this node does not support BatchRequest; use AtomicBatchRequest" }
        return nil
    }

    /// Decodes the body.
    package func decodedBody() throws(EngineError) -> Request.AnyBody {
        guard let message = self.kind?.message else { throw .unknownRequest }
        do throws(WireError) {
            return try self.body.withReadableMemory { bytes throws(WireError) in
                var reader = ProtobufReader(bytes, message: message.messageName)
                return try message.init(protobuf: &reader).anyBody
            }
        } catch {
            throw .malformed("\(error)")
        }
    }
}

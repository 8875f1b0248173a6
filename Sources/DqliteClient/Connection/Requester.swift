import DqliteFraming
import DqliteProtocol
import DqliteSQL
import DqliteWire
import NIOCore
import Synchronization

/// A request that was sent, and whose response has no content that matters.
protocol PendingRequest: Sendable {
    var id: UInt64 { get }
    var link: ConnectionLink { get }
    var completion: Completion<ReceivedResponse> { get }
    /// Waits for the response. Call this once.
    func end() async throws(DqliteError)
}

/// Encodes the requests of a session, sends them, and waits for the responses.
struct Requester: Sendable {
    let link: ConnectionLink
    var configuration: DqliteConnectionConfiguration
    /// The ID of the session, or zero for no session.
    let sessionID: UInt64
    /// Whether the requests belong to an open transaction.
    var inTransaction = false
    /// Whether the client sends heartbeats during transactions.
    var sendsHeartbeats = false
    /// Whether SQL may have begun a transaction, for which the client sends heartbeats too.
    var mayBeInTransaction = false
    /// Whether the requests belong to a transaction that shares its commit.
    var acceptsEarlyResponses = false
    /// The database of statements, or an empty string for the one that their session or session 0 has opened.
    var database = ""
    /// How current the snapshot must be if the requests belong to a `read` that holds one.
    var snapshot: ReadFreshness?
    /// The scheduler of the transaction if the request is a write that a cancellation must not interrupt at once.
    var schedulerOfWrite: TransactionScheduler?
    /// Receives the requests instead of the connection if the session's transaction runs in a turn.
    var turn: TurnTransaction?
    /// See ``OutgoingRequest/ending``.
    var ending: OutgoingRequest.Ending?
    /// See ``OutgoingRequest/mayBlock``.
    var mayBlock = false

    private func submit(_ request: OutgoingRequest, reply: Reply) {
        if let turn { turn.submit(request, reply: reply) } else { self.link.submit(request, reply: reply) }
    }

    /// The same requester for a request about the session, which works even if the transaction has ended.
    var forSession: Requester {
        var requester: Requester = self
        requester.inTransaction = false
        requester.acceptsEarlyResponses = false
        return requester
    }

    /// Sends a request that has a single response.
    ///
    /// - Parameters:
    ///   - revision: The revision of the request in the dqlite encoding, or `nil` for the newest one that the node
    ///     knows.
    ///   - deadline: The deadline for the response, which overrides the timeout.
    ///   - sql: The SQL, if it may contain several statements.
    ///   - ignoringCancellation: Whether to keep waiting if the task is canceled.
    ///   - onLate: Called with a response that arrives after the task has stopped waiting.
    func call<Message: RequestWithResponse>(
        _ message: Message, revision: UInt8? = nil, options: DqliteCallOptions = .defaults,
        deadline: NIODeadline? = nil, sql: String? = nil, ignoringCancellation: Bool = false,
        onLate: (@Sendable (Message.Response) -> Void)? = nil
    ) async throws(DqliteError) -> Message.Response {
        try await self.negotiating(message, revision) { revision async throws(DqliteError) in
            if Task.isCancelled, !ignoringCancellation { throw DqliteError(.cancelled) }
            let pending = try self.send(
                message, revision: revision, options: options, deadline: deadline, sql: sql, onLate: onLate)
            return try await pending.value(ignoringCancellation: ignoringCancellation)
        }
    }

    /// A request that was sent, and whose response has not been read.
    struct Pending<Message: RequestWithResponse>: PendingRequest {
        let id: UInt64
        let link: ConnectionLink
        let completion: Completion<ReceivedResponse>
        let responseRevision: UInt8?
        let schedulerOfWrite: TransactionScheduler?

        func end() async throws(DqliteError) { _ = try await self.value(ignoringCancellation: false) }

        /// Waits for the response. Call this once.
        func value(ignoringCancellation: Bool) async throws(DqliteError) -> Message.Response {
            let response = try await self.completion.wait(ignoringCancellation: ignoringCancellation) {
                if let scheduler = self.schedulerOfWrite {
                    scheduler.stopLater(self.id)
                } else {
                    self.link.cancel(self.id)
                }
            }.get()
            await self.link.yieldIfNeeded()
            do throws(WireError) {
                let message: Message.Response = try response.message(revision: self.responseRevision)
                RunningJob.current?.note((message as? ResultResponse)?.end)
                return message
            } catch {
                let violation = DqliteError.protocolViolation("\(error)", underlying: error)
                self.link.close(violation)
                throw violation.with(outcome: Message.mayWrite ? .unknown : .notCommitted)
            }
        }
    }

    /// Sends a request that has a single response, without waiting for the response.
    func send<Message: RequestWithResponse>(
        _ message: Message, revision: UInt8 = 0, options: DqliteCallOptions, deadline: NIODeadline? = nil,
        sql: String? = nil, onLate: (@Sendable (Message.Response) -> Void)? = nil
    ) throws(DqliteError) -> Pending<Message> {
        let timeout = self.timeLimit(options)
        var request = try self.makeRequest(message, revision: revision, timeout: timeout, options, deadline: deadline)
        request.sql = sql
        if let onLate {
            request.onLate = { response in
                if let response = try? response.message(as: Message.Response.self) { onLate(response) }
            }
        }
        return self.send(request, for: message)
    }

    func send<Message: RequestWithResponse>(_ request: OutgoingRequest, for message: Message) -> Pending<Message> {
        let completion = Completion<ReceivedResponse>(mayWrite: Message.mayWrite, onLate: request.onLate)
        self.submit(request, reply: .response(completion))
        return Pending(
            id: request.id, link: self.link, completion: completion, responseRevision: message.responseRevision,
            schedulerOfWrite: self.schedulerOfWrite)
    }

    /// Sends a request without waiting for the response.
    func post<Message: RequestWithResponse>(_ message: Message) {
        _ = try? self.send(message, revision: message.lowestRevision, options: .defaults)
    }

    /// Sends a request in the protobuf encoding, and calls `completion` on any thread when it has ended.
    func post(
        _ message: some RequestWithResponse,
        completion: @escaping @Sendable (Result<ReceivedResponse, DqliteError>) -> Void
    ) {
        guard
            let request = try? self.makeRequest(message, revision: 0, timeout: nil, .defaults, deadline: .distantFuture)
        else { return }
        self.submit(request, reply: .calling(completion))
    }

    /// Calls `body` with the newest revision of the dqlite encoding that the node may know. If the node does not know
    /// the revision, tries earlier ones, down to the lowest one that can represent the request.
    ///
    /// Sending the request again is safe, because the node does not run a request in an unknown revision. The
    /// connection remembers the revision, so later requests of the same kind are sent only once.
    private func negotiating<Message: RequestWithResponse, Result>(
        _ message: Message, _ revision: UInt8?, _ body: (UInt8) async throws(DqliteError) -> Result
    ) async throws(DqliteError) -> Result {
        try await self.check(message)
        let lowest = revision ?? message.lowestRevision
        let newest = revision ?? message.newestRevision
        guard newest > lowest, self.link.encoding == .dqlite else { return try await body(lowest) }
        var next = max(lowest, min(newest, self.link.newestRevision(of: Message.kind)))
        while true {
            do throws(DqliteError) {
                return try await body(next)
            } catch {
                guard next > lowest, error.isUnknownRevision else { throw error }
                next -= 1
                self.link.limitRevision(of: Message.kind, to: next)
            }
        }
    }

    /// Throws an error if the node would read wrong values for the parameters.
    private func check(_ message: some RequestMessage) async throws(DqliteError) {
        // Only a request with more than 255 parameters needs a later revision.
        guard message.lowestRevision > 0, try await !self.nodeReadsRevisions() else { return }
        throw DqliteError(
            .invalidQuery,
            reason: "the statement has more than 255 parameters, which this version of C dqlite does not support")
    }

    /// Returns whether the node reads the revision of requests. Versions of C dqlite before 1.15 ignore it.
    func nodeReadsRevisions() async throws(DqliteError) -> Bool {
        guard self.link.encoding == .dqlite else { return true }
        if let known = self.link.readsRevisions.withLock({ $0 }) { return known }
        let statement = try await self.call(PrepareRequest(sql: "SELECT 1"), revision: 1, ignoringCancellation: true)
        self.post(FinalizeRequest(databaseID: statement.databaseID, statementID: statement.statementID))
        // In revision 1, the response says where the statement ends.
        let readsRevisions = statement.tailOffset > 0
        self.link.readsRevisions.withLock { $0 = readsRevisions }
        return readsRevisions
    }

    /// Sends a request that returns rows, and waits for the first part of the result.
    func rows<Message: RequestWithResponse>(
        _ message: Message, options: DqliteCallOptions, deadline: NIODeadline? = nil, origin: RowOrigin
    ) async throws(DqliteError) -> DqliteRowSequence where Message.Response == RowsResponse {
        try await self.check(message)
        // Old versions of C dqlite do not commit a write that returns rows, and crash at the next write.
        if self.link.encoding == .dqlite, SQLText.contains("RETURNING", in: origin.sql),
            !SQLText.onlyReads(origin.sql), try await !self.nodeReadsRevisions()
        {
            throw DqliteError(.invalidQuery, reason: "this version of C dqlite does not support RETURNING")
        }
        // The envelope's timeout covers the whole result. The configuration's timeout is meant for nodes that do not
        // respond, not for programs that read slowly, so the envelope contains only the timeout of the call.
        var request = try self.makeRequest(
            message, revision: message.lowestRevision, timeout: options.timeout, options, deadline: deadline)
        if Task.isCancelled { throw DqliteError(.cancelled) }
        var (whole, stream): (ByteBuffer?, ResponseStream?)
        if self.mayBlock, case .rows(let rows)? = try await self.runDirectly(&request) {
            whole = rows
        } else {
            stream = self.makeStream(for: &request)
        }
        let rows = RowIterator(
            stream: stream, encoding: self.link.encoding, window: self.configuration.resultWindow,
            wantsDeclaredTypes: options.includesDeclaredTypes)
        rows.origin = origin
        rows.wantsDigest = options.context.wantsDigest
        if let job = RunningJob.current, self.link.encoding == .protobuf, !origin.query.onlyReads { rows.job = job }
        guard let stream else {
            try rows.begin(ResultPart(body: whole!, wireSize: 0))
            return DqliteRowSequence(rows)
        }
        // In the dqlite encoding, only the end of a write tells whether it has ended its transaction (rule 70).
        if self.sessionID != 0, !origin.query.onlyReads { stream.runToEnd() }
        self.submit(request, reply: .parts(stream))
        do throws(DqliteError) {
            try await rows.begin()
        } catch {
            if let scheduler = self.schedulerOfWrite, error.code == .cancelled {
                scheduler.stopLater(request.id)
            } else {
                stream.stop()
            }
            throw error
        }
        origin.transaction?.opened(stream, of: origin.query)
        await self.link.yieldIfNeeded()
        return DqliteRowSequence(rows)
    }

    /// Sends a DumpRequest, and calls `body` with each part of each file.
    func dump(
        _ message: DumpRequest, options: DqliteCallOptions, _ body: (File) async throws(DqliteError) -> Void
    ) async throws(DqliteError) {
        var request = try self.makeRequest(
            message, revision: message.lowestRevision, timeout: nil, options, deadline: nil)
        if Task.isCancelled { throw DqliteError(.cancelled) }
        let stream: ResponseStream = self.makeStream(for: &request)
        self.submit(request, reply: .parts(stream))
        defer { stream.cancel() }
        while case let parts = try await stream.next(), !parts.isEmpty {
            for part in parts {
                let response = ReceivedResponse(encoding: self.link.encoding, revision: 0, body: part.body)
                guard let files = try? response.message(as: FilesResponse.self).files else {
                    throw .protocolViolation("a part of the dump is malformed")
                }
                for file in files { try await body(file) }
                stream.consumed(part.wireSize)
            }
        }
    }

    private func makeStream(for request: inout OutgoingRequest) -> ResponseStream {
        let stream = ResponseStream(id: request.id, link: self.link, mayWrite: request.mayWrite, reader: ReaderTask())
        request.reader = stream.reader
        return stream
    }

    /// Returns `nil` for a request that may wait forever.
    func timeLimit(_ options: DqliteCallOptions) -> Duration? {
        options.context.awaitsChange ? nil : options.timeout ?? self.configuration.callTimeout
    }

    /// - Parameter timeout: The time limit in the envelope.
    func makeRequest<Message: RequestWithResponse>(
        _ message: Message, revision: UInt8, timeout: Duration?, _ options: DqliteCallOptions, deadline: NIODeadline?
    ) throws(DqliteError) -> OutgoingRequest {
        // A request that closes its session does not wait for the earlier ones.
        let closes = Message.kind == .closeSession
        var request = OutgoingRequest(
            id: self.link.makeRequestID(), bytes: ByteBuffer(), responseKind: Message.Response.kind,
            canBeInterrupted: Message.canBeInterrupted, mayWrite: Message.mayWrite,
            deadline: deadline ?? self.timeLimit(options).map { self.link.now + TimeAmount(clamping: $0) },
            limitsAllParts: timeout != nil,
            sessionID: closes ? 0 : self.sessionID, closedSession: closes ? self.sessionID : 0,
            isCleanup: closes || Message.kind == .finalize, ending: self.ending, mayBlock: self.mayBlock,
            task: ReaderTask.current)
        (request.bytes, request.header, request.envelope) = try self.encode(
            message, id: request.id, revision: revision, timeout: timeout, options: options)
        return request
    }

    /// Returns the frame of a request. For a node in the same process, returns its body and its envelope instead.
    /// For a request in a turn (rule 86), returns both the frame and the envelope.
    private func encode<Message: RequestWithResponse>(
        _ message: Message, id: UInt64, revision: UInt8, timeout: Duration?, options: DqliteCallOptions
    ) throws(DqliteError) -> (ByteBuffer, RequestHeader?, OutgoingRequest.Envelope?) {
        var options: DqliteCallOptions = options
        if let snapshot {
            guard !Message.mayWrite || Message.kind == .querySQL else { throw .onlyQueries }
            options.context.holdsSnapshot = Message.kind == .querySQL
            options.context.awaitsNoChange = options.context.holdsSnapshot
            options.require(options.context.holdsSnapshot ? snapshot : snapshot.confirmed)
        }
        let consistency = options.readConsistency
        var buffer = ByteBuffer()
        var header: RequestHeader?
        var envelope: OutgoingRequest.Envelope?
        switch self.link.encoding {
        case .dqlite:
            guard consistency == nil else {
                throw DqliteError(.invalidQuery, reason: "the dqlite encoding does not support readConsistency")
            }
            do throws(WireEncodingError) {
                try buffer.writeDqliteRequest(message, revision: revision)
            } catch {
                throw DqliteError(.invalidQuery, reason: "\(error)", underlyingError: error)
            }
        case .protobuf:
            var request = Request(
                requestID: id, sessionID: self.sessionID, timeoutMilliseconds: timeout.map(Self.milliseconds) ?? 0,
                window: Message.Response.kind == .rows ? UInt64(self.configuration.resultWindow) : 0,
                inTransaction: self.inTransaction, body: message.body)
            if Message.needsDatabase { request.database = self.database }
            request.wantsDeclaredTypes = options.includesDeclaredTypes
            request.wantsEnd = Message.needsDatabase && (self.inTransaction || self.mayBeInTransaction)
            // The leader compares the responses of a turn with its own, whose session has another state.
            if Message.needsDatabase, Message.mayWrite, self.turn == nil, RunningJob.current != nil {
                request.wantsEnd = true
                request.wantsSessionState = true
            }
            request.acceptsEarlyResponse =
                self.acceptsEarlyResponses || (options.context.beginsTransaction && options.sharesCommits)
            options.context.write?.mark(&request, returnsRows: Message.Response.kind == .rows)
            request.sendsHeartbeats =
                self.sendsHeartbeats
                && (self.inTransaction || self.mayBeInTransaction || options.context.beginsTransaction)
            let consistency = consistency ?? self.configuration.readConsistency
            if Message.needsDatabase {
                request.minimumCommitIndex = max(options.context.minimumIndex, consistency?.tokenIndex ?? 0)
                request.wantsCommitIndex = self.link.floor != nil
                request.holdsSnapshot = options.context.holdsSnapshot
                request.awaitsNoChange = options.context.awaitsNoChange
                request.hasOwnTimer = options.context.hasOwnTimer
                request.wantsDigest = options.context.wantsDigest
            }
            switch consistency?.base {
            case nil: break
            case .linearizable, .onLeader: request.readConsistency = .linearizable
            case .anyNode: request.readConsistency = .anyNode
            case .stale(let maximumLag), .local(let maximumLag, _):
                request.readConsistency = .stale
                // Round down, so that the data is never too old. Zero makes the node ask the leader each time.
                request.maximumStalenessMilliseconds =
                    maximumLag < .milliseconds(1) ? 0 : Self.milliseconds(maximumLag)
            }
            if self.link.isLocal, options.context.write?.resolves == true, let question = request.body?.message {
                header = RequestHeader(request, kind: type(of: question).kind)
                buffer.writeBytes(question.protobufBytes())
            } else if self.link.isLocal {
                header = RequestHeader(request, kind: Message.kind)
                buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: message.protobufEncodedSize) { memory in
                    var writer = ProtobufWriter(memory)
                    message.encodeProtobuf(into: &writer)
                    return writer.count
                }
            } else {
                buffer.writeEnvelope(request)
                if self.turn != nil { envelope = OutgoingRequest.Envelope(request) }
            }
        }
        // If a request exceeds the limit, the node closes the connection with all its sessions. The limit excludes the
        // frame's header and the envelope's length prefix, which has 4 bytes at this size.
        let overhead = self.link.encoding == .dqlite ? FrameHeader.size : 4
        guard buffer.readableBytes <= Self.maximumRequestSize + overhead else {
            throw DqliteError(
                .invalidQuery,
                reason:
                    "the request has \(buffer.readableBytes) bytes, but nodes accept at most \(Self.maximumRequestSize)"
            ).with(cause: .requestTooLarge)
        }
        return (buffer, header, envelope)
    }

    /// The size in bytes of the largest frame body, and of the largest envelope, that a node accepts.
    static let maximumRequestSize = 64 << 20

    /// Returns the duration in whole milliseconds, but at least 1, because 0 means no limit.
    static func milliseconds(_ duration: Duration) -> UInt64 {
        let (seconds, attoseconds) = duration.representable.components
        guard seconds >= 0, attoseconds >= 0 else { return 1 }
        let (product, overflow) = UInt64(seconds).multipliedReportingOverflow(by: 1000)
        guard !overflow else { return UInt64.max }
        let (sum, sumOverflow) = product.addingReportingOverflow(UInt64(attoseconds / 1_000_000_000_000_000))
        return sumOverflow ? UInt64.max : max(1, sum)
    }
}

extension ReceivedResponse {
    /// Decodes the response.
    ///
    /// - Parameter revision: The message's revision in the dqlite encoding, or `nil` to use the revision in the frame's
    ///   header.
    func message<Response: ResponseMessage>(
        as _: Response.Type = Response.self, revision: UInt8? = nil
    ) throws(WireError) -> Response {
        if let decoded = self.decoded {
            guard let response = decoded.message as? Response else {
                throw WireError(.invalidValue, offset: 0, message: Response.messageName)
            }
            return response
        }
        switch self.encoding {
        case .dqlite: return try self.body.dqliteMessage(revision: revision ?? self.revision)
        case .protobuf: return try self.body.protobufMessage()
        }
    }
}

extension DqliteQuery {
    /// Returns the SQL and the values as they are sent to the node. Throws an error if the statement cannot be sent.
    func protocolForm(
        _ options: DqliteCallOptions, _ configuration: DqliteConnectionConfiguration
    ) throws(DqliteError) -> (sql: String, parameters: [Value]) {
        try self.checkValueCount()
        let query = try self.withRightComparisons(options, configuration) ?? self
        return (query.sql, try query.bindings.protocolValues())
    }
}

extension DqliteBindings {
    /// Returns the values as they are sent to the node. Throws an error if the statement cannot be sent.
    func protocolValues() throws(DqliteError) -> [Value] {
        if let problem = self.problem { throw DqliteError(.invalidQuery, reason: self.reason, message: problem) }
        var values: [Value] = self.values.map { value in
            switch value {
            case .null: .null
            case .integer(let value): .integer(value)
            case .real(let value): .real(value)
            case .text(let value): .text(value)
            case .blob(let bytes): .blob([UInt8](buffer: bytes))
            }
        }
        for (index, type) in self.types where type.isMarkedAsDate {
            if case .text(let text) = values[index] { values[index] = .iso8601(text) }
        }
        return values
    }
}

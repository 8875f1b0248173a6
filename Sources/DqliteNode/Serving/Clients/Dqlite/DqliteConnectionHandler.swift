import DqliteEngine
import DqliteFraming
import DqliteProtocol
import DqliteRaft
import DqliteWire
import Logging
import NIOCore

/// Serves a connection in the dqlite encoding.
final class DqliteConnectionHandler: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let node: NodeState
    /// See ``Caller/client``.
    private let client: String?
    private let identity: SessionClient
    private let logger: Logger
    /// Whether the connection began with ``Preface/dqliteLegacy``. If so, the response to Leader has an older form.
    private let isLegacy: Bool
    private let budget: ResultBudget
    private var machine: DqliteConnectionMachine
    private var decoder: DqliteFrameDecoder
    private var received = ByteBuffer()
    /// How much of a request that is too large has not been dropped from `received` yet.
    private var bytesToDrop = 0
    private var memory: RequestMemory.Share
    /// The sink for the results of the open database's session, or `nil` if no database is open.
    private var database: ResultSink?
    /// The settings of all statements.
    private var settings = RequestContext()
    /// The last response that was ready immediately. The next one reuses its memory.
    private var response = ByteBuffer()
    /// The context, or `nil` once the connection is closing.
    private var context: ChannelHandlerContext?
    private var readIsHeld = false
    private var needsFlush = false

    init(node: NodeState, client: String?, identity: SessionClient, isLegacy: Bool, logger: Logger) {
        self.node = node
        self.client = client
        self.identity = identity
        self.logger = logger
        self.isLegacy = isLegacy
        self.budget = ResultBudget(limit: node.limits.pendingBytesPerConnection)
        self.machine = DqliteConnectionMachine(
            limit: node.limits.queuedRequests, byteLimit: node.limits.requestBytesPerConnection)
        self.memory = RequestMemory.Share(of: node.requestMemory)
        self.decoder = DqliteFrameDecoder(maximumBodySize: node.limits.frameSize)
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func channelInactive(context: ChannelHandlerContext) {
        self.abandon()
        context.fireChannelInactive()
    }

    func handlerRemoved(context: ChannelHandlerContext) { self.abandon() }

    /// Closes the session, which rolls back its transaction.
    private func abandon() {
        self.context = nil
        self.received = ByteBuffer()
        _ = self.memory.update(0)
        self.machine.drain()
        self.database?.session.close()
        self.database = nil
    }

    // MARK: Reading

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard self.context != nil else { return }
        self.received.receive(self.unwrapInboundIn(data))
        self.proceed(context: context)
        guard self.context != nil, !self.updateMemory() else { return }
        if !self.machine.isRunning {
            var buffer = context.channel.allocator.buffer(capacity: 128)
            _ = buffer.writeDqliteResponse(EngineError.tooManyRequestBytes.response)
            context.write(self.wrapOutboundOut(buffer), promise: nil)
        }
        self.close(context: context)
    }

    /// Counts the requests of this connection.
    ///
    /// - Returns: `true` if the connection may keep them in memory.
    private func updateMemory() -> Bool {
        self.memory.update(self.received.readableBytes + self.machine.requestBytes)
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        self.flushIfNeeded(context: context)
        context.fireChannelReadComplete()
    }

    func read(context: ChannelHandlerContext) {
        if self.machine.wantsRequests { context.read() } else { self.readIsHeld = true }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        self.machine.outputIsFull = !context.channel.isWritable
        self.proceed(context: context)
        self.flushIfNeeded(context: context)
        context.fireChannelWritabilityChanged()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        self.logger.debug("Connection failed", metadata: ["error": "\(error)"])
        context.close(promise: nil)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let event = event as? ShutdownEvent {
            self.machine.drain()
            if event == .interrupt { self.database?.interrupt(reason: .isShuttingDown) }
            self.closeIfDrained(context: context)
        }
        context.fireUserInboundEventTriggered(event)
    }

    /// Decodes and runs received requests as far as possible.
    private func proceed(context: ChannelHandlerContext) {
        while self.context != nil {
            // Start a request before decoding the next one. If the next one is an Interrupt, the request must already
            // be running.
            if let request = self.machine.startNext() {
                self.run(request, context: context)
            } else if self.machine.wantsRequests, let frame = self.nextFrame() {
                let request = DqliteConnectionMachine.Request(frame: frame, arrival: .now())
                if self.machine.received(request) { self.database?.session.interrupt() }
            } else {
                break
            }
        }
        guard self.context != nil else { return }
        self.closeIfDrained(context: context)
        if self.readIsHeld, self.machine.wantsRequests {
            self.readIsHeld = false
            context.read()
        }
    }

    /// Returns the next frame. If it is too large, it has no body, and its bytes are dropped as they arrive. Closing
    /// the connection would lose the error, because go-dqlite reads the response only after it has sent the request.
    private func nextFrame() -> DqliteFrame? {
        let dropped: Int = min(self.bytesToDrop, self.received.readableBytes)
        self.received.moveReaderIndex(forwardBy: dropped)
        self.bytesToDrop -= dropped
        do {
            return try self.decoder.decode(buffer: &self.received)
        } catch {
            let header: FrameHeader = self.received.withUnsafeReadableBytes { FrameHeader($0) }
            self.bytesToDrop = FrameHeader.size + header.bodySize
            return DqliteFrame(header: header, body: ByteBuffer())
        }
    }

    // MARK: Running

    private func run(_ request: DqliteConnectionMachine.Request, context: ChannelHandlerContext) {
        let (size, limit): (Int, Int) = (request.frame.header.bodySize, self.node.limits.frameSize)
        guard size <= limit else {
            let message = "the request has \(size) bytes, but the limit is \(limit); send less data in each call"
            return self.fail(.rejected(FailureCode.tooBig, message), context: context)
        }
        guard let kind = request.kind else { return self.fail(.unknownRequest, context: context) }
        self.logger.trace("Request", metadata: ["dqlite.request": "\(kind)"])
        let revision = request.frame.header.revision
        guard revision <= kind.message.highestRevision else {
            return self.fail(.unknownRevision(of: kind), context: context)
        }
        if kind.message.needsDatabase { return self.runStatement(kind, request.frame, context: context) }
        let message: any RequestMessage
        do throws(WireError) {
            message = try request.frame.body.withReadableMemory { bytes throws(WireError) in
                var reader = WordReader(bytes, message: kind.message.messageName)
                return try kind.message.init(dqlite: &reader, revision: revision)
            }
        } catch {
            return self.fail(.malformed("\(error)"), context: context)
        }
        switch message.body {
        case .open(let open): self.open(open, context: context)
        case .leader where self.isLegacy: self.respondToLegacyLeader(context: context)
        case .connect(let connect): self.rejectMember(connect, context: context)
        default:
            self.respondLocally(to: message.body, revision: message.responseRevision ?? revision, context: context)
        }
    }

    private func caller(_ context: ChannelHandlerContext) -> Caller {
        Caller(
            node: self.node, encoding: .dqlite, client: self.client, identity: self.identity,
            eventLoop: context.eventLoop)
    }

    private func runStatement(_ kind: RequestKind, _ frame: DqliteFrame, context: ChannelHandlerContext) {
        let framing = ResponseFraming.dqlite(revision: frame.header.revision)
        do throws(EngineError) {
            guard let sink = self.database else {
                if kind != .finalize { try self.caller(context).admit(RequestContext()) }
                throw .noDatabase
            }
            sink.begin(framing)
            let isDone = try sink.session.run(
                kind, revision: frame.header.revision, body: frame.body, context: self.settings, sink: sink
            ) { $0.run(kind, frame.body, framing, response: &self.response) }
            if isDone { self.finish(with: self.response, isFailure: false, context: context) }
        } catch {
            self.fail(error, context: context)
            // The engine has not seen the request. If it was COMMIT or ROLLBACK, Go's pool would reuse the transaction.
            let mayKeepTransaction = self.settings.isFromGo && error.code == FailureCode.notAuthorized
            if error == .isReceiving || self.database?.session.isEnded == true || mayKeepTransaction {
                self.close(context: context)
            }
        }
    }

    private func open(_ request: OpenRequest, context: ChannelHandlerContext) {
        do throws(EngineError) {
            try self.caller(context).admit(RequestContext())
            guard self.database == nil else { throw .databaseIsOpen }
            let session = try self.caller(context).openSession(database: request.name, isStateless: false)
            self.settings.isFromGo = request.vfs == "volatile"
            let connection = NIOLoopBound(self, eventLoop: context.eventLoop)
            self.database = ResultSink(
                session: session, budget: self.budget, maximumSize: self.node.limits.frameSize, channel: context.channel
            ) { connection.value.send($0) }
            self.respond(.database(DatabaseResponse()), context: context)
        } catch {
            self.send(self.caller(context).response(for: error), revision: 0, context: context)
        }
    }

    private func send(_ dump: Result<any DumpSource, EngineError>, _ permit: DumpPermits.Permit?) {
        guard let context = self.context else { return }
        do throws(EngineError) {
            let dump = try dump.get()
            guard let frame = try? DumpFrame(dump) else {
                throw .rejected(FailureCode.tooBig, "the database has \(dump.size) bytes; use the protobuf encoding")
            }
            let sender = DumpSender(dump, permit: permit, timeout: self.node.timeouts.dump, context: context) {
                self.machine.partProduced()
                return frame.part($0, isFirst: $1)
            } finish: {
                guard let context = self.context else { return }
                self.finish(with: frame.part($0, isFirst: $1, isLast: true), isFailure: false, context: context)
                self.proceed(context: context)
            }
            sender.sendNext()
        } catch {
            self.fail(error, context: context)
            self.proceed(context: context)
            self.flushIfNeeded(context: context)
        }
    }

    /// - Parameter revision: The revision of the response that the client requested.
    private func respondLocally(to request: Request.Body, revision: UInt8, context: ChannelHandlerContext) {
        self.send(self.caller(context).response(to: request), revision: revision, context: context)
    }

    private func send(_ response: LocalResponse, revision: UInt8, context: ChannelHandlerContext) {
        let connection = NIOLoopBound(self, eventLoop: context.eventLoop)
        switch response {
        case .now(let response): self.respond(response, revision: revision, context: context)
        case .later(let begin):
            begin { response in
                connection.eventLoop.execute { connection.value.respondLater(response, revision: revision) }
            }
        case .dump(let name):
            self.node.dump(database: name, for: RequestContext()) { result, permit in
                connection.eventLoop.execute { connection.value.send(result, permit) }
            }
        }
    }

    private func respondLater(_ response: Response.Body, revision: UInt8) {
        guard let context = self.context else { return }
        self.respond(response, revision: revision, context: context)
        self.proceed(context: context)
        self.flushIfNeeded(context: context)
    }

    private func respondToLegacyLeader(context: ChannelHandlerContext) {
        var buffer = context.channel.allocator.buffer(capacity: 64)
        // Encoding fails only if the text contains NUL, and an address never does.
        try? buffer.writeDqliteResponse(LegacyServerResponse(address: self.node.knownLeader?.address ?? ""))
        self.finish(with: buffer, isFailure: false, context: context)
    }

    /// Rejects a C dqlite node that wants to send Raft messages. Closes the connection, because the node would send the
    /// messages without waiting for the response to Connect.
    private func rejectMember(_ connect: ConnectRequest, context: ChannelHandlerContext) {
        self.logger.warning(
            "Rejected a C dqlite node, which cannot be a member of this cluster",
            metadata: ["dqlite.peer": "\(connect.serverID)", "dqlite.address": "\(connect.address)"])
        self.respondLocally(to: .connect(connect), revision: 0, context: context)
        self.close(context: context)
    }

    // MARK: Responding

    private func respond(_ response: Response.Body, revision: UInt8 = 0, context: ChannelHandlerContext) {
        var buffer = context.channel.allocator.buffer(capacity: 64)
        let isFailure = !buffer.writeDqliteResponse(response, revision: revision)
        self.finish(with: buffer, isFailure: isFailure, context: context)
    }

    private func fail(_ error: EngineError, context: ChannelHandlerContext) {
        self.respond(error.response, context: context)
    }

    /// Sends the engine's output for the running request.
    private func send(_ output: ResultSink.Output) {
        guard let context = self.context else { return self.budget.remove(output.counted) }
        switch output.kind {
        case .part, .blocked:
            self.machine.partProduced()
            context.write(output.bytes, counted: output.counted, in: self.budget)
            context.flush()
        case .end, .failure:
            let isFailure = output.kind == .failure
            self.finish(with: output.bytes, isFailure: isFailure, counted: output.counted, context: context)
            self.proceed(context: context)
            self.flushIfNeeded(context: context)
        }
    }

    /// Ends the running request with its last response.
    private func finish(
        with frame: ByteBuffer, isFailure: Bool, counted: Int = 0, context: ChannelHandlerContext
    ) {
        guard let (request, sendsResponse) = self.machine.finished(isFailure: isFailure) else { return }
        _ = self.updateMemory()
        self.node.metrics.requestFinished(request.kind, since: request.arrival, failed: isFailure)
        guard sendsResponse else { return self.budget.remove(counted) }
        context.write(frame, counted: counted, in: self.budget)
        self.needsFlush = true
    }

    private func flushIfNeeded(context: ChannelHandlerContext) {
        guard self.needsFlush else { return }
        self.needsFlush = false
        context.flush()
    }

    private func closeIfDrained(context: ChannelHandlerContext) {
        guard self.machine.isDrained, self.context != nil else { return }
        self.close(context: context)
    }

    private func close(context: ChannelHandlerContext) {
        self.abandon()
        context.closeAfterWrites()
    }
}

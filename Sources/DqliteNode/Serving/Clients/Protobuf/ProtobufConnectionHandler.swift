import DqliteEngine
import DqliteFraming
import DqliteProtocol
import DqliteRaft
import DqliteWire
import Logging
import NIOCore

/// Serves a connection in the protobuf encoding.
///
/// If a client violates the protocol, the node sends a Failure with the request ID zero and closes the connection.
/// Examples of violations are bytes that are not an envelope, and a request ID that is zero or in use.
final class ProtobufConnectionHandler: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer
    typealias Machine = RequestScheduler

    private let node: NodeState
    /// See ``Caller/client``.
    private let client: String?
    private let identity: SessionClient
    private let logger: Logger
    private let budget: ResultBudget
    private var machine: Machine
    private var decoder: EnvelopeDecoder
    private var received = ByteBuffer()
    private var memory: RequestMemory.Share
    /// The client and its sessions, from the time at which the handler is added until the connection is closing.
    private var caller: Caller?
    private var sessions: SlotSessions<ResultSink>?
    private var silence = SilenceWatch()
    private var arrival = ArrivalWatch()
    private var timer: (deadline: NIODeadline, task: Scheduled<Void>)?
    /// The last response that was ready immediately. The next one reuses its memory.
    private var response = ByteBuffer()
    /// The context, or `nil` once the connection is closing.
    private var context: ChannelHandlerContext?
    private var freeSlots: [Machine.Slot] = []
    private var isStarting = false
    private var readIsHeld = false
    private var needsFlush = false
    private var isFlushScheduled = false

    init(node: NodeState, client: String?, identity: SessionClient, logger: Logger) {
        self.node = node
        self.client = client
        self.identity = identity
        self.logger = logger
        self.budget = ResultBudget(limit: node.limits.pendingBytesPerConnection)
        self.machine = Machine(limits: node.limits)
        self.memory = RequestMemory.Share(of: node.requestMemory)
        self.decoder = EnvelopeDecoder(maximumSize: node.limits.frameSize)
    }

    func handlerAdded(context: ChannelHandlerContext) {
        let caller = Caller(
            node: self.node, connection: ObjectIdentifier(self), client: self.client, identity: self.identity,
            eventLoop: context.eventLoop)
        self.context = context
        self.caller = caller
        self.sessions = SlotSessions(caller: caller)
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.abandon()
        context.fireChannelInactive()
    }

    func handlerRemoved(context: ChannelHandlerContext) { self.abandon() }

    /// Closes the sessions, which rolls back their transactions.
    private func abandon() {
        self.context = nil
        self.received = ByteBuffer()
        _ = self.memory.update(0)
        self.timer?.task.cancel()
        self.timer = nil
        self.sessions?.close()
        self.caller = nil
        self.sessions = nil
    }

    // MARK: Reading

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard self.context != nil else { return }
        self.silence.noteSignOfLife()
        self.received.receive(self.unwrapInboundIn(data))
        self.proceed(context: context)
        if context.channel.isWritable, let id = self.arrival.received(self.received, now: context.eventLoop.now) {
            self.write(Response(requestID: id, more: true, body: nil))
        }
        guard self.context != nil, !self.updateMemory() else { return }
        self.write(EngineError.tooManyRequestBytes.response, requestID: 0)
        self.close()
    }

    /// Counts the requests of this connection.
    ///
    /// - Returns: `true` if the connection may keep them in memory.
    private func updateMemory() -> Bool {
        self.memory.update(self.received.readableBytes + self.machine.pendingBytes)
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        self.flushIfNeeded()
        context.fireChannelReadComplete()
    }

    func read(context: ChannelHandlerContext) {
        if context.channel.isWritable { context.read() } else { self.readIsHeld = true }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        // The node reads no heartbeats while it cannot write.
        if context.channel.isWritable { self.silence.noteSignOfLife() }
        self.proceed(context: context)
        self.flushIfNeeded()
        context.fireChannelWritabilityChanged()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        self.logger.debug("Connection failed", metadata: ["error": "\(error)"])
        context.close(promise: nil)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let event = event as? ShutdownEvent {
            for job in self.machine.drain() { self.write(EngineError.isShuttingDown.response, to: job) }
            for slot in self.machine.runningSlots
            where event == .interrupt || self.machine.job(in: slot)?.envelope.awaitsChange == true {
                self.sessions?[slot]?.interrupt(reason: .isShuttingDown)
            }
            self.flushIfNeeded()
            self.closeIfDrained()
        }
        context.fireUserInboundEventTriggered(event)
    }

    /// Decodes received requests, unless the client reads responses too slowly.
    private func proceed(context: ChannelHandlerContext) {
        while self.context != nil, context.channel.isWritable {
            do {
                guard let envelope = try self.decoder.decode(buffer: &self.received) else { break }
                self.received(try RequestEnvelope(envelope))
            } catch {
                self.violation("\(error)")
            }
        }
        if self.readIsHeld, self.context != nil, context.channel.isWritable {
            self.readIsHeld = false
            context.read()
        }
    }

    private func received(_ envelope: RequestEnvelope) {
        switch envelope.kind {
        // Cancel and Grant have no response that could reject them, so the connection must end.
        case .cancel where envelope.header.unknownCriticalField != nil,
            .grant where envelope.header.unknownCriticalField != nil:
            return self.violation(envelope.unsupported ?? "")
        case .cancel: return self.cancel(envelope)
        case .grant: return self.grant(envelope)
        case .interrupt:
            let slot = Machine.Slot.session(envelope.sessionID)
            if self.machine.job(in: slot) != nil { self.sessions?[slot]?.interrupt(reason: nil) }
        default: break
        }
        guard let now = self.context?.eventLoop.now else { return }
        switch self.machine.received(envelope, now: now) {
        case .run(let job, let slot):
            self.armTimer(for: job)
            self.run(job, in: slot)
        case .detach(let job): self.runDetached(job)
        case .wait: self.armTimer(for: self.machine.job(id: envelope.requestID))
        case .reject(let error): self.write(error.response, requestID: envelope.requestID)
        case .violation(let reason): self.violation(reason)
        }
    }

    private func cancel(_ envelope: RequestEnvelope) {
        do throws(WireError) {
            let cancel: CancelRequest = try envelope.body.protobufMessage()
            self.withdraw(cancel.requestID, reason: .interrupted("canceled"))
        } catch {
            self.violation("\(error)")
        }
    }

    private func grant(_ envelope: RequestEnvelope) {
        do throws(WireError) {
            let grant: GrantRequest = try envelope.body.protobufMessage()
            guard let slot = self.machine.granted(grant.bytes, to: grant.requestID) else { return }
            self.sessions?[slot]?.grant(grant.bytes)
        } catch {
            self.violation("\(error)")
        }
    }

    private func withdraw(_ requestID: UInt64, reason: EngineError) {
        switch self.machine.withdraw(requestID) {
        case .fail(let job): self.write(job.withdrawn(reason).response, to: job)
        case .interrupt(let slot): self.sessions?[slot]?.interrupt(reason: reason)
        case .ignore: break
        }
    }

    // MARK: Running

    private func run(_ job: Machine.Job, in slot: Machine.Slot) {
        guard let kind = job.envelope.kind else { return self.finish(slot, with: EngineError.unknownRequest.response) }
        if case .session(let id) = slot {
            self.silence.note(
                session: id, sendsHeartbeats: job.envelope.header.sendsHeartbeats && kind != .closeSession)
            self.scheduleSilenceCheck()
        }
        self.logger.trace("Request", metadata: ["dqlite.request": "\(kind)"])
        if kind == .closeSession { return self.closeSession(in: slot) }
        guard job.envelope.statement != nil else {
            return self.respondLocally(to: job) { handler, response in handler.finish(slot, with: response) }
        }
        guard let context = self.context else { return }
        do throws(EngineError) {
            let sink = try self.sessions?.sink(for: job.envelope, in: slot) { self.makeSink($0, $1, context.channel) }
            guard let sink else { return }
            let applied = job.envelope.header.exactlyOnceSession == 0 ? 0 : self.node.cluster.appliedIndex.rawValue
            let newest = job.envelope.header.wantsCommitIndex ? self.node.cluster.newestIndex : nil
            let framing = ResponseFraming.protobuf(requestID: job.id, appliedIndex: applied, newest: newest)
            sink.begin(framing, window: job.window, omitsResult: job.envelope.awaitsChange)
            let (body, settings) = (job.envelope.body, job.context(at: context.eventLoop.now))
            let isDone = try sink.session.run(kind, body: body, context: settings, sink: sink) {
                $0.run(
                    kind, body, framing, window: job.window, isCurrent: settings.isCurrent,
                    onSnapshot: settings.holdsSnapshot, response: &self.response)
            }
            guard isDone else { return }
            context.write(NIOAny(self.response), promise: nil)
            self.finished(job, in: slot, isFailure: false)
        } catch {
            let isSpent = self.sessions?.isSpent(after: slot) == true
            guard let response = self.caller?.response(for: error, job.context(at: context.eventLoop.now)) else {
                return
            }
            self.send(response, to: job) { handler, response in handler.finish(slot, with: response) }
            if isSpent { self.close() }
        }
    }

    private func runDetached(_ job: Machine.Job) {
        let id = job.id
        self.respondLocally(to: job) { handler, response in
            handler.machine.finishedDetached(id)
            handler.write(response, to: job)
            handler.closeIfDrained()
        }
    }

    private func makeSink(_ session: ClientSession, _ slot: Machine.Slot, _ channel: any Channel) -> ResultSink {
        let connection = NIOLoopBound(self, eventLoop: channel.eventLoop)
        return ResultSink(
            session: session, budget: self.budget, maximumSize: self.node.limits.frameSize, channel: channel,
            amend: { [node] in node.namingLeader(in: $0) }, send: { connection.value.send($0, in: slot) })
    }

    /// Responds, now or later, to a request that runs no statement.
    private func respondLocally(
        to job: Machine.Job, respond: @escaping (ProtobufConnectionHandler, Response.Body) -> Void
    ) {
        guard let context = self.context, let caller = self.caller else { return }
        let response: LocalResponse
        do throws(EngineError) {
            let request = try job.envelope.decodedBody()
            if case .open(let open) = request,
                var opened = try self.sessions?.open(
                    open.name, job.envelope, make: { self.makeSink($0, $1, context.channel) })
            {
                opened.heartbeatIntervalMilliseconds = UInt64(SilenceWatch.heartbeatInterval.nanoseconds / 1_000_000)
                response = .now(.database(opened))
            } else {
                response = caller.response(to: request)
            }
        } catch {
            response = caller.response(for: error, job.context(at: context.eventLoop.now))
        }
        self.send(response, to: job, respond: respond)
    }

    private func send(
        _ response: LocalResponse, to job: Machine.Job,
        respond: @escaping (ProtobufConnectionHandler, Response.Body) -> Void
    ) {
        guard let context = self.context else { return }
        let later = NIOLoopBound((self, respond), eventLoop: context.eventLoop)
        switch response {
        case .now(let response): respond(self, response)
        case .later(let begin):
            begin { response in
                later.eventLoop.execute {
                    let (handler, respond) = later.value
                    respond(handler, response)
                    handler.flushIfNeeded()
                }
            }
        case .dump(let name):
            self.node.dump(database: name, for: job.context(at: context.eventLoop.now)) {
                [id = job.id] result, permit in
                later.eventLoop.execute {
                    let (handler, respond) = later.value
                    handler.send(result, permit, to: id) { respond(handler, $0) }
                }
            }
        }
    }

    /// Sends a copy of a database in several envelopes. `respond` sends the last one.
    private func send(
        _ dump: Result<any DumpSource, EngineError>, _ permit: DumpPermits.Permit?, to requestID: UInt64,
        respond: @escaping (Response.Body) -> Void
    ) {
        guard let context = self.context else { return }
        switch dump {
        case .failure(let error):
            respond(error.response)
            self.flushIfNeeded()
        case .success(let dump):
            let sender = DumpSender(dump, permit: permit, timeout: self.node.timeouts.dump, context: context) {
                part, _ in
                let files = FilesResponse(files: [File(name: dump.name, content: part)])
                var buffer = ByteBuffer()
                buffer.writeEnvelope(Response(requestID: requestID, more: true, body: .files(files)))
                return buffer
            } finish: { part, _ in
                respond(.files(FilesResponse(files: dump.files(part))))
            }
            sender.sendNext()
        }
    }

    private func closeSession(in slot: Machine.Slot) {
        guard let session = self.sessions?.remove(slot), let eventLoop = self.context?.eventLoop else {
            return self.finish(slot, with: .empty(EmptyResponse()))
        }
        let handler = NIOLoopBound(self, eventLoop: eventLoop)
        session.close {
            eventLoop.execute { handler.value.finish(slot, with: .empty(EmptyResponse())) }
        }
    }

    // MARK: Responding

    /// Ends the running request of a slot with a response from the node itself.
    private func finish(_ slot: Machine.Slot, with response: Response.Body) {
        guard self.context != nil, let job = self.machine.job(in: slot) else { return }
        self.write(response, to: job)
        self.startNext(in: slot)
        self.flushIfNeeded()
    }

    /// Sends the engine's output for a request.
    private func send(_ output: ResultSink.Output, in slot: Machine.Slot) {
        guard let context = self.context, let job = self.machine.job(in: slot), job.id == output.requestID else {
            return self.budget.remove(output.counted)
        }
        context.write(output.bytes, counted: output.counted, in: self.budget)
        switch output.kind {
        case .part, .blocked:
            if let (next, slot) = self.machine.streams(in: slot) { self.run(next, in: slot) }
            context.flush()
        case .end, .failure:
            self.finished(job, in: slot, isFailure: output.kind == .failure)
            self.scheduleFlush()
        }
    }

    /// Ends the running request of a slot after its last response was written but not flushed.
    private func finished(_ job: Machine.Job, in slot: Machine.Slot, isFailure: Bool) {
        self.node.metrics.requestFinished(job.envelope.kind, since: job.start, failed: isFailure)
        self.needsFlush = true
        self.startNext(in: slot)
    }

    /// Ends the running request of a slot, and starts the next request that waits for the slot.
    ///
    /// If the next request needs no engine, it can end immediately, which calls this method again. The loop in the
    /// outer call then starts the request after it, so that the stack does not grow.
    private func startNext(in slot: Machine.Slot) {
        self.freeSlots.append(slot)
        guard !self.isStarting else { return }
        self.isStarting = true
        while let slot = self.freeSlots.popLast() {
            let keepsSession = self.sessions?[slot] != nil
            if !keepsSession, case .session(let id) = slot { self.silence.note(session: id, sendsHeartbeats: false) }
            if let next = self.machine.finished(slot, keepsSession: keepsSession) { self.run(next, in: slot) }
        }
        self.isStarting = false
        if self.context != nil { _ = self.updateMemory() }
        self.closeIfDrained()
    }

    private func write(_ response: Response.Body, to job: Machine.Job) {
        let isFailure = if case .failure = response { true } else { false }
        self.node.metrics.requestFinished(job.envelope.kind, since: job.start, failed: isFailure)
        self.write(response, requestID: job.id)
    }

    private func write(_ response: Response.Body, requestID: UInt64) {
        var envelope = Response(requestID: requestID, body: self.node.namingLeader(in: response))
        switch response {
        case .server, .database: envelope.appliedIndex = self.node.cluster.appliedIndex.rawValue
        default: break
        }
        self.write(envelope)
    }

    private func write(_ envelope: Response) {
        guard let context = self.context else { return }
        var buffer = context.channel.allocator.buffer(capacity: 64)
        buffer.writeEnvelope(envelope)
        context.write(self.wrapOutboundOut(buffer), promise: nil)
        self.needsFlush = true
    }

    /// Flushes after the tasks that are already scheduled on the event loop, so that their responses share one system
    /// call.
    private func scheduleFlush() {
        guard self.needsFlush, !self.isFlushScheduled, let eventLoop = self.context?.eventLoop else { return }
        self.isFlushScheduled = true
        let bound = NIOLoopBound(self, eventLoop: eventLoop)
        eventLoop.execute {
            bound.value.isFlushScheduled = false
            bound.value.flushIfNeeded()
        }
    }

    private func flushIfNeeded() {
        guard self.needsFlush else { return }
        self.needsFlush = false
        self.context?.flush()
    }

    private func violation(_ reason: String) {
        self.logger.debug("Connection closed: protocol violation", metadata: ["reason": "\(reason)"])
        self.write(EngineError.malformed(reason).response, requestID: 0)
        self.close()
    }

    private func closeIfDrained() {
        if self.machine.isDrained { self.close() }
    }

    private func close() {
        guard let context = self.context else { return }
        self.abandon()
        context.closeAfterWrites()
    }

    // MARK: Heartbeats

    private func scheduleSilenceCheck() {
        guard !self.silence.sessions.isEmpty, !self.silence.isScheduled, let eventLoop = self.context?.eventLoop else {
            return
        }
        self.silence.isScheduled = true
        let bound = NIOLoopBound(self, eventLoop: eventLoop)
        eventLoop.scheduleTask(in: SilenceWatch.checkInterval) { bound.value.checkSilence() }
    }

    private func checkSilence() {
        self.silence.isScheduled = false
        if let channel = self.context?.channel, !channel.isWritable { self.silence.note(unread: channel.unreadBytes) }
        guard self.silence.check(), let context = self.context,
            self.silence.sessions.contains(where: { self.sessions?[.session($0)]?.session.wantsWriteLock == true })
        else { return self.scheduleSilenceCheck() }
        if context.channel.isWritable, context.channel.unreadBytes > 0 {
            self.silence.noteSignOfLife()
            return self.scheduleSilenceCheck()
        }
        let databases = Set(self.silence.sessions.compactMap { self.sessions?[.session($0)]?.session.database })
        var metadata = self.identity.metadata(as: "client")
        metadata["dqlite.database"] = "\(databases.sorted().joined(separator: ","))"
        self.logger.warning("Rolled back the transactions of a client that has stopped responding", metadata: metadata)
        self.abandon()
        context.close(promise: nil)
    }

    // MARK: Deadlines

    /// Ensures that the timer fires no later than at the deadline of a request. All requests share the timer.
    private func armTimer(for job: Machine.Job?) {
        guard let deadline = job?.deadline else { return }
        if let timer = self.timer, timer.deadline <= deadline { return }
        self.arm(deadline)
    }

    private func arm(_ deadline: NIODeadline) {
        guard let eventLoop = self.context?.eventLoop else { return }
        self.timer?.task.cancel()
        let bound = NIOLoopBound(self, eventLoop: eventLoop)
        self.timer = (deadline, eventLoop.scheduleTask(deadline: deadline) { bound.value.timerFired(deadline) })
    }

    private func timerFired(_ now: NIODeadline) {
        self.timer = nil
        for id in self.machine.expired(at: now) {
            self.withdraw(id, reason: .interrupted("the request exceeded the timeout set by the client"))
        }
        self.flushIfNeeded()
        if let next = self.machine.nextDeadline(after: now) { self.arm(next) }
    }
}

import DqliteProtocol
import Logging
import NIOCore
import Synchronization

/// Performs the actions of the connection's state machine. The channel's automatic reading is off, so the handler reads
/// only when the state machine asks for more bytes.
final class ConnectionHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private var machine: any ConnectionStateMachine
    private let logger: Logger
    private var replies: [UInt64: Reply] = [:]
    private var actions: [ConnectionAction] = []
    /// Received bytes that the state machine has not consumed.
    private(set) var inbound = ByteBuffer()
    private var context: ChannelHandlerContext?
    private var hasBegun = false
    private var isReading = false
    private var isInRead = false
    private var needsFlush = false
    private var isFlushScheduled = false
    private var timer: Scheduled<Void>?
    private var timerDeadline: NIODeadline?
    let arrivals = Arrivals()
    /// Learns the commit index of each response before the waiting task gets the response.
    var floor: ReadFloor?

    init(machine: some ConnectionStateMachine, logger: Logger) {
        self.machine = machine
        self.logger = logger
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        if context.channel.isActive { self.begin(context) }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.closed(DqliteError(.connectionClosed, reason: "the connection is closed"))
        self.context = nil
    }

    func channelActive(context: ChannelHandlerContext) {
        self.begin(context)
        context.fireChannelActive()
    }

    private func begin(_ context: ChannelHandlerContext) {
        // A new channel is active before it reports that.
        if self.hasBegun { return }
        self.hasBegun = true
        var preface = context.channel.allocator.buffer(capacity: 8)
        preface.writeInteger(self.machine.preface, endianness: .little)
        context.write(self.wrapOutboundOut(preface), promise: nil)
        // Do not flush the preface. The first request does, so that both are sent in one packet.
        self.readIfWanted()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = self.unwrapInboundIn(data)
        self.isInRead = true
        if self.inbound.readableBytes == 0 {
            self.inbound = bytes
        } else {
            if self.inbound.readerIndex > 0 {
                // Copy only the incomplete frame. A buffer that never becomes empty would otherwise keep all received
                // bytes.
                var rest = context.channel.allocator.buffer(
                    capacity: self.inbound.readableBytes + bytes.readableBytes)
                rest.writeImmutableBuffer(self.inbound)
                self.inbound = rest
            }
            self.inbound.writeBuffer(&bytes)
        }
        let now: NIODeadline = self.now
        self.machine.received(&self.inbound, now: now, actions: &self.actions)
        self.arrivals.time.store(now.uptimeNanoseconds, ordering: .relaxed)
        self.arrivals.appliedIndex.store(self.machine.appliedIndex, ordering: .relaxed)
        self.floor?.raise(to: self.machine.commitIndex)
        self.perform()
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        self.isInRead = false
        self.isReading = false
        // Free the memory of frames that were already read.
        if self.inbound.readableBytes == 0 { self.inbound = ByteBuffer() }
        self.flushIfNeeded()
        self.readIfWanted()
        context.fireChannelReadComplete()
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.closed(DqliteError(.connectionClosed, reason: "the node closed the connection"))
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        self.closed(
            DqliteError(.connectionClosed, reason: "the connection failed", underlyingError: error))
    }

    /// The event loop's time, which tests can control.
    private var now: NIODeadline { self.context?.eventLoop.now ?? .now() }

    // MARK: Requests

    func submit(_ request: OutgoingRequest, reply: Reply) {
        // If the task was canceled before this ran, the task has already reported that nothing was sent.
        if reply.isOver { return }
        self.replies[request.id] = reply
        if request.closedSession != 0 {
            self.machine.abandon(session: request.closedSession, now: self.now, actions: &self.actions)
        }
        self.machine.submit(request, actions: &self.actions)
        self.perform()
    }

    func cancel(_ id: UInt64) {
        guard self.replies.removeValue(forKey: id) != nil else { return }
        self.machine.cancel(id, now: self.now, actions: &self.actions)
        self.perform()
    }

    func consumed(_ id: UInt64, bytes: Int) {
        self.machine.consumed(id, bytes: bytes, actions: &self.actions)
        self.perform()
    }

    func sendHeartbeat() {
        self.machine.heartbeat(actions: &self.actions)
        self.perform()
    }

    func closed(_ error: DqliteError) {
        self.machine.closed(error, actions: &self.actions)
        self.perform()
    }

    // MARK: Actions

    private func perform() {
        // Closing a channel can call this function recursively, so the inner call needs its own list.
        while !self.actions.isEmpty {
            var actions: [ConnectionAction] = []
            swap(&actions, &self.actions)
            for action in actions { self.perform(action) }
            if self.actions.isEmpty {
                actions.removeAll(keepingCapacity: true)
                self.actions = actions
            }
        }
        if !self.isInRead {
            self.flushSoon()
            self.readIfWanted()
        }
        self.armTimer()
    }

    private func perform(_ action: ConnectionAction) {
        switch action {
        case .send(let id, let bytes):
            // A canceled task resumes before the event loop learns of the cancellation, so check that the task still
            // waits.
            guard let reply = self.replies[id], reply.markSent() else {
                self.replies[id] = nil
                self.machine.notSent(id, actions: &self.actions)
                return
            }
            self.write(bytes)
        case .control(let bytes):
            self.write(bytes)
        case .response(let id, let response): self.replies.removeValue(forKey: id)?.succeed(response)
        case .late(let response, let receive): receive(response)
        case .part(let id, let part, let isLast):
            self.replies[id]?.append(part, isLast: isLast)
            if isLast { self.replies[id] = nil }
        case .fail(let id, let error):
            self.replies.removeValue(forKey: id)?.fail(error)
        case .close:
            self.timer?.cancel()
            self.timer = nil
            self.needsFlush = false
            self.logger.debug("Closing the connection to the node")
            self.context?.close(promise: nil)
        }
    }

    private func write(_ bytes: ByteBuffer) {
        self.context?.write(self.wrapOutboundOut(bytes), promise: nil)
        self.needsFlush = true
    }

    /// Flushes after the event loop has run everything that is already queued, so that concurrent requests share a
    /// packet.
    private func flushSoon() {
        guard self.needsFlush, !self.isFlushScheduled, let context = self.context else { return }
        // Do not delay a single request, because no other request can share its packet.
        guard self.replies.count > 1 else { return self.flushIfNeeded() }
        self.isFlushScheduled = true
        let handler = NIOLoopBound(self, eventLoop: context.eventLoop)
        context.eventLoop.execute {
            handler.value.isFlushScheduled = false
            handler.value.flushIfNeeded()
        }
    }

    private func flushIfNeeded() {
        guard self.needsFlush else { return }
        self.needsFlush = false
        self.context?.flush()
    }

    private func readIfWanted() {
        guard !self.isReading, self.machine.wantsToRead, let context = self.context, context.channel.isActive else {
            return
        }
        self.isReading = true
        context.read()
    }

    private func armTimer() {
        guard let deadline = self.machine.nextDeadline, let context = self.context else { return }
        if self.timer != nil, let armed = self.timerDeadline, armed <= deadline { return }
        self.timer?.cancel()
        self.timerDeadline = deadline
        let handler = NIOLoopBound(self, eventLoop: context.eventLoop)
        self.timer = context.eventLoop.scheduleTask(deadline: deadline) { handler.value.timerFired() }
    }

    private func timerFired() {
        self.timer = nil
        self.timerDeadline = nil
        self.machine.deadlinePassed(now: self.now, actions: &self.actions)
        self.perform()
    }
}

import DqliteFraming
import DqliteProtocol
import DqliteWire
import NIOCore

/// A connection with the dqlite encoding, which sends one request at a time and queues the others.
///
/// The node sends all parts of a result without waiting for the client. The client can slow down the node only by not
/// reading, and can end the result early only with Interrupt. C dqlite nodes read the Interrupt only after they have
/// sent the whole result. So the client reads and discards the result of a canceled request until the node responds to
/// the Interrupt with Empty.
struct DqliteEncodingStateMachine: ConnectionStateMachine {
    private struct Current {
        var request: OutgoingRequest
        /// Whether the request was canceled, so that the program no longer waits for its response.
        var isCancelled = false
        /// The deadline for the end of the response to a canceled request.
        var drainDeadline: NIODeadline?
        /// The number of received bytes of the result that the program has not read.
        var unread = 0
        var hasResponse = false
    }

    private let limits: ConnectionLimits
    private let interrupt: ByteBuffer
    private var decoder: DqliteFrameDecoder
    private var current: Current?
    private var waiting = CircularBuffer<OutgoingRequest>()
    private var closeReason: DqliteError?
    private(set) var nextDeadline: NIODeadline?

    /// - Parameter interrupt: The frame of an Interrupt request.
    init(limits: ConnectionLimits, interrupt: ByteBuffer) {
        self.limits = limits
        self.interrupt = interrupt
        self.decoder = DqliteFrameDecoder(maximumBodySize: limits.maximumFrameSize)
    }

    var preface: UInt64 { Preface.dqlite }

    var wantsToRead: Bool {
        guard self.closeReason == nil else { return false }
        guard let current = self.current, !current.isCancelled else { return true }
        return current.unread < self.limits.resultWindow
    }

    mutating func submit(_ request: OutgoingRequest, actions: inout [ConnectionAction]) {
        if let closeReason = self.closeReason {
            actions.append(.fail(request.id, closeReason))
        } else if self.current == nil {
            self.send(request, actions: &actions)
        } else if self.waiting.count + 1 >= self.limits.maximumQueuedRequests, !request.isCleanup {
            actions.append(.fail(request.id, .tooManyRequests(self.limits.maximumQueuedRequests)))
        } else {
            self.noteDeadline(request.deadline)
            self.waiting.append(request)
        }
    }

    mutating func notSent(_ id: UInt64, actions: inout [ConnectionAction]) {
        guard self.current?.request.id == id else { return }
        self.next(actions: &actions)
    }

    mutating func cancel(_ id: UInt64, now: NIODeadline, actions: inout [ConnectionAction]) {
        if let index = self.waiting.firstIndex(where: { $0.id == id }) {
            self.waiting.remove(at: index)
        } else if let current = self.current, current.request.id == id, !current.isCancelled {
            self.current!.isCancelled = true
            self.current!.unread = 0
            self.current!.drainDeadline = now + self.limits.interruptTimeout
            self.noteDeadline(self.current!.drainDeadline)
            if current.request.canBeInterrupted { actions.append(.control(self.interrupt)) }
        }
    }

    mutating func consumed(_ id: UInt64, bytes: Int, actions: inout [ConnectionAction]) {
        guard self.current?.request.id == id, !self.current!.isCancelled else { return }
        self.current!.unread -= bytes
    }

    mutating func received(_ buffer: inout ByteBuffer, now: NIODeadline, actions: inout [ConnectionAction]) {
        while self.closeReason == nil {
            do {
                guard let frame = try self.decoder.decode(buffer: &buffer) else { return }
                self.received(frame, actions: &actions)
            } catch {
                self.closed(.protocolViolation("\(error)", underlying: error), actions: &actions)
            }
        }
    }

    private mutating func received(_ frame: DqliteFrame, actions: inout [ConnectionAction]) {
        guard let current = self.current else {
            self.closed(.protocolViolation("received a response without a request"), actions: &actions)
            return
        }
        let kind = ResponseKind(code: frame.header.code)
        if current.isCancelled {
            if let onLate = current.request.onLate, kind == current.request.responseKind {
                actions.append(
                    .late(
                        ReceivedResponse(encoding: .dqlite, revision: frame.header.revision, body: frame.body), onLate))
            }
            // A request that can be interrupted never has an Empty response, so Empty is the response to the Interrupt.
            if !current.request.canBeInterrupted || kind == .empty { self.next(actions: &actions) }
            return
        }
        let id = current.request.id
        if kind == .failure {
            self.failed(frame, actions: &actions)
        } else if kind != current.request.responseKind {
            self.closed(
                .protocolViolation(
                    "received response \(frame.header.code) instead of \(current.request.responseKind)"),
                actions: &actions)
        } else if !current.request.isResult {
            actions.append(
                .response(
                    id, ReceivedResponse(encoding: .dqlite, revision: frame.header.revision, body: frame.body)))
            self.next(actions: &actions)
        } else {
            let wireSize = FrameHeader.size + frame.body.readableBytes
            let part = ResultPart(body: frame.body, wireSize: wireSize)
            // The last word of the body says whether more rows follow. All its bytes are equal, so read only one.
            switch frame.body.getInteger(at: frame.body.writerIndex - 1, as: UInt8.self) {
            case 0xff:
                actions.append(.part(id, part, isLast: true))
                self.next(actions: &actions)
            case 0xee:
                self.current!.hasResponse = true
                self.current!.unread += wireSize
                actions.append(.part(id, part, isLast: false))
            default:
                self.closed(.protocolViolation("a part of a result has no end marker"), actions: &actions)
            }
        }
    }

    private mutating func failed(_ frame: DqliteFrame, actions: inout [ConnectionAction]) {
        guard let request = self.current?.request else { return }
        do {
            let failure = try frame.body.withReadableMemory { bytes throws(WireError) in
                if request.isResult { return try FailureResponse(afterPartialRows: bytes) }
                var reader = WordReader(bytes, message: "FailureResponse")
                return try FailureResponse(dqlite: &reader, revision: 0)
            }
            actions.append(.fail(request.id, DqliteError(failure, of: request)))
            self.next(actions: &actions)
        } catch {
            self.closed(.protocolViolation("\(error)", underlying: error), actions: &actions)
        }
    }

    mutating func deadlinePassed(now: NIODeadline, actions: inout [ConnectionAction]) {
        self.nextDeadline = nil
        if let drainDeadline = self.current?.drainDeadline, drainDeadline <= now {
            self.closed(
                DqliteError(.connectionClosed, reason: "the node did not respond to an interrupt"), actions: &actions)
            return
        }
        let behindResult = self.current.map { $0.request.isResult && $0.hasResponse && $0.unread > 0 } ?? false
        if self.waiting.contains(where: { $0.deadline.map { $0 <= now } ?? false }) {
            let all = self.waiting
            self.waiting.removeAll(keepingCapacity: true)
            for request in all {
                if let deadline = request.deadline, deadline <= now {
                    actions.append(
                        .fail(
                            request.id,
                            .deadlineExceeded(
                                wasSent: false, mayWrite: request.mayWrite, behindResult: behindResult)))
                } else {
                    self.waiting.append(request)
                }
            }
        }
        for request in self.waiting { self.noteDeadline(request.deadline) }
        if let current = self.current {
            if !current.isCancelled, !current.hasResponse, let deadline = current.request.deadline {
                if deadline <= now {
                    actions.append(
                        .fail(
                            current.request.id,
                            .deadlineExceeded(wasSent: true, mayWrite: current.request.mayWrite)))
                    self.cancel(current.request.id, now: now, actions: &actions)
                } else {
                    self.noteDeadline(deadline)
                }
            }
            self.noteDeadline(self.current?.drainDeadline)
        }
    }

    mutating func closed(_ error: DqliteError, actions: inout [ConnectionAction]) {
        guard self.closeReason == nil else { return }
        self.closeReason = error.with(outcome: .notCommitted)
        if let current = self.current, !current.isCancelled {
            actions.append(
                .fail(
                    current.request.id, error.with(outcome: current.request.mayWrite ? .unknown : .notCommitted)))
        }
        for request in self.waiting { actions.append(.fail(request.id, error.with(outcome: .notCommitted))) }
        self.current = nil
        self.waiting.removeAll()
        self.nextDeadline = nil
        actions.append(.close)
    }

    private mutating func next(actions: inout [ConnectionAction]) {
        self.current = nil
        if let request = self.waiting.popFirst() { self.send(request, actions: &actions) }
    }

    private mutating func send(_ request: OutgoingRequest, actions: inout [ConnectionAction]) {
        self.noteDeadline(request.deadline)
        actions.append(.send(request.id, request.bytes))
        var request = request
        request.bytes = ByteBuffer()
        self.current = Current(request: request)
    }

    private mutating func noteDeadline(_ deadline: NIODeadline?) {
        guard let deadline else { return }
        self.nextDeadline = self.nextDeadline.map { min($0, deadline) } ?? deadline
    }
}

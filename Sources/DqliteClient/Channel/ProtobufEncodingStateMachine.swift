import DqliteFraming
import DqliteProtocol
import DqliteWire
import NIOCore

/// A connection with the protobuf encoding. Many requests can be in flight at the same time. Their IDs identify them.
/// The node runs the requests of a session in order.
///
/// Each result has a window: the node sends only as many bytes as the client has granted. The client grants the full
/// window first, and then as many bytes as the program has read. So the client never buffers more than the window for a
/// result, unless a single row is larger.
struct ProtobufEncodingStateMachine: ConnectionStateMachine {
    private struct Pending {
        var request: OutgoingRequest
        var deadline: NIODeadline?
        /// The deadline for the node to report whether the write was committed. It is set when the request's own
        /// deadline has passed.
        var outcomeDeadline: NIODeadline?
        /// Whether a part of the result has arrived.
        var hasPart = false
        /// Whether the request was canceled, so that the program no longer waits for its response.
        var isCancelled = false
        var drainDeadline: NIODeadline?
        /// The number of bytes that the node may still send.
        var granted: Int
        /// The number of received bytes that the program has not read.
        var unread = 0
        /// The number of bytes that the program has read and the client has not granted again.
        var returned = 0
        /// The number of bytes granted beyond the window, for a row that is larger than the window. The client does not
        /// grant them again.
        var excess = 0
        /// The number of bytes that the node needs for the next part, or `nil` if the node does not wait for a grant.
        var blockedOn: Int?

        var responseKind: ResponseKind { self.request.responseKind }
        var mayWrite: Bool { self.request.mayWrite }
        /// Whether the program must read this result before the node continues with the session.
        var isUnreadResult: Bool { self.hasPart && !self.isCancelled }
    }

    private let limits: ConnectionLimits
    private var decoder: EnvelopeDecoder
    private var pending: [UInt64: Pending] = [:]
    /// Requests, in order, that are not sent until the program has read an earlier result of their session. The node
    /// would not run them earlier either, and an unsent request has certainly not changed anything.
    private var held: [OutgoingRequest] = []
    private var closeReason: DqliteError?
    private var hasReceivedFiles = false
    /// When a large request or response was last on its way. A cancellation and its response wait behind those.
    private var lastTransfer: NIODeadline = .distantPast
    // This ID is always odd, because the program's requests have even IDs.
    private var nextControlID: UInt64 = 1
    private(set) var nextDeadline: NIODeadline?
    private(set) var appliedIndex: UInt64 = 0
    private(set) var commitIndex: UInt64 = 0

    init(limits: ConnectionLimits) {
        self.limits = limits
        self.decoder = EnvelopeDecoder(maximumSize: limits.maximumFrameSize)
    }

    var preface: UInt64 { Preface.protobuf }

    /// The windows limit the rows that can arrive. Dumps have no window, so only TCP can slow them down.
    var wantsToRead: Bool {
        guard self.closeReason == nil, self.hasReceivedFiles else { return self.closeReason == nil }
        return !self.pending.values.contains {
            $0.responseKind == .files && !$0.isCancelled && $0.unread >= self.limits.resultWindow
        }
    }

    mutating func submit(_ request: OutgoingRequest, actions: inout [ConnectionAction]) {
        if let closeReason = self.closeReason {
            actions.append(.fail(request.id, closeReason))
        } else if self.pending.count + self.held.count >= self.limits.maximumQueuedRequests, !request.isCleanup {
            actions.append(.fail(request.id, .tooManyRequests(self.limits.maximumQueuedRequests)))
        } else {
            self.noteDeadline(request.deadline)
            guard self.isHeld(request) else {
                self.send(request, actions: &actions)
                return
            }
            self.held.append(request)
            self.failDeadlocks(actions: &actions)
        }
    }

    private mutating func send(_ request: OutgoingRequest, actions: inout [ConnectionAction]) {
        actions.append(.send(request.id, request.bytes))
        var request = request
        request.bytes = ByteBuffer()
        self.pending[request.id] = Pending(
            request: request, deadline: request.deadline, granted: self.limits.resultWindow)
    }

    private func isHeld(_ request: OutgoingRequest) -> Bool {
        guard request.sessionID != 0 else { return false }
        return self.held.contains { $0.sessionID == request.sessionID }
            || self.pending.values.contains { $0.isUnreadResult && $0.request.sessionID == request.sessionID }
    }

    /// Sends the held requests that no longer need to wait for a result.
    private mutating func release(actions: inout [ConnectionAction]) {
        guard !self.held.isEmpty else { return }
        let all = self.held
        self.held.removeAll(keepingCapacity: true)
        for request in all {
            if self.isHeld(request) { self.held.append(request) } else { self.send(request, actions: &actions) }
        }
    }

    /// Fails requests that would wait forever, because they wait for a result that only the same task can read.
    private mutating func failDeadlocks(actions: inout [ConnectionAction]) {
        self.held.removeAll { request in
            let isDeadlock = self.pending.values.contains { result in
                result.blockedOn != nil && result.isUnreadResult && request.waitsForItself(behind: result.request)
            }
            if isDeadlock { actions.append(.fail(request.id, .resultNotRead)) }
            return isDeadlock
        }
    }

    mutating func abandon(session: UInt64, now: NIODeadline, actions: inout [ConnectionAction]) {
        let results = self.pending.values.filter(\.isUnreadResult).map(\.request)
        for request in self.held + results where request.sessionID == session {
            let isSent = self.pending[request.id] != nil
            actions.append(.fail(request.id, .sessionIsClosed.with(outcome: isSent ? .unknown : .notCommitted)))
            self.cancel(request.id, now: now, actions: &actions)
        }
    }

    mutating func notSent(_ id: UInt64, actions: inout [ConnectionAction]) { self.pending[id] = nil }

    mutating func cancel(_ id: UInt64, now: NIODeadline, actions: inout [ConnectionAction]) {
        if let index = self.held.firstIndex(where: { $0.id == id }) {
            self.held.remove(at: index)
            return
        }
        guard var request = self.pending[id], !request.isCancelled else { return }
        request.isCancelled = true
        request.blockedOn = nil
        let wasCancelSent = request.outcomeDeadline != nil
        request.outcomeDeadline = nil
        self.pending[id] = request
        if !wasCancelSent { self.sendCancel(id, now: now, actions: &actions) }
        self.release(actions: &actions)
    }

    /// Asks the node to stop a request. The client closes the connection if the node does not respond in time.
    private mutating func sendCancel(_ id: UInt64, now: NIODeadline, actions: inout [ConnectionAction]) {
        self.pending[id]!.deadline = nil
        self.pending[id]!.drainDeadline = now + self.limits.interruptTimeout
        self.noteDeadline(self.pending[id]!.drainDeadline)
        self.control(.cancel(CancelRequest(requestID: id)), actions: &actions)
    }

    mutating func consumed(_ id: UInt64, bytes: Int, actions: inout [ConnectionAction]) {
        // The request is no longer pending if its whole result has arrived.
        guard var request = self.pending[id], !request.isCancelled else { return }
        request.unread -= bytes
        guard request.responseKind == .rows else {
            self.pending[id] = request
            return
        }
        let excess = min(request.excess, bytes)
        request.excess -= excess
        request.returned += bytes - excess
        if request.blockedOn != nil {
            self.unblock(id, &request, actions: &actions)
        } else if request.returned >= self.limits.resultWindow / 2 {
            self.grant(id, request.returned, to: &request, actions: &actions)
        }
        self.pending[id] = request
    }

    /// Grants the bytes that the next part needs. Exceeds the window only if the program has read everything that has
    /// arrived.
    private mutating func unblock(_ id: UInt64, _ request: inout Pending, actions: inout [ConnectionAction]) {
        guard let needed = request.blockedOn else { return }
        let missing = needed - request.granted
        if missing <= request.returned {
            if missing > 0 { self.grant(id, request.returned, to: &request, actions: &actions) }
            request.blockedOn = nil
        } else if request.unread == 0 {
            request.excess += missing - request.returned
            self.grant(id, missing, to: &request, actions: &actions)
            request.blockedOn = nil
        }
    }

    private mutating func grant(
        _ id: UInt64, _ bytes: Int, to request: inout Pending, actions: inout [ConnectionAction]
    ) {
        request.granted += bytes
        request.returned = 0
        self.control(.grant(GrantRequest(requestID: id, bytes: UInt64(bytes))), actions: &actions)
    }

    mutating func heartbeat(actions: inout [ConnectionAction]) {
        if self.closeReason == nil { self.control(.grant(GrantRequest()), actions: &actions) }
    }

    private mutating func control(_ body: Request.Body, actions: inout [ConnectionAction]) {
        var buffer = ByteBuffer()
        buffer.writeEnvelope(Request(requestID: self.nextControlID, body: body))
        self.nextControlID += 2
        actions.append(.control(buffer))
    }

    mutating func received(_ buffer: inout ByteBuffer, now: NIODeadline, actions: inout [ConnectionAction]) {
        while self.closeReason == nil {
            do {
                guard let bytes = try self.decoder.decode(buffer: &buffer) else {
                    if buffer.readableBytes > 0 { self.lastTransfer = now }
                    return
                }
                try self.received(ResponseEnvelope(bytes), now: now, actions: &actions)
            } catch {
                self.closed(.protocolViolation("\(error)", underlying: error), actions: &actions)
            }
        }
    }

    private mutating func received(
        _ envelope: ResponseEnvelope, now: NIODeadline, actions: inout [ConnectionAction]
    ) throws(WireError) {
        let id = envelope.requestID
        self.appliedIndex = max(self.appliedIndex, envelope.header.appliedIndex)
        self.commitIndex = max(self.commitIndex, envelope.header.commitIndex)
        guard var request = self.pending[id] else {
            self.closed(self.unexpected(envelope), actions: &actions)
            return
        }
        switch envelope.kind {
        case .blocked:
            let needed = try envelope.body.protobufMessage(BlockedResponse.self).bytesNeeded
            guard request.responseKind == .rows else {
                self.closed(.protocolViolation("received Blocked for a request without rows"), actions: &actions)
                return
            }
            // The node may have sent this before it received the latest grant.
            guard !request.isCancelled, needed > UInt64(request.granted) else { return }
            guard needed <= UInt64(self.limits.maximumRowSize) else {
                actions.append(
                    .fail(
                        id, .rowTooLarge(needed, limit: self.limits.maximumRowSize, mayWrite: request.mayWrite)))
                self.cancel(id, now: now, actions: &actions)
                return
            }
            request.blockedOn = Int(needed)
            self.unblock(id, &request, actions: &actions)
            self.pending[id] = request
            if request.blockedOn != nil { self.failDeadlocks(actions: &actions) }
        case .files where envelope.header.more && request.responseKind == .files:
            guard !request.isCancelled else { return }
            actions.append(.part(id, ResultPart(body: envelope.body, wireSize: envelope.wireSize), isLast: false))
            request.unread += envelope.wireSize
            self.hasReceivedFiles = true
            self.pending[id] = request
        case .some(let kind) where envelope.header.more && kind != .rows:
            // A newer version of the protocol may send additional responses. This client handles only the last one.
            break
        case nil:
            self.lastTransfer = now
            guard !envelope.header.more else { return }
            self.closed(.protocolViolation("received a response of an unknown kind"), actions: &actions)
        case .failure:
            let failure = try envelope.body.protobufMessage(FailureResponse.self)
            self.pending[id] = nil
            if !request.isCancelled {
                actions.append(.fail(id, DqliteError(failure, of: request.request, hasPart: request.hasPart, now: now)))
            }
            self.release(actions: &actions)
        case .rows:
            guard request.responseKind == .rows else {
                self.closed(self.unexpected(envelope, insteadOf: request.responseKind), actions: &actions)
                return
            }
            let more = try envelope.rowsHaveMore()
            if request.isCancelled {
                if !more { self.pending[id] = nil }
                return
            }
            request.granted -= envelope.wireSize
            guard request.granted >= 0 else {
                self.closed(.protocolViolation("a result exceeds its window"), actions: &actions)
                return
            }
            actions.append(
                .part(id, ResultPart(body: envelope.body, wireSize: envelope.wireSize), isLast: !more))
            request.unread += envelope.wireSize
            request.deadline = nil
            request.outcomeDeadline = nil
            request.hasPart = true
            self.pending[id] = more ? request : nil
            if !more { self.release(actions: &actions) }
        case .some(let kind):
            guard kind == request.responseKind else {
                self.closed(self.unexpected(envelope, insteadOf: request.responseKind), actions: &actions)
                return
            }
            self.pending[id] = nil
            let response = ReceivedResponse(encoding: .protobuf, revision: 0, body: envelope.body)
            if !request.isCancelled {
                actions.append(.response(id, response))
            } else if let onLate = request.request.onLate {
                actions.append(.late(response, onLate))
            }
        }
    }

    private func unexpected(_ envelope: ResponseEnvelope, insteadOf kind: ResponseKind? = nil) -> DqliteError {
        if let kind, let received = envelope.kind {
            return .protocolViolation("received response \(received) instead of \(kind)")
        }
        var server: DqliteError.ServerInfo?
        if envelope.kind == .failure,
            let failure = try? envelope.body.protobufMessage(FailureResponse.self)
        {
            server = DqliteError.ServerInfo(failure.withMissingFields)
            // A failure with request ID 0 means that the node rejects the connection.
            if envelope.requestID == 0 {
                return DqliteError(
                    .protocolViolation, reason: "the node closed the connection: \(failure.message)", server: server)
            }
        }
        return DqliteError(
            .protocolViolation,
            reason: "received a response to request \(envelope.requestID), which is not waiting for one",
            server: server)
    }

    mutating func deadlinePassed(now: NIODeadline, actions: inout [ConnectionAction]) {
        self.nextDeadline = nil
        var expired: [UInt64] = []
        for id in self.pending.keys.sorted() {
            guard let outcomeDeadline = self.pending[id]?.outcomeDeadline, outcomeDeadline <= now else { continue }
            actions.append(.fail(id, .deadlineExceeded(wasSent: true, mayWrite: true)))
            self.cancel(id, now: now, actions: &actions)
        }
        self.held.removeAll { request in
            guard let deadline = request.deadline, deadline <= now else { return false }
            actions.append(
                .fail(request.id, .deadlineExceeded(wasSent: false, mayWrite: request.mayWrite, behindResult: true)))
            return true
        }
        for request in self.held { self.noteDeadline(request.deadline) }
        for (id, request) in self.pending {
            let drainDeadline = request.drainDeadline.map { max($0, self.lastTransfer + self.limits.interruptTimeout) }
            if let drainDeadline, drainDeadline <= now {
                self.closed(
                    DqliteError(
                        .connectionClosed,
                        reason: "the node did not respond to a canceled request within interruptTimeout"),
                    actions: &actions)
                return
            }
            if let deadline = request.deadline, deadline <= now {
                expired.append(id)
            } else {
                self.noteDeadline(request.deadline)
                self.noteDeadline(request.outcomeDeadline)
                self.noteDeadline(drainDeadline)
            }
        }
        for id in expired.sorted() {
            // Ask the node to stop, and wait briefly for its response, which says whether the write was committed.
            if self.pending[id]!.mayWrite {
                self.sendCancel(id, now: now, actions: &actions)
                let outcomeDeadline = now + min(self.limits.interruptTimeout, ConnectionLimits.outcomeTimeout)
                self.pending[id]!.outcomeDeadline = outcomeDeadline
                self.noteDeadline(outcomeDeadline)
            } else {
                actions.append(.fail(id, .deadlineExceeded(wasSent: true, mayWrite: false)))
                self.cancel(id, now: now, actions: &actions)
            }
        }
    }

    mutating func closed(_ error: DqliteError, actions: inout [ConnectionAction]) {
        guard self.closeReason == nil else { return }
        self.closeReason = error.with(outcome: .notCommitted)
        for (id, request) in self.pending.sorted(by: { $0.key < $1.key }) where !request.isCancelled {
            actions.append(.fail(id, error.with(outcome: request.mayWrite ? .unknown : .notCommitted)))
        }
        for request in self.held { actions.append(.fail(request.id, error.with(outcome: .notCommitted))) }
        self.pending = [:]
        self.held = []
        self.nextDeadline = nil
        actions.append(.close)
    }

    private mutating func noteDeadline(_ deadline: NIODeadline?) {
        guard let deadline else { return }
        self.nextDeadline = self.nextDeadline.map { min($0, deadline) } ?? deadline
    }
}

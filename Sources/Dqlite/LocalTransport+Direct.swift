import DqliteClient
import DqliteEngine
import DqliteNode
import DqliteProtocol
import NIOCore
import Synchronization

/// A *direct statement* runs on the thread of its closure, and returns its response to that thread (rule 96).
///
/// One that has to wait, or whose rows need several parts, becomes an ordinary request while it runs.
extension LocalTransport {
    /// The first thing that the engine reports about a statement. It reports nothing more until that was handled.
    enum DirectEvent {
        case end(Response.Body, rejectedRow: Int?)
        case part(ByteBuffer, isLast: Bool)
    }

    func reserve(for request: OutgoingRequest) -> Bool {
        guard request.header?.kind == .execSQL || request.header?.kind == .querySQL,
            let session = self.sessions.withLock({ $0.slots[.session(request.sessionID)]?.session }), !session.isOver
        else { return false }
        return self.state.withLock { state in
            guard state.closeReason == nil, state.scheduler.reserve(request.sessionID, for: request.id) else {
                return false
            }
            state.calls[request.id] = Call(request: request, session: session)
            self.setTimer(at: request.deadline, &state)
            return true
        }
    }

    func runDirectly(_ request: OutgoingRequest) -> DirectResponse? {
        let (slot, start): (Slot, NIODeadline) = (.session(request.sessionID), self.eventLoop.now)
        do throws(EngineError) {
            guard let header = request.header, let kind = header.kind,
                let sink = self.sessions.withLock({ $0.slots[slot] })
            else { throw .interrupted("canceled") }
            var context = RequestContext(header, timeout: header.timeout)
            context.lendsThread = request.mayBlock
            try sink.session.run(kind, body: request.bytes, context: context, sink: sink)
        } catch {
            self.end(in: slot, with: error.response)
        }
        let ended = self.state.withLock { state -> (DirectResponse, next: Job?)? in
            let index = state.calls.index(forKey: request.id)!
            guard let response = self.response(of: state.calls.values[index]) else { return nil }
            state.calls.remove(at: index)
            return (response, state.scheduler.release(request.sessionID))
        }
        guard let (response, next) = ended else { return nil }
        self.caller.finished(request.header?.kind, since: start, failed: response.isFailure)
        self.run(next, in: slot)
        return response
    }

    /// Returns `nil` if the statement has to continue as a request.
    private func response(of call: borrowing Call) -> DirectResponse? {
        guard call.failure == nil else { return nil }
        switch call.event {
        case .part(let rows, isLast: true): return .rows(rows)
        case .end(.result(let result), _): return .result(result)
        case .end(.failure(let failure), rejectedRow: nil):
            return .failure(DqliteError(failure, of: call.request, hasPart: false, now: self.eventLoop.now))
        default: return nil
        }
    }

    /// Turns a direct statement into a request.
    func adopt(_ request: OutgoingRequest, _ header: RequestHeader, reply: Reply) {
        let slot: Slot = .session(request.sessionID)
        _ = reply.markSent()
        let (event, failure): (DirectEvent?, DqliteError?) = self.state.withLock { state in
            var call: Call = state.calls[request.id]!
            defer { state.calls[request.id] = call }
            call.request = request
            call.reply = reply
            _ = state.scheduler.received(RequestEnvelope(header: header, body: request.bytes), now: self.eventLoop.now)
            return (call.event.take(), call.failure)
        }
        if let failure { reply.fail(failure) }
        switch event {
        case nil: break
        case .end(let response, let rejectedRow): self.end(in: slot, with: response, rejectedRow: rejectedRow)
        case .part(let rows, let isLast):
            let session: ClientSession? = self.state.withLock { $0.calls[request.id]?.session }
            guard let session, self.add(rows, isLast: isLast, from: session, in: slot, of: request.id) else { return }
            if !isLast { session.resume() }
        }
    }
}

extension LocalTransport.State {
    /// Returns `true` if a direct statement runs in the slot, for which the event is then kept.
    mutating func keeps(_ event: @autoclosure () -> LocalTransport.DirectEvent, in slot: LocalTransport.Slot) -> Bool {
        guard case .session(let session) = slot, let id = self.scheduler.running(in: session),
            let index = self.calls.index(forKey: id), self.calls.values[index].reply == nil
        else { return false }
        self.calls.values[index].event = event()
        return true
    }
}

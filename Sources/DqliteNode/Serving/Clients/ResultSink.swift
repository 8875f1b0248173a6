import DqliteEngine
import DqliteFraming
import DqliteProtocol
import NIOCore
import Synchronization

/// Encodes the engine's responses to the requests of one session, and hands them to the event loop of the connection.
///
/// The engine calls the sink on its own threads, and the connection calls it on the event loop. Requests in the dqlite
/// encoding have an unlimited window.
final class ResultSink: SessionSink, PausedResult {
    /// Encoded bytes for the connection.
    struct Output: Sendable {
        enum Kind: Sendable {
            /// A part of a result. More parts follow.
            case part
            /// A Blocked response: the result waits until the client grants more bytes.
            case blocked
            /// The last response to the request.
            case end
            /// The last response to the request, which is a Failure.
            case failure
        }

        var kind: Kind
        var bytes: ByteBuffer
        var requestID: UInt64
        /// The number of bytes that count toward the connection's ``ResultBudget`` until they are written.
        var counted = 0
    }

    private struct State {
        var framing = ResponseFraming.dqlite(revision: 0)
        var window = ResultWindow(granted: 0)
        /// Whether to send an EmptyResponse instead of a ResultResponse.
        var omitsResult = false
        /// The part that is being written. It begins with headroom for its header.
        var part: ByteBuffer?
        /// Whether the result waits until the client has read more.
        var isWaiting = false
        /// The error to return instead of the engine's own if the request is interrupted.
        var reason: EngineError?
    }

    /// The minimum size, in bytes, at which the last part of a result counts toward the budget. Counting requires a
    /// promise for each write, which is too expensive for smaller parts.
    private static let smallestCounted = 16 << 10

    let session: ClientSession
    private let budget: ResultBudget
    private let allocator: ByteBufferAllocator
    private let maximumSize: Int
    private let eventLoop: any EventLoop
    private let amend: @Sendable (Response.Body) -> Response.Body
    private let send: @Sendable (Output) -> Void
    private let state = Mutex(State())

    /// - Parameters:
    ///   - maximumSize: The maximum size of a part, in bytes.
    ///   - amend: Called on any thread to add to a Failure what the engine does not know.
    ///   - send: Called on the event loop to send the responses.
    init(
        session: ClientSession, budget: ResultBudget, maximumSize: Int, channel: any Channel,
        amend: @escaping @Sendable (Response.Body) -> Response.Body = { $0 },
        send: @escaping @Sendable (Output) -> Void
    ) {
        self.session = session
        self.budget = budget
        self.allocator = channel.allocator
        self.maximumSize = maximumSize
        self.eventLoop = channel.eventLoop
        self.amend = amend
        self.send = send
    }

    // MARK: On the event loop

    /// Prepares for the next request.
    func begin(_ framing: ResponseFraming, window: UInt64 = .max, omitsResult: Bool = false) {
        self.state.withLock { state in
            state = State()
            state.framing = framing
            state.omitsResult = omitsResult
            state.window = ResultWindow(granted: window)
        }
    }

    /// Enlarges the window of the running request.
    func grant(_ bytes: UInt64) {
        let (release, requestID) = self.state.withLock { ($0.window.grant(bytes), $0.framing.requestID) }
        switch release {
        case .nothing: break
        case .resume: self.session.resume()
        case .send(let held):
            let (output, continues) = self.output(of: held.envelope, more: held.more, requestID: requestID)
            self.send(output)
            if continues { self.session.resume() }
        }
    }

    /// Interrupts the running request.
    ///
    /// - Parameter reason: The error to respond with, or `nil` for the engine's own error.
    func interrupt(reason: EngineError?) {
        let lastPartWaits = self.state.withLock { state in
            if state.reason == nil { state.reason = reason }
            guard let held = state.window.held, !held.more else { return false }
            state.window.end()
            return true
        }
        guard lastPartWaits else { return self.session.interrupt() }
        // The statement has already finished and made its changes. Only the last part of its result was not sent.
        self.failure(
            EngineError(
                code: FailureCode.interrupted, message: "interrupted before the client accepted the whole result",
                outcome: .unspecified))
    }

    // MARK: Whole responses

    func result(_ response: ResultResponse) {
        self.end(with: self.state.withLock { $0.omitsResult } ? .empty(EmptyResponse()) : .result(response))
    }

    func statement(_ response: StatementResponse) { self.end(with: .statement(response)) }
    func turn(_ response: TurnResponse) { self.end(with: .turn(response)) }
    func empty() { self.end(with: .empty(EmptyResponse())) }

    func failure(_ error: EngineError) {
        let error = self.state.withLock { state in
            state.part = nil
            state.isWaiting = false
            state.window.end()
            guard error.code == FailureCode.interrupted, let reason = state.reason else { return error }
            var error = error
            error.message = reason.message
            // Clients repeat an aborted request on the next leader, and ask it for the rows of an interrupted write.
            if reason.code != FailureCode.abort || error.outcome == .notCommitted { error.code = reason.code }
            return error
        }
        self.end(with: self.amend(error.response))
    }

    private func end(with response: Response.Body) {
        let framing = self.state.withLock { $0.framing }
        var bytes = self.allocator.buffer(capacity: 64)
        let isFailure = !framing.write(response, to: &bytes)
        self.enqueue(Output(kind: isFailure ? .failure : .end, bytes: bytes, requestID: framing.requestID))
        self.budget.remove(0)
    }

    private func enqueue(_ output: Output) { self.eventLoop.execute { self.send(output) } }

    // MARK: Results

    var partLimit: Int {
        self.state.withLock { $0.framing.largestBody(in: min($0.window.remaining, self.maximumSize)) }
    }

    func write(atLeast capacity: Int, _ body: (UnsafeMutableRawBufferPointer) -> Int) {
        self.state.withLock { state in
            if state.part == nil { state.part = self.newPart(state.framing, capacity: capacity) }
            _ = state.part!.writeWithUnsafeMutableBytes(minimumWritableBytes: capacity, body)
        }
    }

    private func newPart(_ framing: ResponseFraming, capacity: Int) -> ByteBuffer {
        let headroom = framing.headroom
        var part = self.allocator.buffer(capacity: max(headroom + capacity, 512))
        part.writeRepeatingByte(0, count: headroom)
        return part
    }

    func discardPart() { self.state.withLock { $0.part = nil } }

    func endPart(more: Bool) -> Bool {
        let (part, requestID, isSent) = self.state.withLock { state in
            var part = state.part.take() ?? self.newPart(state.framing, capacity: 0)
            state.framing.writeHeader(to: &part)
            return (part, state.framing.requestID, state.window.send(part, more: more))
        }
        guard isSent else {
            self.sendBlocked(size: part.readableBytes, requestID: requestID)
            return false
        }
        let (output, continues) = self.output(of: part, more: more, requestID: requestID)
        self.enqueue(output)
        if output.counted == 0 { self.budget.remove(0) }
        return continues
    }

    /// Adds a part to the budget, unless it is a small last part.
    ///
    /// - Returns: The part for the connection, and whether to continue with the next one now.
    private func output(of part: ByteBuffer, more: Bool, requestID: UInt64) -> (Output, continues: Bool) {
        var output = Output(kind: more ? .part : .end, bytes: part, requestID: requestID)
        let size = part.readableBytes
        guard more else {
            if size >= Self.smallestCounted {
                output.counted = size
                self.budget.add(size)
            }
            return (output, false)
        }
        output.counted = size
        let continues = self.state.withLock { state in
            // Set the flag under the lock, because the budget can resume the result immediately.
            state.isWaiting = !self.budget.add(size, of: self)
            return !state.isWaiting
        }
        return (output, continues)
    }

    func blocked(bytesNeeded: Int) {
        let (size, requestID) = self.state.withLock { ($0.framing.size(bodySize: bytesNeeded), $0.framing.requestID) }
        guard size <= self.maximumSize else {
            self.state.withLock {
                $0.reason = .rejected(
                    FailureCode.tooBig, "a row of \(bytesNeeded) bytes exceeds the limit of \(self.maximumSize) bytes")
            }
            return self.session.interrupt()
        }
        if self.state.withLock({ $0.window.blocked(size: size) }) {
            self.sendBlocked(size: size, requestID: requestID)
        } else {
            self.session.resume()
        }
    }

    private func sendBlocked(size: Int, requestID: UInt64) {
        var bytes = self.allocator.buffer(capacity: 32)
        let response = BlockedResponse(bytesNeeded: UInt64(size))
        bytes.writeEnvelope(Response(requestID: requestID, body: .blocked(response)))
        self.enqueue(Output(kind: .blocked, bytes: bytes, requestID: requestID))
        // This result adds nothing to the budget for now, so another one can continue.
        self.budget.remove(0)
    }

    func resumeAfterOutput() -> Bool {
        let isWaiting = self.state.withLock { state in
            defer { state.isWaiting = false }
            return state.isWaiting
        }
        if isWaiting { self.session.resume() }
        return isWaiting
    }
}

import DqliteFraming
import DqliteProtocol
import NIOCore

/// The state of a connection in the dqlite encoding.
///
/// Requests run one after the other, and responses are sent in the same order. An Interrupt gets its response in that
/// order too, but it interrupts the running request immediately.
struct DqliteConnectionMachine {
    struct Request {
        var frame: DqliteFrame
        var arrival: NIODeadline
        /// The kind of the request, or `nil` if the node does not know it.
        var kind: RequestKind? { RequestKind(code: self.frame.header.code) }
    }

    private struct Running {
        var request: Request
        /// Whether a part of the result was sent, and the client expects more parts.
        var isStreaming = false
        /// Whether an Interrupt is waiting for the request to end. If so, the client skips everything up to the
        /// response to the Interrupt.
        var isInterrupted = false
    }

    private var running: Running?
    private var waiting = CircularBuffer<Request>()
    private var waitingBytes = 0
    private let limit: Int
    private let byteLimit: Int
    /// Whether the client reads responses too slowly. While this is `true`, no request starts.
    var outputIsFull = false
    private var isDraining = false

    /// - Parameters:
    ///   - limit: The maximum number of waiting requests.
    ///   - byteLimit: The total size of the waiting requests, in bytes, at which the connection stops accepting
    ///     requests.
    init(limit: Int, byteLimit: Int = .max) {
        self.limit = limit
        self.byteLimit = byteLimit
    }

    /// Whether the connection accepts another request. If not, the handler stops reading from the socket.
    var wantsRequests: Bool {
        self.waiting.count < self.limit && self.waitingBytes < self.byteLimit && !self.outputIsFull && !self.isDraining
    }

    /// Whether the connection can be closed after ``drain()``.
    var isDrained: Bool { self.isDraining && self.running == nil }

    var isRunning: Bool { self.running != nil }

    /// The size of the running request and of those that wait, in bytes.
    var requestBytes: Int { self.waitingBytes + (self.running?.request.frame.body.readableBytes ?? 0) }

    /// Adds a request that has arrived. Call ``startNext()`` afterwards.
    ///
    /// - Returns: `true` if the running request must be interrupted.
    mutating func received(_ request: Request) -> Bool {
        guard !self.isDraining else { return false }
        self.waiting.append(request)
        self.waitingBytes += request.frame.body.readableBytes
        guard request.kind == .interrupt, self.running != nil else { return false }
        self.running?.isInterrupted = true
        return true
    }

    /// Starts the next request and returns it, or returns `nil` if no request can start now.
    mutating func startNext() -> Request? {
        guard self.running == nil, !self.outputIsFull, !self.isDraining, let request = self.waiting.popFirst() else {
            return nil
        }
        self.waitingBytes -= request.frame.body.readableBytes
        self.running = Running(request: request)
        return request
    }

    /// Records that a part of the result was sent and that more parts follow.
    mutating func partProduced() { self.running?.isStreaming = true }

    /// Ends the running request.
    ///
    /// - Returns: The request, and whether to send its last response, or `nil` if no request is running. An interrupted
    ///   result has no last response, because the client skips everything up to the response to its Interrupt.
    mutating func finished(isFailure: Bool) -> (request: Request, sendsResponse: Bool)? {
        guard let running = self.running else { return nil }
        self.running = nil
        return (running.request, !(isFailure && running.isStreaming && running.isInterrupted))
    }

    /// Drops waiting requests and accepts no more.
    mutating func drain() {
        self.isDraining = true
        self.waiting.removeAll()
        self.waitingBytes = 0
    }
}

package import DqliteProtocol
package import NIOCore
import Synchronization

/// Carries the requests of a ``ConnectionLink`` to a node.
package protocol LinkTransport: Sendable {
    /// The event loop that provides the time and runs timers.
    var eventLoop: any EventLoop { get }
    /// Whether the node is in the same process. If so, a response can arrive before ``submit(_:reply:)`` returns.
    var isLocal: Bool { get }
    var isActive: Bool { get }
    var closeFuture: EventLoopFuture<Void> { get }
    /// The index of a recent entry that the node has applied, or zero if none is known.
    var appliedIndex: UInt64 { get }
    /// When the last bytes have arrived, or `nil` if the transport has no socket.
    var lastArrival: NIODeadline? { get }

    /// Runs a short read on the calling thread, or returns `nil` if it has to be submitted as a request.
    ///
    /// - Parameters:
    ///   - database: The name of the database, or an empty string for the one that session 0 has opened.
    ///   - freshness: The conditions under which any node can run the read, or `nil` if only the leader can.
    func read(_ query: DqliteQuery, in database: String, freshness: ReadFreshness?) -> RowMemory?
    /// Returns `true` if the node's data is known to be current enough for a read that begins now.
    func meets(_ freshness: ReadFreshness, in database: String) -> Bool
    /// Waits until it is, without a request. Only a node in the same process can do that.
    ///
    /// - Parameter completion: Called once, on any thread, with an error if the node cannot confirm its data in time.
    func confirm(
        _ freshness: ReadFreshness, in database: String, until deadline: NIODeadline,
        completion: @escaping @Sendable (DqliteError?) -> Void)
    /// Opens a session without a request. Returns `nil` if its first request has to open it.
    func openSession(_ id: UInt64, in database: String) -> (any DirectSession)?
    /// Closes such a session. Returns `false` if it has had a request, so that another one has to close it.
    func closeUnusedSession(_ id: UInt64) -> Bool
    /// Reserves the session of a statement for ``runDirectly(_:)``, which must follow if this returns `true`. From now
    /// on, the statement can be canceled.
    func reserve(for request: OutgoingRequest) -> Bool
    /// Runs the statement on the calling thread as far as that is possible (rule 96).
    ///
    /// - Returns: `nil` if it has not ended. Set ``OutgoingRequest/hasBegun`` then, and submit the request.
    func runDirectly(_ request: OutgoingRequest) -> DirectResponse?
    func submit(_ request: OutgoingRequest, reply: Reply)
    func cancel(_ id: UInt64)
    func consumed(_ id: UInt64, bytes: Int)
    func sendHeartbeat()
    func close(_ error: DqliteError)
}

extension LinkTransport {
    package var lastArrival: NIODeadline? { nil }
    package func reserve(for _: OutgoingRequest) -> Bool { false }
    package func runDirectly(_: OutgoingRequest) -> DirectResponse? { nil }
}

/// The whole response to a direct statement.
package enum DirectResponse {
    case result(ResultResponse)
    /// The body of a RowsResponse.
    case rows(ByteBuffer)
    case failure(DqliteError)

    package var isFailure: Bool { if case .failure = self { true } else { false } }
}

/// A session with the node in the same process, whose held snapshot the calling thread can read.
package protocol DirectSession: Sendable {
    /// Opens the snapshot, whose data is known to be current enough. Returns `false` if a request has to open it.
    func openSnapshot() -> Bool
    /// Runs a short query, or returns `nil` if it has to be submitted as a request.
    func readSnapshot(_ query: DqliteQuery) -> RowMemory?
}

/// Carries requests over a channel. It runs the channel's handler on the event loop.
struct ChannelTransport: LinkTransport {
    private let channel: any Channel
    private let handler: NIOLoopBound<ConnectionHandler>
    private let arrivals: Arrivals

    /// Call this on the channel's event loop.
    init(channel: any Channel, handler: ConnectionHandler) {
        self.channel = channel
        self.handler = NIOLoopBound(handler, eventLoop: channel.eventLoop)
        self.arrivals = handler.arrivals
    }

    var appliedIndex: UInt64 { self.arrivals.appliedIndex.load(ordering: .relaxed) }
    var lastArrival: NIODeadline? { .uptimeNanoseconds(self.arrivals.time.load(ordering: .relaxed)) }
    var eventLoop: any EventLoop { self.channel.eventLoop }
    var isLocal: Bool { false }
    var isActive: Bool { self.channel.isActive }
    var closeFuture: EventLoopFuture<Void> { self.channel.closeFuture }

    func read(_: DqliteQuery, in _: String, freshness _: ReadFreshness?) -> RowMemory? { nil }
    func meets(_: ReadFreshness, in _: String) -> Bool { false }
    func openSession(_: UInt64, in _: String) -> (any DirectSession)? { nil }
    func closeUnusedSession(_: UInt64) -> Bool { false }

    func confirm(
        _: ReadFreshness, in _: String, until _: NIODeadline, completion _: @escaping @Sendable (DqliteError?) -> Void
    ) { preconditionFailure("a node in another process confirms its data with the request") }

    func submit(_ request: OutgoingRequest, reply: Reply) { self.onLoop { $0.submit(request, reply: reply) } }
    func cancel(_ id: UInt64) { self.onLoop { $0.cancel(id) } }
    func consumed(_ id: UInt64, bytes: Int) { self.onLoop { $0.consumed(id, bytes: bytes) } }
    func sendHeartbeat() { self.onLoop { $0.sendHeartbeat() } }
    func close(_ error: DqliteError) { self.onLoop { $0.closed(error) } }

    private func onLoop(_ body: @escaping @Sendable (ConnectionHandler) -> Void) {
        let handler = self.handler
        // Use the event loop's queue even on the event loop, so that the calls of a task run in order.
        self.channel.eventLoop.execute { body(handler.value) }
    }
}

/// The facts about the responses on a connection that other threads read.
final class Arrivals: Sendable {
    /// The highest `applied_index`.
    let appliedIndex: Atomic<UInt64> = Atomic(0)
    /// The event loop's time of the last bytes, in nanoseconds.
    let time: Atomic<UInt64> = Atomic(0)
}

import DqliteThreads
package import NIOCore
import Synchronization

/// Finds the IP addresses of host names, and remembers them for times when DNS is slow or down.
///
/// A lookup can block for many seconds and cannot be canceled. NIO runs all lookups of an event loop one after
/// another, so the name of a dead machine would delay the connections to all others. Here, each name has at most one
/// lookup in progress, on a thread of its own.
package final class HostResolver: Sendable {
    /// Returns the IP addresses of a host. It may block.
    package typealias Lookup = @Sendable (_ host: String) throws -> [SocketAddress]

    private struct Host {
        /// The result of the last lookup that succeeded.
        var addresses: [SocketAddress] = []
        /// When the last lookup began, or `nil` before the first one.
        var began: NIODeadline?
        var isRunning = false
        /// The callers that wait for the lookup in progress, by number.
        var waiting: [UInt64: EventLoopPromise<[SocketAddress]>] = [:]
    }

    private struct State {
        var hosts: [String: Host] = [:]
        var replacements: [String: Lookup] = [:]
        var lastWaiter: UInt64 = 0
    }

    /// The resolver of this process. A client in a server thus knows the addresses that its node has found.
    package static let shared = HostResolver()

    /// How long a connection waits for a new lookup if the addresses from an earlier one are known.
    static let patience = TimeAmount.milliseconds(100)
    /// The time after which ``remember(_:)`` looks up a name again, if it has addresses and if it has none.
    private static let intervals = (known: TimeAmount.seconds(30), unknown: TimeAmount.seconds(2))
    /// The maximum number of names, and thus of threads. Above it, the name with the oldest lookup is forgotten.
    static let maximumHosts = 256

    private let state = Mutex(State())

    package init() {}

    /// Replaces DNS for one name, for tests.
    package func replaceLookup(of host: String, with lookup: @escaping Lookup) {
        self.state.withLock { $0.replacements[host] = lookup }
    }

    /// Looks up a name in the background, unless that was done recently. Call this for hosts that will be needed after
    /// a failure, when DNS may have failed too.
    package func remember(_ name: String) {
        guard (try? SocketAddress(ipAddress: name, port: 0)) == nil else { return }
        self.state.withLock { state in
            let host = state.hosts[name] ?? Host()
            let interval = host.addresses.isEmpty ? Self.intervals.unknown : Self.intervals.known
            if host.began.map({ $0 + interval <= .now() }) ?? true { _ = self.begin(name, &state) }
        }
    }

    /// Returns the addresses of a host, whose ports are zero. If DNS fails or is slow, returns the last known ones.
    ///
    /// - Parameter limit: How long to wait if no address is known. The lookup continues afterwards.
    package func addresses(
        of name: String, waitingAtMost limit: TimeAmount, on eventLoop: any EventLoop
    ) -> EventLoopFuture<[SocketAddress]> {
        if let address = try? SocketAddress(ipAddress: name, port: 0) {
            return eventLoop.makeSucceededFuture([address])
        }
        let promise = eventLoop.makePromise(of: [SocketAddress].self)
        let waiter = self.state.withLock { state -> (number: UInt64, end: NIODeadline)? in
            guard let host = self.begin(name, &state), let began = host.began else { return nil }
            state.lastWaiter += 1
            state.hosts[name]?.waiting[state.lastWaiter] = promise
            return (state.lastWaiter, host.addresses.isEmpty ? .now() + limit : began + min(limit, Self.patience))
        }
        guard let waiter else {
            promise.fail(LookupError(host: name, reason: "too many lookups are in progress"))
            return promise.futureResult
        }
        let timeout = eventLoop.scheduleTask(in: waiter.end - .now()) {
            let (promise, known) = self.state.withLock { state in
                (state.hosts[name]?.waiting.removeValue(forKey: waiter.number), state.hosts[name]?.addresses ?? [])
            }
            let error = LookupError(host: name, reason: "DNS has not responded in time")
            promise?.completeWith(known.isEmpty ? .failure(error) : .success(known))
        }
        return promise.futureResult.always { _ in timeout.cancel() }
    }

    /// Begins a lookup unless one is in progress. Returns `nil` if that is not possible.
    private func begin(_ name: String, _ state: inout State) -> Host? {
        var host = state.hosts[name] ?? Host()
        if host.isRunning { return host }
        if host.began == nil, state.hosts.count >= Self.maximumHosts {
            let idle = state.hosts.filter { !$0.value.isRunning }
            guard let oldest = idle.min(by: { $0.value.began ?? .distantPast < $1.value.began ?? .distantPast })
            else { return nil }
            state.hosts[oldest.key] = nil
        }
        let lookup = state.replacements[name] ?? { try Self.systemLookup($0) }
        let isStarted = startThread(stackSize: 512 << 10) {
            self.finish(name, Result { try lookup(name) })
        }
        guard isStarted else { return nil }
        host.began = .now()
        host.isRunning = true
        state.hosts[name] = host
        return host
    }

    private func finish(_ name: String, _ result: Result<[SocketAddress], any Error>) {
        let host = self.state.withLock { state in
            if case .success(let addresses) = result { state.hosts[name]?.addresses = addresses }
            state.hosts[name]?.isRunning = false
            defer { state.hosts[name]?.waiting = [:] }
            return state.hosts[name] ?? Host()
        }
        for promise in host.waiting.values {
            promise.completeWith(host.addresses.isEmpty ? result : .success(host.addresses))
        }
    }
}

import Logging
import Metrics
import NIOCore
import Synchronization

/// The open connections of a node, and their limits.
///
/// Clients and other nodes have separate limits, because the cluster must be able to elect a leader no matter how many
/// clients are connected. The node learns the purpose of a connection from its first 8 bytes, which follow the
/// handshake of TLS, and from the greeting of a node. If too many connections have not come so far, the node closes the
/// oldest of them.
package final class Connections: Sendable {
    enum Purpose { case client, peer }

    private struct Connection {
        var channel: any Channel
        /// The connection's sequence number. Later connections have higher numbers.
        var number: UInt64
        /// The purpose, or `nil` until the first bytes have arrived.
        var purpose: Purpose?
    }

    private struct State {
        var connections: [ObjectIdentifier: Connection] = [:]
        var lastNumber: UInt64 = 0
        /// The counts of connections with an unknown purpose, from clients, and from other nodes.
        var unknown = 0
        var clients = 0
        var peers = 0
        var isClosing = false
        var waiting: [CheckedContinuation<Void, Never>] = []

        /// The oldest comes first. The dictionary's order depends on addresses, so a seed would not repeat its run.
        var channels: [any Channel] { self.connections.values.sorted { $0.number < $1.number }.map(\.channel) }

        /// Adds `change` to the number of connections that have this purpose.
        mutating func count(_ purpose: Purpose?, _ change: Int) {
            switch purpose {
            case nil: self.unknown += change
            case .client: self.clients += change
            case .peer: self.peers += change
            }
        }
    }

    private let limits: DqliteNodeConfiguration.Limits
    private let metrics: NodeMetrics
    private let rejections: RejectionLog
    private let state = Mutex(State())

    init(limits: DqliteNodeConfiguration.Limits, metrics: NodeMetrics, logger: Logger = Connections.noLogger) {
        self.limits = limits
        self.metrics = metrics
        self.rejections = RejectionLog(logger: logger)
    }

    package convenience init(limits: DqliteNodeConfiguration.Limits) {
        self.init(limits: limits, metrics: NodeMetrics())
    }

    private static let noLogger = Logger(label: "dqlite") { _ in SwiftLogNoOpLogHandler() }

    /// Reports a connection that could not be accepted or set up.
    func setupFailed(_ error: any Error, on eventLoop: any EventLoop) {
        // The client has closed the connection in the meantime.
        if error as? ChannelError == .ioOnClosedChannel { return }
        self.metrics.rejected.increment()
        self.rejections.log(.setup, now: eventLoop.now, metadata: ["error": "\(error)"])
    }

    private func reject(_ channel: any Channel, _ reason: RejectionLog.Reason, limit: Int) {
        self.log(reason, channel, ["dqlite.limit": "\(limit)"])
    }

    /// Reports a connection that the node closes, or that an operator should know about.
    func log(_ reason: RejectionLog.Reason, _ channel: any Channel, _ metadata: Logger.Metadata) {
        if reason != .expiring { self.metrics.rejected.increment() }
        self.rejections.log(
            reason, now: channel.eventLoop.now,
            metadata: metadata.merging(["client.address": "\(channel.remoteAddress?.description ?? "")"]) { $1 })
    }

    /// Adds a connection, and removes it when it closes.
    ///
    /// - Returns: `false` if the node is shutting down.
    func add(_ channel: any Channel) -> Bool {
        let (count, displaced) = self.state.withLock { state -> (Int?, (any Channel)?) in
            guard !state.isClosing else { return (nil, nil) }
            let oldest =
                state.unknown < self.limits.connections
                ? nil : state.connections.values.filter { $0.purpose == nil }.min { $0.number < $1.number }
            state.lastNumber += 1
            state.connections[ObjectIdentifier(channel)] = Connection(channel: channel, number: state.lastNumber)
            state.count(nil, 1)
            return (state.connections.count, oldest?.channel)
        }
        guard let count else {
            self.metrics.rejected.increment()
            return false
        }
        self.metrics.connectionsChanged(count: count)
        channel.closeFuture.whenComplete { _ in self.remove(channel) }
        if let displaced {
            self.reject(displaced, .tooManySilent, limit: self.limits.connections)
            displaced.close(promise: nil)
        }
        return true
    }

    /// Records the purpose of a connection.
    ///
    /// - Returns: `false` if there are too many connections of this kind.
    func identify(_ channel: any Channel, as purpose: Purpose) -> Bool {
        let limit = purpose == .client ? self.limits.connections : self.limits.peerConnections
        let isAdmitted = self.state.withLock { state in
            guard (purpose == .client ? state.clients : state.peers) < limit,
                let connection = state.connections[ObjectIdentifier(channel)]
            else { return false }
            state.count(connection.purpose, -1)
            state.count(purpose, 1)
            state.connections[ObjectIdentifier(channel)]?.purpose = purpose
            return true
        }
        if !isAdmitted { self.reject(channel, purpose == .client ? .tooManyClients : .tooManyPeers, limit: limit) }
        return isAdmitted
    }

    private func remove(_ channel: any Channel) {
        let (count, waiting) = self.state.withLock { state -> (Int, [CheckedContinuation<Void, Never>]) in
            if let removed = state.connections.removeValue(forKey: ObjectIdentifier(channel)) {
                state.count(removed.purpose, -1)
            }
            guard state.connections.isEmpty else { return (state.connections.count, []) }
            defer { state.waiting = [] }
            return (0, state.waiting)
        }
        self.metrics.connectionsChanged(count: count)
        for continuation in waiting { continuation.resume() }
    }

    /// Accepts no more connections, and sends an event to the open ones.
    func shutDown(_ event: ShutdownEvent) {
        let channels = self.state.withLock { state in
            state.isClosing = true
            return state.channels
        }
        for channel in channels { channel.pipeline.fireUserInboundEventTriggered(event) }
    }

    /// Closes all open connections immediately.
    func closeAll() {
        for channel in self.state.withLock({ $0.channels }) { channel.close(promise: nil) }
    }

    /// Waits until no connection is open.
    func closed() async {
        await withCheckedContinuation { continuation in
            let isEmpty = self.state.withLock { state in
                guard !state.connections.isEmpty else { return true }
                state.waiting.append(continuation)
                return false
            }
            if isEmpty { continuation.resume() }
        }
    }
}

import DqliteNode
import DqliteProtocol
import DqliteRaft
import Logging
import NIOCore
import NIOEmbedded
import TestSupport

/// A node's connections to other nodes. They run the code of a real node on embedded channels, in simulated time.
///
/// `@unchecked Sendable`: A simulation runs one event at a time.
final class PeerConnections: @unchecked Sendable {
    private static let connectTimeout = VirtualTime.seconds(2)
    /// How long a machine keeps a connection to another machine that has lost power.
    static let keepAlive = VirtualTime.seconds(30)

    unowned let node: Node
    unowned let cluster: Cluster
    let host: Host
    let loop = EmbeddedEventLoop()
    let greeter: Greeter
    let logger: Logger
    private let accepted: Connections
    private(set) var transport: PeerTransport!
    private var sockets: [PeerSocket] = []
    /// The connections that are being opened, in the order in which the node has requested them.
    private var dials: [(number: Int, promise: EventLoopPromise<any Channel>)] = []
    private var lastDial = 0
    /// Disk operations of snapshots. Only the first one is running.
    private var diskJobs: [(work: () -> @Sendable () -> Void, cancel: () -> Void)] = []
    /// The connection whose bytes the node is processing.
    private var current: PeerSocket?
    private var isWoken = false
    /// Whether there may be bytes to read, messages to send, or timeouts.
    var hasWork = true
    /// Whether the process has ended.
    private(set) var isOver = false

    init(of node: Node) {
        self.node = node
        self.cluster = node.cluster
        self.host = node.host
        let (cluster, id) = (node.cluster, node.id)
        self.logger = TraceLog.logger(of: id, in: cluster)
        var own = Greeter.Node(
            id: id.rawValue, address: node.host.address, directory: node.host.identity, secret: cluster.secret)
        own.moves = node.host.moves
        self.greeter = Greeter(
            own, logger: self.logger,
            failed: { [unowned cluster] reason in cluster.checks.report("node \(id) must stop: \(reason)") },
            retire: { [unowned cluster] _ in cluster.checks.report("the only directory of node \(id) is retired") })
        var limits = DqliteNodeConfiguration.Limits()
        limits.connections = 16
        self.accepted = Connections(limits: limits)
        self.transport = PeerTransport(
            greeter: self.greeter, group: self.loop,
            dial: { [weak self] address, loop in
                self?.dial(address) ?? loop.makeFailedFuture(ChannelError.ioOnClosedChannel)
            }, logger: self.logger)
        if cluster.plan.usesConnections { node.after(.zero) { self.keepAddresses() } }
    }

    /// Schedules ``run()``. Call this when something has happened on a connection.
    func wake() {
        guard !self.isWoken else { return }
        self.isWoken = true
        self.cluster.queue.add(at: self.cluster.now) {
            self.isWoken = false
            if !self.isOver { self.runNow() }
        }
    }

    /// Lets the process handle all bytes that have arrived.
    func runNow() { self.host.run(self.node) { self.hasWork = true } }

    /// Runs the handlers of all connections.
    func run() {
        guard self.hasWork, !self.isOver else { return }
        self.hasWork = false
        self.updateTime()
        for socket in self.sockets {
            self.current = socket
            socket.read()
        }
        self.current = nil
        for socket in self.sockets { socket.write() }
        self.sockets.removeAll(where: \.isOver)
    }

    private func updateTime() {
        self.loop.advanceTime(to: .uptimeNanoseconds(UInt64(self.cluster.now.microseconds) * 1000))
    }

    /// Ends all connections. Call this when the process ends.
    func end() {
        self.isOver = true
        for socket in self.sockets {
            // The other machine notices the end of a process, but not a power failure.
            let delay = self.host.hasPower ? VirtualTime.milliseconds(1) : Self.keepAlive
            if let other = socket.other { self.cluster.queue.add(at: self.cluster.now + delay) { other.reset() } }
            socket.channel.close(promise: nil)
        }
        for dial in self.dials { dial.promise.fail(ChannelError.ioOnClosedChannel) }
        self.dials = []
        for job in self.diskJobs { job.cancel() }
        self.diskJobs = []
        self.transport.stop()
        self.loop.run()
        self.sockets = []
        do {
            try self.loop.syncShutdownGracefully()
        } catch {
            preconditionFailure("an embedded event loop cannot shut down: \(error)")
        }
    }

    private func keepAddresses() {
        let raft = self.node.raft
        for change in self.transport.keepAddresses(in: raft.configuration, isLeader: raft.role == .leader) {
            self.node.driver.append(.change(.member(change)) { _ in })
        }
        self.greeter.confirm(raft.confirmedConfiguration)
        self.hasWork = true
        self.node.after(.seconds(1)) { self.keepAddresses() }
    }

    // MARK: Disk operations of snapshots

    var diskThreads: DiskThreads {
        DiskThreads { [weak self] work, cancel in
            guard let self, !self.isOver else { return cancel() }
            self.diskJobs.append((work, cancel))
            if self.diskJobs.count == 1 { self.performFirstJob() }
        }
    }

    private func performFirstJob() {
        guard let job = self.diskJobs.first else { return }
        self.node.work(on: .transfer, job.work) { report in
            self.diskJobs.removeFirst()
            self.performFirstJob()
            self.hasWork = true
            report()
        }
    }

    // MARK: Opening connections

    func dial(_ address: String) -> EventLoopFuture<any Channel> {
        guard !self.isOver, let target = self.cluster.hosts.first(where: { $0.address == address }) else {
            return self.loop.makeFailedFuture(ChannelError.connectTimeout(.seconds(0)))
        }
        let promise = self.loop.makePromise(of: (any Channel).self)
        self.lastDial += 1
        self.dials.append((self.lastDial, promise))
        self.connect(self.lastDial, to: target, at: address, until: self.cluster.now + Self.connectTimeout)
        return promise.futureResult
    }

    private func connect(_ number: Int, to target: Host, at address: String, until end: VirtualTime) {
        let own = self.host.index
        guard let there = self.cluster.transit(from: own, to: target.index),
            let back = self.cluster.transit(from: target.index, to: own)
        else {
            guard self.cluster.now < end else { return self.finishDial(number, nil) }
            return self.node.after(.milliseconds(500)) { self.connect(number, to: target, at: address, until: end) }
        }
        self.cluster.queue.add(at: self.cluster.now + there) {
            guard !self.isOver else { return }
            // The machine may have moved to another address in the meantime.
            let other = target.address == address ? target.node?.connections.accept(from: self.host) : nil
            self.node.after(back) {
                guard let other else { return self.finishDial(number, nil) }
                let socket = self.open(to: target)
                socket.isAccepted = true
                socket.other = other
                other.other = socket
                socket.recording = self.cluster.record(target)
                self.finishDial(number, socket.channel)
            }
        }
    }

    /// - Parameter channel: The new connection, or `nil` if it could not be opened.
    private func finishDial(_ number: Int, _ channel: EmbeddedChannel?) {
        guard let index = self.dials.firstIndex(where: { $0.number == number }) else { return }
        let promise = self.dials.remove(at: index).promise
        self.hasWork = true
        if let channel { promise.succeed(channel) } else { promise.fail(ChannelError.connectTimeout(.seconds(0))) }
    }

    private func open(to peer: Host?) -> PeerSocket {
        self.updateTime()
        let channel = EmbeddedChannel(loop: self.loop)
        do {
            try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1), promise: nil)
        } catch {
            preconditionFailure("the address of an embedded channel is invalid: \(error)")
        }
        let socket = PeerSocket(self, channel: channel, peer: peer)
        self.sockets.append(socket)
        return socket
    }

    /// Accepts a connection, like an operating system does. A paused process uses the connection only after the pause.
    ///
    /// - Parameter peer: The other machine, or `nil` if it belongs to an attacker.
    func accept(from peer: Host?) -> PeerSocket {
        let socket = self.open(to: peer)
        self.host.run(self.node) {
            socket.isAccepted = true
            self.hasWork = true
            do {
                try self.accept(socket.channel, self.accepted, limit: .seconds(10), logger: self.logger)
            } catch {
                preconditionFailure("an embedded channel rejects a handler: \(error)")
            }
        }
        return socket
    }
}

extension PeerConnections: PeerReceiver {
    var maximumMessageSize: Int { self.cluster.plan.raft.maximumEntrySize + (1 << 20) }

    func connected(_ other: PeerHello) {
        if self.current?.isForged == true {
            self.cluster.checks.report("node \(self.host.id) accepted a connection whose greeting was forged")
        }
        self.transport.learned(
            NodeID(other.serverID), address: other.address, directory: DirectoryID(rawValue: other.directoryID),
            moves: Moves(bytes: other.moves))
    }

    func dismissed(_ other: PeerHello) { self.transport.forget(NodeID(other.serverID), at: other.address) }
    func received(_ message: PeerMessage, from sender: NodeID) { self.node.driver.received(message, from: sender) }
    func contact(from sender: NodeID) { self.node.driver.append(.contact(sender)) }

    func snapshotReceiver(from sender: NodeID) -> any ChannelHandler {
        self.node.snapshots.receiver(from: sender, self.node)
    }
}

/// Sends the driver's messages on the connections, or as values.
extension PeerConnections: RaftTransport {
    func update(_ configuration: Configuration) { if !self.isOver { self.transport.update(configuration) } }

    func send(_ envelopes: [Envelope]) {
        guard self.node.isAlive else { return }
        guard self.cluster.plan.usesConnections else {
            for envelope in envelopes {
                self.cluster.send(.raft(envelope.message), from: self.host.id, to: envelope.to)
            }
            return
        }
        self.hasWork = true
        self.transport.send(envelopes)
    }

    func send(_ message: ReadIndexMessage, to peer: NodeID) {
        guard self.node.isAlive else { return }
        guard self.cluster.plan.usesConnections else {
            return self.cluster.send(.readIndex(message), from: self.host.id, to: peer)
        }
        self.hasWork = true
        self.transport.send(message, to: peer)
    }

    func onSendingThread(_ body: @escaping @Sendable () -> Void) {
        guard self.node.isAlive, self.cluster.plan.usesConnections else { return body() }
        self.hasWork = true
        self.transport.onSendingThread(body)
    }
}

import NIOCore
import NIOEmbedded
import TestSupport

/// One end of a simulated TCP connection between two nodes. It moves bytes between a node's channel and the network.
///
/// Bytes arrive in order. Lost bytes are sent again, which delays all later ones.
final class PeerSocket {
    /// How long sent bytes may remain unacknowledged before the connection ends, as in the node's `ConnectionLoss`.
    private static let patience = VirtualTime.seconds(3)
    private static let resendDelay = VirtualTime.milliseconds(20)...(.milliseconds(200))

    let owner: PeerConnections
    let channel: EmbeddedChannel
    /// The machine at the other end, or `nil` if an attacker is there.
    private let peer: Host?
    /// The other end, or `nil` if it does not exist yet or its process has ended.
    weak var other: PeerSocket?
    /// Whether an attacker who does not know the secret sends the bytes that arrive here.
    var isForged = false
    /// The bytes that the node has sent to an attacker.
    var responses: [ByteBuffer] = []
    /// The bytes that an attacker records, or `nil` if no attacker records them.
    var recording: Recording?
    /// Whether the process has accepted the connection. Until then, received bytes wait.
    var isAccepted = false
    /// The bytes that have arrived, but that the process has not read yet.
    private var received: [ByteBuffer] = []
    private var hasReceivedEnd = false
    /// The bytes that still have to be sent. The end of the stream is `nil`.
    private var unsent: [ByteBuffer?] = []
    private var hasSentEnd = false
    /// Whether the connection has ended because the other machine did not respond.
    private var isBroken = false
    /// The number of written bytes that the other process has not read yet.
    private var unread = 0
    private var isWaiting = false
    /// The time at which bytes or their acknowledgments began to get lost, or `nil` if both arrive.
    private var silentSince: VirtualTime?
    private var lastArrival = VirtualTime.zero

    init(_ owner: PeerConnections, channel: EmbeddedChannel, peer: Host?) {
        self.owner = owner
        self.channel = channel
        self.peer = peer
    }

    private var cluster: Cluster { self.owner.cluster }
    /// Whether the connection is closed and everything has been sent.
    var isOver: Bool { !self.channel.isActive && self.hasSentEnd && self.unsent.isEmpty }

    // MARK: In the process

    /// Passes received bytes to the channel, sometimes in two pieces.
    func read() {
        guard self.isAccepted else { return }
        while self.channel.isActive, !self.received.isEmpty {
            var bytes = self.received.removeFirst()
            self.other?.acknowledge(bytes.readableBytes)
            if bytes.readableBytes > 1, self.cluster.random.once(in: 8),
                let piece = bytes.readSlice(length: 1 + self.cluster.random.below(bytes.readableBytes - 1))
            {
                self.pass(piece)
            }
            self.pass(bytes)
        }
        if self.hasReceivedEnd, self.channel.isActive {
            self.channel.close(promise: nil)
            self.owner.loop.run()
        }
    }

    private func pass(_ bytes: ByteBuffer) {
        guard self.channel.isActive else { return }
        // A handler that reports an error also closes the channel.
        _ = try? self.channel.writeInbound(bytes)
        self.owner.loop.run()
    }

    /// Sends the bytes that the channel has written.
    func write() {
        while let bytes = try? self.channel.readOutbound(as: ByteBuffer.self) {
            guard bytes.readableBytes > 0, !self.isBroken else { continue }
            guard self.peer != nil else {
                self.responses.append(bytes)
                continue
            }
            self.recording?.add(bytes)
            self.unread += bytes.readableBytes
            self.unsent.append(bytes)
        }
        if !self.channel.isActive, !self.hasSentEnd {
            self.hasSentEnd = true
            if self.peer != nil { self.unsent.append(nil) }
        }
        self.transmit()
        self.updateWritability()
    }

    private func updateWritability() {
        let limit = self.cluster.plan.network.sendBuffer
        let isWritable = self.unread <= (self.channel.isWritable ? limit : limit / 2)
        guard self.channel.isActive, isWritable != self.channel.isWritable else { return }
        self.channel.isWritable = isWritable
        self.channel.pipeline.fireChannelWritabilityChanged()
        self.owner.loop.run()
        if isWritable { self.write() }
    }

    private func acknowledge(_ count: Int) {
        self.unread -= count
        if !self.channel.isWritable { self.owner.wake() }
    }

    // MARK: In the network

    private func transmit() {
        guard let peer = self.peer else { return }
        let (own, network) = (self.owner.host.index, self.cluster.plan.network)
        while !self.isWaiting, !self.owner.isOver, let next = self.unsent.first {
            let transit = self.cluster.transit(from: own, to: peer.index)
            let isAcknowledged = transit != nil && self.cluster.isOpen(from: peer.index, to: own)
            let silentSince = isAcknowledged ? nil : self.silentSince ?? self.cluster.now
            self.silentSince = silentSince
            if let silentSince, self.cluster.now - silentSince >= Self.patience { return self.fail() }
            guard let transit else {
                self.isWaiting = true
                return self.cluster.after(Self.resendDelay) {
                    self.isWaiting = false
                    self.transmit()
                }
            }
            self.unsent.removeFirst()
            let duration = network.bandwidth.map { (next?.readableBytes ?? 0) * 1000 / $0 } ?? 0
            self.lastArrival = max(self.lastArrival, self.cluster.now + transit) + .microseconds(duration)
            self.cluster.queue.add(at: self.lastArrival) { self.arrived(next, at: peer) }
        }
    }

    private func arrived(_ bytes: ByteBuffer?, at peer: Host) {
        guard let other = self.other, !other.owner.isOver else {
            // If the other node has restarted, its machine immediately reports that the connection no longer exists. If
            // the node is down, this machine gives up after a timeout.
            let delay = peer.node == nil ? Self.patience : .milliseconds(1)
            return self.cluster.queue.add(at: self.cluster.now + delay) { self.reset() }
        }
        if let bytes { other.receive(bytes) } else { other.reset() }
    }

    /// Adds bytes that have arrived.
    func receive(_ bytes: ByteBuffer) {
        self.received.append(bytes)
        self.owner.wake()
    }

    /// Ends the connection after the process has read the bytes that have already arrived.
    func reset() {
        self.hasReceivedEnd = true
        self.unsent = []
        self.owner.wake()
    }

    /// Ends the connection because the other machine does not respond. The other machine notices the end only after
    /// ``PeerConnections/keepAlive``.
    private func fail() {
        self.isBroken = true
        self.hasSentEnd = true
        if let other = self.other {
            self.cluster.queue.add(at: self.cluster.now + PeerConnections.keepAlive) { other.reset() }
        }
        self.reset()
    }
}

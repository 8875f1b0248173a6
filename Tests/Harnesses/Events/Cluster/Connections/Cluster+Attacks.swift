import DqliteNode
import DqliteRaft
import NIOCore
import NIOEmbedded
import TestSupport

/// The first bytes that a node has sent on a connection.
final class Recording {
    private static let maximumSize = 16 << 10

    /// The node that received the bytes.
    let receiver: NodeID
    private(set) var bytes = ByteBuffer()

    init(receiver: NodeID) { self.receiver = receiver }

    func add(_ bytes: ByteBuffer) {
        if self.bytes.readableBytes < Self.maximumSize { self.bytes.writeImmutableBuffer(bytes) }
    }
}

/// Attacks on the connections between nodes.
extension Cluster {
    private enum Attack: CaseIterable {
        /// Opens many connections without sending anything.
        case silence
        case randomBytes
        /// Sends the beginning of recorded bytes.
        case truncatedRecording
        case recording
        /// Sends invalid messages after a valid greeting, like a defective program that knows the secret.
        case invalidMessages
    }

    /// Starts to record the bytes that a node sends to `receiver` on a new connection. Returns `nil` if the plan has no
    /// attacks.
    func record(_ receiver: Host) -> Recording? {
        guard self.plan.network.attackInterval != nil else { return nil }
        let recording = Recording(receiver: receiver.id)
        self.recordings.append(recording)
        self.recordings.removeFirst(max(0, self.recordings.count - 20))
        return recording
    }

    func attack() {
        let host = self.random.pick(self.hosts)
        guard let connections = host.node?.connections, !host.isPaused else { return }
        let attack = self.random.pick(Attack.allCases)
        self.trace(host.id, "is attacked: \(attack)")
        self.checks.count("attacks")
        switch attack {
        case .silence: for _ in 0..<20 { _ = connections.accept(from: nil) }
        case .randomBytes:
            var bytes = ByteBuffer()
            if self.random.once(in: 2) { bytes.writeString("dqliter1") }
            for _ in 0..<self.random.below(200) { bytes.writeInteger(self.random.next()) }
            self.send(bytes, to: connections)
        case .truncatedRecording, .recording:
            let recordings = self.recordings.filter { $0.receiver == host.id && $0.bytes.readableBytes > 0 }
            guard !recordings.isEmpty else { return }
            var bytes = self.random.pick(recordings).bytes
            if attack == .truncatedRecording {
                bytes = bytes.readSlice(length: self.random.below(bytes.readableBytes)) ?? bytes
            }
            self.send(bytes, to: connections)
        case .invalidMessages: self.sendInvalidMessages(to: host, connections)
        }
    }

    private func send(_ bytes: ByteBuffer, to connections: PeerConnections) {
        let socket = connections.accept(from: nil)
        socket.isForged = true
        socket.receive(bytes)
    }

    private func sendInvalidMessages(to host: Host, _ connections: PeerConnections) {
        // The attacker uses the ID of another node, or an ID that no node has. It reports no address. Otherwise, nodes
        // could look for the other node at the wrong address.
        let others = self.hosts.map(\.id.rawValue).filter { $0 != host.id.rawValue }
        let greeter = Greeter(
            Greeter.Node(
                id: self.random.pick(others + [99]), address: "",
                directory: DirectoryID(rawValue: self.random.next() | 1), secret: self.secret),
            cluster: connections.greeter.cluster, logger: TraceLog.logger(of: host.id, in: self))
        let channel = EmbeddedChannel()
        defer { _ = try? channel.finish(acceptAlreadyClosed: true) }
        guard let address = try? SocketAddress(ipAddress: "127.0.0.1", port: 1) else { return }
        channel.connect(to: address, promise: nil)
        _ = greeter.greet(channel, expecting: host.id.rawValue)
        let socket = connections.accept(from: nil)
        // Each side sends a PeerHello and a PeerProof.
        for _ in 0..<3 {
            while let bytes = try? channel.readOutbound(as: ByteBuffer.self) { socket.receive(bytes) }
            connections.runNow()
            for bytes in socket.responses { _ = try? channel.writeInbound(bytes) }
            socket.responses = []
            channel.embeddedEventLoop.run()
        }
        socket.receive(self.invalidMessages())
    }

    /// Returns messages whose terms and indexes are zero or too large. Smaller numbers could make a message valid, and
    /// Raft does not tolerate valid messages that lie about a log.
    private func invalidMessages() -> ByteBuffer {
        var bytes = ByteBuffer()
        for _ in 0..<1 + self.random.below(20) {
            let type = self.random.pick([1, 2, 3, 4, 6, 32, 33, 34, 35, self.random.next()])
            let count = self.random.below(12)
            bytes.writeInteger(type, endianness: .little)
            bytes.writeInteger(self.random.once(in: 8) ? self.random.next() : UInt64(count * 8), endianness: .little)
            for _ in 0..<count {
                bytes.writeInteger(
                    self.random.once(in: 3) ? 0 : self.random.next() | 1 << 63, endianness: .little)
            }
        }
        return bytes
    }
}

import DqliteEngine
import DqliteFraming
import DqliteProtocol
import DqliteRaft
import DqliteTransport
import Logging
import NIOCore
import NIOPosix
import Synchronization

/// The connection on which this node sends messages to another node. It opens when there is a message to send,
/// including after a failure. If a connection breaks, the link also tries a few new ones by itself, so that a follower
/// soon learns whether its leader still accepts connections (rule 64).
///
/// The other node can have two addresses: the configured one, and a newer one that it has reported. If the node is not
/// at the configured address, the link tries the reported one.
///
/// Messages that cannot be sent are dropped. Raft sends them again.
///
/// @unchecked: the mutable state is used only on the event loop.
final class PeerLink: @unchecked Sendable {
    private enum State {
        case closed
        /// A connection is being opened. New messages wait for it.
        case connecting
        case open(any Channel)
        /// The last attempt to connect has failed. New messages are dropped for a short time.
        case pausing
    }

    /// The maximum number of frames that wait for a connection.
    private static let maximumWaiting = 64
    /// The size of the parts of a long message, in bytes.
    private static let partSize = 256 << 10
    private static let maximumSurplus = 1024
    /// Late messages of a leader end a suspicion, so one failed attempt is not enough.
    private static let maximumProbes = 4
    private static let backoff = Backoff(first: .milliseconds(25))

    let id: NodeID
    private let eventLoop: any EventLoop
    private let dial: DqliteNodeConfiguration.Dial
    private let greeter: Greeter
    private let logger: Logger
    /// Called after each attempt to connect, with the ID of the other node, and with the address at which it has
    /// accepted the connection, or `nil`.
    private let reached: @Sendable (NodeID, String?) -> Void
    /// The addresses at which the other node may be, in the order in which to try them.
    private var addresses: [String]
    /// The address of the current connection.
    private var address = ""
    private var state = State.closed
    private var waiting: [ByteBuffer] = []
    /// Messages with entries, which wait until the connection is writable. Long messages are split into parts. Each
    /// element contains frames between which no other frames may be sent.
    private var bulk = CircularBuffer<[ByteBuffer]>()
    /// The pause after the last attempt to connect, or `nil` if that has not failed.
    private var pause: Duration?
    /// Whether frames are being written. A write can report a change of the channel's writability at once.
    private var isWriting = false
    private var isStopped = false
    private var failures = 0
    /// The number of attempts that the link may still make without a message. Only a write grants them, so a node that
    /// closes each connection causes no endless loop.
    private var probes = 0
    private let lastFailure = Mutex<String?>(nil)
    private let lastGreeting: Mutex<PeerHello?> = Mutex(nil)
    /// Whether the link is greeting the node at the address that it has named.
    private var isChecking = false
    /// The number of frames that were passed to `write(_:)` since the connection was last writable.
    private var surplus = 0

    init(
        id: NodeID, addresses: [String], greeter: Greeter, eventLoop: any EventLoop,
        dial: @escaping DqliteNodeConfiguration.Dial, logger: Logger,
        reached: @escaping @Sendable (NodeID, String?) -> Void
    ) {
        self.id = id
        self.addresses = addresses
        self.greeter = greeter
        self.eventLoop = eventLoop
        self.dial = dial
        self.logger = logger
        self.reached = reached
    }

    // MARK: From any thread

    /// Why the last attempt to connect failed, or `nil` if it did not fail.
    var failure: String? { self.lastFailure.withLock { $0 } }

    /// The greeting of the other node, or `nil` if no connection is open.
    var greeting: PeerHello? { self.lastGreeting.withLock { $0 } }

    func send(_ messages: [DqliteRaft.Message]) { self.eventLoop.execute { self.write(messages) } }

    /// Sends a read-index request or its result.
    func send(_ message: ReadIndexMessage) {
        self.eventLoop.execute {
            if let frame = RaftCodec.frame(message, allocator: ByteBufferAllocator()) { self.write([frame]) }
        }
    }

    /// Sets the addresses at which the other node may be. Keeps a connection to one of them, because the greeting has
    /// proved that the node is there.
    func update(addresses: [String]) {
        self.eventLoop.execute {
            guard self.addresses != addresses else { return }
            self.addresses = addresses
            switch self.state {
            case .open(let channel): if !addresses.contains(self.address) { channel.close(promise: nil) }
            case .pausing: self.state = .closed
            case .closed, .connecting: break
            }
        }
    }

    /// If the connected node has named another address, and also responds there, continues with a connection to that
    /// one. An old name can lead to the new machine of a member (rule 83).
    func checkNamedAddress() {
        self.eventLoop.execute {
            guard let known = self.greeting, known.address != self.address, !self.isChecking else { return }
            self.isChecking = true
            self.greet(at: known.address).whenComplete { result in
                self.isChecking = false
                guard case .success(let (channel, other)) = result else { return }
                // Both connections must lead to the same directory.
                guard case .open(let old) = self.state, let current = self.greeting, other.address == current.address,
                    other.directoryID == current.directoryID, other.moves == current.moves
                else { return channel.close(promise: nil) }
                self.address = known.address
                self.bulk = []
                self.opened(channel, to: other)
                old.close(promise: nil)
            }
        }
    }

    func stop() {
        self.eventLoop.execute {
            self.isStopped = true
            self.waiting = []
            self.bulk = []
            if case .open(let channel) = self.state { channel.close(promise: nil) }
            self.state = .closed
        }
    }

    // MARK: On the event loop

    private func write(_ messages: [DqliteRaft.Message]) {
        var frames: [ByteBuffer] = []
        let allocator = ByteBufferAllocator()
        for message in messages {
            guard case .appendEntries(var append) = message else {
                frames += RaftCodec.frames(of: message, allocator: allocator)
                continue
            }
            if append.entries.isEmpty, !self.bulk.isEmpty {
                // The heartbeat overtakes entries that are still waiting, so it must not refer to any index in the log.
                append.previousIndex = .zero
                append.previousTerm = .zero
                append.leaderCommit = .zero
                append.previousChecksum = 0
            }
            guard let frame = RaftCodec.frame(.appendEntries(append), allocator: allocator) else {
                continue
            }
            let mark = RaftCodec.roundMark(of: .appendEntries(append), allocator: allocator)
            let isLong = frame.readableBytes > 4 * Self.partSize
            if !append.entries.isEmpty, !self.bulk.isEmpty || self.isFull || isLong {
                guard case .open = self.state else { continue }
                var parts = isLong ? RaftCodec.parts(of: frame, size: Self.partSize, allocator: allocator) : [frame]
                // The mark belongs to the next message that is complete, so it must directly precede the last part.
                let last = [mark, parts.popLast()].compactMap(\.self)
                self.bulk.append(contentsOf: parts.map { [$0] } + [last])
            } else {
                if let mark { frames.append(mark) }
                frames.append(frame)
            }
        }
        self.write(frames)
        self.writeBulk()
    }

    private func write(_ frames: [ByteBuffer]) {
        guard !frames.isEmpty, !self.isStopped else { return }
        switch self.state {
        case .open(let channel):
            // Limit the number of buffered frames for a node that does not read.
            self.surplus = channel.isWritable ? 0 : self.surplus + frames.count
            self.probes = Self.maximumProbes
            guard self.surplus < Self.maximumSurplus else { return }
            self.isWriting = true
            for frame in frames { channel.write(frame, promise: nil) }
            self.isWriting = false
            channel.flush()
            self.writeBulk()
        case .connecting:
            self.waiting += frames
            self.waiting.removeFirst(max(0, self.waiting.count - Self.maximumWaiting))
        case .closed:
            self.waiting = frames
            self.connect()
        case .pausing: break
        }
    }

    private var isFull: Bool { if case .open(let channel) = self.state { !channel.isWritable } else { false } }

    /// Writes waiting entries as long as the connection is writable.
    func writeBulk() {
        guard case .open(let channel) = self.state, !self.isWriting else { return }
        self.isWriting = true
        while channel.isWritable, let next = self.bulk.popFirst() {
            for frame in next { channel.write(frame, promise: nil) }
            channel.flush()
        }
        self.isWriting = false
    }

    private func connect() {
        self.state = .connecting
        self.connect(to: self.addresses[...])
    }

    /// Connects to the first address at which the other node responds.
    ///
    /// Any failure leads to the next address, because anything can listen at an old one (rule 51). If the node was only
    /// slow, the link may reach a copy of it there. That can also happen while the node is down, so it is no new risk.
    private func connect(to addresses: ArraySlice<String>) {
        guard let address = addresses.first else { return self.failed(PeerClientError.closed) }
        self.address = address
        self.greet(at: address).whenComplete { result in
            switch result {
            case .success(let (channel, other)): self.opened(channel, to: other)
            case .failure(let error) where addresses.count > 1 && !self.isStopped:
                self.logger.debug(
                    "Another node is not at its configured address",
                    metadata: ["dqlite.peer": "\(self.id)", "peer.address": "\(address)", "error": "\(error)"])
                self.connect(to: addresses.dropFirst())
            case .failure(let error):
                if (error as? PeerError)?.isOtherNode ?? (error is TLSFailure) {
                    self.greeter.log(error, about: address)
                }
                self.failed(error)
            }
        }
    }

    private func greet(at address: String) -> EventLoopFuture<(any Channel, PeerHello)> {
        self.dial(address, self.eventLoop).flatMap { channel in
            self.greeter.meet(self.id.rawValue, on: channel).map { (channel, $0) }
        }
    }

    private func opened(_ channel: any Channel, to other: PeerHello) {
        guard !self.isStopped else { return channel.close(promise: nil) }
        do {
            try channel.pipeline.syncOperations.addHandler(PeerLinkHandler(link: self))
        } catch {
            channel.close(promise: nil)
            return self.failed(error)
        }
        self.state = .open(channel)
        self.pause = nil
        self.failures = 0
        self.probes = 0
        self.lastFailure.withLock { $0 = nil }
        self.lastGreeting.withLock { $0 = other }
        self.reached(self.id, self.address)
        channel.closeFuture.hop(to: self.eventLoop).whenComplete { _ in self.closed(channel) }
        self.logger.debug("Connected to another node", metadata: ["dqlite.peer": "\(self.id)"])
        let waiting = self.waiting
        self.waiting = []
        self.write(waiting)
    }

    private func closed(_ channel: any Channel) {
        guard case .open(let current) = self.state, current === channel else { return }
        self.bulk = []
        self.lastGreeting.withLock { $0 = nil }
        self.probe()
    }

    private func probe() {
        self.state = .closed
        guard self.probes > 0, !self.isStopped else { return }
        self.probes -= 1
        self.connect()
    }

    private func failed(_ error: any Error) {
        self.waiting = []
        self.lastGreeting.withLock { $0 = nil }
        self.failures += 1
        let cause = error.connectionProblem
        self.lastFailure.withLock { $0 = cause }
        if self.failures == 1 || self.failures % 64 == 0 {
            self.logger.info(
                "Cannot connect to another node",
                metadata: ["dqlite.peer": "\(self.id)", "peer.address": "\(self.address)", "error": "\(cause)"])
        }
        guard !self.isStopped else { return }
        self.reached(self.id, nil)
        self.state = .pausing
        let pause = Self.backoff.pause(after: self.pause)
        self.pause = pause
        self.eventLoop.scheduleTask(in: TimeAmount(pause)) {
            if case .pausing = self.state { self.probe() }
        }
    }
}

/// Continues to write waiting entries when the connection is writable again. After the greeting, the other node sends
/// nothing on this connection.
final class PeerLinkHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private weak var link: PeerLink?

    init(link: PeerLink) { self.link = link }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {}

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        self.link?.writeBulk()
        context.fireChannelWritabilityChanged()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}

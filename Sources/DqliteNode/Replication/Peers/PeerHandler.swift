import DqliteFraming
package import DqliteProtocol
package import DqliteRaft
import DqliteWire
import Logging
package import NIOCore

/// Receives messages from other nodes.
package protocol PeerReceiver: Sendable {
    /// The maximum size of a message in bytes, whether or not it arrives in parts.
    var maximumMessageSize: Int { get }
    var greeter: Greeter { get }
    /// Called when a node has reported its identity and its address.
    func connected(_ node: PeerHello)
    /// Called when a node has turned out to have the directory that a move has left behind.
    func dismissed(_ node: PeerHello)
    func received(_ message: PeerMessage, from node: NodeID)
    /// Returns the handler for a snapshot that a node wants to send.
    func snapshotReceiver(from node: NodeID) -> any ChannelHandler
    /// Returns the handler for a node that asks for a database, or `nil` to close the connection.
    func databaseSender(to node: NodeID) -> (any ChannelHandler)?
    /// Called when a node has sent a part of a message that only a leader sends.
    func contact(from node: NodeID)
}

extension PeerReceiver {
    package func dismissed(_ node: PeerHello) {}
    package func databaseSender(to node: NodeID) -> (any ChannelHandler)? { nil }
}

/// Receives the messages of another node on a connection that begins with a ``Greeting``. The responses use another
/// connection, which ``PeerLink`` opens.
final class PeerHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let receiver: any PeerReceiver
    /// How long the greeting may take.
    private let timeout: TimeAmount
    private let logger: Logger
    /// Whether the other side has the certificate of a node.
    private let isCertified: Bool
    /// Called when the other node is admitted. Returns `false` if there are too many connections from nodes.
    private let admitted: (any Channel) -> Bool
    private var greeting: Greeting?
    private var greetingTimeout: Scheduled<Void>?
    /// The ID and the data directory of the other node, or `nil` until the greeting is complete.
    private var sender: NodeID?
    private var directory: DirectoryID?
    /// The cluster to which both nodes belong.
    private var cluster: ClusterID?
    private var received = ByteBuffer()
    /// The received parts of an incomplete message, and the size of the whole message.
    private var assembled: (buffer: ByteBuffer, size: Int)?
    /// The mark of the next message.
    private var mark = MessageMark()

    init(
        receiver: any PeerReceiver, timeout: Duration, isCertified: Bool = false, logger: Logger,
        admitted: @escaping (any Channel) -> Bool = { _ in true }
    ) {
        self.isCertified = isCertified
        self.admitted = admitted
        self.receiver = receiver
        self.timeout = TimeAmount(timeout)
        self.logger = logger
    }

    func handlerAdded(context: ChannelHandlerContext) {
        let context = NIOLoopBound(context, eventLoop: context.eventLoop)
        self.greetingTimeout = context.value.eventLoop.scheduleTask(in: self.timeout) {
            context.value.close(promise: nil)
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) { self.greetingTimeout?.cancel() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.received.receive(self.unwrapInboundIn(data))
        do {
            if self.sender == nil { try self.greet(context: context) }
            guard let sender = self.sender, let hello = self.greeting?.other else { return }
            // A node without a configuration can move to a recovered cluster. After that, it must not receive messages
            // of the old one.
            guard self.cluster == self.receiver.greeter.cluster else { return context.close(promise: nil) }
            var isWhole = false
            while true {
                if self.assembled == nil, RaftCodec.beginsSnapshot(self.received) {
                    return self.handOver(to: self.receiver.snapshotReceiver(from: sender), context: context)
                }
                if self.assembled == nil, RaftCodec.beginsFetch(self.received) {
                    return self.handOver(to: self.receiver.databaseSender(to: sender), context: context)
                }
                guard let message = try self.nextMessage() else { break }
                if try self.receiver.greeter.accepts(message, from: hello) {
                    self.receiver.received(message, from: sender)
                }
                isWhole = true
            }
            // Report a partial message only if it has a type that only a leader sends. Other messages can come from any
            // node, and must not delay the next election.
            if !isWhole, RaftCodec.beginsEntries(self.received) { self.receiver.contact(from: sender) }
        } catch {
            if case .leftBehind? = error as? PeerError, let hello = self.greeting?.other {
                self.receiver.dismissed(hello)
                self.receiver.greeter.log(error, about: hello.address)
            } else if let sender = self.sender {
                self.logger.warning(
                    "Connection from another node closed: protocol violation",
                    metadata: ["error": "\(error)", "dqlite.node": "\(sender)"])
            } else {
                let address = self.greeting?.other?.address ?? context.remoteAddress?.ipAddress ?? ""
                self.receiver.greeter.log(error, about: address)
            }
            context.close(promise: nil)
        }
    }

    private func greet(context: ChannelHandlerContext) throws {
        var greeting = try self.greeting ?? self.receiver.greeter.greeting(.accepting)
        var reply = context.channel.allocator.buffer(capacity: 512)
        defer { self.greeting = greeting }
        let isDone = try greeting.receive(&self.received, reply: &reply)
        if reply.readableBytes > 0 { context.writeAndFlush(self.wrapOutboundOut(reply), promise: nil) }
        guard isDone, let other = greeting.other else { return }
        self.greetingTimeout?.cancel()
        try self.receiver.greeter.admit(other, .accepting, isCertified: self.isCertified)
        guard self.admitted(context.channel) else { return context.close(promise: nil) }
        // If the expected ID is zero, the other node only wants this node's greeting.
        guard other.expectedID != 0 else { return self.receiver.connected(other) }
        guard other.expectedID == self.receiver.greeter.node.id else { return context.close(promise: nil) }
        self.sender = NodeID(other.serverID)
        self.directory = DirectoryID(rawValue: other.directoryID)
        self.cluster = self.receiver.greeter.cluster
        self.receiver.connected(other)
    }

    /// Replaces this handler with one that transfers a snapshot.
    private func handOver(to handler: (any ChannelHandler)?, context: ChannelHandlerContext) {
        guard let handler else { return context.close(promise: nil) }
        let rest = self.received
        self.received = ByteBuffer()
        context.replace(self, with: handler, received: rest)
    }

    private func nextMessage() throws(WireError) -> PeerMessage? {
        while let size = try RaftCodec.size(of: self.received, maximumSize: self.receiver.maximumMessageSize) {
            guard let frame = self.received.readSlice(length: size) else { return nil }
            let message = try RaftCodec.message(frame)
            let part: MessagePart
            switch message {
            case .round(let mark):
                self.mark = mark
                continue
            case .part(let piece): part = piece
            default: return self.completed(message)
            }
            if let whole = try self.assemble(part) { return self.completed(try RaftCodec.message(whole)) }
            if let sender = self.sender { self.receiver.contact(from: sender) }
        }
        return nil
    }

    /// Adds the values that the frame of a message does not contain: those of its mark, and the sender's data
    /// directory.
    private func completed(_ message: PeerMessage) -> PeerMessage {
        defer { self.mark = MessageMark() }
        switch message {
        case .raft(.appendEntries(var append)):
            append.round = self.mark.round
            append.promise = self.mark.promise
            append.previousChecksum = self.mark.previousChecksum
            append.report = self.mark.report
            return .raft(.appendEntries(append))
        case .raft(.appendEntriesResult(var result)):
            result.round = self.mark.round
            result.promise = self.mark.promise
            result.directory = self.directory
            result.report = self.mark.report
            return .raft(.appendEntriesResult(result))
        case .raft(.requestVote(var request)):
            request.directory = self.directory
            request.report = self.mark.report
            return .raft(.requestVote(request))
        case .raft(.requestVoteResult(var result)):
            result.directory = self.directory
            result.report = self.mark.report
            return .raft(.requestVoteResult(result))
        case .readIndex(.request(var request)):
            request.directory = self.directory
            request.report = self.mark.report
            return .readIndex(.request(request))
        case .readIndex(.result(var result)):
            result.report = self.mark.report
            return .readIndex(.result(result))
        default: return message
        }
    }

    /// Adds a part of a message.
    ///
    /// - Returns: The whole message, or `nil` if more parts follow.
    private func assemble(_ part: MessagePart) throws(WireError) -> ByteBuffer? {
        let size = self.assembled?.size ?? Int(clamping: part.messageSize)
        var buffer = self.assembled?.buffer ?? ByteBuffer()
        guard part.messageSize == UInt64(size), size <= self.receiver.maximumMessageSize,
            buffer.readableBytes + part.data.count <= size, !part.data.isEmpty
        else { throw RaftCodec.error(.impossibleLength) }
        self.assembled = nil
        buffer.writeBytes(part.data)
        if buffer.readableBytes < size {
            self.assembled = (buffer, size)
            return nil
        }
        guard try RaftCodec.size(of: buffer, maximumSize: self.receiver.maximumMessageSize) == size else {
            throw RaftCodec.error(.invalidValue)
        }
        return buffer
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        self.logger.debug("Connection from another node failed", metadata: ["error": "\(error)"])
        context.close(promise: nil)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        // The connection is no longer needed. A leader tries to transfer its leadership before this event.
        if event is ShutdownEvent { context.close(promise: nil) }
        context.fireUserInboundEventTriggered(event)
    }
}

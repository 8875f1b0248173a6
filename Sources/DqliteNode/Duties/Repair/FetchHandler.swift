import DqliteEngine
import DqliteFraming
import DqliteProtocol
import DqliteRaft
import NIOCore

/// Reads a `FetchDatabase` message, and then lets a ``SnapshotSender`` take over the connection.
final class FetchHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// The maximum size of the message without its first two words, in bytes.
    private static let maximumSize: UInt64 = 4096

    private let open: @Sendable (String) throws(SnapshotError) -> RaftSnapshot
    private let ended: @Sendable () -> Void
    /// The received bytes, or `nil` once the message is complete.
    private var received: ByteBuffer? = ByteBuffer()
    private var timeout: Scheduled<Void>?

    /// - Parameters:
    ///   - open: Begins the copy of a database. May block on disk I/O.
    ///   - ended: Called once after `open` has succeeded, when the transfer is over.
    init(
        open: @escaping @Sendable (String) throws(SnapshotError) -> RaftSnapshot, ended: @escaping @Sendable () -> Void
    ) {
        self.open = open
        self.ended = ended
    }

    func handlerAdded(context: ChannelHandlerContext) {
        let channel = context.channel
        self.timeout = context.eventLoop.scheduleTask(in: .seconds(10)) { channel.close(promise: nil) }
    }

    func handlerRemoved(context: ChannelHandlerContext) { self.timeout?.cancel() }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.received?.receive(self.unwrapInboundIn(data))
        guard var buffer = self.received else { return context.close(promise: nil) }
        guard let size = buffer.getInteger(at: buffer.readerIndex + 8, endianness: .little, as: UInt64.self) else {
            return
        }
        guard size <= Self.maximumSize else { return context.close(promise: nil) }
        guard let frame = buffer.readSlice(length: 16 + Int(size)) else { return }
        self.received = nil
        guard let request: FetchDatabase = try? frame.dqliteMessage() else { return context.close(promise: nil) }
        let channel = context.channel
        DiskThreads.shared.run(on: context.eventLoop) { [open] in try open(request.name) }
            .assumeIsolated().whenComplete { self.respond(with: $0, on: channel) }
    }

    private func respond(with result: Result<RaftSnapshot, any Error>, on channel: any Channel) {
        switch result {
        case .success(let copy):
            channel.closeFuture.whenComplete { [ended] _ in ended() }
            let metadata = SnapshotMetadata(
                index: copy.start, term: .zero, configuration: Configuration(), configurationIndex: .zero)
            // The receiver reports failures.
            let sender = SnapshotSender(source: EngineSnapshotSource(copy), term: .zero, metadata: metadata) { _ in }
            channel.pipeline.syncOperations.removeHandler(self, promise: nil)
            do { try channel.pipeline.syncOperations.addHandler(sender) } catch { channel.close(promise: nil) }
        case .failure(let error):
            var buffer = ByteBuffer()
            try? buffer.writeSnapshotMessage(.failed(SnapshotFailed(SnapshotError(.engine, "\(error)"))))
            channel.writeAndFlush(buffer).whenComplete { _ in channel.close(promise: nil) }
        }
    }
}

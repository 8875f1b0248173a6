import NIOCore

extension EventLoopFuture<any Channel> {
    /// Counts the bytes that are written to the new connection, before their encryption.
    func countingSentBytes(in tally: NodeMetrics.Tally) -> EventLoopFuture<any Channel> {
        self.flatMapThrowing { channel in
            try channel.pipeline.syncOperations.addHandler(SentBytesHandler(tally: tally))
            return channel
        }
    }
}

private final class SentBytesHandler: ChannelOutboundHandler {
    typealias OutboundIn = ByteBuffer

    private let tally: NodeMetrics.Tally

    init(tally: NodeMetrics.Tally) { self.tally = tally }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        self.tally.increment(by: Int64(self.unwrapOutboundIn(data).readableBytes))
        context.write(data, promise: promise)
    }
}

/// Counts the bytes of the objects that a storage has accepted.
struct CountedBackupStorage: DqliteBackupStorage {
    let base: any DqliteBackupStorage
    let stored: NodeMetrics.Tally

    func put(_ name: String, bytes: [UInt8]) async throws {
        try await self.base.put(name, bytes: bytes)
        self.stored.increment(by: Int64(bytes.count))
    }

    func get(_ name: String) async throws -> [UInt8]? { try await self.base.get(name) }
    func get(_ name: String, range: Range<Int>) async throws -> [UInt8]? { try await self.base.get(name, range: range) }
    func list(prefix: String) async throws -> [String] { try await self.base.list(prefix: prefix) }
    func delete(_ name: String) async throws { try await self.base.delete(name) }
}

import DqliteEngine
import DqliteProtocol
import DqliteWire
import NIOCore

/// A copy of a database that a client has requested. Tests replace it.
protocol DumpSource: Sendable {
    var name: String { get }
    /// The size in bytes.
    var size: Int { get }
    var definitions: Definitions { get }
    /// Reads `count` bytes, or fewer at the end.
    func read(
        at offset: Int, count: Int, completion: @escaping @Sendable (Result<[UInt8], EngineError>) -> Void)
}

extension DumpSource {
    /// Returns the files of the last part of the response: the database with this content, and its empty WAL.
    func files(_ content: [UInt8]) -> [File] {
        [File(name: self.name, content: content), File(name: self.name + "-wal")]
    }
}

extension DatabaseCopy: DumpSource {}

/// Sends a copy of a database in parts. It reads each part after the previous one was written to the socket. If the
/// client stops reading, the connection is closed after a while, or as soon as another client needs the permit.
///
/// Use it only on the event loop of the connection.
final class DumpSender {
    private let dump: any DumpSource
    private let permit: DumpPermits.Permit?
    private let timeout: TimeAmount
    private let context: ChannelHandlerContext
    /// Returns the encoding of a part that is not the last one. The second argument is `true` for the first part.
    private let encode: ([UInt8], Bool) -> ByteBuffer
    /// Sends the last part, and ends the request.
    private let finish: ([UInt8], Bool) -> Void
    private var offset = 0

    init(
        _ dump: any DumpSource, permit: DumpPermits.Permit?, timeout: Duration, context: ChannelHandlerContext,
        encode: @escaping ([UInt8], Bool) -> ByteBuffer, finish: @escaping ([UInt8], Bool) -> Void
    ) {
        self.dump = dump
        self.permit = permit
        self.timeout = TimeAmount(timeout)
        self.context = context
        self.encode = encode
        self.finish = finish
    }

    /// The size of a part in bytes.
    static let partSize = 256 << 10

    /// Reads and sends the next part.
    func sendNext() {
        let sender = NIOLoopBound(self, eventLoop: self.context.eventLoop)
        self.dump.read(at: self.offset, count: Self.partSize) { result in
            sender.eventLoop.runNow { sender.value.send(result) }
        }
    }

    private func send(_ result: Result<[UInt8], EngineError>) {
        // Close the connection, because after the first part, the client expects the rest of the file, not an error.
        guard case .success(let part) = result else { return self.context.close(promise: nil) }
        let isFirst = self.offset == 0
        self.offset += part.count
        let isLast = self.offset == self.dump.size
        var bytes = ByteBuffer()
        if isLast { self.finish(part, isFirst) } else { bytes = self.encode(part, isFirst) }
        let context = self.context
        let stall = context.eventLoop.assumeIsolated().scheduleTask(in: self.timeout) { context.close(promise: nil) }
        let channel = context.channel
        self.permit?.beginWait { channel.close(promise: nil) }
        let written = context.eventLoop.makePromise(of: Void.self)
        written.futureResult.assumeIsolated().whenComplete { result in
            stall.cancel()
            self.permit?.endWait()
            if case .success = result, !isLast { self.sendNext() }
        }
        context.writeAndFlush(NIOAny(bytes), promise: written)
    }
}

/// The response to Dump in the dqlite encoding. It is a single frame, which is sent in parts.
struct DumpFrame {
    /// The bytes before the content of the database.
    let head: ByteBuffer
    /// The bytes after the content of the database.
    let tail: ByteBuffer

    /// Throws an error if the encoding cannot represent the response.
    init(_ dump: any DumpSource) throws(WireEncodingError) {
        let files = FilesResponse(files: [File(name: dump.name), File(name: dump.name + "-wal")])
        let message = try files.dqliteBytes(revision: 0)
        let size = message.count + dump.size
        guard size % 8 == 0, let words = UInt32(exactly: size / 8) else {
            throw WireEncodingError(.messageTooLarge, field: "FrameHeader.bodyWords")
        }
        // The number of files, the name, and the size.
        let split = 16 + (try dqliteTextSize(dump.name, field: "File.name"))
        var head = ByteBuffer()
        head.writeWithUnsafeMutableBytes(minimumWritableBytes: FrameHeader.size) { memory in
            var writer = WordWriter(memory)
            FrameHeader(bodyWords: words, code: ResponseKind.files.code!).encode(into: &writer)
            return writer.count
        }
        head.writeBytes(message[..<(split - 8)])
        head.writeInteger(UInt64(dump.size), endianness: .little)
        self.head = head
        self.tail = ByteBuffer(bytes: message[split...])
    }

    /// Returns a part of the frame, which contains a part of the database.
    func part(_ content: [UInt8], isFirst: Bool, isLast: Bool = false) -> ByteBuffer {
        var bytes = isFirst ? self.head : ByteBuffer()
        bytes.writeBytes(content)
        if isLast { bytes.writeImmutableBuffer(self.tail) }
        return bytes
    }
}
